/**
 * What kaas can know of the harm to its files. This decides where the two exceptions of `model.ts` apply, and what
 * recovery may cost. It follows from what the schedule has done, never from what kaas has written down.
 */

import { CHECKPOINT_NAME, MANIFEST_NAME, parseSegmentFileName } from "../../../../../lib/partition_state.ts";
import type { World } from "./world.ts";
import type { Flaw } from "./wrong_copies.ts";

export const LOSS_NAME = "loss.json";
const EVIDENCE = [CHECKPOINT_NAME, MANIFEST_NAME, LOSS_NAME];

/** What may happen to a file. An `intact` copy is from just before the harm, and an `older` one from any time. */
export type Change = Flaw | "remove" | "older" | "intact";

/** The harm to a .log file, until its bytes are back. */
interface Harm {
  readonly good: Uint8Array;
  /** Whether a checkpoint had described the good bytes. */
  readonly wasRecorded: boolean;
  /** Whether the segments alone show the harm. */
  isEvident: boolean;
  /** Set once kaas may have changed the segment, so that `good` is no longer the file that it expects. */
  isOutdated: boolean;
  /** The identity of the file that the latest change has left, or null. Any other file is one that kaas has made. */
  left?: string | null;
  /** The first leader epoch that must find the file missing without any read, and the records that it had. */
  removal?: { readonly noticedFrom: number; readonly ids: readonly number[] };
}

export class Evidence {
  /** By name. */
  readonly harms = new Map<string, Harm>();
  /** The number of files that write-ahead logs lack. */
  lostWalFiles = 0;
  /** Whether a person has accepted any loss. */
  hasAccepted = false;
  /** The leader epochs under which a log has served. The value says whether that log was then stopped cleanly. */
  readonly #epochs = new Map<number, boolean>();
  /** The names of all .log files so far. */
  readonly #everSeen = new Set<string>();
  /** The .log files that a checkpoint is sure to describe: those at the last clean stop. */
  #recorded = new Set<string>();
  /** The harmed files that may be a crashed leader's last, and whose loss no leader has seen. */
  readonly #unseen = new Set<string>();
  /** The files that have been changed since the model was last told what they have. */
  readonly #unjudged = new Set<string>();
  /** The missing files whose loss a leader has seen, although it may not have served. */
  readonly #reported = new Set<string>();
  /** The leader epoch in which evidence was last destroyed; null once a later leader has written all of it anew. */
  #destroyedIn: number | null = null;
  /** Whether the latest broker has started with read errors. A file that cannot be read gets no fingerprint. */
  #hadReadErrors = false;
  /** The .log files as the latest base backup has them. */
  #backedUp = new Map<string, Uint8Array>();
  #hasCompacted = false;
  /** Whether a .log file has been harmed since a leader last began to serve with all of them intact and readable. */
  #mayHaveLoss = false;
  /** Whether a file was ever harmed of which kaas had no description, or lost that description. */
  #hasUnrecordedHarm = false;
  /** Whether a copy was ever needed that nobody has. */
  #lacksCopy = false;
  #hasHarmedLast = false;

  constructor(private readonly world: World) {}

  // The exception "no evidence": what a schedule may combine.

  allows(name: string, change: Change): boolean {
    const harms = [...this.harms];
    if (EVIDENCE.includes(name)) {
      const staysKnown = ([log, harm]: [string, Harm]) =>
        harm.isEvident || (name === LOSS_NAME && this.#recorded.has(log));
      // A loss stays on record after the files are back, until a leader has served again.
      const isPending = this.#reported.values().some((log) => !this.#hasSuccessor(log));
      return !this.hasAccepted && !this.#lacksCopy && !isPending && this.lostWalFiles === 0 &&
        this.#unseen.size === 0 &&
        harms.every(staysKnown);
    }
    if (name.endsWith(".wal")) return this.#destroyedIn === null;
    if (!name.endsWith(".log")) return !change.startsWith("foreign");
    const isOld = change === "older" || (change === "intact" && (this.hasAccepted || this.harms.get(name)!.isOutdated));
    if (this.#destroyedIn !== null) return change === "intact" ? !isOld : this.#isEvident(name, change);
    // Without compaction, an old copy is only a shorter or a longer one.
    return this.#recorded.has(name) || !(change.startsWith("foreign") || (isOld && this.#hasCompacted));
  }

  /** Whether a change shows without any side file: as a wrong CRC or a gap, between segments of the same leader. */
  #isEvident(name: string, change: Change): boolean {
    const { epoch } = parseSegmentFileName(name)!;
    const { files } = this.world;
    const siblings = files.logs().filter((log) => log.epoch === epoch && files.get(log.name)!.size > 0);
    if (!siblings.some((log) => log.name > name) || this.#isLastOfLeader(name)) return false;
    if (change === "remove") return !this.#hasCompacted && siblings.some((log) => log.name < name);
    return change.startsWith("flip") && (this.harms.get(name)?.isEvident ?? true);
  }

  // The exception "an unfinished write".

  /** Notes which leaders have served, and tells the model what looks like an unfinished write. */
  observe(): void {
    const { files, model, broker, epoch } = this.world;
    for (const { name } of files.logs()) this.#everSeen.add(name);
    const { leaderEpoch, openLog } = broker?.partition ?? {};
    if (openLog && !this.#epochs.has(leaderEpoch!)) {
      this.#epochs.set(leaderEpoch!, false);
      // A file that is back ends its loss only once it has been read.
      this.#mayHaveLoss = this.harms.size > 0 || (this.#mayHaveLoss && this.world.activeFaults.length > 0);
    }
    for (const name of this.#unseen) {
      const segment = parseSegmentFileName(name)!;
      if (segment.epoch === epoch && broker !== null) continue;
      const isTail = !this.#epochs.get(segment.epoch) && this.#isLastOfLeader(name);
      const file = files.get(name);
      // Only the harm counts, and not what a takeover then cuts off.
      if (this.#unjudged.delete(name) && file && isTail) model.tailDamaged(segment, new Set(files.idsIn(file)));
      if (!this.#hasSuccessor(name)) continue;
      this.#unseen.delete(name);
      // The successor has chosen where the file ends.
      if (file && isTail && this.harms.has(name)) this.#outdate(this.harms.get(name)!);
    }
    for (const [name, harm] of this.harms) {
      if (harm.left === undefined) harm.left = files.get(name)?.identity ?? null;
      if (!harm.isOutdated && isSame(files.get(name)?.bytes, harm.good)) this.harms.delete(name);
    }
  }

  /** A broker has started. If it has no read errors and reports the only harm, a missing file, it has seen that loss. */
  started(hasReadErrors: boolean): void {
    const { world } = this;
    this.#hadReadErrors = hasReadErrors;
    if (hasReadErrors || world.broker === null || this.harms.size !== 1 || this.lostWalFiles > 0) return;
    const [name] = this.harms.keys();
    const hasServed = this.#epochs.has(parseSegmentFileName(name)!.epoch);
    if (!hasServed || world.files.get(name) || world.problems.length === 0) return;
    this.#unseen.delete(name);
    this.#reported.add(name);
  }

  #hasSuccessor(name: string): boolean {
    return Math.max(...this.#epochs.keys()) > parseSegmentFileName(name)!.epoch;
  }

  /** Whether no later file of the same leader has an acknowledged record. */
  #isLastOfLeader(name: string): boolean {
    const { epoch, baseOffset } = parseSegmentFileName(name)!;
    const last = this.world.model.sent.findLast((sent) => sent.leaderEpoch === epoch && sent.isAcknowledged);
    return ![...this.#everSeen].map((other) => parseSegmentFileName(other)!).some((other) =>
      other.epoch === epoch && other.baseOffset > baseOffset && other.baseOffset <= (last?.offset ?? -1)
    );
  }

  // What the schedule does.

  /** To be called before the volume or the operator changes a file. */
  changing(name: string, change: Change): void {
    const { files, epoch, broker } = this.world;
    if (EVIDENCE.includes(name)) {
      // Without both files that have the log start offset, deleted segments cannot be told from lost ones.
      this.#hasUnrecordedHarm ||= this.#destroyedIn !== null && files.logs()[0]?.baseOffset > 0;
      this.#destroyedIn = epoch;
      this.#recorded.clear();
      this.#hasUnrecordedHarm ||= this.#mayHaveLoss || name === LOSS_NAME;
      for (const harm of this.harms.values()) delete harm.removal;
    }
    if (name.endsWith(".wal")) {
      this.lostWalFiles++;
      this.#hasUnrecordedHarm = true;
    }
    if (!name.endsWith(".log")) return;
    const file = files.get(name);
    // The backup may have healed the segment with its version from before a compaction, which this copy now replaces.
    const replacesHealed = this.#hasCompacted && file !== undefined && this.harms.has(name) &&
      file.identity !== this.harms.get(name)!.left;
    this.#hasUnrecordedHarm ||= replacesHealed;
    const harm = this.harms.get(name) ??
      { good: file!.bytes.slice(), wasRecorded: this.#recorded.has(name), isEvident: true, isOutdated: false };
    harm.isEvident = change === "intact" || this.#isEvident(name, change);
    if (change === "remove" && this.#destroyedIn === null) {
      harm.removal = { noticedFrom: epoch + 1, ids: files.idsIn(file!) };
    } else delete harm.removal;
    delete harm.left;
    this.harms.set(name, harm);
    this.#mayHaveLoss = true;
    this.#hasHarmedLast ||= [...this.#everSeen].every((other) => other <= name);
    this.#unjudged.add(name);
    this.#hasUnrecordedHarm ||= !harm.wasRecorded;
    if (change !== "intact" && !this.#hasSuccessor(name) && !this.#reported.has(name)) this.#unseen.add(name);
    const isActive = parseSegmentFileName(name)!.epoch === epoch && files.logs().every((log) => log.name <= name);
    if (isActive && broker !== null) this.#outdate(harm);
  }

  stoppedCleanly(epoch: number): void {
    this.#epochs.set(epoch, true);
    if (epoch > (this.#destroyedIn ?? -1) && !this.#hadReadErrors) this.#destroyedIn = null;
    if (this.#destroyedIn !== null) return;
    // A file that was harmed before its description was written cannot be described. Nor can the file before a missing
    // one, since it may look shortened.
    const { files } = this.world;
    const missing = [...this.harms.keys()].filter((name) => !files.get(name));
    const looksShortened = new Set(missing.map((gone) => files.logs().findLast(({ name }) => name < gone)?.name));
    for (const { name } of files.logs()) {
      if (!this.harms.has(name) && !looksShortened.has(name)) this.#recorded.add(name);
    }
  }

  async compacting(pass: () => Promise<unknown>): Promise<void> {
    const { world, world: { files } } = this;
    const identities = () => files.logs().map(({ name }) => files.get(name)!.identity).join();
    const before = identities();
    this.#hasCompacted = true;
    await pass();
    if (identities() === before) return;
    for (const harm of this.harms.values()) this.#outdate(harm);
    // The checkpoint is written after the pass.
    if (world.broker === null) this.#recorded.clear();
  }

  /** @param isComplete whether the latest base backup now has the segments as they are */
  backedUp(isComplete: boolean): void {
    const { files } = this.world;
    const logs = isComplete ? files.logs().filter(({ name }) => !this.harms.has(name)) : [];
    this.#backedUp = new Map(logs.map(({ name }) => [name, files.get(name)!.bytes.slice()]));
  }

  #outdate(harm: Harm): void {
    harm.isOutdated = this.#lacksCopy = true;
  }

  // What recovery may cost.

  /** Whether all good copies are back, and nothing was given up before. */
  get isWhole(): boolean {
    return this.harms.size === 0 && this.lostWalFiles === 0 && !this.#lacksCopy && !this.hasAccepted;
  }

  /** Whether each harmed segment was on record, and is back or in the backup. */
  get needsNoPerson(): boolean {
    const isEndInDoubt = this.#hasHarmedLast && this.world.mayLookCrashed;
    return !isEndInDoubt && !this.#hasUnrecordedHarm && !this.#lacksCopy && !this.hasAccepted &&
      this.harms.entries().every(([name, { good }]) => isSame(this.#backedUp.get(name), good));
  }
}

function isSame(bytes: Uint8Array | undefined, other: Uint8Array): boolean {
  return bytes?.length === other.length && bytes.every((byte, at) => byte === other[at]);
}
