/**
 * Reads the WALs of former leaders for takeovers. All takeovers of a process share one pass over a WAL, and keep only
 * the entries that follow the last known write-back of their log.
 *
 * Invariant: a lookup returns all that was committed before its log changed leaders. The former leader may be alive and
 * keep writing the WAL. So a cached pass answers a lookup only if that pass began after the change of leader.
 */

import { Mutex } from "../../base/async/mutex.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { WalPointer } from "../../partition_state.ts";
import { type DiskError, isGone, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { Format2Wal, isFormat2Pointer } from "../migrations/format_2_wal.ts";
import { KnownCommits, laneOf, tableIn } from "./commit_table.ts";
import type { ScanProgress, WalEntry } from "./wal_entry.ts";
import {
  isFileLost,
  type LoggedPiece,
  type LoggedTail,
  readWalFolder,
  scanWalFile,
  setsOf,
  type WalFile,
  walFileName,
  walFolderOf,
} from "./wal_files.ts";

/** The cached entries of a WAL are dropped when no takeover has asked for them for this long. */
const KEPT_MS = 10_000;
const SLAB_BYTES = 1024 * 1024;

export interface WalSource {
  readonly disk: ReadOnlyDisk;
  readonly dataFolder: string;
  /** Used to expire cached WAL entries. Without a clock they stay in memory for the reader's lifetime. */
  readonly clock?: Clock | undefined;
  /** When the partition changed leaders, in monotonic ms. A cached read from before then is stale. Default: now. */
  readonly assignedMs?: number | undefined;
}

export class WalReader {
  readonly #wals = new Map<string, ReadWal | Format2Wal>();

  /** Returns the entries that a partition's pointer refers to. No handle stays open. @throws {DiskError} */
  async read(source: WalSource, pointer: WalPointer): Promise<LoggedTail> {
    const { clock, dataFolder } = source;
    const folder = walFolderOf(dataFolder, pointer.nodeId);
    const key = `${folder}/${pointer.walId}`;
    const wal = this.#wals.get(key) ??
      (isFormat2Pointer(pointer) ? new Format2Wal(folder, pointer) : new ReadWal(folder, pointer.walId));
    this.#wals.set(key, wal);
    try {
      return await wal.tailOf(source, pointer.logId);
    } finally {
      wal.expiry?.cancel();
      // The WAL of a live broker keeps getting new sets. Drop the cache, or the entries of removed sets would pile up.
      if (wal instanceof ReadWal && wal.removedSets.size > 0) this.#wals.delete(key);
      else wal.expiry = clock?.schedule(KEPT_MS, () => this.#wals.delete(key));
    }
  }
}

interface CommitId {
  readonly sequence: number;
  readonly number: number;
}

/**
 * Memory for the pieces of a WAL, which may be hundreds of megabytes. Ordinary buffers come from malloc's heap, which
 * would keep that size for good. V8 maps a resizable buffer by itself, and unmaps it when it is collected.
 */
class Slabs {
  #free = new Uint8Array(0);

  copy(bytes: Uint8Array): Uint8Array {
    if (bytes.length > this.#free.length) {
      const size = Math.max(SLAB_BYTES, bytes.length);
      this.#free = new Uint8Array(new ArrayBuffer(size, { maxByteLength: size }), 0, size);
    }
    const copy = this.#free.subarray(0, bytes.length);
    copy.set(bytes);
    this.#free = this.#free.subarray(bytes.length);
    return copy;
  }
}

/** The entries of one log, by end offset, because an entry may be read twice. */
class ReadLog {
  readonly pieces = new Map<number, LoggedPiece>();
  /** The commit of each entry according to the commit tables, even if the entry itself is lost. */
  readonly commits = new Map<number, CommitId>();
  /** The entries that end below this offset are obsolete: their batches are synced in the segment. */
  #firstEndOffset = 0;

  addRow(endOffset: number, commit: CommitId): void {
    if (endOffset >= this.#firstEndOffset) this.commits.set(endOffset, commit);
  }

  addPiece({ segmentBase, position, length, endOffset, followsWriteBack, bytes }: WalEntry, slabs: Slabs): void {
    if (bytes === null || endOffset < this.#firstEndOffset || this.pieces.get(endOffset)?.position === position) return;
    this.pieces.set(endOffset, { segmentBase, position, endOffset, batches: slabs.copy(bytes.subarray(-length)) });
    if (!followsWriteBack) return;
    this.#firstEndOffset = endOffset;
    for (const entries of [this.pieces, this.commits]) {
      for (const earlier of entries.keys()) if (earlier < endOffset) entries.delete(earlier);
    }
  }
}

/** One WAL, as far as it has been read. */
class ReadWal {
  expiry: Timer | undefined;
  /** The sets that have left the manifest since they were listed. Their files may have been overwritten while read. */
  readonly removedSets = new Set<number>();
  /** The files that the manifest lists; null if the manifest is lost. */
  #listed: readonly WalFile[] | null = null;
  readonly #slabs = new Slabs();
  readonly #logs = new Map<number, ReadLog>();
  /** The known commits of each set of WAL files, by the set's sequence number. */
  readonly #sets = new Map<number, KnownCommits>();
  /** How far each file has been read, by name; null if the file is complete. */
  readonly #progress = new Map<string, ScanProgress | null>();
  #readErrors: DiskError[] = [];
  /** The last synced commit whose table is lost. Any log may have had records in that commit. */
  #lastUnknown: CommitId | undefined;
  #tableCount = 0;
  readonly #reading = new Mutex();
  #questions = 0;
  #answered = 0;
  /** When the last reading began, in monotonic ms, if that reading was complete. */
  #readAtMs = -Infinity;

  constructor(private readonly folder: string, private readonly walId: string) {}

  /** Returns a log's entries, first reading new WAL data if the cache may be stale. Waiting callers share one read. */
  tailOf({ disk, clock, assignedMs = Infinity }: WalSource, logId: number): Promise<LoggedTail> {
    const question = ++this.#questions;
    return this.#reading.run(async () => {
      const known = this.#answer(logId);
      // Do not reuse an earlier result that found damage: an operator may have restored the files since.
      const isFinal = this.#readAtMs > assignedMs && known.damagedPaths.length === 0;
      if (isFinal || this.#answered >= question) return known;
      const asked = this.#questions;
      const beganMs = clock?.monotonicMs() ?? 0;
      this.#readAtMs = -Infinity;
      await this.#catchUp(disk);
      this.#readAtMs = beganMs;
      this.#answered = asked;
      return this.#answer(logId);
    });
  }

  async #catchUp(disk: ReadOnlyDisk): Promise<void> {
    const tableCount = this.#tableCount;
    await this.#readFiles(disk, { searches: false });
    for (const commits of this.#sets.values()) commits.expectDurable();
    if (this.#tableCount > tableCount && this.#lacksDurable()) {
      // A live writer may add commit 4 to lane 0 after that lane was read, and then call commit 4 durable in lane 1.
      await this.#readFiles(disk, { searches: true });
      // It may also have written the set back meanwhile, and overwritten its files. The manifest says so before that.
      await this.#list(disk);
    }
    this.#lastUnknown = undefined;
    for (const [{ sequence }] of setsOf(this.#listed ?? [])) {
      const number = this.#sets.get(sequence)?.lastUnknown() ?? null;
      if (number !== null) this.#lastUnknown = { sequence, number };
    }
  }

  /** Whether anything has not been found of the commits that are known to be durable. */
  #lacksDurable(): boolean {
    return this.#sets.values().some((commits) => commits.lastUnknown() !== null) ||
      this.#logs.values().some(({ pieces, commits }) =>
        commits.entries().some(([endOffset, commit]) => !pieces.has(endOffset) && this.#wasSynced(commit))
      );
  }

  #wasSynced({ sequence, number }: CommitId): boolean {
    return this.#commitsOf(sequence).wasSynced(number);
  }

  #answer(logId: number): LoggedTail {
    const { pieces, commits } = this.#logs.get(logId) ?? new ReadLog();
    const unknown = this.#lastUnknown;
    const synced = [...commits].filter(([, commit]) => this.#wasSynced(commit));
    const lost = synced.filter(([endOffset, { sequence }]) => !pieces.has(endOffset) && !this.removedSets.has(sequence))
      .map(([, commit]) => commit);
    if (unknown !== undefined) lost.push(unknown);
    const damagedPaths = this.#listed === null ? [this.folder] : [...new Set(lost.map((one) => this.#pathOf(one)))];
    const followsUnknown = unknown === undefined || synced.some(([, commit]) => isAfter(commit, unknown));
    return {
      pieces: [...pieces.values()].sort((a, b) => a.endOffset - b.endOffset),
      syncedOffset: synced.reduce((highest, [endOffset]) => Math.max(highest, endOffset), 0),
      isEndKnown: this.#listed !== null && followsUnknown,
      damagedPaths,
      readError: this.#readErrors.find(({ path }) => damagedPaths.includes(path)),
    };
  }

  #pathOf({ sequence, number }: CommitId): string {
    const file = this.#listed?.find((file) => file.sequence === sequence && file.lane === laneOf(number));
    return file ? `${this.folder}/${walFileName(file)}` : this.folder;
  }

  /** Reads the manifest. Resolves to the files that it lists, and those that exist. */
  async #list(disk: ReadOnlyDisk): Promise<WalFile[]> {
    const { manifests, found } = await readWalFolder(disk, this.folder, this.walId);
    const listed = manifests.find(({ folderId }) => folderId === this.walId)?.files;
    const sequences = new Set(listed?.map(({ sequence }) => sequence));
    for (const { sequence } of this.#listed ?? []) if (!sequences.has(sequence)) this.removedSets.add(sequence);
    this.#listed = listed ?? null;
    return [...listed ?? [], ...found.filter(({ walId }) => walId === this.walId)];
  }

  /** @param missed the files that were already found gone once. If they are still gone, they count as lost. */
  async #readFiles(disk: ReadOnlyDisk, how: { readonly searches: boolean }, missed = new Set<string>()): Promise<void> {
    const files = await this.#list(disk);
    this.#readErrors = [];
    for (const commits of this.#sets.values()) commits.lostLanes.clear();
    for (const set of setsOf(files)) {
      const outcomes = await Promise.allSettled(set.map((file) => this.#readFile(disk, file, how.searches)));
      for (const [at, outcome] of outcomes.entries()) {
        if (outcome.status === "fulfilled") continue;
        const name = walFileName(set[at]);
        // The folder's owner may have replaced or removed the file meanwhile.
        if (isGone(outcome.reason) && !missed.has(name)) return await this.#readFiles(disk, how, missed.add(name));
        if (!isFileLost(outcome.reason)) throw outcome.reason;
        if (this.#listed?.includes(set[at])) this.#noteLost(set[at], outcome.reason);
      }
    }
  }

  async #readFile(disk: ReadOnlyDisk, file: WalFile, searches: boolean): Promise<void> {
    const name = walFileName(file);
    const progress = this.#progress.get(name);
    if (progress === null) return;
    const isComplete = this.#commitsOf(file.sequence).isClosed;
    const next = await scanWalFile(
      disk,
      { folder: this.folder, file, progress, searches },
      (entry) => this.#add(entry),
    );
    this.#progress.set(name, isComplete ? null : next);
  }

  #noteLost({ sequence, lane }: WalFile, error: DiskError): void {
    this.#commitsOf(sequence).lostLanes.add(lane);
    if (error.kind !== "not-found") this.#readErrors.push(error);
  }

  #add(entry: WalEntry): void {
    const table = tableIn(entry);
    if (table !== null && this.#commitsOf(table.sequence).add(table)) {
      this.#tableCount++;
      const commit = { sequence: table.sequence, number: table.number };
      for (const { logId, endOffset } of table.rows) this.#log(logId).addRow(endOffset, commit);
    }
    if (!entry.isTable) this.#log(entry.logId).addPiece(entry, this.#slabs);
  }

  #log(logId: number): ReadLog {
    if (!this.#logs.has(logId)) this.#logs.set(logId, new ReadLog());
    return this.#logs.get(logId)!;
  }

  #commitsOf(sequence: number): KnownCommits {
    if (!this.#sets.has(sequence)) this.#sets.set(sequence, new KnownCommits());
    return this.#sets.get(sequence)!;
  }
}

function isAfter(a: CommitId, b: CommitId): boolean {
  return a.sequence > b.sequence || (a.sequence === b.sequence && a.number > b.number);
}
