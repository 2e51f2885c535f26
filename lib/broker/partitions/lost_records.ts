/** What can be learned of a partition's lost records without opening it, and how a person gives those records up. */

import { type OffsetRange, rangesFrom } from "../../base/offset_range.ts";
import { BEGUN_NAME, CHECKPOINT_NAME, parseUnreadable, unreadableName } from "../../partition_state.ts";
import { readManifest } from "../../storage/side_files/manifest.ts";
import { readCheckpoint } from "../../storage/side_files/recovery_checkpoint.ts";
import { listedSizes, missingSegments } from "../../storage/takeover/listed_segments.ts";
import type { PartitionFolder } from "../../storage/takeover/partition_folder.ts";
import { type Disk, ignoreGone, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";

/** Returns the lost offsets that the partition's leaders have recorded. @throws {DiskError} */
export async function recordedLosses(disk: ReadOnlyDisk, folder: string): Promise<OffsetRange[]> {
  const lost = (await readCheckpoint(disk, folder)).value?.lost ?? [];
  return lost.length === 0 ? [] : rangesFrom(lost, (await readManifest(disk, folder)).value?.logStartOffset ?? 0);
}

/**
 * Returns the files whose I/O errors keep a leader from serving the partition. `giveUp` durably asks the leader to
 * set a file aside, if the next attempt to read it fails too. @throws {DiskError}
 */
export async function unreadableFiles(disk: Disk, folder: string) {
  const recorded = (await listIfExists(disk, folder)).flatMap(({ name }) => parseUnreadable(name) ?? []);
  return recorded.filter(({ isGivenUp }) => !isGivenUp).map(({ fileName }) => {
    const path = `${folder}/${fileName}`;
    async function giveUp(): Promise<void> {
      await disk.rename(unreadableName(path, "unreadable"), unreadableName(path, "given-up")).catch(ignoreGone);
      await disk.syncFolder(folder);
    }
    return { path, giveUp };
  });
}

/** Returns whether a cleanly closed partition has recorded a loss, or seems to lack a segment. @throws {DiskError} */
export async function mayLackRecords(disk: ReadOnlyDisk, folder: string, listed: PartitionFolder): Promise<boolean> {
  const { state: { live, orphans }, names } = listed;
  if (live.length === 0) return names.has(BEGUN_NAME);
  const checkpoint = names.has(CHECKPOINT_NAME) ? (await readCheckpoint(disk, folder)).value : undefined;
  if (checkpoint?.logStartOffset === undefined) return false;
  const { lost, damaged, logStartOffset, segmentBase } = checkpoint;
  if (lost !== undefined || damaged !== undefined || orphans.length > 0) return true;
  if (live[0].baseOffset > logStartOffset || live.at(-1)!.baseOffset < segmentBase) return true;
  return missingSegments(listed, listedSizes(checkpoint), logStartOffset).length > 0;
}
