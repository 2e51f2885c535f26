/** The names that backups and restores use in a data folder. */

import { clusterPath } from "../volume/layout.ts";

export function backupFolder(dataFolder: string): string {
  return clusterPath(dataFolder, "backup");
}

const DEMOTION_PREFIX = "demoted-";

/** An empty file in the folder of a cluster that has stopped for an attempt at a switch. It goes if that is cancelled. */
export function demotionMark(dataFolder: string, attempt: number): string {
  return `${backupFolder(dataFolder)}/${DEMOTION_PREFIX}${attempt}`;
}

/** Returns the attempt that a file of the backup folder marks, or 0 for any other file. */
export function attemptOfMark(name: string): number {
  return name.startsWith(DEMOTION_PREFIX) && Number(name.slice(DEMOTION_PREFIX.length)) || 0;
}
