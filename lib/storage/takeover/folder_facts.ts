/** Reads a partition's side files for `expected_log.ts`. Opens a segment only if the checkpoint announces its replacement. */

import { settleAll } from "../../base/async/settle_all.ts";
import {
  CHECKPOINT_NAME,
  CLEANER_CHECKPOINT_NAME,
  MANIFEST_NAME,
  parseSegmentFileName,
  SNAPSHOT_NAME,
} from "../../partition_state.ts";
import { ignoreNotFound, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import type { Content } from "../../volume/disk/json_file.ts";
import { checkFile } from "../segment/file_check.ts";
import { Fingerprint } from "../segment/fingerprint.ts";
import { isBadSector } from "../segment/record_check.ts";
import { readCleanerCheckpoint } from "../side_files/cleaner_checkpoint.ts";
import { readManifest } from "../side_files/manifest.ts";
import { readSnapshot } from "../side_files/producer_snapshot.ts";
import { listedNames, readCheckpoint, type RecoveryCheckpoint } from "../side_files/recovery_checkpoint.ts";
import type { PartitionFolder } from "./partition_folder.ts";

/**
 * Also returns the side files that are damaged, and count as missing.
 * @param isBrief whether to do without the files that only a reader of the records needs
 * @throws {DiskError}
 */
export async function readFolderFacts(disk: ReadOnlyDisk, folder: string, listed: PartitionFolder, isBrief = false) {
  const damaged: { readonly name: string; readonly why: string }[] = [];
  const read = async <T>(name: string, from: (disk: ReadOnlyDisk, at: string) => Promise<Content<T>>) => {
    const file = listed.names.has(name) ? await from(disk, folder) : undefined;
    if (file?.kind === "damaged") damaged.push({ name, why: file.why });
    return file?.value ?? null;
  };
  const [manifest, checkpoint, snapshot, cleaner] = await settleAll([
    read(MANIFEST_NAME, readManifest),
    read(CHECKPOINT_NAME, readCheckpoint),
    isBrief ? Promise.resolve(null) : read(SNAPSHOT_NAME, readSnapshot),
    isBrief ? Promise.resolve(null) : read(CLEANER_CHECKPOINT_NAME, readCleanerCheckpoint),
  ]);
  const replaced = new Set<string>();
  for (const name of Object.keys(checkpoint?.replacements ?? {})) {
    if (await isInPlace(disk, folder, name, checkpoint!)) replaced.add(name);
  }
  return { ...listed, manifest, checkpoint, snapshot, cleaner, replaced, damaged };
}

/** Finds out which of two files has a segment's name. */
async function isInPlace(disk: ReadOnlyDisk, folder: string, name: string, checkpoint: RecoveryCheckpoint) {
  const { replacements, sealedSizes, position } = checkpoint;
  const { bytes, endOffset, sum, isCompacted } = Fingerprint.parse(replacements![name])!;
  const formerBytes = listedNames(checkpoint).includes(name) ? sealedSizes?.get(name) ?? position : 0;
  try {
    const file = await disk.open(`${folder}/${name}`, "read");
    try {
      if (await file.size() !== bytes) return false;
      // A damaged file can have any size, but the sizes of two intact ones tell them apart.
      if (isCompacted && formerBytes > 0 && formerBytes !== bytes) return true;
      const known = { ...parseSegmentFileName(name)!, endOffset, fingerprint: null, givenUp: [] };
      const { fingerprint, gaps } = await checkFile(file, bytes, known);
      return fingerprint.sum === sum && gaps.length === 0;
    } finally {
      await file.close();
    }
  } catch (error) {
    if (!isBadSector(error)) ignoreNotFound(error);
    return false;
  }
}
