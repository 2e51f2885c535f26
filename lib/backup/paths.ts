/** The names that backups and restores use in a data folder. */

export function backupFolder(dataFolder: string): string {
  return `${dataFolder}/__cluster/backup`;
}

/** Each restore leaves a file with this prefix in `__cluster/producer_ids`. */
export const RESTORE_MARK = "restore-";
