/** Finds the records that an erasure has to name. Reads the segments as they are, with any erased records. */

import { Buffer } from "node:buffer";
import { yieldToEventLoop } from "../../base/clock.ts";
import { ErrorCode, errorName, KafkaError } from "../../base/errors.ts";
import { contains } from "../../base/offset_range.ts";
import { partitionPoint } from "../../base/partition_point.ts";
import {
  baseOffset,
  isControl,
  isTransactional,
  nextOffset,
  producerId,
  sizeInBytes,
} from "../../protocol/records/batch.ts";
import { type RecordCursor, visitRecords } from "../../protocol/records/record.ts";
import { CleanedTransactions } from "../compaction/cleaner_transactions.ts";
import type { LogReader } from "../log/log_reader.ts";
import type { LogState } from "../log/log_state.ts";
import type { SegmentIndexing } from "../log/segment_indexing.ts";
import { joined, type RecordList, stampOf } from "../side_files/erased_records.ts";

/** Small, because the records are decompressed on the serving thread. */
const READ_BYTES = 64 * 1024;

export interface SearchedLog {
  readonly state: LogState;
  readonly reader: LogReader;
  readonly indexing: SegmentIndexing;
}

export interface Search {
  /** Ascending. */
  readonly offsets: readonly number[];
  /** Of the records at those offsets; by default all. */
  isWanted?(record: RecordCursor): boolean;
  /** The offsets for whose keys the older records are added, which would otherwise become the keys' values again. */
  readonly withOlder: readonly number[];
  /** Whether to pass lost offsets and batches that cannot be read, instead of failing. */
  readonly skipsDamage?: boolean;
}

/** @throws {KafkaError} @throws {DiskError} */
export async function findRecords(log: SearchedLog, search: Search): Promise<RecordList> {
  const { offsets, isWanted = () => true } = search;
  const withOlder = new Set(search.withOlder);
  const [found, older] = [0, 1].map(() => ({
    offsets: [] as number[],
    stamps: [] as number[],
    withOlder: [] as number[],
  }));
  const add = (list: typeof found, record: RecordCursor) => {
    list.offsets.push(record.offset);
    list.stamps.push(stampOf(record));
  };
  const hasReplaced = withOlder.size > 0 ? await replacesValues(log) : () => false;
  /** The highest offset at which each key is to be erased. */
  const keys = new Map<string, number>();
  let endOffset = 0;
  const nextWanted = (from: number) => offsets[partitionPoint(offsets, (one) => one < from)] ?? Infinity;
  await scan(log, search, nextWanted, (record, batch) => {
    if (nextWanted(record.offset) !== record.offset || !isWanted(record)) return;
    add(found, record);
    if (record.keyLength < 0 || !withOlder.has(record.offset) || !hasReplaced(batch)) return;
    keys.set(keyOf(record), endOffset = record.offset);
    found.withOlder.push(record.offset);
  });
  await scan(log, search, (from) => from < endOffset ? from : Infinity, (record) => {
    if (record.keyLength >= 0 && record.offset < (keys.get(keyOf(record)) ?? 0)) add(older, record);
  });
  return joined([found, older]);
}

/** Returns whether a batch's records replace older values: not in an aborted or an open transaction. Ask in log order. */
async function replacesValues({ state, indexing }: SearchedLog): Promise<(batch: Uint8Array) => boolean> {
  const open = new Map(Array.from(state.producers.entries(), (one) => [one.producerId, one.transactionFirstOffset]));
  const transactions = new CleanedTransactions(await indexing.allAborted());
  return (batch) => {
    if (!isTransactional(batch)) return true;
    const firstOpen = open.get(producerId(batch)) ?? -1;
    return (firstOpen < 0 || baseOffset(batch) < firstOpen) &&
      !transactions.isAborted(producerId(batch), baseOffset(batch));
  };
}

/** Visits the records of the batches that have a wanted offset. `nextWanted` returns the first from an offset on. */
async function scan(
  { state, reader }: SearchedLog,
  { skipsDamage }: Search,
  nextWanted: (from: number) => number,
  visit: (record: RecordCursor, batch: Uint8Array) => void,
): Promise<void> {
  const after = (from: number) => nextWanted(Math.max(from, state.logStartOffset));
  let unyieldedBytes = 0;
  for (let offset = after(0); offset < state.highWatermark; offset = after(offset)) {
    const read = await reader.read({ offset, maxBytes: READ_BYTES, minOneBatch: true, limit: "highWatermark" });
    if (read.kind === "refused") {
      const lost = skipsDamage && state.damage.unavailable.find((range) => contains(range, offset));
      if (lost) offset = lost.endOffset;
      else if (offset >= state.logStartOffset) throw unreadable(read.errorCode, offset);
      continue;
    }
    try {
      if (read.bytes.length === 0) return;
      for (let at = 0; at < read.bytes.length; at += sizeInBytes(read.bytes, at)) {
        const batch = read.bytes.subarray(at, at + sizeInBytes(read.bytes, at));
        const isSearched = !isControl(batch) && after(baseOffset(batch)) < nextOffset(batch);
        const fault = isSearched ? visitRecords(batch, 0, (record) => visit(record, batch)) : null;
        if (fault !== null && !skipsDamage) throw damaged(baseOffset(batch));
        offset = nextOffset(batch);
      }
    } finally {
      read.release();
    }
    unyieldedBytes += read.bytes.length;
    if (unyieldedBytes < READ_BYTES / 2) continue;
    unyieldedBytes = 0;
    await yieldToEventLoop();
  }
}

function keyOf({ bytes, keyStart, keyLength }: RecordCursor): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset + keyStart, keyLength).toString("latin1");
}

export function damaged(offset: number): KafkaError {
  return new KafkaError(
    ErrorCode.POLICY_VIOLATION,
    `offset ${offset} is damaged; see kaas health, and repair that first`,
  );
}

function unreadable(errorCode: ErrorCode, offset: number): KafkaError {
  if (errorCode === ErrorCode.CORRUPT_MESSAGE) return damaged(offset);
  return new KafkaError(errorCode, `offset ${offset} cannot be read: ${errorName(errorCode)}`);
}
