/** The data folder of all commands if nothing names one. */

import { isForeignEntry } from "../../lib/volume/disk/foreign_entries.ts";
import { HOME_NAMES, isReservedName } from "../../lib/volume/layout.ts";

export const USUAL_FOLDER = "data";
const SEPARATE_FOLDER = "kaas-data";

/**
 * Returns `data`, or `kaas-data` if the former belongs to other programs: whoever removes a cluster to start afresh must
 * not lose their files. A folder that kaas has used stays the default.
 */
export async function defaultDataFolder(): Promise<string> {
  const names = await Array.fromAsync(Deno.readDir(USUAL_FOLDER), ({ name }) => name).catch((error) => {
    // Any other failure may be that of a volume with a cluster, and is reported when the folder is used.
    return error instanceof Deno.errors.PermissionDenied || error instanceof Deno.errors.NotADirectory ? null : [];
  });
  if (names?.some((name) => HOME_NAMES.includes(name))) return USUAL_FOLDER;
  // `rm -r data/*` leaves the dot files of a cluster.
  const isFree = names?.every((name) => isForeignEntry(name) || isReservedName(name)) &&
    await Deno.stat(SEPARATE_FOLDER).catch(() => null) === null;
  return isFree ? USUAL_FOLDER : SEPARATE_FOLDER;
}
