/**
 * Recognizes the write-ahead logs of kaas 0.2.0, whose entries this version cannot read. Changes nothing.
 *
 *     DATA/.wal@kaas/<node id>/manifest.json                       the files of all WALs of the node
 *     DATA/.wal@kaas/<node id>/<WAL id>-<sequence>-<version>.wal
 *
 * Version 0.3.0 raises the volume's format before replaying these files, so the format does not tell if any remain.
 */

import * as z from "zod";
import type { WalPointer } from "../../partition_state.ts";
import { DiskError, ignoreDiskError, ignoreNotFound, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { WAL_FOLDER } from "../../volume/layout.ts";
import { listCurrent } from "./wal_files.ts";

const FILE_NAME = /^[0-9a-f]{8}-\d+-\d+\.wal$/;

const manifestSchema = z.object({
  folderId: z.string(),
  files: z.array(z.object({ walId: z.string(), sequence: z.int(), version: z.int(), bytes: z.int().nullish() })),
});

/** Thrown for a non-empty WAL of kaas 0.2.0, which may have the only copy of acknowledged records. */
export class LegacyWalError extends DiskError {
  constructor(path: string) {
    super("io", "read", path);
    this.message = `${path} has records in the write-ahead log format of kaas 0.2.0, which this version cannot read: ` +
      "stop all brokers of 0.2.0 cleanly; if the file remains, run kaas 0.3.0 until it is gone. Do not remove it";
  }
}

/**
 * Skips folders that cannot be read, so that one failed volume keeps no process from starting. Takeovers check again.
 * @throws {LegacyWalError} if a WAL of 0.2.0 in any of the data folders has records
 */
export async function refuseLegacyWals(disk: ReadOnlyDisk, dataFolders: readonly string[]): Promise<void> {
  for (const parent of dataFolders.map((dataFolder) => `${dataFolder}/${WAL_FOLDER}`)) {
    for (const { name } of await disk.list(parent).catch(ignoreDiskError) ?? []) {
      const path = await findFileWithRecords(disk, `${parent}/${name}`).catch(ignoreDiskError);
      if (path !== undefined) throw new LegacyWalError(path);
    }
  }
}

/**
 * Returns whether a pointer is from 0.2.0, and its WAL is known to have no records. A WAL that has lost its manifest or
 * a file is not known to be empty, and counts as damaged like any other.
 * @throws {LegacyWalError} if the WAL has records
 * @throws {DiskError}
 */
export async function isEmptyLegacyWal(disk: ReadOnlyDisk, folder: string, pointer: WalPointer): Promise<boolean> {
  if (pointer.manifestId === pointer.walId) return false;
  const path = await findFileWithRecords(disk, folder);
  if (path !== undefined) throw new LegacyWalError(path);

  const names = await fileNamesIn(disk, folder);
  const manifest = await new JsonFile(disk, `${folder}/manifest.json`, manifestSchema.parse, { hasCopy: true }).read();
  if (manifest.value?.folderId !== pointer.manifestId) return false;
  const listed = manifest.value.files.filter(({ walId }) => walId === pointer.walId);
  return listed.every(({ walId, sequence, version, bytes }) =>
    !bytes && names.includes(`${walId}-${sequence}-${version}.wal`)
  );
}

async function fileNamesIn(disk: ReadOnlyDisk, folder: string): Promise<string[]> {
  return (await listCurrent(disk, folder)).map(({ name }) => name).filter((name) => FILE_NAME.test(name));
}

async function findFileWithRecords(disk: ReadOnlyDisk, folder: string): Promise<string | undefined> {
  for (const name of await fileNamesIn(disk, folder)) {
    const path = `${folder}/${name}`;
    // On a network volume, only an open file is sure to report its current size.
    const file = await disk.open(path, "read").catch(ignoreNotFound);
    const sizeBytes = await file?.size().finally(() => file.close());
    if (sizeBytes) return path;
  }
}
