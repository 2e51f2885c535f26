/** What a cluster knows about its backups: `DATA/__cluster/backup/state.json`. A backup does not hold this file. */

import * as z from "zod";
import type { Clock, Random } from "../base/clock.ts";
import { BrokerConfig } from "../config/broker_config.ts";
import type { ReadOnlyDisk } from "../volume/disk/disk.ts";
import { JsonFile } from "../volume/disk/json_file.ts";
import type { Fence } from "../volume/fence.ts";
import type { History } from "./increments/history.ts";
import { backupFolder } from "./paths.ts";
import { gapSchema } from "./repository/layout.ts";
import { type Promotion, promotionSchema, timelineSchema } from "./repository/promotions.ts";
import { type Backup, backupKey, backupSchema, summarySchema } from "./repository/repository.ts";

/** A backup as the cluster lists it. Times are the cluster's `uptimeMs`. */
const listedSchema = summarySchema.extend({
  /** Unknown for a backup that this cluster has only found. */
  madeMs: z.number().optional(),
  /** When the next backup was made. */
  replacedMs: z.number().default(0),
  /** Whether the next backup lacks one of its topics, or records whose loss was accepted. */
  isLastOfTopic: z.boolean().optional(),
  /** See `ChainPlace`. */
  after: z.int().optional(),
  /** Whether the incremental backups after this base backup may not continue the base backups before. */
  beginsChain: z.boolean().optional(),
});
export type ListedBackup = z.infer<typeof listedSchema>;

/** A backup or a pin. */
const placeSchema = z.object({ url: z.string(), key: z.string() });

/** The fields with defaults are new since version 0.1.0. */
const stateSchema = z.object({
  /** The repository's name below `backup.url`. Random, since clusters may be configured with the same ID. */
  name: z.string(),
  /** The repository's URL at the latest backup. */
  url: z.string().optional(),
  /** Oldest first. The cluster deletes no backup that it has not listed here or in `discarded`. */
  backups: z.array(listedSchema),
  /** The IDs of backups to delete: those that have expired, and one that is being written. */
  discarded: z.array(z.string()),
  /** When the latest backup was last up to date; without one, when backups were turned on. Wall-clock ms. */
  currentMs: z.number(),
  /** The digest of the snapshot that the latest backup equals. */
  digest: z.string().optional(),
  sweptMs: z.number(),
  /** The keys of objects that were found missing or damaged, until a backup does without them. */
  lost: z.array(z.string()),
  /** This cluster's pins in other repositories; see `pins.ts`. */
  pins: z.array(placeSchema.extend({ backup: backupSchema.optional() })),
  /**
   * By key: other clusters' pins in this repository, their last renewal, and the `uptimeMs` when a garbage collection
   * first saw that.
   */
  seenPins: z.record(z.string(), z.object({ renewedMs: z.number(), seenMs: z.number() })).default({}),
  /** For how long controllers have run. Backups age by this time. */
  uptimeMs: z.number().default(0),
  /** See `repository/promotions.ts`. */
  timeline: z.int().default(0),
  /** How that timeline began, unless it is the first. */
  takeover: timelineSchema.optional(),
  /** The timeline of the former owner, until the object store is known to have this site's promotion. */
  replacedTimeline: z.int().optional(),
  /** A repository that the cluster has left, until that repository's heartbeat says so. */
  leftUrl: z.string().optional(),
  /** The repository that this folder was promoted in and has left, while that repository may not know of the promotion. */
  uninformedUrl: z.string().optional(),
  /** The number of the latest backup. */
  sequence: z.int().default(0),
  /** The URLs of the repositories that the cluster has come from, oldest first. */
  ancestors: z.array(z.string()).default([]),
  /** The backup that a restored or copied cluster has in place of a first backup of its own. */
  origin: placeSchema.optional(),
  /** What the latest backup lacks. */
  gaps: z.array(gapSchema).default([]),
  /** See `StubAudit`. */
  stubs: z.object({ urls: z.array(z.string()), unreadable: z.array(z.string()) }).default({ urls: [], unreadable: [] }),
  /** See `ownership.ts`: the inode of the data folder's mark, the last claim that held, and the claim being made. */
  inode: z.string().optional(),
  claim: z.string().default(""),
  nextClaim: z.string().optional(),
});
export type BackupState = z.infer<typeof stateSchema>;

export function backupStateFile(disk: ReadOnlyDisk, dataFolder: string): JsonFile<BackupState> {
  return new JsonFile(disk, `${backupFolder(dataFolder)}/state.json`, stateSchema.parse, { hasCopy: true });
}

/**
 * The promotion by which this site has taken over. The site writes it to the object store again if it is lost there.
 */
export function promotionFile(disk: ReadOnlyDisk, dataFolder: string): JsonFile<Promotion> {
  return new JsonFile(disk, `${backupFolder(dataFolder)}/promotion.json`, promotionSchema.parse, { isCompact: true });
}

/** Returns whether another site has taken the repository over. */
export function isSuperseded({ timeline, takeover, replacedTimeline }: BackupState, { timelines }: History): boolean {
  const owner = timelines.at(-1)!;
  return owner.number > (replacedTimeline ?? timeline) && (owner.id === undefined || owner.id !== takeover?.id);
}

/** The state under its fence. */
export interface FencedBackupState {
  readonly fence: Fence;
  readonly state: BackupState;
  /** Durably changes the state. @throws {DiskError} */
  save(changes: Partial<BackupState>): Promise<void>;
}

export function newBackupState({ clock, random }: { clock: Clock; random: Random }, clusterId: string): BackupState {
  const name = `${clusterId.replace(/[^\w-]/g, "_")}.${random.uuid().slice(-12)}`;
  const nowMs = clock.wallMs();
  return stateSchema.parse({ name, backups: [], discarded: [], currentMs: nowMs, sweptMs: nowMs, lost: [], pins: [] });
}

export function isRepositoryName(name: string): boolean {
  return /^[\w-]+\.[0-9a-f]{12}$/.test(name);
}

/** Returns a backup that the cluster has not made itself, as listed from `uptimeMs` on. */
export function foundBackup(backup: Backup, uptimeMs: number): ListedBackup {
  return { ...summarySchema.parse(backup), after: backup.chain?.after, replacedMs: uptimeMs };
}

/** Returns the URL of a cluster's repository; null without `backup.url`. */
export function repositoryUrl(config: BrokerConfig, { name }: Pick<BackupState, "name">): string | null {
  return config.get("backup.url")?.replace(/\/?$/, `/${name}`) ?? null;
}

/** Returns where the cluster's latest backup is. After a restore or a change of `backup.url`, that is another repository. */
export function latestBackup({ url, backups, origin }: BackupState): BackupState["origin"] {
  const latest = backups.at(-1);
  return latest && url ? { url, key: backupKey(latest.id) } : origin;
}

/** Returns the keys of all backups but the latest, newest first. They stand in for what the latest has lost. */
export function earlierKeys(backups: readonly ListedBackup[]): string[] {
  return backups.slice(0, -1).map(({ id }) => backupKey(id)).reverse();
}

/** Returns the repositories, besides its own at `url`, without which the cluster would lose records or its only backup. */
export function neededRepositories(state: BackupState, url: string | null): string[] {
  // A cluster that makes no backups does not need the backup that it has come from.
  const latest = url === null ? undefined : latestBackup(state);
  return [...new Set([...state.stubs.urls, ...latest ? [latest.url] : []])].filter((other) => other !== url);
}
