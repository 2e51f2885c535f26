/**
 * `cleaner-checkpoint.json`: `{"cleanedUpTo", "horizonMs", "mergedEpochs"}`. Every record below `cleanedUpTo` is
 * compacted. `horizonMs` is the latest pending delete horizon, omitted if there is none. Once it expires, a pass
 * removes tombstones and markers even if nothing was appended.
 *
 * The file is a hint, updated after the cleaned segments are durable. Without it the whole log counts as dirty. It is
 * created before the first pass, so that its name tells other brokers that sealed segments may change.
 *
 * Merging segments of epochs 3 and 4 removes the file name that says where epoch 4 begins, so `mergedEpochs` durably
 * records that first. If the list is lost, epoch 3 seems to end later, which no consumer takes for a truncation.
 */

import * as z from "zod";
import { CLEANER_CHECKPOINT_NAME, type SegmentName } from "../../partition_state.ts";
import type { Replacement } from "../../volume/disk/atomic_replace.ts";
import type { ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { compactJson, type Content, JsonFile } from "../../volume/disk/json_file.ts";
import type { Fence } from "../../volume/fence.ts";

const schema = z.object({
  cleanedUpTo: z.int().min(0),
  horizonMs: z.int().min(0).nullable().catch(null),
  mergedEpochs: z.array(z.object({ epoch: z.int(), baseOffset: z.int() })).optional(),
});

export interface CleanerCheckpoint {
  readonly cleanedUpTo: number;
  /** Wall-clock ms; null if no delete horizon is pending. */
  readonly horizonMs: number | null;
  /** The leader epochs that may begin inside a segment, ascending. */
  readonly mergedEpochs?: readonly SegmentName[] | undefined;
}

/** Reads the checkpoint of the partition in `folder`. @throws {DiskError} unless it is merely missing or damaged */
export function readCleanerCheckpoint(disk: ReadOnlyDisk, folder: string): Promise<Content<CleanerCheckpoint>> {
  return new JsonFile(disk, `${folder}/${CLEANER_CHECKPOINT_NAME}`, (json) => schema.parse(json)).read();
}

/** Replaces the checkpoint; durable when it resolves. @throws {DiskError} */
export function writeCleanerCheckpoint(fence: Fence, checkpoint: CleanerCheckpoint): Promise<void> {
  return fence.replace([cleanerCheckpointFile(fence.folder, checkpoint)]);
}

/** Returns the path and contents of the checkpoint for the partition in `folder`. */
export function cleanerCheckpointFile(
  folder: string,
  { cleanedUpTo, horizonMs, mergedEpochs = [] }: CleanerCheckpoint,
): Replacement {
  const fields = {
    cleanedUpTo,
    ...(horizonMs === null ? {} : { horizonMs }),
    ...mergedEpochs.length > 0 && { mergedEpochs },
  };
  return { path: `${folder}/${CLEANER_CHECKPOINT_NAME}`, bytes: compactJson(fields) };
}
