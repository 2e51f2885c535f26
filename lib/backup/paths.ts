/** The names that backups and restores use in a data folder. */

export function backupFolder(dataFolder: string): string {
  return `${dataFolder}/__cluster/backup`;
}
