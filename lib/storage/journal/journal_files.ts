/**
 * The files of a journal. Their common stem is `<epoch, 8 hex digits>-<sequence, 20 digits>`.
 *
 *     .snapshot   the change feed and all other live entries at its creation, and then an empty batch
 *     .copy       the same bytes, read if the snapshot is damaged
 *     .log        an empty batch, and then later changes
 *     .<n>.synced an empty file: at least n bytes of the log were synced
 *     .salvage    an operator's consent to continue with what is readable
 *
 * They hold record batches, one record per entry; a null value is a tombstone. The empty batches show that a file has
 * not been cut or emptied.
 *
 * The first batch of each write to a log has the log's *mark*, a number derived from the writing process, as its
 * producer ID. A write begins only when all earlier writes are synced. So an invalid batch is damage, and not an
 * unfinished write, if a marked batch follows, or if it lies below the size that the `.synced` file records.
 */

import { settleAll } from "../../base/async/settle_all.ts";
import { yieldToEventLoop } from "../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { isTemporaryName } from "../../partition_state.ts";
import {
  checkBatch,
  HEADER_BYTES,
  MAX_OFFSET_DELTA,
  NO_PRODUCER_ID,
  producerId,
  recordsCount,
  sizeInBytes,
} from "../../protocol/records/batch.ts";
import { concatenate } from "../../protocol/records/concatenate.ts";
import { crc32c } from "../../protocol/records/crc32c.ts";
import { RecordsFault } from "../../protocol/records/fault.ts";
import { buildBatch, type RecordInput, recordsOf } from "../../protocol/records/record.ts";
import { readIfExists, replaceFiles, type Replacement } from "../../volume/disk/atomic_replace.ts";
import { type Disk, type FileHandle, ignoreDiskError } from "../../volume/disk/disk.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";
import { bytesOf, type FeedFilter, JournalState } from "./journal_state.ts";
import type { JournalRecord } from "./packed_records.ts";

/** A key and its value, or null for a tombstone. */
export interface KeyValue {
  readonly key: Uint8Array;
  readonly value: Uint8Array | null;
}

/** The part of a disk with which a journal is read. */
type JournalDisk = Pick<Disk, "list" | "readFile" | "space" | "writerId">;

export type JournalLog = Pick<FileHandle, "write" | "sync" | "close">;

/** Makes all changes to a journal's folder. Methods throw {@link DiskError}. */
export interface JournalWriter {
  /** Creates a log and the files of its snapshot, and opens the log. All are durable, the log first. */
  begin(log: Replacement, snapshots: readonly Replacement[]): Promise<JournalLog>;
  remove(path: string): Promise<void>;
  /** Creates an empty file at `path`, by renaming the file `former` unless that is "". */
  mark?(path: string, former: string): Promise<void>;
}

/** Returns a writer without a fence, for a journal's own folder. The epochs in the file names keep owners apart. */
export function directWriter(disk: Disk, folder: string): JournalWriter {
  return {
    async begin({ path, bytes }, snapshots) {
      const log = await disk.open(path, "create");
      try {
        await replaceFiles(disk, snapshots, async () => {
          await log.write(0, bytes);
          await settleAll([log.sync(), disk.syncFolder(folder)]);
        });
        return log;
      } catch (error) {
        await log.close();
        throw error;
      }
    },
    remove: (path) => disk.remove(path),
    async mark(path, former) {
      const create = () => createMarker(disk, path);
      await (former === "" ? create() : disk.rename(former, path).catch(create));
    },
  };
}

/** A journal's folder and its owner. */
export interface JournalLocation {
  readonly disk: JournalDisk;
  readonly folder: string;
  /** The start of the journal's file names, if the folder has other files too. */
  readonly prefix?: string;
  /** The owner's epoch; higher than that of every earlier owner. */
  readonly epoch: number;
}

/** The batch CRC does not cover the base offset, so an offset above this limit is treated as damaged. */
const MAX_OFFSET = 2 ** 52;
/** The target size of a batch. Encoding and replay also yield to the event loop after this many bytes. */
const MAX_BATCH_BYTES = 512 * 1024;
const LARGE_JOURNAL_BYTES = 2 * 1024 * 1024;

interface FileName {
  readonly name: string;
  readonly epoch: number;
  readonly sequence: number;
  /** Whether the file's existence proves its snapshot complete. False only for the .log, which is created first. */
  readonly provesSnapshot: boolean;
  readonly syncedBytes: number;
}

function stem(epoch: number, sequence: number): string {
  return `${epoch.toString(16).padStart(8, "0")}-${String(sequence).padStart(20, "0")}`;
}

function parseName(name: string, prefix = ""): FileName | null {
  const parts = /^([0-9a-f]{8})-(\d{20})\.(snapshot|copy|log|salvage|(\d+)\.synced)$/.exec(name.slice(prefix.length));
  if (parts === null || !name.startsWith(prefix)) return null;
  const provesSnapshot = parts[3] !== "log";
  return {
    name,
    epoch: parseInt(parts[1], 16),
    sequence: Number(parts[2]),
    provesSnapshot,
    syncedBytes: Number(parts[4] ?? 0),
  };
}

/**
 * Returns the stem of the newest snapshot (`newest`), the synced size of its log, and the file that sorts last.
 * @param hasExisted whether a snapshot must exist. If none does, `newest` is set anyway, so reading it reports damage.
 * @throws {KafkaError} NOT_COORDINATOR if a later epoch owns the files
 */
export async function findJournalFiles({ disk, folder, prefix = "", epoch }: JournalLocation, hasExisted: boolean) {
  const files = (await listIfExists(disk, folder)).flatMap(({ name }) => parseName(name, prefix) ?? []);
  const newest = files.findLast(({ provesSnapshot }) => provesSnapshot) ??
    (hasExisted ? files[0] ?? parseName(`${stem(0, 0)}.log`) : undefined);
  if (newest !== undefined && newest.epoch > epoch) {
    throw new KafkaError(ErrorCode.NOT_COORDINATOR, `${folder} belongs to epoch ${newest.epoch}`);
  }
  const name = newest && prefix + stem(newest.epoch, newest.sequence);
  const syncedBytes = Math.max(0, ...files.flatMap((file) => file.name.startsWith(`${name}.`) ? file.syncedBytes : []));
  return { newest: name, syncedBytes, highest: files.at(-1) };
}

/** Returns the path of the file that records a log's synced size. */
export function syncedPath(location: JournalLocation, sequence: number, bytes: number): string {
  return `${stemPath(location, sequence)}.${bytes}.synced`;
}

/** Returns the producer ID that marks this process's writes. Hard to guess, so a client cannot forge it in a value. */
export function journalMarkOf({ writerId }: JournalDisk): number {
  return crc32c(new TextEncoder().encode(writerId));
}

function stemPath({ folder, prefix = "", epoch }: JournalLocation, sequence: number): string {
  return `${folder}/${prefix}${stem(epoch, sequence)}`;
}

/** Creates the snapshot and log of a sequence number; see {@link JournalWriter.begin}. */
export function createJournalFiles(
  writer: JournalWriter,
  location: JournalLocation,
  sequence: number,
  bytes: Uint8Array,
): Promise<JournalLog> {
  const path = stemPath(location, sequence);
  const empty = buildBatch({ records: [], leaderEpoch: location.epoch, producerId: journalMarkOf(location.disk) });
  const snapshots = [{ path: `${path}.snapshot`, bytes }, { path: `${path}.copy`, bytes }];
  return writer.begin({ path: `${path}.log`, bytes: empty }, snapshots);
}

/** Writes a whole journal into a folder that nobody serves yet; durable when it resolves. @throws {DiskError} */
export async function writeJournal(
  location: JournalLocation & { readonly disk: Disk },
  records: Iterable<JournalRecord>,
): Promise<void> {
  const { disk, folder, epoch } = location;
  await (await createJournalFiles(directWriter(disk, folder), location, 1, await snapshotOf(records, epoch))).close();
}

/** Removes the files made obsolete by this snapshot. Failed removals are retried next time. */
export async function removeObsoleteFiles(
  writer: JournalWriter,
  { disk, folder, prefix, epoch }: JournalLocation,
  sequence: number,
): Promise<void> {
  for (const { name } of await disk.list(folder).catch(ignoreDiskError) ?? []) {
    // A temporary name contains its target's name, so temporary files of a later owner are left alone.
    const file = parseName(isTemporaryName(name) ? name.split(".").slice(1, 3).join(".") : name, prefix);
    const isOld = file !== null && (file.epoch < epoch || (file.epoch === epoch && file.sequence < sequence));
    if (isOld) await writer.remove(`${folder}/${name}`).catch(ignoreDiskError);
  }
}

/** Encodes a snapshot. A final empty batch marks it as complete. */
export async function snapshotOf(records: Iterable<JournalRecord>, epoch: number): Promise<Uint8Array> {
  const batches: Uint8Array[] = [];
  for (const batch of batchesOf(records, epoch)) if (batches.push(batch) > 1) await yieldToEventLoop();
  const count = batches.reduce((sum, batch) => sum + recordsCount(batch), 0);
  return concatenate([...batches, buildBatch({ records: [], baseOffset: count, leaderEpoch: epoch })]);
}

/** Encodes records with increasing offsets as batches. The first one gets `mark`. */
export function* batchesOf(
  all: Iterable<JournalRecord>,
  leaderEpoch: number,
  mark = NO_PRODUCER_ID,
): Generator<Uint8Array> {
  const source = all[Symbol.iterator]();
  for (let next = source.next(); !next.done; mark = NO_PRODUCER_ID) {
    const baseOffset = next.value.offset;
    const records: RecordInput[] = [];
    for (let bytes = 0; !next.done && bytes < MAX_BATCH_BYTES; next = source.next()) {
      const { key, value, timestamp, offset } = next.value;
      // Start a new batch if the offset delta would be too large, or negative: only offsets in the change feed ascend.
      if (offset < baseOffset || offset - baseOffset > MAX_OFFSET_DELTA) break;
      records.push({ key, value, timestamp, offsetDelta: offset - baseOffset });
      bytes += bytesOf(next.value);
    }
    yield buildBatch({ records, baseOffset, leaderEpoch, producerId: mark });
  }
}

export interface ReadOptions {
  /** Selects the entries of the change feed; none by default. Every owner must select the same. */
  readonly isInFeed?: FeedFilter | undefined;
  /** Resolves when a large journal may be loaded, which briefly takes several times the memory of its entries. */
  readonly beforeLargeLoad?: () => Promise<unknown>;
}

/** What a snapshot and its log hold. */
interface StoredState {
  readonly live: JournalState;
  /** Paths of the files that are damaged. */
  readonly damaged: readonly string[];
  /** Set if entries may be lost: the path of the `.salvage` file that accepts the loss, and whether it exists. */
  readonly consent: { readonly path: string; readonly isGiven: boolean } | null;
}

/** Reads a snapshot and its log. They also seem damaged if their owner has just replaced them. @throws {DiskError} */
export async function readState(
  disk: JournalDisk,
  folder: string,
  { newest, syncedBytes }: { readonly newest: string | undefined; readonly syncedBytes: number },
  { isInFeed, beforeLargeLoad }: ReadOptions = {},
): Promise<StoredState> {
  if (newest === undefined) return { live: new JournalState(isInFeed), damaged: [], consent: null };
  const path = `${folder}/${newest}`;
  const read = (kind: string) => readIfExists(disk, `${path}.${kind}`);
  const damaged: string[] = [];
  let snapshot = await read("snapshot").then(async (bytes) => {
    if ((bytes?.length ?? 0) + syncedBytes > LARGE_JOURNAL_BYTES) await beforeLargeLoad?.();
    return decodeSnapshot(bytes, isInFeed);
  });
  if (!snapshot?.isWhole) {
    const copy = await decodeSnapshot(await read("copy"), isInFeed);
    if (snapshot !== null || copy === null) damaged.push(`${path}.snapshot`);
    if (copy?.isWhole === false) damaged.push(`${path}.copy`);
    if (copy !== null && copy.live.size >= (snapshot?.live.size ?? 0)) snapshot = copy;
  }
  const live = snapshot?.live ?? new JournalState(isInFeed);
  const log = await read("log");
  const isLogDamaged = log === null || await replayLog(log, live, syncedBytes) === "damaged";
  if (isLogDamaged) damaged.push(`${path}.log`);
  if (snapshot?.isWhole && !isLogDamaged) return { live, damaged, consent: null };
  return { live, damaged, consent: { path: `${path}.salvage`, isGiven: await read("salvage") !== null } };
}

async function decodeSnapshot(bytes: Uint8Array | null, isInFeed?: FeedFilter) {
  if (bytes === null) return null;
  const live = new JournalState(isInFeed);
  const last = bytes.length - HEADER_BYTES;
  return {
    live,
    isWhole: await applyBatches(bytes, live) === bytes.length && last >= 0 && recordsCount(bytes, last) === 0,
  };
}

/** Applies what is readable of a log. An unfinished last write is not damage. */
async function replayLog(bytes: Uint8Array, live: JournalState, syncedBytes: number): Promise<"whole" | "damaged"> {
  const end = await applyBatches(bytes, live);
  // The mark is read from the log's initial empty batch or, if that is damaged, from the next batch.
  if (end === 0 && bytes.length < 2 * HEADER_BYTES) return "damaged";
  const mark = producerId(bytes, end === 0 ? HEADER_BYTES : 0);
  let outcome: "whole" | "damaged" = end < Math.max(syncedBytes, HEADER_BYTES) ? "damaged" : "whole";
  for (let at = end + 1; at + HEADER_BYTES <= bytes.length; at++) {
    if (producerId(bytes, at) !== mark || checkBatch(bytes, at) !== "whole") continue;
    outcome = "damaged";
    at = await applyBatches(bytes, live, at);
  }
  return outcome;
}

/** Applies the intact batches from position `at` on. Returns the position after them. */
export async function applyBatches(bytes: Uint8Array, live: JournalState, at = 0): Promise<number> {
  while (at < bytes.length && checkBatch(bytes, at) === "whole") {
    const end = at + sizeInBytes(bytes, at);
    const records = recordsOf(bytes.subarray(at, end));
    if (records instanceof RecordsFault) break;
    for (const { key, value, offset, timestamp } of records) {
      if (key === null) continue;
      live.apply({
        key,
        value,
        // Offsets must increase, even if a base offset is damaged.
        offset: Math.max(offset < MAX_OFFSET ? offset : 0, live.feed.endOffset),
        timestamp: Number(timestamp),
      });
    }
    if (Math.floor(end / MAX_BATCH_BYTES) > Math.floor(at / MAX_BATCH_BYTES)) await yieldToEventLoop();
    at = end;
  }
  return at;
}
