/** The names that backups and restores use in a data folder. */

import { clusterPath } from "../volume/layout.ts";

export function backupFolder(dataFolder: string): string {
  return clusterPath(dataFolder, "backup");
}

const DEMOTION_PREFIX = "demoted-";

/**
 * Returns the path of the empty file which records that this cluster has stopped for the promotion of another site. The
 * file is removed if that attempt is cancelled.
 */
export function demotionMark(dataFolder: string, attempt: number): string {
  return `${backupFolder(dataFolder)}/${DEMOTION_PREFIX}${attempt}`;
}

/** Returns the attempt number in the name of a {@link demotionMark}, or 0 for any other name. */
export function attemptOfMark(name: string): number {
  return name.startsWith(DEMOTION_PREFIX) && Number(name.slice(DEMOTION_PREFIX.length)) || 0;
}
