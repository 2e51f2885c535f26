/**
 * A durable key-value store. Changes are appended to a log. When the log has grown large, a snapshot of the live
 * entries replaces it. There is one writer at a time, identified by its epoch.
 *
 *     <epoch, 8 hex digits>-<sequence, 20 digits>.snapshot   all live entries at its creation
 *     <epoch, 8 hex digits>-<sequence, 20 digits>.log        later changes
 *
 * Both files hold record batches, one record per entry; a null value is a tombstone. Invariants:
 * - the state is the newest snapshot plus the log of the same name; no other file is ever read;
 * - an owner starts with a snapshot under its own, higher epoch, so late writes of a previous owner are never read;
 * - a snapshot gets its name once it is complete and durable; its log's directory entry is durable before first use;
 * - an append resolves when a sync that started after it returns; appends queued meanwhile share the next sync;
 * - a log is never appended to after a failure or restart: a torn tail is ignored, not repaired;
 * - files are closed before they are removed.
 */

import { replaceFile } from "../disk/atomic_replace.ts";
import { type Disk, DiskError, type Entry, type FileHandle } from "../disk/disk.ts";
import { makeDurableFolder } from "../disk/durable_folder.ts";
import { listUncached } from "../disk/list_uncached.ts";
import { ErrorCode, KafkaError } from "../errors.ts";
import { concatenate } from "../records/concatenate.ts";
import { buildBatch, recordsOf } from "../records/record.ts";
import { checkBatch, HEADER_BYTES, recordsCount, sizeInBytes } from "../records/batch.ts";
import { RecordsFault } from "../records/fault.ts";
import { isTemporaryName } from "../partition_state.ts";

/** One change: the value under a key, or null to remove it. */
export interface JournalEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
}

export interface JournalOptions {
  readonly disk: Disk;
  readonly folder: string;
  /** The owner's epoch; higher than that of every earlier owner. */
  readonly epoch: number;
  /** Minimum log size that triggers a snapshot, in bytes. */
  readonly minDeadBytes?: number;
  /** Whether this process still owns the journal. Checked before appends are acknowledged. */
  mayAcknowledge?(): boolean;
  /** Called when nothing more can be read or written under this epoch. */
  onFailure?(): void;
}

const MIN_DEAD_BYTES = 4 * 1024 * 1024;
/** A snapshot is due when the log is this many times the size of the live entries. */
const DEAD_PER_LIVE = 3;
/** A batch is closed once it reaches this size. */
const MAX_BATCH_BYTES = 512 * 1024;
/** Approximate on-disk size of an entry, excluding key and value. */
const ENTRY_OVERHEAD_BYTES = 12;

/** A longer append is written in several rounds, so that the event loop runs in between. */
const ROUND_ENTRIES = 4096;

interface Queued {
  readonly entries: Iterator<JournalEntry>;
  resolve(): void;
  reject(error: KafkaError): void;
}

/** An open journal, owned under one epoch. */
export class Journal {
  readonly #options: JournalOptions;
  readonly #live: Map<string, JournalEntry>;
  #liveBytes = 0;
  #logBytes = 0;
  #sequence: number;
  #log: FileHandle;
  #queue: Queued[] = [];
  #loop: Promise<void> | null = null;
  #failure: KafkaError | null = null;
  #nextTryBytes = 0;

  private constructor(options: JournalOptions, live: Map<string, JournalEntry>, sequence: number, log: FileHandle) {
    this.#options = options;
    this.#live = live;
    this.#sequence = sequence;
    this.#log = log;
    for (const entry of live.values()) this.#liveBytes += bytesOf(entry);
  }

  /**
   * Takes over the journal: reads the state and writes a durable snapshot under this owner's epoch.
   * @throws {DiskError}
   * @throws {KafkaError} NOT_COORDINATOR if a later epoch owns it, KAFKA_STORAGE_ERROR if the snapshot is damaged
   */
  static async open(options: JournalOptions): Promise<Journal> {
    const { disk, folder, epoch } = options;
    await makeDurableFolder(disk, folder);
    let found = await survey(options);
    for (;;) {
      const live = await readState(disk, folder, found.newest);
      const before = found.newest?.name;
      found = await survey(options);
      // The previous owner may have switched to a new snapshot meanwhile and removed the files just read.
      if (found.newest?.name !== before) continue;
      if (live === null) throw new DiskError("not-found", "read file", `${folder}/${before}`);
      const sequence = found.highest?.epoch === epoch ? found.highest.sequence + 1 : 1;
      const log = await begin(options, sequence, live);
      await removeOthers(options, sequence);
      return new Journal(options, live, sequence, log);
    }
  }

  /** Returns the live, durable entries. The bytes must not be modified. */
  entries(): Iterable<JournalEntry> {
    return this.#live.values();
  }

  /** Whether another process may own the journal by now. */
  get isDeposed(): boolean {
    return this.#options.mayAcknowledge?.() === false;
  }

  /** The error that prevents further appends, or null. */
  get failure(): KafkaError | null {
    return this.#failure;
  }

  /**
   * Resolves when these entries, if any, and all earlier ones are durable. They are iterated when their turn comes, and
   * must not be modified after the call. A crash may keep only the first entries of a long append.
   * @throws {KafkaError}
   */
  append(entries: Iterable<JournalEntry>): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    return new Promise((resolve, reject) => {
      this.#queue.push({ entries: entries[Symbol.iterator](), resolve, reject });
      this.#loop ??= this.#run();
    });
  }

  /** Flushes pending appends and closes the log. Later appends are rejected. */
  async close(): Promise<void> {
    while (this.#loop !== null) await this.#loop;
    this.#fail(new KafkaError(ErrorCode.NOT_COORDINATOR, "the journal is closed"));
    await this.#log.close();
  }

  async #run(): Promise<void> {
    // Yield, so that appends made synchronously after this one share the first write.
    await null;
    while (this.#queue.length > 0) {
      try {
        const { entries, finished } = this.#nextRound();
        if (entries.length > 0) {
          const batches = concatenate([...batchesOf(entries, this.#options.epoch)]);
          await this.#log.write(this.#logBytes, batches);
          this.#logBytes += batches.length;
          await this.#log.sync();
        }
        if (this.#options.mayAcknowledge?.() === false) throw new Error("journal ownership may have been lost");
        for (const entry of entries) this.#apply(entry);
        for (const { resolve } of this.#queue.splice(0, finished)) resolve();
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

  /** Takes the entries of the next write, and counts the queued appends that end with it. */
  #nextRound(): { entries: JournalEntry[]; finished: number } {
    const entries: JournalEntry[] = [];
    let finished = 0;
    for (; finished < this.#queue.length && entries.length < ROUND_ENTRIES; finished++) {
      const source = this.#queue[finished].entries;
      const limit = entries.length + ROUND_ENTRIES;
      for (let next = source.next(); !next.done; next = source.next()) {
        if (entries.push(next.value) === limit) return { entries, finished };
      }
    }
    return { entries, finished };
  }

  #apply(entry: JournalEntry): void {
    const key = mapKey(entry.key);
    const before = this.#live.get(key);
    if (before !== undefined) this.#liveBytes -= bytesOf(before);
    if (entry.value === null) this.#live.delete(key);
    else {
      this.#live.set(key, entry);
      this.#liveBytes += bytesOf(entry);
    }
  }

  #isSnapshotDue(): boolean {
    const enough = Math.max(this.#options.minDeadBytes ?? MIN_DEAD_BYTES, DEAD_PER_LIVE * this.#liveBytes);
    return this.#logBytes >= Math.max(enough, this.#nextTryBytes);
  }

  /** Switches to a new snapshot and log. If disk space is short, retries once the log has doubled. */
  async #compact(): Promise<void> {
    const { disk, folder, epoch } = this.#options;
    const bytes = snapshotOf(this.#live, epoch);
    const { freeBytes } = await disk.space(folder);
    if (freeBytes < 2 * bytes.length) {
      this.#nextTryBytes = 2 * this.#logBytes;
      return;
    }
    const old = this.#log;
    this.#log = await begin(this.#options, this.#sequence + 1, this.#live, bytes);
    this.#sequence++;
    this.#logBytes = 0;
    this.#nextTryBytes = 0;
    await old.close();
    await removeOthers(this.#options, this.#sequence);
  }

  #fail(failure: KafkaError): void {
    this.#failure ??= failure;
    for (const { reject } of this.#queue) reject(this.#failure);
    this.#queue = [];
  }
}

interface FileName {
  readonly name: string;
  readonly epoch: number;
  readonly sequence: number;
  readonly kind: "snapshot" | "log";
}

function stem(epoch: number, sequence: number): string {
  return `${epoch.toString(16).padStart(8, "0")}-${String(sequence).padStart(20, "0")}`;
}

function parseName(name: string): FileName | null {
  const parts = /^([0-9a-f]{8})-(\d{20})\.(snapshot|log)$/.exec(name);
  if (parts === null) return null;
  const kind = parts[3] === "log" ? "log" : "snapshot";
  return { name, epoch: parseInt(parts[1], 16), sequence: Number(parts[2]), kind };
}

/** Finds the newest snapshot and the last file. @throws {KafkaError} NOT_COORDINATOR if a later epoch owns them */
async function survey({ disk, folder, epoch }: JournalOptions) {
  const files = (await listUncached(disk, folder)).flatMap(({ name }) => parseName(name) ?? []);
  const newest = files.findLast(({ kind }) => kind === "snapshot");
  if (newest !== undefined && newest.epoch > epoch) {
    throw new KafkaError(ErrorCode.NOT_COORDINATOR, `${folder} belongs to epoch ${newest.epoch}`);
  }
  return { newest, highest: files.at(-1) };
}

/** Creates the snapshot and log of a sequence number and returns the log. One folder sync makes both names durable. */
async function begin(
  { disk, folder, epoch }: JournalOptions,
  sequence: number,
  live: ReadonlyMap<string, JournalEntry>,
  bytes = snapshotOf(live, epoch),
): Promise<FileHandle> {
  const path = `${folder}/${stem(epoch, sequence)}`;
  const log = await disk.open(`${path}.log`, "create");
  try {
    await replaceFile(disk, `${path}.snapshot`, bytes);
    return log;
  } catch (error) {
    await log.close();
    throw error;
  }
}

/** Removes the files made obsolete by this snapshot. Failed removals are retried next time. */
async function removeOthers({ disk, folder, epoch }: JournalOptions, sequence: number): Promise<void> {
  let entries: Entry[];
  try {
    entries = await disk.list(folder);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return;
  }
  for (const { name } of entries) {
    // A temporary name contains its target's name, so temporary files of a later owner are left alone.
    const file = parseName(
      isTemporaryName(name) ? name.slice(1, name.indexOf(".snapshot.") + ".snapshot".length) : name,
    );
    const isOld = file !== null && (file.epoch < epoch || (file.epoch === epoch && file.sequence < sequence));
    if (!isOld) continue;
    try {
      await disk.remove(`${folder}/${name}`);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
    }
  }
}

/** Encodes a snapshot. A final empty batch marks it as complete. */
function snapshotOf(live: ReadonlyMap<string, JournalEntry>, epoch: number): Uint8Array {
  const end = buildBatch({ records: [], baseOffset: live.size, leaderEpoch: epoch });
  return concatenate([...batchesOf([...live.values()], epoch), end]);
}

function* batchesOf(entries: readonly JournalEntry[], leaderEpoch: number): Generator<Uint8Array> {
  let records: JournalEntry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    records.push(entry);
    bytes += bytesOf(entry);
    if (bytes < MAX_BATCH_BYTES) continue;
    yield buildBatch({ records, leaderEpoch });
    records = [];
    bytes = 0;
  }
  if (records.length > 0) yield buildBatch({ records, leaderEpoch });
}

/** Reads a snapshot and its log. Returns null if the snapshot was removed. @throws as {@link Journal.open} does */
async function readState(disk: Disk, folder: string, newest: FileName | undefined) {
  const live = new Map<string, JournalEntry>();
  if (newest === undefined) return live;
  const { epoch, sequence, name } = newest;
  const snapshot = await readIfThere(disk, `${folder}/${name}`);
  if (snapshot === null) return null;
  const end = replay(snapshot, live);
  const tail = snapshot.length - HEADER_BYTES;
  if (tail < 0 || end !== snapshot.length || recordsCount(snapshot, tail) !== 0) {
    throw new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, `${folder}/${name} is damaged at byte ${end}`);
  }
  // A missing log means that a crash happened before the first append.
  replay(await readIfThere(disk, `${folder}/${stem(epoch, sequence)}.log`) ?? new Uint8Array(0), live);
  return live;
}

async function readIfThere(disk: Disk, path: string): Promise<Uint8Array | null> {
  try {
    return await disk.readFile(path);
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return null;
    throw error;
  }
}

/** Applies the intact batches at the start of `bytes`. Returns the position after them. */
function replay(bytes: Uint8Array, live: Map<string, JournalEntry>): number {
  let at = 0;
  while (at < bytes.length && checkBatch(bytes, at) === "whole") {
    const end = at + sizeInBytes(bytes, at);
    const records = recordsOf(bytes.subarray(at, end));
    if (records instanceof RecordsFault) break;
    for (const { key, value } of records) {
      if (key === null) continue;
      if (value === null) live.delete(mapKey(key));
      else live.set(mapKey(key), { key: key.slice(), value: value.slice() });
    }
    at = end;
  }
  return at;
}

function bytesOf({ key, value }: JournalEntry): number {
  return key.length + (value?.length ?? 0) + ENTRY_OVERHEAD_BYTES;
}

const latin1 = new TextDecoder("latin1");

/** Converts a key to a string. Distinct keys give distinct strings. */
function mapKey(key: Uint8Array): string {
  // The decoder is slow for short input, and the number of arguments is limited.
  return key.length <= 1024 ? Reflect.apply(String.fromCharCode, null, key) : latin1.decode(key);
}
