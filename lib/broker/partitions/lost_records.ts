import { BEGUN_NAME, CHECKPOINT_NAME, LOSS_NAME, parseSegmentFileName } from "../../partition_state.ts";
import { isOwn, listedNames, readCheckpoint } from "../../storage/side_files/recovery_checkpoint.ts";
import { hasFile } from "../../storage/takeover/listed_segments.ts";
import type { PartitionFolder } from "../../storage/takeover/partition_folder.ts";
import type { ReadOnlyDisk } from "../../volume/disk/disk.ts";

/** Returns whether a cleanly closed partition has recorded a loss, or seems to lack a segment. @throws {DiskError} */
export async function mayLackRecords(disk: ReadOnlyDisk, folder: string, listed: PartitionFolder): Promise<boolean> {
  const { state: { live, orphans, legacyLosses }, names } = listed;
  if (names.has(LOSS_NAME) || legacyLosses.length > 0) return true;
  if (live.length === 0) return names.has(BEGUN_NAME) || names.has(CHECKPOINT_NAME);
  const checkpoint = names.has(CHECKPOINT_NAME) && (await readCheckpoint(disk, folder)).value || null;
  if (!isOwn(checkpoint)) return names.has(BEGUN_NAME) && live[0].baseOffset > 0;
  const { lost, damaged, logStartOffset, segmentBase } = checkpoint;
  if (lost !== undefined || damaged !== undefined || orphans.length > 0) return true;
  if (live[0].baseOffset > logStartOffset || live.at(-1)!.baseOffset < segmentBase) return true;
  // An empty last segment is replaced by the next leader's.
  const sealed = listedNames(checkpoint).slice(0, checkpoint.position > 0 ? undefined : -1);
  return sealed.some((name) => !hasFile(names, name) && parseSegmentFileName(name)!.baseOffset >= logStartOffset);
}
