/**
 * The evidence by which a segment's file is recognized. It is made of the CRCs in the batch headers, so whoever writes
 * or scans a file gets it without another read. It covers the batches below `endOffset`, and the file may have more.
 */

import {
  baseOffset,
  crc,
  isControl,
  nextOffset,
  recordsCount,
  roundedMaxTimestamp,
  sizeInBytes,
} from "../../protocol/records/batch.ts";

export class Fingerprint {
  /** Where the covered batches end in the file. */
  bytes = 0;
  /**
   * The CRCs of the first and the last batch of data, which can still tell that a damaged file is another one; 0 if
   * there is none. A marker could not, since a transaction writes the same one to all of its partitions.
   */
  firstCrc = 0;
  lastCrc = 0;
  /** A hash of all CRCs and base offsets; 0 if there is no batch. */
  sum = 0;

  /** @param isCompacted whether compaction has written the file, so that other versions of it have existed */
  constructor(public endOffset: number, public isCompacted = false) {}

  /** Adds the batch at `start` in `bytes`, which lies at `position` in the file. */
  add(bytes: Uint8Array, start: number, position: number): void {
    this.bytes = position + sizeInBytes(bytes, start);
    this.endOffset = nextOffset(bytes, start);
    if (isFiller(bytes, start)) return;
    const own = crc(bytes, start);
    this.sum = (Math.imul(this.sum ^ baseOffset(bytes, start), 0x01000193) + own) >>> 0 || 1;
    if (isControl(bytes, start)) return;
    this.firstCrc ||= own;
    this.lastCrc = own;
  }

  /** Returns the text that side files and images hold. */
  toString(): string {
    return [this.bytes, this.endOffset, this.firstCrc, this.lastCrc, this.sum, Number(this.isCompacted)]
      .map((number) => number.toString(36)).join("-");
  }

  /** The inverse of {@link toString}. Returns null if there is no text. */
  static parse(text: string | null | undefined): Fingerprint | null {
    if (!text) return null;
    const [bytes, endOffset, firstCrc, lastCrc, sum, isCompacted] = text.split("-").map((part) => parseInt(part, 36));
    return Object.assign(new Fingerprint(endOffset, isCompacted === 1), { bytes, firstCrc, lastCrc, sum });
  }
}

/** Whether a batch only stands in for records that are gone: an empty batch, or an abort marker that a repair has made. */
export function isFiller(bytes: Uint8Array, start: number): boolean {
  return recordsCount(bytes, start) === 0 || (isControl(bytes, start) && roundedMaxTimestamp(bytes, start) <= 0);
}
