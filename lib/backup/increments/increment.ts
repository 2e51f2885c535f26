/**
 * An *incremental backup* holds what has changed between two cuts (consistent states of all brokers; see
 * `commit_barrier.ts`). The numbered incremental backups form a *chain*, which continues the base backups as
 * PostgreSQL's WAL archive continues its base backups. Incremental backups name offsets, and no files, so the first
 * incremental backup after a base backup may overlap that base backup.
 *
 *     increments/<timeline>-<number>           u32 and u32: the lengths of the next two; written last, conditionally
 *                                              the {@link Increment}, and its {@link Changes}, each as gzipped JSON
 *                                              the last *part*
 *     increments/<timeline>-<number>.<uuid>    an earlier part, of a broker with much to upload
 *
 * A part is a row of *entries*: u8 {@link EntryKind}, u32 index into that kind's changes, u32 length, and the bytes.
 */

import { gunzipSync, gzipSync } from "node:zlib";
import * as z from "zod";
import { exactJson, parseExactJson } from "../../base/int64.ts";
import { readUint32, writeInt32 } from "../../protocol/records/batch.ts";
import { concatenate } from "../../protocol/records/concatenate.ts";
import { crc32c } from "../../protocol/records/crc32c.ts";
import { gapSchema, topicsSchema } from "../repository/layout.ts";
import { timelineText } from "../repository/promotions.ts";

export const INCREMENTS = "increments/";
const LENGTHS_BYTES = 8;
const ENTRY_HEADER_BYTES = 9;

/**
 * What an entry holds. `shares` is the JSON of a partition's whole share group state, and `history` that of the stretches
 * that begin among its new records. Data of the other kinds may be split over several entries, which are applied in order.
 */
export const EntryKind = { records: 0, shares: 1, journal: 2, file: 3, history: 4 } as const;
export type EntryKind = (typeof EntryKind)[keyof typeof EntryKind];

const partSchema = z.object({ key: z.string().regex(/^increments\/\w[\w.-]+$/), length: z.int(), crc: z.int() });
export type Part = z.infer<typeof partSchema>;

const incrementSchema = z.object({
  /** The repository's original name. Shows whether the object belongs to another repository. */
  origin: z.string(),
  timeline: z.int(),
  number: z.int(),
  id: z.string(),
  /** The ID of the previous incremental backup; null if the writer has begun at a base backup. */
  previousId: z.string().nullable(),
  /** The ID of the oldest base backup from which a replay can reach this incremental backup. */
  backupId: z.string(),
  /**
   * The ID of the latest base backup when this incremental backup was taken. A replay up to here includes all that is
   * in that base backup. Absent in version 0.2.0.
   */
  latestBackupId: z.string().optional(),
  /** When the cluster's state was captured, in wall-clock ms. */
  takenMs: z.number(),
  /** The topics that are new or changed. */
  topics: topicsSchema,
  deletedIds: z.array(z.string()),
  /**
   * The partitions that could not be backed up, and why, by {@link logKey}. Readers ignore their changes and entries.
   */
  gaps: z.record(z.string(), gapSchema.shape.cause),
  /** The last part is stored at the end of the incremental backup's own object, and has that object's key. */
  parts: z.array(partSchema),
});
export type Increment = z.infer<typeof incrementSchema>;

/** The offsets of a partition that are backed up. */
export interface LogPosition {
  readonly startOffset: number;
  readonly endOffset: number;
  /** The epoch of the leader that reported the offsets; −1 if they come from a base backup. */
  readonly epoch: number;
  /** A token that changes whenever the partition's share group state does; empty if there is no such state. */
  readonly sharesVersion: string;
}

export interface LogChange extends LogPosition {
  readonly key: string;
  /** The end offset of the backed-up log before this change. */
  readonly fromOffset: number;
}

/** The logs, journals and files that an incremental backup changes. Paths are relative to the data folder. */
export interface Changes {
  readonly logs: readonly LogChange[];
  /** With `isWhole`, the entries replace the journal's state instead of adding to it; see `JournalChanges`. */
  readonly journals: readonly { readonly path: string; readonly version: string; readonly isWhole: boolean }[];
  /** The hash of a removed file is null. */
  readonly files: readonly { readonly path: string; readonly hash: string | null }[];
}

export function logKey(topicId: string | null, index: number): string {
  return `${topicId}/${index}`;
}

export function incrementKey({ timeline, number }: Pick<Increment, "timeline" | "number">): string {
  return `${INCREMENTS}${timelineText(timeline)}-${String(number).padStart(12, "0")}`;
}

/** Returns the number of an incremental backup, or of a part's incremental backup; NaN for any other name. */
export function numberOfIncrement(name: string): number {
  return Number(/^\.?\d+-(\d+)/.exec(name)?.[1]);
}

export function partOf(key: string, bytes: Uint8Array): Part {
  return { key, length: bytes.length, crc: crc32c(bytes) };
}

/** Returns the object of an incremental backup. `increment.parts` must not list `lastPart` yet. */
export function encodeIncrement(increment: Increment, changes: Changes, lastPart: Uint8Array): Uint8Array {
  const parts = [...increment.parts, partOf(incrementKey(increment), lastPart)];
  const sections = [exactJson({ ...increment, parts }), JSON.stringify(changes)].map((json) =>
    gzipSync(json, { level: 1 })
  );
  const lengths = new Uint8Array(LENGTHS_BYTES);
  sections.forEach(({ length }, at) => writeInt32(lengths, 4 * at, length));
  return concatenate([lengths, ...sections, lastPart]);
}

/** Given the first bytes of an object, returns how many bytes {@link decodeIncrement} needs. */
export function headLength(bytes: Uint8Array): number {
  return bytes.length < LENGTHS_BYTES ? 0 : LENGTHS_BYTES + readUint32(bytes, 0) + readUint32(bytes, 4);
}

/** @throws {Error} if the bytes are damaged */
export function decodeIncrement(bytes: Uint8Array): Increment & { changes(): Changes } {
  const middle = LENGTHS_BYTES + readUint32(bytes, 0);
  const increment = incrementSchema.parse(parseExactJson(gunzipSync(bytes.subarray(LENGTHS_BYTES, middle)).toString()));
  const changes = gunzipSync(bytes.subarray(middle, headLength(bytes)));
  return { ...increment, changes: () => JSON.parse(changes.toString()) };
}

export function forEachEntry(part: Uint8Array, visit: (kind: number, index: number, bytes: Uint8Array) => void): void {
  for (let at = 0; at < part.length;) {
    const end = at + ENTRY_HEADER_BYTES + readUint32(part, at + 5);
    visit(part[at], readUint32(part, at + 1), part.subarray(at + ENTRY_HEADER_BYTES, end));
    at = end;
  }
}

/** Builds a part from entries. Copies their bytes, so the caller may reuse its buffers. */
export class PartBuffer {
  length = 0;
  #bytes = new Uint8Array(0);

  add(kind: EntryKind, index: number, bytes: Uint8Array): void {
    const at = this.length;
    this.length += ENTRY_HEADER_BYTES + bytes.length;
    if (this.length > this.#bytes.length) this.#bytes = new Uint8Array(this.#bytes.buffer.transfer(2 * this.length));
    this.#bytes[at] = kind;
    writeInt32(this.#bytes, at + 1, index);
    writeInt32(this.#bytes, at + 5, bytes.length);
    this.#bytes.set(bytes, at + ENTRY_HEADER_BYTES);
  }

  /** Returns the buffered entries as one part, and empties the buffer. */
  take(): Uint8Array {
    const part = new Uint8Array(this.#bytes.buffer.transfer(this.length));
    this.#bytes = new Uint8Array(0);
    this.length = 0;
    return part;
  }
}
