/**
 * What clients were told about one partition, and the rules that follow from it. The model reads nothing that kaas
 * derives: no checkpoint, no index and no state in memory.
 *
 * 1. **Truth.** A consumer gets at an offset only the record that was acknowledged there, or a record whose outcome its
 *    producer never learned and that nothing has replaced. `read_committed` gets no aborted record. A deleted key does
 *    not return, unless its tombstone was given up.
 * 2. **Preservation.** kaas destroys no valid batch, except for retention, compaction or a deletion. Consumers skip
 *    only the offsets that `kaas repair` has shown.
 * 3. **Finality.** A record that a consumer has skipped because it was given up is never served again.
 * 4. **Honesty.** The broker is healthy only if all acknowledged records that should exist can be read.
 * 5. **Recovery.** Once the errors have ended and the files are back or given up, consumers reach the end, and the
 *    broker is healthy. That takes no repair if each harmed segment is back or in the backup, and was on record. If
 *    all good copies are back before any repair, none gives up an acknowledged record.
 * 6. **Agreement.** `inspect-partition --verify`, `kaas repair`, health and the next leader find the same losses.
 * 7. **Erasure.** An erased record is never served again, nor in a compacted log an older value of its key.
 *
 * There are two exceptions, and `evidence.ts` decides where each applies:
 *
 * - **An unfinished write.** Damage to a crashed leader's last write, or a last file that is shortened before any leader
 *   has seen the loss, looks like a write that never finished. No rule protects such records: see `isForgettable`.
 * - **No evidence.** A loss or a wrong copy cannot be noticed if the checkpoint, the manifest or the record of the loss
 *   was destroyed too, or if nothing has recorded what the file should hold. Schedules do not combine those, so the
 *   rules need no excuse for them.
 */

import { contains, type OffsetRange } from "../../../../../lib/base/offset_range.ts";

export type Rule = "truth" | "preservation" | "finality" | "honesty" | "recovery" | "agreement" | "erasure";

export class Violation extends Error {
  override readonly name = "Violation";

  constructor(readonly rule: Rule, what: string) {
    super(`${rule}: ${what}`);
  }
}

export interface Transaction {
  /** What the coordinator has decided. `forgotten`: its marker looks like an unfinished write. */
  outcome: "open" | "commit" | "abort" | "forgotten";
}

/** A record or a transaction marker that a client has sent. */
export interface Sent {
  /** Unique. A record has its ID as its value, a tombstone as a header, and a marker as its coordinator epoch. */
  readonly id: number;
  /** Null for a marker. */
  readonly key: string | null;
  readonly isTombstone: boolean;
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
  /** Set if the loss of the record looks like an unfinished write. */
  isForgettable: boolean;
  /** Set once `kaas repair` has shown the offset to a person, who then agreed. */
  isGivenUp: boolean;
  /** Set once a consumer has skipped the record after it was given up. */
  isGone: boolean;
  /** Set once the leader has accepted to erase it. */
  isErased?: boolean;
}

/** What a consumer got that read from the log start offset until an error or the end. */
export interface Consumption {
  readonly isolation: "read_committed" | "read_uncommitted";
  readonly ids: ReadonlySet<number>;
  /** The offsets that the consumer has passed without an error, and those before the log start offset. */
  readonly passed: readonly OffsetRange[];
  /** The first error; null if the consumer has reached the end. */
  readonly failure: string | null;
}

export class Model {
  /** By ID. */
  readonly sent: Sent[] = [];
  readonly #byOffset = new Map<number, Sent[]>();

  send(
    fields: Pick<Sent, "key" | "isTombstone" | "transaction" | "timestampMs" | "leaderEpoch" | "beginsWrite">,
  ): Sent {
    const state = { isAcknowledged: false, isRemovable: false, isForgettable: false, isGivenUp: false, isGone: false };
    this.sent.push({ ...fields, ...state, offset: null, id: this.sent.length });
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
    if (sent.isGone) throw new Violation("finality", `offset ${offset} was given up and skipped, and is served again`);
    if (sent.isErased) throw new Violation("erasure", `offset ${offset} was erased, and is served again`);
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
    for (const sent of this.sent) sent.isRemovable ||= sent.offset !== null && sent.offset < endOffset;
  }

  /** Returns the records that go with these, and lets kaas remove them. */
  erasing(chosen: readonly Sent[], compacts: boolean): Sent[] {
    const isOlder = (sent: Sent) => chosen.some(({ key, id }) => compacts && sent.key === key && sent.id < id);
    const all = this.sent.filter((sent) => chosen.includes(sent) || isOlder(sent));
    for (const sent of all) sent.isRemovable = true;
    return all;
  }

  expiring(beforeMs: number): void {
    for (const sent of this.sent) sent.isRemovable ||= sent.timestampMs < beforeMs;
  }

  /** Compaction may remove markers, tombstones, aborted records, and records whose key was sent again. */
  compacting(): void {
    const laterKeys = new Set<string>();
    for (const sent of this.sent.toReversed()) {
      const outcome = sent.transaction?.outcome;
      sent.isRemovable ||= sent.key === null || sent.isTombstone || outcome === "abort" || outcome === "forgotten" ||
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

  /** Gives up what has been sent to these offsets so far. Returns the records that consumers were owed until now. */
  giveUp(ranges: readonly OffsetRange[]): Sent[] {
    const shown = this.sent.filter((sent) => isIn(ranges, sent));
    const owed = shown.filter(isOwed);
    for (const sent of shown) sent.isGivenUp = true;
    return owed;
  }

  /** Judges what a consumer did not get. Returns the records that it is still owed. */
  missedBy(consumption: Consumption): Sent[] {
    const { isolation, ids, passed, failure } = consumption;
    const absent = this.sent.filter((sent) =>
      sent.key !== null && !ids.has(sent.id) && (isolation === "read_uncommitted" || isCommitted(sent))
    );
    for (const sent of absent.filter((sent) => isIn(passed, sent))) {
      if (isOwed(sent)) {
        throw new Violation("preservation", `${isolation} skipped offset ${sent.offset}, which nobody has given up`);
      }
      sent.isGone ||= sent.isGivenUp && !sent.isRemovable;
      if (sent.isTombstone && isolation === "read_committed" && failure === null) this.#checkDeleted(sent, ids);
    }
    return absent.filter(isOwed);
  }

  /** A consumer that has skipped a tombstone must not be left with an earlier value of its key. */
  #checkDeleted(tombstone: Sent, ids: ReadonlySet<number>): void {
    // A later record may have replaced the tombstone, and have been lost in its place.
    const last = this.sent.findLast((sent) =>
      sent.key === tombstone.key &&
      (ids.has(sent.id) || (sent.id >= tombstone.id && (sent.isGivenUp || sent.isForgettable)))
    );
    if (tombstone.isAcknowledged && last !== undefined && last.id < tombstone.id && !last.isTombstone) {
      throw new Violation(
        "truth",
        `the key of offset ${last.offset} is back, which offset ${tombstone.offset} deleted`,
      );
    }
  }
}

/** Whether a valid copy of a record must stay on the volume or in the object store, even if it was given up. */
export function mustKeep(sent: Sent): boolean {
  return sent.isAcknowledged && sent.key !== null && !sent.isRemovable && !sent.isForgettable;
}

function isOwed(sent: Sent): boolean {
  return mustKeep(sent) && !sent.isGivenUp;
}

function isCommitted({ transaction }: Sent): boolean {
  return transaction === null || transaction.outcome === "commit";
}

function isIn(ranges: readonly OffsetRange[], { offset }: Sent): boolean {
  return offset !== null && ranges.some((range) => contains(range, offset));
}
