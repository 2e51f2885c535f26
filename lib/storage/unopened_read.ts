/** Reads a batch of a closed partition without a takeover, so that measuring lag leaves idle partitions closed. */

import { segmentFileName, type SegmentState } from "../partition_state.ts";
import { checkBatch, nextOffset, sizeInBytes } from "../protocol/records/batch.ts";
import type { ReadOnlyDisk } from "../volume/disk/disk.ts";
import { scanBatches } from "./segment/batch_scan.ts";
import { OffsetIndex } from "./segment/offset_index.ts";
import { readPartitionFolder } from "./takeover/partition_folder.ts";

/**
 * Returns the first batch that ends after `offset`; null if it takes an open log to find that, as in a remote or damaged
 * segment.
 * @throws {DiskError}
 */
export async function closedBatch(disk: ReadOnlyDisk, folder: string, offset: number): Promise<Uint8Array | null> {
  const { state: { live } } = await readPartitionFolder(disk, folder);
  const segment = live.findLast(({ baseOffset }) => baseOffset <= offset);
  if (segment === undefined || segment.isRemote) return null;
  const { stem, baseOffset: minOffset, logBytes: endPosition } = segment;
  const position = await indexedPosition(disk, folder, segment, offset);
  const file = await disk.open(`${folder}/${segmentFileName(stem, "log")}`, "read");
  try {
    let size = 0;
    const range = { position, endPosition, minOffset, endOffset: segment.endOffset ?? Infinity };
    const found = await scanBatches(file, { ...range, verify: "headers" }, (bytes, start) => {
      size = sizeInBytes(bytes, start);
      return nextOffset(bytes, start) > offset;
    });
    if (found.stop !== "stopped") return null;
    const batch = new Uint8Array(size);
    await file.read(found.position, batch);
    return checkBatch(batch, 0, size) === "whole" ? batch : null;
  } finally {
    await file.close();
  }
}

async function indexedPosition(
  disk: ReadOnlyDisk,
  folder: string,
  { stem, baseOffset, logBytes, indexBytes }: SegmentState,
  offset: number,
): Promise<number> {
  if (!indexBytes || offset === baseOffset) return 0;
  const bytes = await disk.readFile(`${folder}/${segmentFileName(stem, "index")}`);
  const index = OffsetIndex.decode(bytes, { endPosition: logBytes, endRelativeOffset: offset - baseOffset + 1 });
  return Math.max(0, index.lastPosition);
}
