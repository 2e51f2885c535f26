/**
 * `erased.json`: the records of a partition that nobody may read again. `lib/storage/erasure/README.md` has the rules.
 *
 * A record is named by its offset and a *stamp*. Which logs have it follows from their histories (`log_history.ts`), and the
 * stamp decides only where those leave a doubt.
 */

import { Buffer } from "node:buffer";
import * as z from "zod";
import type { OffsetRange } from "../../base/offset_range.ts";
import { partitionPoint } from "../../base/partition_point.ts";
import { ERASED_NAME } from "../../partition_state.ts";
import { baseOffset, isControl, nextOffset, recordsCount } from "../../protocol/records/batch.ts";
import { crc32c } from "../../protocol/records/crc32c.ts";
import type { RecordsFault } from "../../protocol/records/fault.ts";
import { type RecordCursor, visitRecords } from "../../protocol/records/record.ts";
import { emptyBatch, filterBatch } from "../../protocol/records/rewrite.ts";
import type { ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { type Content, type FileReplacer, JsonFile } from "../../volume/disk/json_file.ts";
import type { LogHistory } from "./log_history.ts";

/** The most records that a partition lists as erased. Those that retention has passed do not count. */
export const MAX_ERASED_RECORDS = 1_000_000;

/** `offsets` and `stamps` have one length, and ascend by offset. */
export interface RecordList {
  readonly offsets: readonly number[];
  readonly stamps: readonly number[];
  /** The offsets, ascending, whose records take the older values of their keys along. Default: all. */
  readonly withOlder?: readonly number[] | undefined;
}

export interface ErasedRecords extends RecordList {
  /** The offsets, ascending, whose bytes may still be in a segment. */
  readonly pending: readonly number[];
  /**
   * The search for older values of the keys, which a copy may have although the list does not name them. While it is `due`,
   * a compacted log serves no read. It is `partial` if lost records may still return.
   */
  readonly check: "due" | "partial" | "done";
  /** The files of the cluster's list that this list includes. */
  readonly sources: readonly string[];
}

/** What tells whether an erasure applies to a log. */
export interface ErasingLog {
  readonly history: LogHistory;
  readonly offsets: OffsetRange;
}

export const NONE_ERASED: ErasedRecords = { offsets: [], stamps: [], pending: [], check: "done", sources: [] };
const ALL_OFFSETS: OffsetRange = { firstOffset: 0, endOffset: Infinity };

const numbers = z.custom<readonly number[]>((value) => Array.isArray(value) && value.every(Number.isSafeInteger));
export const recordListSchema = z.object({ offsets: numbers, stamps: numbers, withOlder: numbers.optional() });
const schema = recordListSchema.extend({
  pending: numbers,
  isUnchecked: z.boolean(),
  sources: z.array(z.string()).default([]),
});

/** A `partial` check is read back as `due`, since the next leader may have the lost records. */
export function erasedFile(disk: ReadOnlyDisk, folder: string) {
  const file = new JsonFile<ErasedRecords & { isUnchecked?: boolean }>(disk, `${folder}/${ERASED_NAME}`, (json) => {
    const { isUnchecked, ...stored } = schema.parse(json);
    return { ...stored, check: isUnchecked ? "due" : "done" };
  }, { hasCopy: true, isCompact: true });
  return {
    read: (): Promise<Content<ErasedRecords>> => file.read(),
    write: (writer: FileReplacer, erased: ErasedRecords): Promise<void> =>
      file.write(writer, { ...erased, isUnchecked: erased.check !== "done" }),
  };
}

/** Returns the state of a log whose segments may have any of its erased records again. */
export function toReapply(erased: ErasedRecords): ErasedRecords {
  return { ...erased, pending: erased.offsets, check: "due" };
}

/** Returns the state of a log that learns of records which were erased without it. */
export function withAdopted(erased: ErasedRecords, adopted: RecordList): ErasedRecords {
  const all = joined([erased, adopted]);
  if (all.offsets.length === erased.offsets.length) return erased;
  return { ...erased, ...all, pending: ascending([...erased.pending, ...adopted.offsets]), check: "due" };
}

export function ascending(offsets: readonly number[]): number[] {
  return offsets.toSorted((a, b) => a - b).filter((offset, at, all) => offset !== all[at - 1]);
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

export function recordsIn({ offsets, stamps, withOlder = offsets }: RecordList, range: OffsetRange): RecordList {
  const bounds = [indexOf(offsets, range.firstOffset), indexOf(offsets, range.endOffset)];
  return { offsets: offsets.slice(...bounds), stamps: stamps.slice(...bounds), withOlder: offsetsIn(withOlder, range) };
}

/** Returns the records of all lists that lie in a range, each once. */
export function joined(lists: readonly RecordList[], range = ALL_OFFSETS): RecordList {
  const parts = lists.map((list) => recordsIn(list, range)).filter(({ offsets }) => offsets.length > 0);
  if (parts.length === 1) return parts[0];
  // No object is made for each record, since a list can have a million.
  const all = (field: keyof RecordList) => Array<number>().concat(...parts.map((part) => part[field]!));
  const offsets = all("offsets");
  const stamps = all("stamps");
  const compare = (a: number, b: number) => offsets[a] - offsets[b] || stamps[a] - stamps[b];
  const order = offsets.map((_, at) => at).sort(compare).filter((one, at, all) =>
    at === 0 || compare(one, all[at - 1])
  );
  return {
    offsets: order.map((at) => offsets[at]),
    stamps: order.map((at) => stamps[at]),
    withOlder: ascending(all("withOlder")),
  };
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
