/** Holds a segment's file against what was recorded about it, to tell damage from a file that does not belong there. */

import { contains, difference, intersection, type OffsetRange } from "../../base/offset_range.ts";
import { baseOffset, HEADER_BYTES, isControl, nextOffset } from "../../protocol/records/batch.ts";
import { DiskError, type FileHandle } from "../../volume/disk/disk.ts";
import { scanBatches, type ScanSource } from "./batch_scan.ts";
import { Fingerprint, isFiller } from "./fingerprint.ts";
import { checkRecords, wholeSegment } from "./record_check.ts";

/** Up to this size, one read covers a file. That is faster than reading or writing the two files of its indexes. */
export const SMALL_SEGMENT_BYTES = 64 * 1024;

/** What is known about a segment without its file. */
export interface KnownSegment {
  readonly baseOffset: number;
  readonly endOffset: number;
  readonly fingerprint: Fingerprint | null;
  /** The offsets whose loss a person has accepted. */
  readonly givenUp: readonly OffsetRange[];
  readonly mayBeCompacted?: boolean;
}

export interface FileCheck {
  /** The segment's offsets whose bytes are damaged or missing. */
  readonly gaps: OffsetRange[];
  /** Of the valid batches, without those that were given up. */
  readonly fingerprint: Fingerprint;
  /** Whether the file has records that were given up. It is then a copy from before that decision. */
  readonly hasGivenUp: boolean;
  /** How the file contradicts the segment's fingerprint, to follow the file's name; null if it does not. */
  readonly mismatch: string | null;
  /**
   * A file passes if all of its batch headers add up to the fingerprint, or if nothing was recorded. Otherwise it is
   * `unrecognized` if it has valid batches that the fingerprint covers, and else `blank`.
   */
  readonly identity: "passes" | "unrecognized" | "blank";
}

/** A segment's name leads to a file that must not be served. */
export class WrongFileError extends DiskError {
  constructor(path: string, why: string) {
    super("io", "verify", path);
    this.message = `${path} ${why}`;
  }
}

/** Reads a whole file. @throws {DiskError} */
export async function checkFile(file: ScanSource, sizeBytes: number, segment: KnownSegment): Promise<FileCheck> {
  const { fingerprint: known, givenUp } = segment;
  const whole = new Fingerprint(segment.baseOffset, segment.mayBeCompacted);
  const covered = new Fingerprint(segment.baseOffset);
  const knownEnd = known?.endOffset ?? 0;
  const seen = { firstOffset: Infinity, endOffset: -Infinity };
  let hasGivenUp = false;
  const isGivenUp = (bytes: Uint8Array, start: number) =>
    !isFiller(bytes, start) && givenUp.some((one) => contains(one, baseOffset(bytes, start)));
  const range = { ...wholeSegment(segment, sizeBytes), endOffset: Math.max(segment.endOffset, knownEnd) };
  const { gaps } = await checkRecords(file, range, (bytes, start, position) => {
    const offset = baseOffset(bytes, start);
    if (isGivenUp(bytes, start)) return void (hasGivenUp = true);
    if (offset < segment.endOffset) whole.add(bytes, start, position);
    if (offset >= knownEnd) return;
    covered.add(bytes, start, position);
    if (isFiller(bytes, start) || isControl(bytes, start)) return;
    seen.firstOffset = Math.min(seen.firstOffset, offset);
    seen.endOffset = nextOffset(bytes, start);
  });
  const ownGaps = intersection(gaps, { firstOffset: 0, endOffset: segment.endOffset });
  const checked = { gaps: ownGaps, fingerprint: Object.assign(whole, { endOffset: segment.endOffset }), hasGivenUp };
  if (known === null || covered.sum === known.sum) return { ...checked, mismatch: null, identity: "passes" };
  if (covered.bytes === 0) return { ...checked, mismatch: null, identity: "blank" };
  const lacked = difference(intersection(gaps, { firstOffset: 0, endOffset: knownEnd }), givenUp);
  // A shorter file may be a version from before a merge, whose deleted keys would come back.
  const isOther = lacked.length === 0 || (known.isCompacted && sizeBytes !== known.bytes) ||
    (seen.firstOffset < lacked[0].firstOffset && covered.firstCrc !== known.firstCrc) ||
    (seen.endOffset > lacked.at(-1)!.endOffset && covered.lastCrc !== known.lastCrc);
  const sizes = sizeBytes === known.bytes ? "" : `, and ${sizeBytes} bytes instead of ${known.bytes}`;
  const identity = covered.sum === 0 ? "blank" : "unrecognized";
  if (isOther) return { ...checked, mismatch: `has other records than before${sizes}`, identity };
  // Damage to a batch's records leaves the CRC in its header as it was.
  const stated = new Fingerprint(segment.baseOffset);
  await scanBatches(file, { ...range, endOffset: knownEnd, verify: "headers" }, (bytes, start, position) => {
    if (!isGivenUp(bytes, start)) stated.add(bytes, start, position);
  });
  return { ...checked, mismatch: null, identity: stated.sum === known.sum ? "passes" : identity };
}

/**
 * Lets a damaged file pass if it can be recognized, since reads find its gaps. Of a large file with the right size, reads
 * only the first batch.
 * @throws {WrongFileError} @throws {DiskError}
 */
export async function assertOwnFile(
  file: Pick<FileHandle, "path" | "read" | "size">,
  segment: KnownSegment,
): Promise<void> {
  const { fingerprint: known, givenUp } = segment;
  if (!known?.bytes && givenUp.length === 0) return;
  const sizeBytes = await file.size();
  // A deposed leader may have written past the end of a file that was never rewritten.
  const mayBeLonger = known?.isCompacted === false && givenUp.length === 0;
  if (
    known && sizeBytes > SMALL_SEGMENT_BYTES && (mayBeLonger ? sizeBytes >= known.bytes : sizeBytes === known.bytes)
  ) {
    const header = new Uint8Array(HEADER_BYTES);
    await file.read(0, header);
    const first = new Fingerprint(segment.baseOffset);
    first.add(header, 0, 0);
    if (first.firstCrc === 0) {
      await scanBatches(file, { ...wholeSegment(segment, sizeBytes), verify: "headers" }, (...batch) => {
        first.add(...batch);
        return first.firstCrc !== 0;
      });
    }
    if (first.firstCrc === known.firstCrc) return;
  }
  const { mismatch, hasGivenUp, identity } = await checkFile(file, sizeBytes, segment);
  if (mismatch !== null) throw new WrongFileError(file.path, mismatch);
  if (hasGivenUp) throw new WrongFileError(file.path, "has records that were given up");
  if (identity === "unrecognized") throw new WrongFileError(file.path, "is too damaged to be recognized");
}

/** Like {@link assertOwnFile}. @throws {DiskError} */
export function isOwnFile(...checked: Parameters<typeof assertOwnFile>): Promise<boolean> {
  return assertOwnFile(...checked).then(
    () => true,
    (error) => !(error instanceof WrongFileError) && Promise.reject(error),
  );
}
