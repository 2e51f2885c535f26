/** The names that backups and restores use in a data folder. */

export function backupFolder(dataFolder: string): string {
  return `${dataFolder}/__cluster/backup`;
}

/** An empty file in the folder of a cluster whose repository another site has taken over. */
export function demotionMark(dataFolder: string): string {
  return `${backupFolder(dataFolder)}/demoted`;
}
