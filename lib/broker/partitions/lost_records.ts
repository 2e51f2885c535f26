/** What can be learned of a partition's lost records without opening it, and how a person gives those records up. */

import * as z from "zod";
import { type OffsetRange, rangesFrom } from "../../base/offset_range.ts";
import {
  BEGUN_NAME,
  CHECKPOINT_NAME,
  CLEANER_CHECKPOINT_NAME,
  cutAsideName,
  GIVEN_UP_NAME,
  parseSegmentFileName,
  segmentFileName,
} from "../../partition_state.ts";
import { readManifest } from "../../storage/side_files/manifest.ts";
import { readCheckpoint } from "../../storage/side_files/recovery_checkpoint.ts";
import { listedPartitionFolder, type PartitionFolder } from "../../storage/takeover/partition_folder.ts";
import { readAt } from "../../volume/disk/copy_file.ts";
import { type Disk, DiskError, ignoreGone, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";

const PIECE_BYTES = 1024 * 1024;

const givenUpSchema = z.object({ offsets: z.array(z.object({ firstOffset: z.int(), endOffset: z.int() })) });

/** Returns the file with which `kaas repair` asks the leader of the partition in `folder` to give lost offsets up. */
export function givenUpFile(disk: ReadOnlyDisk, folder: string): JsonFile<z.infer<typeof givenUpSchema>> {
  return new JsonFile(disk, `${folder}/${GIVEN_UP_NAME}`, (json) => givenUpSchema.parse(json));
}

/** Returns the lost offsets that the partition's leaders have recorded. @throws {DiskError} */
export async function recordedLosses(disk: ReadOnlyDisk, folder: string): Promise<OffsetRange[]> {
  const lost = (await readCheckpoint(disk, folder)).value?.lost ?? [];
  return lost.length === 0 ? [] : rangesFrom(lost, (await readManifest(disk, folder)).value?.logStartOffset ?? 0);
}

/**
 * Reads the part of the last segment that a takeover needs. Resolves to undefined unless that gives an I/O error.
 * `setAside` durably renames the file, so that the next takeover finds the segment missing. @throws {DiskError}
 */
export async function unreadableLastSegment(disk: Disk, folder: string) {
  const last = listedPartitionFolder(await listIfExists(disk, folder)).state.live.at(-1);
  if (last === undefined || last.isRemote) return undefined;
  const path = `${folder}/${segmentFileName(last.stem, "log")}`;
  const { value: checkpoint } = await readCheckpoint(disk, folder);
  let position = checkpoint?.segmentBase === last.baseOffset ? checkpoint.lastIndexEntry?.[1] ?? 0 : 0;
  const piece = new Uint8Array(PIECE_BYTES);
  try {
    while (await readAt(disk, path, position, piece) === PIECE_BYTES) position += PIECE_BYTES;
    return undefined;
  } catch (error) {
    if (!(error instanceof DiskError) || error.kind !== "io") return ignoreGone(error);
  }
  const setAside = () => disk.rename(path, cutAsideName(path, last.epoch)).then(() => disk.syncFolder(folder));
  return { path, setAside };
}

/** Returns whether a cleanly closed partition has recorded a loss, or seems to lack a segment. @throws {DiskError} */
export async function mayLackRecords(
  disk: ReadOnlyDisk,
  folder: string,
  { state: { live, orphans }, names }: PartitionFolder,
): Promise<boolean> {
  if (live.length === 0) return names.has(BEGUN_NAME);
  const checkpoint = names.has(CHECKPOINT_NAME) ? (await readCheckpoint(disk, folder)).value : undefined;
  if (checkpoint?.logStartOffset === undefined) return false;
  const { lost, logStartOffset, segmentBase, sealedSizes = new Map() } = checkpoint;
  if (lost !== undefined || orphans.length > 0) return true;
  if (live[0].baseOffset > logStartOffset || live.at(-1)!.baseOffset < segmentBase) return true;
  // Compaction merges segments without changing the checkpoint.
  if (names.has(CLEANER_CHECKPOINT_NAME)) return false;
  const present = new Set(live.map(({ baseOffset }) => baseOffset));
  const expected = [...sealedSizes.keys().map((name) => parseSegmentFileName(name)?.baseOffset ?? -1), segmentBase];
  return expected.some((baseOffset) => baseOffset >= logStartOffset && !present.has(baseOffset));
}
