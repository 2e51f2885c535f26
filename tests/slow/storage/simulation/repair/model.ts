/**
 * What clients were told about one partition, and the rules that follow from it. The model reads nothing that kaas
 * derives: no checkpoint, no index and no state in memory.
 *
 * 1. **Truth.** A consumer gets at an offset only the record that was acknowledged there, or a record whose outcome its
 *    producer never learned and that nothing has replaced. `read_committed` gets no aborted record.
 * 2. **Preservation.** kaas destroys no valid batch, except for retention, compaction or a deletion. Consumers skip
 *    only the offsets that `kaas repair` has shown.
 * 3. **Honesty.** The broker is healthy only if all acknowledged records that should exist can be read.
 * 4. **Recovery.** Once the errors have ended and the files are back or given up, consumers reach the end, and the
 *    broker is healthy.
 */

import { contains, type OffsetRange } from "../../../../../lib/base/offset_range.ts";

export type Rule = "truth" | "preservation" | "honesty" | "recovery";

export class Violation extends Error {
  override readonly name = "Violation";

  constructor(readonly rule: Rule, what: string) {
    super(`${rule}: ${what}`);
  }
}

export interface Transaction {
  /** What the coordinator has decided. `forgotten`: an undetectable loss may have taken a marker. */
  outcome: "open" | "commit" | "abort" | "forgotten";
}

/** A record or a transaction marker that a client has sent. */
export interface Sent {
  /** Unique. A record has its ID as its value, and a marker as its coordinator epoch. */
  readonly id: number;
  /** Null for a marker. */
  readonly key: string | null;
  readonly transaction: Transaction | null;
  readonly timestampMs: number;
  readonly leaderEpoch: number;
  /** Whether all that was sent earlier had been acknowledged, so that this begins a new write. */
  readonly beginsWrite: boolean;
  /** Set once a producer or a consumer has been told. */
  offset: number | null;
  isAcknowledged: boolean;
  /** Set once retention, compaction or a deletion may remove the record. */
  isRemovable: boolean;
  /** Set if the record may have suffered a loss that `docs/concepts/guarantees.md` calls undetectable. */
  isForgettable: boolean;
}

/** What a consumer got that read from the log start offset until an error or the end. */
export interface Consumption {
  readonly isolation: "read_committed" | "read_uncommitted";
  readonly ids: ReadonlySet<number>;
  /** The offsets that the consumer has passed without an error. */
  readonly passed: readonly OffsetRange[];
  /** The first error; null if the consumer has reached the end. */
  readonly failure: string | null;
}

export class Model {
  /** By ID. */
  readonly sent: Sent[] = [];
  /** The offsets that `kaas repair` has shown to a person, who then agreed. */
  readonly givenUp: OffsetRange[] = [];
  readonly #byOffset = new Map<number, Sent[]>();
  #mayRemoveSegments = false;

  send(fields: Pick<Sent, "key" | "transaction" | "timestampMs" | "leaderEpoch" | "beginsWrite">): Sent {
    const state = { offset: null, isAcknowledged: false, isRemovable: false, isForgettable: false };
    this.sent.push({ ...fields, ...state, id: this.sent.length });
    return this.sent.at(-1)!;
  }

  acknowledged(sent: Sent, offset: number): void {
    this.#told(sent, offset);
    sent.isAcknowledged = true;
  }

  consumed(id: number, offset: number, isolation: Consumption["isolation"]): void {
    const sent = this.sent[id];
    if (sent === undefined) throw new Violation("truth", `offset ${offset} has a record that nobody has sent`);
    this.#told(sent, offset);
    const outcome = sent.transaction?.outcome;
    if (isolation === "read_committed" && (outcome === "abort" || outcome === "open")) {
      throw new Violation("truth", `read_committed got offset ${offset}, whose transaction's outcome is ${outcome}`);
    }
  }

  #told(sent: Sent, offset: number): void {
    if ((sent.offset ??= offset) !== offset) {
      throw new Violation("truth", `the record of offset ${sent.offset} appeared at offset ${offset}`);
    }
    const others = this.#byOffset.get(offset)?.filter((other) => other !== sent) ?? [];
    const rival = others.find((other) => !other.isForgettable);
    if (rival !== undefined) {
      const what = sent.isAcknowledged ? "an acknowledged" : "an unacknowledged";
      throw new Violation("truth", `offset ${offset} has ${what} record ${sent.id} in place of record ${rival.id}`);
    }
    this.#byOffset.set(offset, [...others, sent]);
  }

  deleting(endOffset: number): void {
    this.#mayRemoveSegments = true;
    for (const sent of this.sent) sent.isRemovable ||= sent.offset !== null && sent.offset < endOffset;
  }

  expiring(beforeMs: number): void {
    this.#mayRemoveSegments = true;
    for (const sent of this.sent) sent.isRemovable ||= sent.timestampMs < beforeMs;
  }

  /** Compaction may remove markers, aborted records, and records whose key was sent again. */
  compacting(): void {
    this.#mayRemoveSegments = true;
    const laterKeys = new Set<string>();
    for (const sent of this.sent.toReversed()) {
      const outcome = sent.transaction?.outcome;
      sent.isRemovable ||= sent.key === null || outcome === "abort" || outcome === "forgotten" ||
        laterKeys.has(sent.key);
      if (sent.key !== null && outcome !== "abort") laterKeys.add(sent.key);
    }
  }

  /**
   * Notes that the last segment of a leader that did not stop cleanly now has only the records `intact`. What it lacks
   * of its last write, or after that, looks like a write that never finished.
   */
  tailDamaged(segment: { readonly epoch: number; readonly baseOffset: number }, intact: ReadonlySet<number>): void {
    const inSegment = this.sent.filter(({ leaderEpoch, offset }) =>
      leaderEpoch === segment.epoch && offset !== null && offset >= segment.baseOffset
    );
    const lastWrite = inSegment.findLastIndex(({ id, beginsWrite }) => beginsWrite && intact.has(id));
    const firstDamaged = inSegment.findIndex(({ id }, at) => at >= lastWrite && !intact.has(id));
    for (const sent of firstDamaged < 0 ? [] : inSegment.slice(firstDamaged)) {
      sent.isForgettable = true;
      if (sent.key === null) sent.transaction!.outcome = "forgotten";
    }
  }

  isGivenUp({ offset }: Sent): boolean {
    return this.givenUp.some((range) => contains(range, offset!));
  }

  /** Whether a valid copy of a record must stay on the volume, even if consumers no longer get it. */
  mustKeep(sent: Sent): boolean {
    // A file that is put back too late may have such a record past its end offset, where it goes with its segment.
    const mayBeHidden = sent.isForgettable || this.isGivenUp(sent);
    return sent.isAcknowledged && sent.key !== null && !sent.isRemovable && !(mayBeHidden && this.#mayRemoveSegments);
  }

  /** Returns the acknowledged records that should exist, and that the consumer did not get. */
  missedBy({ isolation, ids, passed }: Consumption): Sent[] {
    const missed = this.sent.filter((sent) =>
      sent.isAcknowledged && sent.key !== null && !ids.has(sent.id) && !sent.isRemovable && !sent.isForgettable &&
      !this.isGivenUp(sent) &&
      (isolation === "read_uncommitted" || (sent.transaction?.outcome ?? "commit") === "commit")
    );
    const skipped = missed.find(({ offset }) => passed.some((range) => contains(range, offset!)));
    if (skipped !== undefined) {
      throw new Violation("preservation", `${isolation} skipped offset ${skipped.offset}, which nobody has given up`);
    }
    return missed;
  }
}
