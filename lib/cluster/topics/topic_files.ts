/**
 * The folders and files of topics on the volume:
 *
 *     DATA/<topic>/.topic-id.json     {"topicId": "<uuid>"}, "replicationFactor" if it is above 1, "origins", "lifeId",
 *                                     "hasConfig"
 *     DATA/<topic>/.config.json       the topic's overrides; may be missing unless "hasConfig"
 *     DATA/<topic>/.*.json.copy       copies of those two
 *     DATA/<topic>/.deleting          the topic is deleted, but open files keep its folder from being renamed
 *     DATA/<topic>/.sealed-<uuid>     the topic is being replaced; see `replacement_files.ts`
 *     DATA/<topic>/<n>/               partition n
 *     DATA/.deleted/<topic>-<uuid>/   a deleted topic; see `deleted_topics.ts`
 *     DATA/.deleted/.new-<uuid>/      a topic or partitions that are being created
 *     DATA/<topic>@<uuid>/            a topic that was set aside; never served or removed
 *
 * No name is longer than 255 bytes.
 */

import * as z from "zod";
import { replaceFiles } from "../../volume/disk/atomic_replace.ts";
import { type Disk, type Entry, ignoreDiskError } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { CLUSTER_FOLDER, clusterPath, DELETED_FOLDER, TOPIC_ID_NAME } from "../../volume/layout.ts";
import { Witness } from "../../volume/state/witness.ts";
import { collisionKey, isInternalTopic } from "./topic_name.ts";

/** A topic's overrides in their JSON form. */
export type StoredConfig = Readonly<Record<string, unknown>>;
/** A topic as stored on the volume. */
export interface StoredTopic {
  readonly name: string;
  /** A UUID in canonical form. */
  readonly topicId: string;
  /** The factor at creation; 1 if absent. */
  readonly replicationFactor?: number | undefined;
  /** The names of the topics that its records were cloned from, also through other clones. */
  readonly origins?: readonly string[] | undefined;
  /**
   * What stays the same when the topic is undeleted or restored, and so gets another ID. An erasure holds for all copies of
   * a topic with the same life. No two live topics share one. Default: the topic's ID.
   */
  readonly lifeId?: string | undefined;
  /** The content of its `.config.json`; null if that and its copy are damaged, and absent if they do not exist. */
  readonly config?: StoredConfig | null;
  /** Whether the topic's `.config.json` was ever written. */
  readonly hasConfig?: boolean | undefined;
  readonly isSealed?: boolean | undefined;
  /** The topic's partition indexes, ascending. */
  readonly partitions: readonly number[];
}

type TopicProperties = Omit<StoredTopic, "name" | "partitions">;

/** Identifies a topic. The name alone is not enough, since it can be reused. */
export interface TopicIdentity {
  readonly name: string;
  readonly topicId: string;
}

const CONFIG_NAME = ".config.json";
export const DELETING_NAME = ".deleting";
export const TOMBSTONE_PREFIX = "deleted-topic-";
export const NEW_PREFIX = ".new-";
/** Kafka's rule for topic names; a folder with another name is not ours. */
const TOPIC_NAME = /^(?!\.{1,2}$)[a-zA-Z0-9._-]{1,249}$/;
export const PARTITION_NAME = /^(0|[1-9]\d{0,9})$/;
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
export const UUID_LENGTH = 36;
/** Number of folders that a scan reads concurrently. */
export const SCANNED_AT_ONCE = 64;

const idSchema = z.object({
  topicId: z.string().regex(UUID),
  replicationFactor: z.int().positive().optional(),
  origins: z.array(z.string()).readonly().optional(),
  lifeId: z.string().regex(UUID).optional(),
  hasConfig: z.boolean().optional(),
});

const assignedSchema = z.object({
  topics: z.array(idSchema.extend({ name: z.string() })),
  // The entries are not validated, because there may be very many.
  partitions: z.custom<readonly { topic: string }[]>(Array.isArray).default([]),
});

/**
 * Returns how many partitions each topic has in the assignment, by topic id. Their folders have all existed. Empty if
 * the assignment cannot be read, as on NFS just when it is replaced.
 */
export async function assignedCounts(disk: Disk, dataFolder: string): Promise<Map<string, number>> {
  const { topics = [], partitions = [] } = await readAssigned(disk, dataFolder).catch(ignoreDiskError) ?? {};
  const counts = new Map<string, number>();
  for (const entry of partitions) counts.set(entry?.topic, (counts.get(entry?.topic) ?? 0) + 1);
  return new Map(topics.map(({ name, topicId }) => [topicId, counts.get(name) ?? 0]));
}

export async function readAssigned(
  disk: Disk,
  dataFolder: string,
): Promise<z.infer<typeof assignedSchema> | undefined> {
  const path = clusterPath(dataFolder, "assignment.json");
  return (await new JsonFile(disk, path, assignedSchema.parse).read()).value;
}

export function isTopicFolderName(name: string): boolean {
  return name !== DELETED_FOLDER && name !== CLUSTER_FOLDER && !isInternalTopic(name) && TOPIC_NAME.test(name);
}

export function stagingFolder(dataFolder: string, id: string): string {
  return `${dataFolder}/${DELETED_FOLDER}/${NEW_PREFIX}${id}`;
}

export function lockKey(name: string): string {
  return `topic ${collisionKey(name).toLowerCase()}`;
}

export function partitionsOf(entries: readonly Entry[]): number[] {
  return entries.filter(({ isFolder, name }) => isFolder && PARTITION_NAME.test(name))
    .map(({ name }) => Number(name)).sort((a, b) => a - b);
}

/** Matches the settings file, its copy and its temporary files. */
export function isConfig({ name }: Entry): boolean {
  return name.includes(CONFIG_NAME);
}

export function isDeletingMarker({ name }: Entry): boolean {
  return name === DELETING_NAME;
}

/** Durably writes the id and settings of a new topic to a folder that no broker serves yet. @throws {DiskError} */
export async function writeTopicFiles(disk: Disk, folder: string, topic: TopicProperties): Promise<void> {
  await replaceFiles(disk, topicFiles(disk, folder, topic));
}

export function topicFiles(
  disk: Disk,
  folder: string,
  { topicId, replicationFactor = 1, origins, lifeId, config }: TopicProperties,
): ReturnType<JsonFile<unknown>["replacements"]> {
  const hasConfig = Object.keys(config ?? {}).length > 0;
  const id = {
    topicId,
    ...replicationFactor > 1 && { replicationFactor },
    ...origins && { origins },
    ...lifeId && { lifeId },
    ...hasConfig && { hasConfig },
  };
  return [
    ...idFile(disk, folder).replacements(id),
    ...hasConfig ? configFile(disk, folder).replacements(config!) : [],
  ];
}

/** Makes a topic's folder, which has its id from the start. Sync the data folder afterwards. @throws {DiskError} */
export async function makeTopicFolder(disk: Disk, dataFolder: string, { name, topicId }: TopicIdentity): Promise<void> {
  const staging = stagingFolder(dataFolder, topicId);
  await disk.makeFolder(staging);
  await writeTopicFiles(disk, staging, { topicId });
  await disk.rename(staging, `${dataFolder}/${name}`);
}

/** Returns the witness of a topic's deletion. */
export function tombstoneOf(disk: Disk, dataFolder: string, topicId: string): Witness {
  return new Witness(disk, dataFolder, `${TOMBSTONE_PREFIX}${topicId}`);
}

/** Returns the file with the id of the topic in `folder`. */
export function idFile(disk: Disk, folder: string): JsonFile<z.infer<typeof idSchema>> {
  return new JsonFile(disk, `${folder}/${TOPIC_ID_NAME}`, idSchema.parse, { hasCopy: true });
}

/** Returns the file with the overrides of the topic in `folder`. */
export function configFile(disk: Disk, folder: string): JsonFile<StoredConfig> {
  return new JsonFile(disk, `${folder}/${CONFIG_NAME}`, (json) => json, { hasCopy: true, hasInt64: true });
}
