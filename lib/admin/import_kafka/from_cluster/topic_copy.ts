/**
 * The copy of one topic, in `DATA/.import@kaas/topics/<topic>/`, where no broker looks for topics:
 *
 *     copy.json                             the source, and each partition's segments up to the last checkpoint
 *     <partition>.<writer>-<n>.<segment>    the files of a segment
 *
 * Invariants:
 * - `copy.json` names only bytes that are durable. All other bytes and segments are dropped at the next start.
 * - One process owns the folder, through a fence. No file name is used twice, so a former owner does no harm.
 * - A file is removed only after a checkpoint that no longer names it.
 */

import { dirname } from "node:path";
import * as z from "zod";
import {
  type Preparation,
  PREPARED_NAME,
  preparedFiles,
  type Publication,
  publicationFile,
  PUBLISHED_PREFIX,
} from "../../../backup/prepared_topic.ts";
import { parseGiven } from "../../../backup/restored_settings.ts";
import { mapLimited } from "../../../base/async/map_limited.ts";
import type { Clock } from "../../../base/clock.ts";
import { idFile } from "../../../cluster/topics/topic_files.ts";
import { collisionKey, topicNameProblem } from "../../../cluster/topics/topic_name.ts";
import { BrokerConfig } from "../../../config/broker_config.ts";
import { effectiveSettings } from "../../../config/topic_config.ts";
import { type LogConfig, logConfigOf } from "../../../storage/log/log_config.ts";
import type { StoredShare } from "../../../storage/log/share_store.ts";
import { type Replacement, temporaryPath } from "../../../volume/disk/atomic_replace.ts";
import { type Disk, ignoreGone } from "../../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../../volume/disk/durable_folder.ts";
import { exists } from "../../../volume/disk/exists.ts";
import { JsonFile } from "../../../volume/disk/json_file.ts";
import { listIfExists } from "../../../volume/disk/list_if_exists.ts";
import { unfitNames, unfitNameText } from "../../../volume/disk/unfit_names.ts";
import { Fence } from "../../../volume/fence.ts";
import { COPY_NAME, importedTopicsFolder } from "../../../volume/layout.ts";
import { topicFolders } from "../../../volume/own_entries.ts";
import { ImportError } from "../outcome.ts";
import { PartitionCopy, savedPartition } from "./partition_copy.ts";
import { ProducerIdMap } from "./producer_ids.ts";
import { isChosen, type Selection, type SourceSettings, type SourceTopic } from "./source.ts";

const ROLE = "import";
/** Bounds the open files. */
export const FILES_AT_ONCE = 32;

const savedTopic = z.object({
  name: z.string(),
  clusterId: z.string(),
  topicId: z.string(),
  /** The time from which records are copied; null for all records. */
  sinceMs: z.number().nullable(),
  producerIdBlocks: z.array(z.number()),
  partitions: z.array(savedPartition),
});
type SavedTopic = z.infer<typeof savedTopic>;

export interface Volume {
  readonly disk: Disk;
  readonly dataFolder: string;
}

export interface TopicCopyOptions extends Volume {
  readonly clock: Clock;
  /** Of the source. */
  readonly clusterId: string;
  readonly sinceMs: number | null;
  note(text: string): void;
}

/** Where a topic of the source stands in the data folder. */
export type Standing =
  | { readonly kind: "free" }
  | { readonly kind: "published"; readonly publication: Publication }
  | { readonly kind: "refused"; readonly why: string };

let segmentCount = 0;

/** Asynchronous methods throw `DiskError`, and `FencedError` when another import has taken the topic over. */
export class TopicCopy {
  readonly name: string;
  readonly topicId: string;
  readonly sinceMs: number | null;
  readonly producerIds: ProducerIdMap;
  readonly partitions: PartitionCopy[] = [];
  #config!: LogConfig;
  /** The segments' files that were in the folder at the start. The first checkpoint removes those it does not name. */
  #found: readonly string[];
  #isNew: boolean;

  private constructor(
    private readonly options: TopicCopyOptions,
    readonly fence: Fence,
    source: SourceTopic,
    saved: SavedTopic | null,
  ) {
    ({ name: this.name, topicId: this.topicId } = source);
    this.sinceMs = saved ? saved.sinceMs : options.sinceMs;
    this.producerIds = new ProducerIdMap(saved?.producerIdBlocks ?? []);
    this.#found = fence.entries.map(({ name }) => name).filter(isSegmentFile);
    this.#isNew = saved === null;
    this.update(source, saved);
  }

  /**
   * Takes the topic's copy over, or begins one.
   * @param yields whether to leave the copy to a command that was started later
   * @throws {ImportError} if the copy that exists is of something else
   */
  static async open(
    options: TopicCopyOptions,
    source: SourceTopic,
    settings: SourceSettings,
    { yields }: { readonly yields: boolean },
  ): Promise<TopicCopy> {
    const { disk, note } = options;
    const folder = folderOf(options, source.name);
    await makeDurableFolder(disk, folder);
    const fence = await Fence.acquire(disk, folder, { role: ROLE, epoch: yields ? 0 : 1 });
    try {
      const { kind, value: saved = null } = await copyFile(disk, folder).read();
      const mismatch = saved && mismatchOf(saved, source.name, options);
      if (mismatch) throw new ImportError(mismatch);
      if (kind === "damaged") note(`${source.name}: ${folder}/${COPY_NAME} is damaged; copying the topic again.`);
      const isRecreated = saved !== null && !isSameTopic(saved, source);
      if (isRecreated) note(`${source.name}: the topic was deleted and created again at the source; copying it again.`);
      const copy = new TopicCopy(options, fence, source, isRecreated ? null : saved);
      copy.configure(settings);
      return copy;
    } catch (error) {
      await fence.release();
      throw error;
    }
  }

  get hasChanged(): boolean {
    return this.#isNew || this.partitions.some(({ log }) => log.hasChanged);
  }

  /** Takes the source's leaders, and its new partitions. */
  update({ partitions }: SourceTopic, saved: SavedTopic | null = null): void {
    const { disk, clock, note } = this.options;
    const { fence: { folder }, producerIds } = this;
    for (const source of partitions) {
      const newPrefix = () => `${source.partition}.${disk.writerId}-${(++segmentCount).toString(36)}.`;
      const options = { disk, clock, folder, producerIds, config: () => this.#config, newPrefix, note };
      this.partitions[source.partition] ??= new PartitionCopy(options, source, saved?.partitions[source.partition]);
      this.partitions[source.partition].setLeader(source);
    }
  }

  configure(settings: SourceSettings): void {
    this.#config = logConfigFor(settings);
  }

  /** Makes all that has been copied durable, together with the files in `others`. */
  async checkpoint(others: readonly Replacement[] = []): Promise<void> {
    const { name, topicId, sinceMs, fence, options: { disk, clusterId } } = this;
    const partitions = await mapLimited(this.partitions, FILES_AT_ONCE, (partition) => partition.saved());
    const saved = { name, clusterId, topicId, sinceMs, producerIdBlocks: this.producerIds.blocks, partitions };
    await fence.put([...copyFile(disk, fence.folder).replacements(saved), ...others], { followsNames: true });
    await fence.sync();
    this.#isNew = false;
    const needed = new Set(this.partitions.flatMap(({ log }) => log.fileNames));
    const dropped = [...this.#found, ...this.partitions.flatMap(({ log }) => log.takeDroppedFileNames())];
    await removeFiles(disk, fence.folder, dropped.filter((name) => !needed.has(name)));
    this.#found = [];
  }

  /** Ends the copy, and durably leaves what a broker needs to publish the topic. */
  async prepare(
    topic: Omit<Preparation, "origin" | "logs">,
    sharesOf: (partition: number) => StoredShare[],
  ): Promise<void> {
    for (const { log } of this.partitions) log.roll();
    await mapLimited(this.partitions, FILES_AT_ONCE, ({ log }) => log.flush());
    const logs = this.partitions.map(({ log, leaderEpoch }, at) => ({
      ...log.image(leaderEpoch),
      shares: sharesOf(at),
    }));
    const origin = { clusterId: this.options.clusterId, topicId: this.topicId, sinceMs: this.sinceMs };
    await this.checkpoint(preparedFiles(this.options.disk, this.fence.folder, { ...topic, origin, logs }));
  }
}

export function logConfigFor({ configs }: SourceSettings): LogConfig {
  return logConfigOf(effectiveSettings(parseGiven(configs), BrokerConfig.of()), BrokerConfig.of());
}

/** Returns whether a topic of the source is the one that a copy is of. Before Kafka 2.8, topics have no IDs. */
export function isSameTopic(
  copy: { readonly topicId: string; readonly partitions: readonly unknown[] },
  source: SourceTopic,
): boolean {
  return copy.topicId === source.topicId && copy.partitions.length <= source.partitions.length;
}

/** Returns the {@link Standing} of each topic. @throws {DiskError} */
export async function standingsOf(volume: Volume, names: readonly string[]): Promise<Map<string, Standing>> {
  const { disk, dataFolder } = volume;
  const present = new Map((await listIfExists(disk, dataFolder)).map(({ name }) => [collisionKey(name), name]));
  const topics = new Set(await topicFolders(disk, dataFolder));
  const parent = await exists(disk, dataFolder) ? dataFolder : dirname(dataFolder);
  const unfit = new Set(await unfitNames(disk, temporaryPath(disk, `${parent}/names`), names));
  const standingOf = async (name: string): Promise<Standing> => {
    const refused = (why: string) => ({ kind: "refused", why: `${name}: ${why}` } as const);
    const problem = topicNameProblem(name) ?? (unfit.has(name) ? unfitNameText(name) : null);
    if (problem !== null) return refused(`${problem}; leave it out with --exclude`);
    const taken = present.get(collisionKey(name));
    if (taken === undefined) return { kind: "free" };
    if (!topics.has(taken)) return refused(`${dataFolder}/${taken} is in the way; move it, or use --exclude`);
    const topicId = (await idFile(disk, `${dataFolder}/${taken}`).read()).value?.topicId;
    const publication = topicId && (await publicationFile(disk, folderOf(volume, name), topicId).read()).value;
    if (publication) return { kind: "published", publication };
    return refused(`kaas already has a topic ${taken}; delete that if it is unused, or give --exclude`);
  };
  return new Map(await mapLimited(names, FILES_AT_ONCE, async (name) => [name, await standingOf(name)] as const));
}

/** Only reads. Returns the bytes that have been copied of a topic, and why the copy cannot go on, if so. */
export async function examineCopy(
  options: Omit<TopicCopyOptions, "clock" | "note">,
  source: SourceTopic,
): Promise<{ bytes: number; mismatch: string | null }> {
  const { value: saved } = await copyFile(options.disk, folderOf(options, source.name)).read();
  const segments = saved && isSameTopic(saved, source) ? saved.partitions.flatMap(({ log }) => log.segments) : [];
  const bytes = segments.reduce((sum, { bytes }) => sum + bytes, 0);
  return { bytes, mismatch: saved ? mismatchOf(saved, source.name, options) : null };
}

/** Returns the selected topics that have a copy which is not published. @throws {DiskError} */
export async function copiedTopics(volume: Volume, selection: Selection): Promise<string[]> {
  const entries = await listIfExists(volume.disk, importedTopicsFolder(volume.dataFolder));
  const names = entries.map(({ name }) => name).filter((name) => isChosen(selection, name));
  const hasCopy = async (name: string) => (await listIfExists(volume.disk, folderOf(volume, name))).some(isOfCopy);
  const verdicts = await mapLimited(names, FILES_AT_ONCE, hasCopy);
  return names.filter((_, at) => verdicts[at]);
}

/** Removes a topic's copy. A topic that was published from the copy has its own links to the files. @throws {DiskError} */
export async function removeCopy(volume: Volume, name: string): Promise<void> {
  const folder = folderOf(volume, name);
  await using fence = await Fence.acquire(volume.disk, folder, { role: ROLE, epoch: 1 });
  await fence.remove([`${folder}/${PREPARED_NAME}`, `${folder}/${COPY_NAME}`]);
  await fence.sync();
  await removeFiles(volume.disk, folder, fence.entries.map(({ name }) => name).filter(isSegmentFile));
}

function mismatchOf(
  saved: SavedTopic,
  name: string,
  { clusterId, sinceMs }: Pick<TopicCopyOptions, "clusterId" | "sinceMs">,
): string | null {
  const advice = `remove that copy with --discard --topics ${saved.name}`;
  if (saved.name !== name) return `${name}: the volume ignores case, and has a copy of ${saved.name}`;
  if (saved.clusterId !== clusterId) {
    return `${name}: its copy is from the cluster ${saved.clusterId}, and this source is ${clusterId}; ${advice}`;
  }
  if (saved.sinceMs === null || (sinceMs ?? -1) >= saved.sinceMs) return null;
  return `${name}: its copy begins at ${new Date(saved.sinceMs).toISOString()}; give that to --since, or ${advice}`;
}

function folderOf({ dataFolder }: Volume, name: string): string {
  return `${importedTopicsFolder(dataFolder)}/${name}`;
}

function copyFile(disk: Disk, folder: string): JsonFile<SavedTopic> {
  return new JsonFile(disk, `${folder}/${COPY_NAME}`, savedTopic.parse, { isCompact: true });
}

/** Also matches the temporary file of a transaction index. */
function isSegmentFile(name: string): boolean {
  return /^\.?\d+\./.test(name);
}

function isOfCopy({ name }: { readonly name: string }): boolean {
  return !name.startsWith(PUBLISHED_PREFIX) && !name.startsWith(".");
}

async function removeFiles(disk: Disk, folder: string, names: readonly string[]): Promise<void> {
  await mapLimited(names, FILES_AT_ONCE, (name) => disk.remove(`${folder}/${name}`).catch(ignoreGone));
}
