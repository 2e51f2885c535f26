/**
 * The durable state of a partition's share groups: a journal beside the segments, with one entry for each group. The
 * journal is behind the leader's fence, and is opened on first use.
 *
 * Invariant: stored state covers only synced records, so a crash never leaves state for offsets that are used again.
 */

import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { SHARE_PREFIX } from "../../partition_state.ts";
import { NO_TIMESTAMP } from "../../protocol/records/batch.ts";
import { array, int16, int32, int64, int8, string, struct } from "../../protocol/schema.ts";
import { type Disk, DiskError } from "../../volume/disk/disk.ts";
import { FencedError } from "../../volume/fence.ts";
import { CommitBarrier } from "../commit_barrier.ts";
import { entryType } from "../journal/entry_type.ts";
import { Journal, type JournalEntry } from "../journal/journal.ts";
import { type JournalWriter, writeJournal } from "../journal/journal_files.ts";
import { SegmentFile } from "../segment/segment_file.ts";
import { LogState, stallKindOf } from "./log_state.ts";

/** Consecutive offsets in one state. A run begins at the end of the previous run, or at the group's start offset. */
export interface StoredRun {
  readonly endOffset: number;
  readonly state: number;
  readonly deliveryCount: number;
  /** When a delayed run is delivered again, in wall-clock ms. */
  readonly retryAtMs: number;
}

/** A share group's progress. Offsets below `startOffset` are finished; those after the last run have no state yet. */
export interface StoredShare {
  readonly groupId: string;
  readonly startOffset: number;
  readonly runs: readonly StoredRun[];
}

const shareEntry = entryType(
  0,
  "Share",
  { groupId: string() },
  {
    /** The epoch of the leader that wrote this entry. */
    leaderEpoch: int32(),
    startOffset: int64(),
    runs: array(struct({ endOffset: int64(), state: int8(), deliveryCount: int16(), retryAtMs: int64().tagged(0, 0) })),
  },
);

/** An empty file that distinguishes a lost journal from one that has never existed. */
export const SHARE_WITNESS = `${SHARE_PREFIX}begun`;
/** After a failure to open the journal, callers get the same error for this long before the next attempt. */
const REOPEN_MS = 2000;
const NO_ENTRIES = { snapshot: () => [], get: () => undefined };

/** Asynchronous methods throw {@link KafkaError} NOT_LEADER_OR_FOLLOWER or KAFKA_STORAGE_ERROR. */
export class ShareStore {
  /** Counts the durable changes. */
  version = 0;
  /** The journal's entries, one for each group. Null until an existing journal has been read. */
  #entries: Pick<Journal, "snapshot" | "get"> | null;
  /**
   * By group: the state to serve instead of the journal's. Set while a save is not acknowledged yet, and if the
   * journal's state covers records that the log has lost.
   */
  readonly #overrides = new Map<string, StoredShare | undefined>();
  #journal: Promise<Journal> | null = null;
  #reopenAtMs = Infinity;
  #isClosed = false;

  /** @param sync makes the log's appends durable */
  constructor(
    private readonly log: LogState,
    private readonly sync: () => Promise<ErrorCode>,
  ) {
    this.#entries = log.fence.entries.some(({ name }) => name.startsWith(SHARE_PREFIX)) ? null : NO_ENTRIES;
  }

  /** Whether a share group has ever had state in the partition. */
  get isUsed(): boolean {
    return this.#entries === null || this.#journal !== null;
  }

  /** Returns the durable state of all groups, as it is at the call. */
  async all(): Promise<StoredShare[]> {
    return [...await this.snapshot()];
  }

  /** Like {@link all}, but decodes the states only when they are iterated. */
  async snapshot(): Promise<Iterable<StoredShare>> {
    if (this.#entries === null) await this.#opened();
    const entries = this.#entries!.snapshot();
    const overrides = [...this.#overrides];
    return {
      [Symbol.iterator]() {
        const shares = new Map<string, StoredShare | undefined>();
        for (const { key, value } of decodeAll(entries)) shares.set(key.groupId, shareOf(key.groupId, value));
        for (const [groupId, share] of overrides) shares.set(groupId, share);
        return shares.values().filter((share) => share !== undefined);
      },
    };
  }

  /** Returns the durable state of one group. Call only after {@link all} has succeeded. */
  get(groupId: string): StoredShare | undefined {
    if (this.#overrides.has(groupId)) return this.#overrides.get(groupId);
    const stored = shareEntry.decodeValue(this.#entries!.get(shareEntry.encode({ groupId }, null).key));
    return stored && shareOf(groupId, stored);
  }

  /**
   * Replaces or removes a group's state; durable when it resolves. One call at a time for each group. A failure stalls
   * the log, because only a takeover can tell what the volume has kept.
   */
  async save(groupId: string, share: StoredShare | null): Promise<void> {
    try {
      const journal = await this.#opened();
      if (share !== null && endOf(share) > this.log.durableOffset) {
        const errorCode = await this.sync();
        if (errorCode !== ErrorCode.NONE) throw new KafkaError(errorCode);
      }
      this.#overrides.set(groupId, this.get(groupId));
      await journal.append([shareEntry.encode({ groupId }, share && { ...share, leaderEpoch: this.log.leaderEpoch })]);
      await this.log.barrier.pass(() => {
        this.#overrides.delete(groupId);
        this.version++;
        this.log.damage.backup?.onSharesChanged?.();
      });
    } catch (error) {
      if (!(error instanceof KafkaError || error instanceof FencedError)) throw error;
      if (this.#isClosed) throw new KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER);
      const cause = error instanceof KafkaError ? error.cause : error;
      const kind = this.log.barrier.confirmSession() === false ? "superseded" : stallKindOf(cause);
      this.log.stall(kind, "share state could not be written", cause);
      throw new KafkaError(this.log.refusal()!);
    }
  }

  /** Finishes the saves that have begun, and closes the journal. Never throws. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#journal?.then((journal) => journal.close(), () => {});
  }

  #opened(): Promise<Journal> {
    const { clock, logger, folder } = this.log;
    if (this.#isClosed) return Promise.reject(new KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER));
    if (this.#journal !== null && clock.monotonicMs() < this.#reopenAtMs) return this.#journal;
    this.#reopenAtMs = Infinity;
    return this.#journal = this.#open().catch((cause) => {
      if (!(cause instanceof DiskError || cause instanceof KafkaError)) throw cause;
      this.#reopenAtMs = clock.monotonicMs() + REOPEN_MS;
      if (this.#isClosed || this.log.stallIfFenced(cause)) throw new KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER);
      logger.error("share state cannot be opened", { folder, error: cause.message });
      throw new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, "the partition's share state cannot be opened", { cause });
    });
  }

  async #open(): Promise<Journal> {
    const { fence, disk, folder, leaderEpoch: epoch, logger } = this.log;
    const hasExisted = fence.entries.some(({ name }) => name === SHARE_WITNESS);
    const journal = await Journal.openWith(fencedWriter(this.log), {
      disk,
      folder,
      prefix: SHARE_PREFIX,
      epoch,
      mayAcknowledge: () => this.log.phase !== "closed",
      // The journal needs no session check of its own: `save` goes through the broker's `CommitBarrier` afterwards.
      barrier: CommitBarrier.withoutSession(this.log.clock),
      onRepaired: (path) => logger.warn("replaced damaged share state", { path }),
    }, hasExisted);
    // No need to close the journal if this fails: it keeps no file open before its first append.
    if (!hasExisted) await fence.create(`${folder}/${SHARE_WITNESS}`);
    for (const { key, value } of decodeAll(journal.entries())) {
      // If the log lost its last records after this entry was written, a later leader may have reused their offsets.
      // Drop the state for those offsets.
      const next = this.log.segments.all.find(({ epoch }) => epoch > value.leaderEpoch);
      if (next === undefined || endOf(value) <= next.baseOffset) continue;
      this.#overrides.set(key.groupId, below(next.baseOffset, { ...key, ...value }));
    }
    this.#entries = journal;
    return journal;
  }
}

function shareOf(groupId: string, { startOffset, runs }: Omit<StoredShare, "groupId">): StoredShare {
  return { groupId, startOffset, runs };
}

function decodeAll(entries: Iterable<JournalEntry>) {
  return Iterator.from(entries).map(shareEntry.decode).filter((entry) => entry !== null);
}

function fencedWriter({ fence, resources }: LogState): JournalWriter {
  return {
    async begin(log, snapshots) {
      await fence.put([log]);
      await fence.put(snapshots, { followsNames: true });
      await fence.sync();
      return new SegmentFile(fence, resources.handles, log.path, "write");
    },
    remove: (path) => fence.remove([path]),
  };
}

/** Durably writes share group state for a copy of a log, only for offsets below `endOffset`. @throws {DiskError} */
export async function writeShares(
  { endOffset, ...location }: { disk: Disk; folder: string; epoch: number; endOffset: number },
  shares: readonly StoredShare[],
): Promise<void> {
  const records = shares.map((share, offset) => {
    const entry = shareEntry.encode(share, { ...below(endOffset, share), leaderEpoch: location.epoch });
    return { ...entry, offset, timestamp: NO_TIMESTAMP };
  });
  if (records.length > 0) await writeJournal({ ...location, prefix: SHARE_PREFIX }, records);
}

/** Returns the state of the offsets below `endOffset`. */
function below(endOffset: number, { groupId, startOffset, runs }: StoredShare): StoredShare {
  const kept = runs.filter((_, at) => (runs[at - 1]?.endOffset ?? startOffset) < endOffset)
    .map((run) => ({ ...run, endOffset: Math.min(run.endOffset, endOffset) }));
  return { groupId, startOffset: Math.min(startOffset, endOffset), runs: kept };
}

function endOf({ startOffset, runs }: Omit<StoredShare, "groupId">): number {
  return runs.at(-1)?.endOffset ?? startOffset;
}
