/**
 * A commit table lists the logs that have batches in one WAL commit, and counts the commits that were durable before.
 *
 *      0 int32  sequence number of the file set
 *      4 int32  number of the commit in that set, from 0
 *      8 int32  number of the set's commits that were durable
 *     12 int16  1 if no commit follows in that set
 *     14        rows: int32 log id, int64 offset after the batches, int16 label length, label
 *
 * The commits of a set go to its {@link LANES} files in turn, and each repeats the table of the commit before. So if an
 * entry, a table or a whole file is lost, another file still says which logs have lost which offsets.
 *
 * Commits overlap, so a crash can leave commit 7 synced and commit 6 half written. Commits are acknowledged in order,
 * so nothing acknowledged is lost then. Commit 6 counts as damaged only if a table says that at least 7 commits (0 to
 * 6) were durable, or if its whole file is lost.
 */

import { readInt16, readInt32, readInt64, writeInt16, writeInt32, writeInt64 } from "../../protocol/records/batch.ts";
import { decodeLabel, type WalEntry, type WalLabel } from "./wal_entry.ts";

/** The number of files in a set, and so of the commits in flight. */
export const LANES = 4;
export const TABLE_HEADER_BYTES = 14;
/** The size of a row without its label. */
export const ROW_BYTES = 14;

export interface CommitTable<Label = WalLabel> {
  readonly sequence: number;
  readonly number: number;
  readonly durableCount: number;
  readonly isLast: boolean;
  /** One row for each piece in the commit. Only a log's first row in a set has the label that names its partition. */
  readonly rows: readonly { readonly logId: number; readonly endOffset: number; readonly label: Label | null }[];
}

export function laneOf(commitNumber: number): number {
  return commitNumber % LANES;
}

export function encodeTable({ sequence, number, durableCount, isLast, rows }: CommitTable<Uint8Array>): Uint8Array {
  let size = TABLE_HEADER_BYTES;
  for (const { label } of rows) size += ROW_BYTES + (label?.length ?? 0);
  const bytes = new Uint8Array(size);
  writeInt32(bytes, 0, sequence);
  writeInt32(bytes, 4, number);
  writeInt32(bytes, 8, durableCount);
  writeInt16(bytes, 12, Number(isLast));
  let at = TABLE_HEADER_BYTES;
  for (const { logId, endOffset, label } of rows) {
    writeInt32(bytes, at, logId);
    writeInt64(bytes, at + 4, endOffset);
    at += ROW_BYTES;
    if (label === null) continue;
    writeInt16(bytes, at - 2, label.length);
    bytes.set(label, at);
    at += label.length;
  }
  return bytes;
}

/** Returns the table in an entry; null if the entry has batches, or is damaged. */
export function tableIn(entry: WalEntry): CommitTable | null {
  if (!entry.isTable || entry.bytes === null) return null;
  const bytes = entry.bytes.subarray(-entry.length);
  const rows = [];
  for (let at = TABLE_HEADER_BYTES; at < bytes.length;) {
    const labelStart = at + ROW_BYTES;
    const end = labelStart + readInt16(bytes, at + 12);
    const label = end > labelStart ? decodeLabel(bytes.subarray(labelStart, end)) : null;
    rows.push({ logId: readInt32(bytes, at), endOffset: readInt64(bytes, at + 4), label });
    at = end;
  }
  return {
    sequence: readInt32(bytes, 0),
    number: readInt32(bytes, 4),
    durableCount: readInt32(bytes, 8),
    isLast: readInt16(bytes, 12) === 1,
    rows,
  };
}

/** What the tables that have been read say about the commits of one file set. */
export class KnownCommits {
  /** The lanes whose files are missing or unreadable. */
  readonly lostLanes = new Set<number>();
  /** Whether a table has been read which says that no commit follows in this set. */
  isClosed = false;
  readonly #numbers = new Set<number>();
  #highestNumber = -1;
  #durableCount = 0;
  #expectedCount = 0;

  /** Records a commit table that was read. Returns false if that commit's table was already recorded. */
  add({ number, durableCount, isLast }: CommitTable): boolean {
    if (this.#numbers.has(number)) return false;
    this.#numbers.add(number);
    this.#highestNumber = Math.max(this.#highestNumber, number);
    this.#durableCount = Math.max(this.#durableCount, durableCount);
    this.isClosed ||= isLast;
    return true;
  }

  /** From now on, a commit whose table is missing counts as lost if the tables read so far say that it was durable. */
  expectDurable(): void {
    this.#expectedCount = this.#durableCount;
  }

  /** Returns whether a commit is known to have been synced, or must be assumed so because its file is lost. */
  wasSynced(number: number): boolean {
    if (number < this.#expectedCount) return true;
    return this.lostLanes.has(laneOf(number)) && !(this.isClosed && number >= this.#durableCount);
  }

  /** Returns the number of the last synced commit whose table is lost; null if there is none. */
  lastUnknown(): number | null {
    for (let number = this.#highestNumber + 1; number >= 0; number--) {
      if (!this.#numbers.has(number) && this.wasSynced(number)) return number;
    }
    return null;
  }
}
