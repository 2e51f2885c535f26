/**
 * A durable key-value store. Changes are appended to a log. When the log has grown large, a snapshot of the live
 * entries replaces it. There is one writer at a time, identified by its epoch.
 *
 * `journal_files.ts` has the format. Invariants:
 * - the state is the newest snapshot plus the log of the same name; no other file is ever read;
 * - an owner starts with a snapshot under its own, higher epoch, so late writes of a previous owner are never read;
 * - a snapshot gets its name once it is complete and durable; its log's directory entry is durable before first use;
 * - an append resolves when a sync that started after it returns; appends queued meanwhile share the next sync;
 * - a log is never appended to after a failure or restart: a torn tail is ignored, not repaired;
 * - files are closed before they are removed.
 */

import { repairAdviceAt } from "../../base/advice.ts";
import { Mutex } from "../../base/async/mutex.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { stopOnFailure } from "../../base/lifecycle.ts";
import { HEADER_BYTES, NO_TIMESTAMP } from "../../protocol/records/batch.ts";
import { concatenate } from "../../protocol/records/concatenate.ts";
import { type Disk, ignoreDiskError } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { Witness } from "../../volume/state/witness.ts";
import type { CommitBarrier } from "../commit_barrier.ts";
import type { ChangeFeed } from "./change_feed.ts";
import {
  batchesOf,
  createJournalFiles,
  directWriter,
  findJournalFiles,
  type JournalLocation,
  type JournalLog,
  journalMarkOf,
  type JournalWriter,
  type KeyValue,
  type ReadOptions,
  readState,
  removeObsoleteFiles,
  snapshotOf,
  syncedPath,
  writeJournal,
} from "./journal_files.ts";
import { bytesOf, type JournalState } from "./journal_state.ts";
import type { JournalRecord } from "./packed_records.ts";

/** One change: the value under a key, or null to remove it. */
export type JournalEntry = KeyValue;

/** The options of a journal that has a folder to itself. */
export interface JournalOptions extends OwnerOptions {
  readonly disk: Disk;
  /** A file outside the folder that tells a lost journal from a new one. If null, an empty folder is a new journal. */
  readonly witness: Witness | null;
}

interface OwnerOptions extends JournalLocation, ReadOptions {
  /** Returns the timestamp for new entries. */
  wallMs?(): number;
  /** Schedules updates of the `.synced` file. Without a clock, the log's synced size is never recorded. */
  readonly clock?: Clock;
  /** Minimum log size that triggers a snapshot, in bytes. */
  readonly minDeadBytes?: number;
  /** Whether this process still owns the journal. Checked before appends are acknowledged. */
  mayAcknowledge(): boolean | Promise<boolean>;
  readonly barrier: CommitBarrier;
  /** Called for each damaged file that a takeover has replaced. */
  onRepaired?(path: string): void;
  /** Called when a damaged journal is salvaged. Returns an entry to store atomically with the salvaged state. */
  entryAfterLoss?(salvaged: Pick<Journal, "get">): JournalEntry;
  /**
   * Returns whether an entry is a *renewal*: it only repeats the live entry of its key, like a commit of an unchanged
   * offset. Incremental backups may skip renewals for a while.
   */
  isRenewal?(entry: JournalEntry, live: JournalEntry): boolean;
  /** Called when a takeover finds that entries are lost. */
  onLost?(): unknown;
  /** Called when nothing more can be read or written under this epoch. */
  onFailure?(): void;
}

const MIN_DEAD_BYTES = 4 * 1024 * 1024;
/** A snapshot is due when the log is this many times the size of the live entries. */
const DEAD_PER_LIVE = 3;

/** A longer append is written in several rounds, so that the event loop runs in between. */
const ROUND_ENTRIES = 4096;
/** The log's synced size is recorded this long after an append, so that no append waits for that. */
const RECORD_SYNCED_MS = 1000;

/** The most bytes of recent changes that are kept. Beyond that, {@link Journal.changesSince} returns all entries. */
const MAX_RECENT_BYTES = 2 * 1024 * 1024;

/** After this long without a real change, a renewal (see `isRenewal`) counts as a change, so that it is backed up. */
const MAX_UNCOUNTED_MS = 3_600_000;

interface Queued {
  readonly entries: Iterator<JournalEntry>;
  resolve(): void;
  reject(error: KafkaError): void;
}

/** The entries of a journal at one moment. */
export interface JournalCut {
  /** Two cuts of a journal with the same version have the same entries, except recent renewals (see `isRenewal`). */
  readonly version: string;
  /** Writes the entries, if any, as a journal in a new folder. The caller syncs the parent. @throws {DiskError} */
  save(disk: Disk, folder: string): Promise<void>;
}

/** The records that bring a copy of a journal up to `version`. */
export interface JournalChanges extends Pick<JournalCut, "version"> {
  /** Whether the records are the whole journal, and not only the changes. */
  readonly isWhole: boolean;
  readonly records: Iterable<JournalRecord>;
}

export class Journal {
  readonly #options: OwnerOptions;
  readonly #live: JournalState;
  readonly #mark: number;
  #appliedCount = 0;
  /**
   * The last change other than a renewal: the number of entries applied up to it, its timestamp, and whether a caller
   * has read the resulting version.
   */
  readonly #changed = { count: 0, timestamp: 0, isSeen: false };
  /** The recent changes for {@link changesSince}; null before its first call, and after they have grown too large. */
  #recent: { records: JournalRecord[]; bytes: number } | null = null;
  #logBytes = HEADER_BYTES;
  #sequence: number;
  #log: JournalLog;
  #queue: Queued[] = [];
  #loop: Promise<void> | null = null;
  #failure: KafkaError | null = null;
  #nextTryBytes = 0;
  /** Two paths of the `.<n>.synced` file: `wanted` has the log's current synced size as n; `recorded` exists now. */
  readonly #synced = { wanted: "", recorded: "", mutex: new Mutex(), timer: null as Timer | null };
  /** Called when entries have become durable, and when the journal fails or closes. */
  readonly changeListeners = new Set<() => void>();

  private constructor(
    private readonly writer: JournalWriter,
    options: OwnerOptions,
    live: JournalState,
    sequence: number,
    log: JournalLog,
  ) {
    this.#options = options;
    this.#live = live;
    this.#mark = journalMarkOf(options.disk);
    this.#sequence = sequence;
    this.#log = log;
  }

  /**
   * Takes over the journal: reads the state and writes a durable snapshot under this owner's epoch.
   * @throws {DiskError}
   * @throws {KafkaError} NOT_COORDINATOR if a later epoch owns it, KAFKA_STORAGE_ERROR if entries were lost to damage
   */
  static async open(options: JournalOptions): Promise<Journal> {
    const { disk, folder, witness } = options;
    const hasExisted = await witness?.exists() ?? false;
    if (!hasExisted) await makeDurableFolder(disk, folder);
    const journal = await Journal.openWith(directWriter(disk, folder), options, hasExisted);
    if (!hasExisted) await stopOnFailure({ stop: () => journal.close() }, async () => await witness?.record());
    return journal;
  }

  /** Like {@link open}, in an existing folder. @param hasExisted if true, no files means a loss, not a new journal */
  static async openWith(writer: JournalWriter, options: OwnerOptions, hasExisted: boolean): Promise<Journal> {
    const { disk, folder, epoch } = options;
    let found = await findJournalFiles(options, hasExisted);
    for (;;) {
      const state = await readState(disk, folder, found, options);
      const before = found.newest;
      found = await findJournalFiles(options, hasExisted);
      // The previous owner may have switched to a new snapshot meanwhile and removed the files just read.
      if (found.newest !== before) continue;
      const { live, damaged, consent } = state;
      if (consent?.isGiven === false) {
        options.onLost?.();
        throw new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, `${damaged.at(-1)} is damaged: ${repairAdviceAt(folder)}`);
      }
      const added = consent && options.entryAfterLoss?.(live);
      if (added) live.apply({ ...added, offset: live.feed.endOffset, timestamp: NO_TIMESTAMP });
      const sequence = found.highest?.epoch === epoch ? found.highest.sequence + 1 : 1;
      const log = await createJournalFiles(writer, options, sequence, await snapshotOf(live.snapshot(), epoch));
      await removeObsoleteFiles(writer, options, sequence);
      for (const path of damaged) options.onRepaired?.(path);
      return new Journal(writer, options, live, sequence, log);
    }
  }

  /** Returns the live, durable entries. The bytes must not be modified. */
  entries(): Iterable<JournalEntry> {
    return this.#live.values();
  }

  /** Returns records that rebuild the durable state of this moment. They are made only when they are iterated. */
  snapshot(): Iterable<JournalEntry> {
    return this.#live.snapshot();
  }

  /** Returns the live, durable entry with this key. */
  get(key: Uint8Array): JournalEntry | undefined {
    return this.#live.get(key);
  }

  get epoch(): number {
    return this.#options.epoch;
  }

  /** The durable changes. They keep their offsets through snapshots and takeovers. */
  get feed(): ChangeFeed {
    return this.#live.feed;
  }

  /** Whether another process may own the journal by now. */
  get isDeposed(): boolean {
    return this.#options.mayAcknowledge() !== true;
  }

  /** The error that prevents further appends, or null. */
  get failure(): KafkaError | null {
    return this.#failure;
  }

  /**
   * Resolves when these entries, if any, and all earlier ones are durable. They are iterated only when they are
   * written, and must not be modified after the call. A crash may keep only the first entries of a long append.
   * @throws {KafkaError}
   */
  append(entries: Iterable<JournalEntry>): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    return new Promise((resolve, reject) => {
      this.#queue.push({ entries: entries[Symbol.iterator](), resolve, reject });
      this.#loop ??= this.#run();
    });
  }

  /** Captures the durable entries. */
  cut(): JournalCut {
    const { epoch } = this.#options;
    const records = this.#live.snapshot();
    const isEmpty = this.#live.size === 0 && this.feed.endOffset === 0;
    return {
      version: this.#version(),
      async save(disk, folder) {
        if (isEmpty) return;
        await disk.makeFolder(folder, { parents: false });
        await writeJournal({ disk, folder, epoch }, records);
      },
    };
  }

  /** Captures the durable changes since a version, or else all entries. Forgets the changes before that version. */
  changesSince(known: string): JournalChanges {
    if (known === this.#version() && this.#recent !== null) return { version: known, isWhole: false, records: [] };
    const [epoch, count] = known.split(" ").map(Number);
    const recent = this.#recent?.records ?? [];
    const first = recent.length - (this.#appliedCount - count);
    const isWhole = !(epoch === this.epoch && first >= 0);
    const records = isWhole ? [] : recent.slice(first);
    this.#recent = { records, bytes: records.reduce((sum, record) => sum + bytesOf(record), 0) };
    // Leave out trailing renewals. They are returned with the next real change.
    const changes = records.slice(0, this.#changed.count - count);
    return { version: this.#version(), isWhole, records: isWhole ? this.#live.snapshot() : changes };
  }

  #version(): string {
    this.#changed.isSeen = true;
    return `${this.epoch} ${this.#changed.count}`;
  }

  /** Flushes pending appends and closes the log. Later appends are rejected. */
  async close(): Promise<void> {
    while (this.#loop !== null) await this.#loop;
    this.#fail(new KafkaError(ErrorCode.NOT_COORDINATOR, "the journal is closed"));
    await Promise.all([this.#log.close(), this.#recordSynced()]);
  }

  async #run(): Promise<void> {
    // Yield, so that appends made synchronously after this one share the first write.
    await null;
    while (this.#queue.length > 0) {
      try {
        const { entries, finished } = this.#nextRound();
        if (entries.length > 0) {
          const batches = concatenate([...batchesOf(entries, this.#options.epoch, this.#mark)]);
          await this.#log.write(this.#logBytes, batches);
          this.#logBytes += batches.length;
          await this.#log.sync();
        }
        if (!await this.#options.mayAcknowledge()) throw new Error("journal ownership may have been lost");
        const { barrier } = this.#options;
        const publish = () => this.#publish(entries, finished);
        if (entries.length > 0) await barrier.pass(publish);
        // A new owner uses an empty append to confirm its session. That must not wait at the barrier, which blocks all
        // acknowledgements while a standby cluster is being promoted.
        else if (await barrier.verifySession()) publish();
        else throw new Error("the session has ended");
        if (this.#isSnapshotDue()) await this.#compact();
      } catch (error) {
        this.#fail(
          new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, `${this.#options.folder} cannot be written`, { cause: error }),
        );
        this.#options.onFailure?.();
      }
    }
    this.#loop = null;
  }

  /** Makes durable entries visible, and resolves the first `finished` appends of the queue. */
  #publish(entries: readonly JournalRecord[], finished: number): void {
    for (const entry of entries) this.#apply(entry);
    if (entries.length > 0) this.#noteSynced();
    for (const listener of this.changeListeners) listener();
    for (const { resolve } of this.#queue.splice(0, finished)) resolve();
  }

  #apply(record: JournalRecord): void {
    const changed = this.#changed;
    // `isRenewal` only serves to keep the journal's version unchanged. Skip it if nobody has read this version yet.
    const live = changed.isSeen && record.timestamp - changed.timestamp < MAX_UNCOUNTED_MS &&
      this.#live.get(record.key);
    const isRenewal = live && this.#options.isRenewal?.(record, live);
    this.#live.apply(record);
    this.#appliedCount++;
    if (!isRenewal) {
      changed.count = this.#appliedCount;
      changed.timestamp = record.timestamp;
      changed.isSeen = false;
    }
    if (this.#recent === null) return;
    this.#recent.records.push(record);
    this.#recent.bytes += bytesOf(record);
    if (this.#recent.bytes > MAX_RECENT_BYTES) this.#recent = null;
  }

  #noteSynced(): void {
    const { clock } = this.#options;
    if (clock === undefined) return;
    this.#synced.wanted = syncedPath(this.#options, this.#sequence, this.#logBytes);
    this.#synced.timer ??= clock.schedule(RECORD_SYNCED_MS, () => this.#recordSynced());
  }

  /**
   * Records the log's synced size in the name of a `.synced` file. That name need not be durable or current, because an
   * earlier size remains a valid lower bound.
   */
  #recordSynced(): Promise<void> {
    const synced = this.#synced;
    synced.timer?.cancel();
    synced.timer = null;
    return synced.mutex.run(async () => {
      const { wanted, recorded } = synced;
      if (wanted === recorded || this.isDeposed) return;
      await this.writer.mark?.(wanted, recorded);
      synced.recorded = wanted;
    }).catch(ignoreDiskError);
  }

  /** Takes the entries of the next write, and counts the queued appends that end with it. */
  #nextRound(): { entries: JournalRecord[]; finished: number } {
    const entries: JournalRecord[] = [];
    const { endOffset } = this.feed;
    const timestamp = this.#options.wallMs?.() ?? NO_TIMESTAMP;
    let finished = 0;
    for (; finished < this.#queue.length && entries.length < ROUND_ENTRIES; finished++) {
      const source = this.#queue[finished].entries;
      const limit = entries.length + ROUND_ENTRIES;
      for (let next = source.next(); !next.done; next = source.next()) {
        const { key, value } = next.value;
        entries.push({ key, value, offset: endOffset + entries.length, timestamp });
        if (entries.length === limit) return { entries, finished };
      }
    }
    return { entries, finished };
  }

  #isSnapshotDue(): boolean {
    const enough = Math.max(this.#options.minDeadBytes ?? MIN_DEAD_BYTES, DEAD_PER_LIVE * this.#live.bytes);
    return this.#logBytes >= Math.max(enough, this.#nextTryBytes);
  }

  /** Switches to a new snapshot and log. If disk space is short, retries once the log has doubled. */
  async #compact(): Promise<void> {
    const { disk, folder, epoch } = this.#options;
    const bytes = await snapshotOf(this.#live.snapshot(), epoch);
    const { freeBytes } = await disk.space(folder);
    if (freeBytes < 3 * bytes.length) {
      this.#nextTryBytes = 2 * this.#logBytes;
      return;
    }
    const old = this.#log;
    this.#log = await createJournalFiles(this.writer, this.#options, this.#sequence + 1, bytes);
    this.#sequence++;
    this.#logBytes = HEADER_BYTES;
    this.#nextTryBytes = 0;
    await old.close();
    await removeObsoleteFiles(this.writer, this.#options, this.#sequence);
  }

  #fail(failure: KafkaError): void {
    this.#failure ??= failure;
    for (const { reject } of this.#queue) reject(this.#failure);
    this.#queue = [];
    for (const listener of this.changeListeners) listener();
  }
}
