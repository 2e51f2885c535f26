/**
 * `DATA/__cluster/backup/offsets.json`: which offsets of each partition the latest backup has. With this file, a takeover
 * distinguishes lost records from an unfinished write, and does not wait for the object store. A missing or older file
 * only proves less.
 */

import * as z from "zod";
import type { Clock } from "../../base/clock.ts";
import type { OffsetRange } from "../../base/offset_range.ts";
import type { ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { clusterPath } from "../../volume/layout.ts";

/** The log start offset and the log end offset of each partition, by topic ID. */
export const backedUpOffsetsSchema = z.record(z.string(), z.array(z.tuple([z.int(), z.int()])));
export type BackedUpOffsets = z.infer<typeof backedUpOffsetsSchema>;

/** The takeovers of a failover share one read. */
const SHARED_READ_MS = 500;

export function backedUpOffsetsFile(disk: ReadOnlyDisk, dataFolder: string): JsonFile<{ topics: BackedUpOffsets }> {
  const { parse } = z.object({ topics: backedUpOffsetsSchema });
  return new JsonFile(disk, `${clusterPath(dataFolder, "backup")}/offsets.json`, parse, { isCompact: true });
}

export function rangeIn(offsets: BackedUpOffsets | undefined, topicId: string, index: number): OffsetRange | undefined {
  // A topic is listed from the start of its first upload on.
  const found = offsets?.[topicId] && (offsets[topicId][index] ?? [0, 0]);
  return found && { firstOffset: found[0], endOffset: found[1] };
}

/** Returns a function that looks a partition up in the file, and throws `DiskError`. */
export function backedUpOffsetsReader(disk: ReadOnlyDisk, clock: Clock, dataFolder: string) {
  const file = backedUpOffsetsFile(disk, dataFolder);
  let reading: ReturnType<typeof file.read>;
  let readMs = -Infinity;
  return async (topicId: string, index: number) => {
    if (clock.monotonicMs() - readMs > SHARED_READ_MS) {
      readMs = clock.monotonicMs();
      reading = file.read();
    }
    return rangeIn((await reading).value?.topics, topicId, index);
  };
}
