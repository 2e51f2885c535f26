/**
 * The bytes of a WAL file: entries, one after the other. An entry is a piece of a segment file with its position there,
 * or the table of a commit (`commit_table.ts`).
 *
 *      0 uint32  WAL id           random, so that no record can pass for an entry
 *      4 uint32  CRC-32C of the rest of the header, XOR the salt
 *      8 uint32  CRC-32C of the body
 *     12 int16   flags            1: begins a commit; 2: follows a write-back; 4: is a table
 *     14 int16   padding          the zeros that follow the body, up to the next commit; 0 in format 3
 *     16 int32   log id
 *     20 int32   length of the body
 *     24 int32   position in the segment
 *     28 int64   base offset of the segment
 *     36 int64   offset after the batches
 *     44         body             whole batches, or the table
 *
 * A commit is written only after the file's previous commit is synced. So bad bytes that another commit follows are
 * damage, and not an unfinished write.
 *
 * A file that is reused has the entries of an earlier set behind its own. The *salt* differs from set to set, so those
 * fail the check of their header, like any other bad bytes. It is 0 in format 3, whose files are never reused.
 */

import {
  readInt16,
  readInt32,
  readInt64,
  readUint32,
  writeInt16,
  writeInt32,
  writeInt64,
} from "../../protocol/records/batch.ts";
import { crc32c } from "../../protocol/records/crc32c.ts";
import type { ScanSource } from "../segment/batch_scan.ts";

export const ENTRY_HEADER_BYTES = 44;
/** The most bytes of batches in one entry. A larger batch goes straight to its segment, and is written once. */
export const MAX_BATCHES_BYTES = 64 * 1024;
/** Header and body are always smaller than this. */
const MAX_ENTRY_BYTES = MAX_BATCHES_BYTES + 1024;

const BEGINS_COMMIT = 1;
const FOLLOWS_WRITE_BACK = 2;
const IS_TABLE = 4;
const SCANNED_BYTES = 1024 * 1024;

/** Names the partition behind a log id, so that WAL cleanup can check whether that partition needs its entries. */
export interface WalLabel {
  readonly topic: string;
  readonly topicId: string;
  readonly index: number;
}

/** Whole batches of one segment. */
export interface SegmentPiece {
  readonly logId: number;
  readonly segmentBase: number;
  readonly position: number;
  readonly length: number;
  readonly endOffset: number;
  /** Whether the segment file was synced up to `position`, which makes the log's earlier WAL entries obsolete. */
  readonly followsWriteBack: boolean;
}

/** What tells the entries of one file set from all other bytes. */
export interface EntryKey {
  readonly walId: number;
  readonly salt: number;
}

export interface WalEntry extends SegmentPiece {
  /** Where the entry begins in the WAL file. */
  readonly filePosition: number;
  readonly isTable: boolean;
  /** The entry's header and its body of `length` bytes; null if the body is incomplete or fails its CRC. */
  readonly bytes: Uint8Array | null;
}

export function encodeLabel({ topic, topicId, index }: WalLabel): Uint8Array {
  return new TextEncoder().encode(`${topic}/${index}/${topicId}`);
}

/** Returns the salt of a set. It is never 0, and the salts of neighboring sets differ in many bits. */
export function saltOf(sequence: number): number {
  return Math.imul(sequence, 0x9e3779b1);
}

/** Writes an entry's header at `start`. The batches must already be in place after the header. Returns their end. */
export function writePiece(
  bytes: Uint8Array,
  start: number,
  key: EntryKey,
  piece: SegmentPiece,
  padding: number,
): number {
  return writeHeader(bytes, start, key, piece, piece.followsWriteBack ? FOLLOWS_WRITE_BACK : 0, padding);
}

/** Writes an entry with a table at `start` of a commit's bytes. Returns the entry's end. */
export function writeTable(
  bytes: Uint8Array,
  start: number,
  key: EntryKey,
  table: Uint8Array,
  padding: number,
): number {
  bytes.set(table, start + ENTRY_HEADER_BYTES);
  const noPiece = { logId: 0, segmentBase: 0, position: 0, length: table.length, endOffset: 0 };
  return writeHeader(bytes, start, key, noPiece, IS_TABLE, padding);
}

function writeHeader(
  bytes: Uint8Array,
  start: number,
  { walId, salt }: EntryKey,
  piece: Omit<SegmentPiece, "followsWriteBack">,
  flags: number,
  padding: number,
): number {
  const body = start + ENTRY_HEADER_BYTES;
  const end = body + piece.length;
  writeInt32(bytes, start, walId);
  writeInt32(bytes, start + 8, crc32c(bytes, body, end));
  writeInt16(bytes, start + 12, start === 0 ? flags | BEGINS_COMMIT : flags);
  writeInt16(bytes, start + 14, padding);
  writeInt32(bytes, start + 16, piece.logId);
  writeInt32(bytes, start + 20, piece.length);
  writeInt32(bytes, start + 24, piece.position);
  writeInt64(bytes, start + 28, piece.segmentBase);
  writeInt64(bytes, start + 36, piece.endOffset);
  writeInt32(bytes, start + 4, crc32c(bytes, start + 8, body) ^ salt);
  return end;
}

/** How far a WAL file has been read. */
export interface ScanProgress {
  /** Where a later scan resumes: after the last entry, or at bad bytes that may be a write in progress. */
  readonly position: number;
  /** Where the last commit that was seen begins. All before it had been written by then. */
  readonly lastCommitPosition: number;
}

export const UNSCANNED: ScanProgress = { position: 0, lastCommitPosition: 0 };

/**
 * Visits the intact entries of a WAL file up to `endPosition`, and the damaged entries that had been synced. Their bytes
 * are valid only during the visit.
 *
 * The file's size says nothing of where its commits end. A live writer may fill a gap that this scan has passed, and
 * then write a commit that this scan sees. So only the next scan can take that gap for damage.
 * @throws {DiskError}
 */
export async function scanEntries(
  file: ScanSource,
  key: EntryKey,
  range: ScanProgress & { readonly endPosition: number },
  visit: (entry: WalEntry) => void,
): Promise<ScanProgress> {
  const buffer = new Uint8Array(Math.min(SCANNED_BYTES, Math.max(0, range.endPosition - range.position)));
  const badEntries: WalEntry[] = [];
  let { position, lastCommitPosition } = range;
  let expectedPosition = position;
  let gapPosition = Infinity;
  while (position < range.endPosition) {
    const length = await file.read(position, buffer.subarray(0, range.endPosition - position));
    if (length === 0) break;
    const bytes = buffer.subarray(0, length);
    // An entry that may reach beyond the buffer is left to the next read.
    const limit = length === SCANNED_BYTES ? length - MAX_ENTRY_BYTES : length;
    let start = 0;
    while (start < limit) {
      if (!isHeader(bytes, start, key)) {
        const candidate = bytes.indexOf(key.walId >>> 24, start + 1);
        start = candidate < 0 ? limit : candidate;
        continue;
      }
      if (readInt16(bytes, start + 12) & BEGINS_COMMIT) {
        lastCommitPosition = Math.max(lastCommitPosition, position + start);
        badEntries.splice(0).forEach(visit);
      }
      const entry = readEntry(bytes, start, position + start);
      if (entry.bytes !== null) visit(entry);
      else badEntries.push(entry);
      if (entry.bytes === null || entry.filePosition > expectedPosition) {
        gapPosition = Math.min(gapPosition, expectedPosition);
      }
      const padding = readInt16(bytes, start + 14);
      start = endOfEntry(bytes, start);
      expectedPosition = position + start + padding;
    }
    position += start;
  }
  return { position: Math.max(Math.min(gapPosition, expectedPosition), range.lastCommitPosition), lastCommitPosition };
}

/** Whether the header of an entry is at `position`. @throws {DiskError} */
export async function hasEntryAt(file: ScanSource, key: EntryKey, position: number): Promise<boolean> {
  const header = new Uint8Array(ENTRY_HEADER_BYTES);
  return isHeader(header.subarray(0, await file.read(position, header)), 0, key);
}

function isHeader(bytes: Uint8Array, start: number, { walId, salt }: EntryKey): boolean {
  const end = start + ENTRY_HEADER_BYTES;
  if (end > bytes.length || readUint32(bytes, start) !== walId) return false;
  const found = readInt32(bytes, start + 4) ^ crc32c(bytes, start + 8, end);
  return found === salt || found === 0;
}

function endOfEntry(bytes: Uint8Array, start: number): number {
  return start + ENTRY_HEADER_BYTES + readInt32(bytes, start + 20);
}

function readEntry(bytes: Uint8Array, start: number, filePosition: number): WalEntry {
  const body = start + ENTRY_HEADER_BYTES;
  const end = endOfEntry(bytes, start);
  const isIntact = end <= bytes.length && readUint32(bytes, start + 8) === crc32c(bytes, body, end);
  return {
    filePosition,
    isTable: (readInt16(bytes, start + 12) & IS_TABLE) !== 0,
    followsWriteBack: (readInt16(bytes, start + 12) & FOLLOWS_WRITE_BACK) !== 0,
    logId: readInt32(bytes, start + 16),
    length: end - body,
    position: readInt32(bytes, start + 24),
    segmentBase: readInt64(bytes, start + 28),
    endOffset: readInt64(bytes, start + 36),
    bytes: isIntact ? bytes.subarray(start, end) : null,
  };
}

export function decodeLabel(bytes: Uint8Array): WalLabel {
  const [topic, index, topicId] = new TextDecoder().decode(bytes).split("/");
  return { topic, topicId, index: Number(index) };
}
