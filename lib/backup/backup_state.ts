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
  /** When the backup was made. Absent if this cluster has only found it in the repository, as after a promotion. */
  madeMs: z.number().optional(),
  /** When the next backup superseded this backup. Retention counts from this time. */
  replacedMs: z.number().default(0),
  /** Whether the next backup dropped a topic or accepted a loss of records, so this backup has their last copy. */
  isLastOfTopic: z.boolean().optional(),
  /** The number of the last incremental backup before this base backup. */
  after: z.int().optional(),
  /**
   * Whether the sequence of incremental backups may have a break just before this base backup. If so, later incremental
   * backups cannot be replayed onto an earlier base backup.
   */
  beginsChain: z.boolean().optional(),
});
export type ListedBackup = z.infer<typeof listedSchema>;

/** The location of a backup or a pin: the repository's URL, and the object's key. */
const placeSchema = z.object({ url: z.string(), key: z.string() });

/** The content of `state.json`. The defaults are for files of version 0.1.0, which lacks those fields. */
const stateSchema = z.object({
  /** The repository's name below `backup.url`. Random, since clusters may be configured with the same ID. */
  name: z.string(),
  /** The repository's URL at the latest backup. */
  url: z.string().optional(),
  /** The retained base backups, oldest first. The cluster deletes only backups listed here or in `discarded`. */
  backups: z.array(listedSchema),
  /** The IDs of backups to delete. A backup being written is listed too, so that it is cleaned up after a crash. */
  discarded: z.array(z.string()),
  /** When the latest backup was last up to date; without one, when backups were turned on. Wall-clock ms. */
  currentMs: z.number(),
  /** The content hash of the latest backup's snapshot. If a new snapshot has the same hash, nothing has changed. */
  digest: z.string().optional(),
  sweptMs: z.number(),
  /** The last deleted incremental backup before which the repository has no other. */
  expiredUpTo: placeSchema.optional(),
  /** The keys of missing or damaged objects. A key is removed once a new backup no longer refers to it. */
  lost: z.array(z.string()),
  /** This cluster's pins in other repositories; see `pins.ts`. */
  pins: z.array(placeSchema.extend({ backup: backupSchema.optional() })),
  /**
   * Other clusters' pins in this repository, by key. `renewedMs` is the wall-clock time in the pin. `seenMs` is this
   * cluster's `uptimeMs` when a garbage collection first saw that renewal; the pin's age counts from there.
   */
  seenPins: z.record(z.string(), z.object({ renewedMs: z.number(), seenMs: z.number() })).default({}),
  /**
   * The total time for which the cluster has had a backup leader. Backups age by this time, so that they do not expire
   * while the cluster is stopped.
   */
  uptimeMs: z.number().default(0),
  /** The number of this cluster's timeline. It rises with each promotion or restore; see `repository/promotions.ts`. */
  timeline: z.int().default(0),
  /** The promotion or restore that began `timeline`. Absent for timeline 0. */
  takeover: timelineSchema.optional(),
  /** The timeline of the site that this site took over from. Cleared once the object store records the promotion. */
  replacedTimeline: z.int().optional(),
  /** The cluster's former repository. Set until the new URL has been written into the heartbeat there. */
  leftUrl: z.string().optional(),
  /** The former repository whose erasures the cluster has taken over. Later ones there are another cluster's. */
  learnedUrl: z.string().optional(),
  /**
   * A former repository in which this site's promotion still has to be recorded. Set if the cluster moved its backups
   * elsewhere before it could confirm the promotion there.
   */
  uninformedUrl: z.string().optional(),
  /** The number of the latest backup. */
  sequence: z.int().default(0),
  /** The URLs of the repositories that the cluster has come from, oldest first. */
  ancestors: z.array(z.string()).default([]),
  /** The backup that a restored or copied cluster came from. Counts as the latest until the cluster makes its own. */
  origin: placeSchema.optional(),
  /** What the latest backup lacks. */
  gaps: z.array(gapSchema).default([]),
  /** The repositories that the volume's stubs (`.remote` files) point to, and the paths of the unreadable stubs. */
  stubs: z.object({ urls: z.array(z.string()), unreadable: z.array(z.string()) }).default({ urls: [], unreadable: [] }),
  /**
   * These fields detect a copied data folder; see `ownership.ts`. They are the inode number of the file `mark`, the site,
   * the last successful claim on the repository, and the claim in progress.
   */
  inode: z.string().optional(),
  /** Where the cluster runs: the hosts that its brokers advertise, and the data folder's path by node ID. */
  site: z.object({ hosts: z.array(z.string()), paths: z.record(z.string(), z.string()) }).optional(),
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

/** The backup state, while this process holds the fence that allows changing it. */
export interface FencedBackupState {
  readonly fence: Fence;
  readonly state: BackupState;
  /** Durably changes the state. @throws {DiskError} */
  save(changes: Partial<BackupState>): Promise<void>;
}

/**
 * Limits the list of backups that await deletion, which grows if the credentials do not allow deleting. Older entries
 * are dropped, and their backups stay in the object store.
 */
export const MAX_DISCARDED = 100;

/** Records objects as lost, so that the next backup uploads their content again. @throws {DiskError} */
export async function noteLost(held: FencedBackupState, keys: readonly string[]): Promise<void> {
  if (keys.length > 0) await held.save({ lost: [...new Set([...held.state.lost, ...keys])] });
}

export function newBackupState({ clock, random }: { clock: Clock; random: Random }, clusterId: string): BackupState {
  const name = `${clusterId.replace(/[^\w-]/g, "_")}.${random.uuid().slice(-12)}`;
  const nowMs = clock.wallMs();
  return stateSchema.parse({ name, backups: [], discarded: [], currentMs: nowMs, sweptMs: nowMs, lost: [], pins: [] });
}

export function isRepositoryName(name: string): boolean {
  return /^[\w-]+\.[0-9a-f]{12}$/.test(name);
}

/** Returns the state's entry for a backup that the cluster has not made itself. Its age counts from `uptimeMs`. */
export function foundBackup(backup: Backup, uptimeMs: number): ListedBackup {
  return { ...summarySchema.parse(backup), after: backup.chain?.after, replacedMs: uptimeMs };
}

/** Returns the URL of a cluster's repository; null without `backup.url`. */
export function repositoryUrl(config: BrokerConfig, { name }: Pick<BackupState, "name">): string | null {
  return config.get("backup.url")?.replace(/\/?$/, `/${name}`) ?? null;
}

/**
 * Returns where the cluster's latest backup is. After a restore or a change of `backup.url`, that is another
 * repository.
 */
export function latestBackup({ url, backups, origin }: BackupState): BackupState["origin"] {
  const latest = backups.at(-1);
  return latest && url ? { url, key: backupKey(latest.id) } : origin;
}

/** Returns the keys of all backups but the latest, newest first: the fallbacks if the latest has lost an object. */
export function earlierKeys(backups: readonly ListedBackup[]): string[] {
  return backups.slice(0, -1).map(({ id }) => backupKey(id)).reverse();
}

/** Returns the repositories that the cluster has made backups in or has come from, besides its own at `url`. */
export function formerRepositories(state: BackupState, url: string | null): string[] {
  return [...new Set([...state.ancestors, state.url ?? []].flat())].filter((other) => other !== url);
}

/**
 * Returns the repositories, besides its own at `url`, without which the cluster would lose records or its only backup.
 */
export function neededRepositories(state: BackupState, url: string | null): string[] {
  // With backups turned off (`url` is null), only the repositories that hold remote segments are needed.
  const latest = url === null ? undefined : latestBackup(state);
  return [...new Set([...state.stubs.urls, ...latest ? [latest.url] : []])].filter((other) => other !== url);
}
