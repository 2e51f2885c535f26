/** What a cluster knows about its backups: `DATA/__cluster/backup/state.json`. A backup does not hold this file. */

import * as z from "zod";
import type { Clock, Random } from "../base/clock.ts";
import { BrokerConfig } from "../config/broker_config.ts";
import { type BackupSummary, summarySchema } from "./repository/repository.ts";
import type { ReadOnlyDisk } from "../volume/disk/disk.ts";
import { JsonFile } from "../volume/disk/json_file.ts";
import { backupFolder } from "./paths.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** So many of the newest backups are not thinned. */
const NEWEST_KEPT = 10;

const stateSchema = z.object({
  /** The repository's name below `backup.url`. Random, since clusters may be configured with the same ID. */
  name: z.string(),
  /** The repository's URL at the latest backup. */
  url: z.string().optional(),
  /** Oldest first. The cluster deletes no backup that it has not listed here or in `discarded`. */
  backups: z.array(summarySchema),
  /** The IDs of backups to delete: those that have expired, and one that is being written. */
  discarded: z.array(z.string()),
  /** When the latest backup last equalled the cluster; without one, when backups were turned on. Wall-clock ms. */
  currentMs: z.number(),
  /** The digest of the snapshot that the latest backup equals. */
  digest: z.string().optional(),
  sweptMs: z.number(),
  /** The keys of objects that were found missing or damaged, until a backup does without them. */
  lost: z.array(z.string()),
  /** This cluster's pins in the repositories that it was restored from. */
  pins: z.array(z.object({ url: z.string(), key: z.string() })),
});
export type BackupState = z.infer<typeof stateSchema>;

export function backupStateFile(disk: ReadOnlyDisk, dataFolder: string): JsonFile<BackupState> {
  return new JsonFile(disk, `${backupFolder(dataFolder)}/state.json`, stateSchema.parse, { hasCopy: true });
}

/** The keys for which the last sweep found no use. */
export function unusedFile(disk: ReadOnlyDisk, dataFolder: string): JsonFile<{ keys: string[] }> {
  return new JsonFile(disk, `${backupFolder(dataFolder)}/unused.json`, z.object({ keys: z.array(z.string()) }).parse);
}

export function newBackupState({ clock, random }: { clock: Clock; random: Random }, clusterId: string): BackupState {
  const [name, nowMs] = [`${clusterId.replace(/[^\w-]/g, "_")}.${random.uuid().slice(-12)}`, clock.wallMs()];
  return { name, backups: [], discarded: [], currentMs: nowMs, sweptMs: nowMs, lost: [], pins: [] };
}

/** Returns the URL of a cluster's repository; null without `backup.url`. */
export function repositoryUrl(config: BrokerConfig, { name }: BackupState): string | null {
  return config.get("backup.url")?.replace(/\/?$/, `/${name}`) ?? null;
}

/**
 * Returns the backups to keep: the newest, the last of each hour for a day, and then the last of each day. A backup ages
 * from when the next was made, so that a mistake in a cluster that was idle for long can be undone too.
 */
export function retainedBackups(
  backups: readonly BackupSummary[],
  nowMs: number,
  retentionMs: number,
): BackupSummary[] {
  return backups.filter(({ takenMs }, at) => {
    const nextMs = backups.at(at + 1)?.takenMs;
    if (nextMs === undefined) return true;
    const periodMs = nowMs - nextMs < DAY_MS ? HOUR_MS : DAY_MS;
    const endsPeriod = Math.floor(takenMs / periodMs) !== Math.floor(nextMs / periodMs);
    return Math.max(0, nowMs - nextMs) < retentionMs && (endsPeriod || at >= backups.length - NEWEST_KEPT);
  });
}
