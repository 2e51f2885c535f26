/** Gives up the offsets that an image lacks, so that the consumers of its copy skip them. */

import { difference, intersection, rangeOf, union } from "../../base/offset_range.ts";
import { segmentFileName } from "../../partition_state.ts";
import { writeSynced } from "../../volume/disk/atomic_replace.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { salvage } from "../repair/salvage.ts";
import { AbortedTransactions } from "../segment/aborted_transactions.ts";
import { boundedSegments, holesOf, type LogImage, type MissingSegment, type SegmentImage } from "./log_image.ts";

/** Lets a missing segment be given up like a damaged one without an intact batch. */
export function emptySegment({ epoch, baseOffset, aborted, abortedChecksum }: MissingSegment): SegmentImage {
  const mayHaveAborted = aborted.length > 0 || Boolean(abortedChecksum);
  return { epoch, baseOffset, abortedChecksum, bytes: 0, isGrowing: false, isDamaged: true, mayHaveAborted, files: [] };
}

/**
 * Writes what is left of each segment with a hole into `folder`, and returns the image for `writeLog`. The paths of the
 * image's files are `prefix` plus their names. A tiered segment stays as it is, since its objects may come back.
 * @throws {DiskError}
 */
export async function withoutHoles(disk: Disk, folder: string, prefix: string, image: LogImage): Promise<LogImage> {
  const holes = holesOf(image);
  if (holes.length === 0) return image;
  const missing = new Map(image.missing?.map((one) => [one.baseOffset, one]));
  const all = [...image.segments, ...Array.from(missing.values(), emptySegment)]
    .filter(({ baseOffset }) => baseOffset < image.logEndOffset).sort((a, b) => a.baseOffset - b.baseOffset);
  const segments = new Map(image.segments.map((one) => [one.baseOffset, one]));
  let { givenUp = [] } = image;
  for (const segment of boundedSegments({ ...image, segments: all })) {
    const [log, index] = (["log", "txnindex"] as const).map((kind) => segmentFileName(segment.stem, kind));
    const gone = missing.get(segment.baseOffset);
    const lost = intersection(holes, rangeOf(segment));
    if (lost.length === 0 || !(gone || segment.files.includes(log))) continue;
    const stored = segment.files.includes(index)
      ? AbortedTransactions.decode(await disk.readFile(prefix + index))
      : null;
    const aborted = gone?.aborted ?? stored?.entries() ?? [];
    if (gone?.aborted.length) {
      const path = `${folder}/${index}`;
      await writeSynced(disk, path, { path, bytes: AbortedTransactions.of(aborted).encode() });
    }
    givenUp = union([...givenUp, ...lost]);
    const file = gone ? null : await disk.open(prefix + log, "read");
    try {
      const copies = file ? [{ ...segment, file }] : [];
      const dispensable = [{ firstOffset: 0, endOffset: image.logStartOffset }];
      const target = await disk.open(`${folder}/${log}`, "create");
      const { sizeBytes: bytes } = await salvage({ segment, copies, aborted, givenUp, dispensable }, target);
      const files = segment.files.filter((name) => name === index);
      segments.set(segment.baseOffset, { ...segment, bytes, files, isDamaged: false, fingerprint: undefined });
      missing.delete(segment.baseOffset);
    } finally {
      await file?.close();
    }
  }
  return {
    ...image,
    segments: [...segments.values()].sort((a, b) => a.baseOffset - b.baseOffset),
    missing: [...missing.values()],
    beyondRepair: difference(image.beyondRepair ?? [], givenUp),
    givenUp,
  };
}
