/** The check that brokers, controllers and commands make before their first write to a volume. */

import { refuseLegacyWals } from "../../storage/wal/legacy_wal.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { PREVIOUS_FORMAT, requireKnownFormat } from "../../volume/state/format_version.ts";
import { DataFolders } from "./data_folders.ts";

/**
 * Refuses a volume with data that this version cannot read. Only reads, and resolves to the volume's format.
 * @param paths the data folders that the caller uses, home first. Until the format is raised, the other registered folders
 *   are checked too. Afterwards they are left alone, so that a hung folder does not block those who do not use it.
 * @throws {UnknownFormatError} @throws {LegacyWalError} @throws {DiskError}
 */
export async function requireReadableVolume(disk: Disk, paths: readonly string[]): Promise<number | null> {
  const [home] = paths;
  const format = await requireKnownFormat(disk, home);
  const registered = (format ?? 0) >= PREVIOUS_FORMAT ? [] : await DataFolders.registeredPaths(disk, home);
  await refuseLegacyWals(disk, [...new Set([...paths, ...registered])]);
  return format;
}
