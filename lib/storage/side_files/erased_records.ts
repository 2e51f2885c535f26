/**
 * `erased.json`: the records of a partition that nobody may read again. `docs/internals/erasing.md` has the rules.
 *
 * A record is named by its offset and a *stamp*. The offset alone would not do: after a restore to an earlier time, other
 * records get the same offsets.
 */

import { Buffer } from "node:buffer";
import * as z from "zod";
import { contains, type OffsetRange } from "../../base/offset_range.ts";
import { partitionPoint } from "../../base/partition_point.ts";
import { ERASED_NAME } from "../../partition_state.ts";
import { baseOffset, isControl, nextOffset, recordsCount } from "../../protocol/records/batch.ts";
import { crc32c } from "../../protocol/records/crc32c.ts";
import type { RecordsFault } from "../../protocol/records/fault.ts";
import { type RecordCursor, visitRecords } from "../../protocol/records/record.ts";
import { emptyBatch, filterBatch } from "../../protocol/records/rewrite.ts";
import type { ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";

/** Two lists of one length, ascending by offset. */
export interface RecordList {
  readonly offsets: readonly number[];
  readonly stamps: readonly number[];
}

export interface ErasedRecords extends RecordList {
  /** The offsets, ascending, whose bytes may still be in a segment. */
  readonly pending: readonly number[];
  /** Whether the segments come from a copy, which may have older values of the keys that the list does not name. */
  readonly isUnchecked: boolean;
}

export const NONE_ERASED: ErasedRecords = { offsets: [], stamps: [], pending: [], isUnchecked: false };

const numbers = z.custom<readonly number[]>((value) => Array.isArray(value) && value.every(Number.isSafeInteger));
export const recordListSchema = z.object({ offsets: numbers, stamps: numbers });
const schema = recordListSchema.extend({ pending: numbers, isUnchecked: z.boolean() });

export function erasedFile(disk: ReadOnlyDisk, folder: string): JsonFile<ErasedRecords> {
  return new JsonFile<ErasedRecords>(disk, `${folder}/${ERASED_NAME}`, schema.parse, {
    hasCopy: true,
    isCompact: true,
  });
}

/** Returns the state of a log whose segments may have any of these records again. */
export function toReapply({ offsets, stamps }: RecordList): ErasedRecords {
  return { offsets, stamps, pending: offsets, isUnchecked: true };
}

/**
 * Returns 32 bits that every copy of a record has, however it is batched and compressed. They take only eight bits from its
 * content, so that they cannot confirm a guess.
 */
export function stampOf({ timestamp, keyLength, valueLength, bytes, afterOffset, end }: RecordCursor): number {
  return crc32c(Buffer.from(`${timestamp} ${keyLength} ${valueLength} ${crc32c(bytes, afterOffset, end) & 0xff}`));
}

/** Returns those of the ascending `offsets` that lie in a range. */
export function offsetsIn(offsets: readonly number[], { firstOffset, endOffset }: OffsetRange): number[] {
  return offsets.slice(indexOf(offsets, firstOffset), indexOf(offsets, endOffset));
}

export function isListed({ offsets, stamps }: RecordList, record: RecordCursor): boolean {
  for (let at = indexOf(offsets, record.offset); offsets[at] === record.offset; at++) {
    if (stamps[at] === stampOf(record)) return true;
  }
  return false;
}

export function recordsIn({ offsets, stamps }: RecordList, { firstOffset, endOffset }: OffsetRange): RecordList {
  const bounds = [indexOf(offsets, firstOffset), indexOf(offsets, endOffset)];
  return { offsets: offsets.slice(...bounds), stamps: stamps.slice(...bounds) };
}

/** Returns the records of all lists that lie in a range, each once. */
export function joined(lists: readonly RecordList[], range: OffsetRange): RecordList {
  const pairs = lists.flatMap(({ offsets, stamps }) => offsets.map((offset, at) => [offset, stamps[at]]))
    .filter(([offset]) => contains(range, offset))
    .sort((a, b) => a[0] - b[0] || a[1] - b[1])
    .filter(([offset, stamp], at, all) => offset !== all[at - 1]?.[0] || stamp !== all[at - 1][1]);
  return { offsets: pairs.map(([offset]) => offset), stamps: pairs.map(([, stamp]) => stamp) };
}

/**
 * Returns a batch without the listed records and those below `startOffset`, or null if it has none of them. It keeps its
 * header and its range of offsets.
 */
export function withoutErased(
  bytes: Uint8Array,
  start: number,
  list: RecordList,
  startOffset = 0,
): Uint8Array | RecordsFault | null {
  const first = baseOffset(bytes, start);
  const mayHaveAny = first < startOffset || list.offsets[indexOf(list.offsets, first)] < nextOffset(bytes, start);
  if (!mayHaveAny || isControl(bytes, start) || recordsCount(bytes, start) === 0) return null;
  const stays = (record: RecordCursor) => record.offset >= startOffset && !isListed(list, record);
  let kept = 0;
  const fault = visitRecords(bytes, start, (record) => kept += Number(stays(record)));
  if (fault !== null || kept === recordsCount(bytes, start)) return fault;
  return kept === 0 ? emptyBatch(bytes, start) : filterBatch(bytes, start, stays);
}

function indexOf(offsets: readonly number[], offset: number): number {
  return partitionPoint(offsets, (one) => one < offset);
}
