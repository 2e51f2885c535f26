/**
 * Reads the batches of Kafka's segments and verifies their checksums. Unlike kaas's own scan, it takes offsets as they
 * stand: Kafka's compaction leaves gaps anywhere.
 */

import {
  baseOffset,
  checkBatch,
  HEADER_BYTES,
  HEADER_BYTES_UP_TO_MAGIC,
  isControl,
  leaderEpoch,
  magic,
  nextOffset,
  sizeInBytes,
} from "../../../protocol/records/batch.ts";
import { RecordsFault } from "../../../protocol/records/fault.ts";
import { type BatchRecord, recordsOf } from "../../../protocol/records/record.ts";
import { findNextValidBatch, isPlausibleHeader } from "../../../storage/segment/batch_scan.ts";
import type { Disk } from "../../../volume/disk/disk.ts";
import { ImportError } from "../outcome.ts";
import type { Replica } from "./log_folders.ts";

const CHUNK_BYTES = 1024 * 1024;

/** The file system, and where to say what a user should know. */
export interface LogReadContext {
  readonly disk: Disk;
  note(text: string): void;
}

/**
 * Yields the batches of a file. With `mayBeTorn`, it may end in an unfinished write, which Kafka would drop too.
 * @throws {ImportError} at damage, or at messages from before Kafka 0.11
 * @throws {DiskError}
 */
export async function* batchesOfFile({ disk, note }: LogReadContext, path: string, mayBeTorn = false) {
  const file = await disk.open(path, "read");
  try {
    const endPosition = await file.size();
    let position = 0;
    let ahead = new Uint8Array(0);
    const has = async (bytes: number) => {
      if (ahead.length >= bytes) return true;
      ahead = new Uint8Array(Math.min(Math.max(bytes, CHUNK_BYTES), endPosition - position));
      ahead = ahead.subarray(0, await file.read(position, ahead));
      return ahead.length >= bytes;
    };
    while (await has(HEADER_BYTES) && isPlausibleHeader(ahead, 0) && await has(sizeInBytes(ahead))) {
      const batch = ahead.subarray(0, sizeInBytes(ahead));
      if (checkBatch(batch, 0) !== "whole") break;
      yield batch;
      position += batch.length;
      ahead = ahead.subarray(batch.length);
    }
    if (position === endPosition) return;
    if (isOldFormat(ahead)) throw new ImportError(`${path} has messages in a format from before Kafka 0.11`);
    const { kind } = await findNextValidBatch(file, { position, endPosition, minOffset: 0, endOffset: Infinity });
    if (!mayBeTorn || kind === "batch") throw new ImportError(`${path} is damaged at byte ${position}`);
    if (kind !== "zeros") note(`${path} ends in ${endPosition - position} bytes that are not a whole batch.`);
  } finally {
    await file.close();
  }
}

function isOldFormat(bytes: Uint8Array): boolean {
  return bytes.length >= HEADER_BYTES_UP_TO_MAGIC && [0, 1].includes(magic(bytes)) &&
    sizeInBytes(bytes) > HEADER_BYTES_UP_TO_MAGIC;
}

/** Yields the batches of a replica, from segment `first` on, each with the index of its segment. Throws likewise. */
export async function* batchesOfReplica(
  readContext: LogReadContext,
  { path, files, segments, isClosed }: Replica,
  first = 0,
) {
  if (files.some((name) => name.endsWith(".log.swap"))) {
    throw new ImportError(`${path} is in the middle of a compaction; start and stop Kafka once`);
  }
  let next = 0;
  for (let segment = first; segment < segments.length; segment++) {
    const file = segments[segment];
    const endOffset = segments.at(segment + 1)?.baseOffset ?? Number.MAX_SAFE_INTEGER;
    for await (const batch of batchesOfFile(readContext, file.path, !isClosed && segment === segments.length - 1)) {
      if (baseOffset(batch) < Math.max(next, file.baseOffset) || nextOffset(batch) > endOffset) {
        throw new ImportError(`${file.path} is damaged: offset ${baseOffset(batch)} is out of order`);
      }
      next = nextOffset(batch);
      yield { batch, segment };
    }
  }
}

/** Returns the records of a batch; none for a control batch. @throws {ImportError} if they are malformed */
export function dataRecords(batch: Uint8Array): BatchRecord[] {
  const records = isControl(batch) ? [] : recordsOf(batch);
  if (records instanceof RecordsFault) throw new ImportError(`offset ${baseOffset(batch)}: ${records.message}`);
  return records;
}

/** A replica, with the leader epoch of its last batch (-1 without one) and its end offset. */
export interface ReplicaEnd {
  readonly replica: Replica;
  epoch: number;
  offset: number;
}

/** Reads the last segment of a replica. @throws {ImportError} @throws {DiskError} */
export async function endOf(disk: Disk, replica: Replica): Promise<ReplicaEnd> {
  const end = { replica, epoch: -1, offset: replica.segments.at(-1)?.baseOffset ?? 0 };
  // A crash can leave the last segments without a whole batch.
  for (let first = replica.segments.length - 1; first >= 0 && end.epoch < 0; first--) {
    for await (const { batch } of batchesOfReplica({ disk, note() {} }, replica, first)) {
      end.epoch = leaderEpoch(batch);
      end.offset = Math.max(end.offset, nextOffset(batch));
    }
  }
  return end;
}

/**
 * Returns the most recent replica of a partition. Replicas apply retention separately, so among equal ends the leader's
 * replica wins, since clients read from there, or else the longest.
 */
export function newestReplica(ends: readonly ReplicaEnd[], leader = -1): ReplicaEnd {
  const lead = (a: ReplicaEnd, b: ReplicaEnd) =>
    (Math.min(a.epoch, b.epoch) >= 0 && a.epoch - b.epoch) || a.offset - b.offset ||
    Number(a.replica.nodeId === leader) - Number(b.replica.nodeId === leader) ||
    b.replica.startOffset - a.replica.startOffset;
  return ends.reduce((best, one) => lead(one, best) > 0 ? one : best);
}
