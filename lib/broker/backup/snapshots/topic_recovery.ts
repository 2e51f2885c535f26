/**
 * Makes topics from deleted topics and from snapshots. Each is a new topic with a new id, whose folder is prepared with
 * hard links and appears by one rename. So an interrupted attempt leaves its source as it was, and can be run again.
 */

import type { SnapshotContext } from "./snapshot_context.ts";
import { Snapshots } from "./snapshots.ts";
import { isListed, type Snapshot, type SnapshotPartition } from "../../../backup/snapshots/snapshot_store.ts";
import type { Progress } from "./jobs.ts";
import type { TopicContent } from "../../../cluster/topics/topic_store.ts";
import type { DeletedTopic, GroupOffset, TopicDefinition } from "../../../cluster/topics/deleted_topics.ts";
import { definitionOf, type Topic } from "../../../cluster/topics/topic_registry.ts";
import { ErrorCode, isRefusal, KafkaError } from "../../../base/errors.ts";
import { planTopic } from "../../../cluster/topics/topic_plan.ts";
import { overridesFromJson } from "../../../config/topic_config.ts";
import { activeGroupsOf, latestOf, readCoordinators, restoreOffsets } from "./group_offsets.ts";
import { type ValueOf, ZERO_UUID } from "../../../protocol/schema.ts";
import { mapLimited } from "../../../base/async/map_limited.ts";
import { PartitionLog } from "../../../storage/partition_log.ts";
import { readPartitionFolder } from "../../../storage/takeover/partition_folder.ts";
import { readManifest } from "../../../storage/side_files/manifest.ts";
import { defaultLogConfig } from "../../../storage/log/log_config.ts";
import { sharing, writeLog } from "../../../storage/image/log_image.ts";
import { type DetachedImage, imageAt } from "../../../storage/image/point_in_time.ts";
import { ignoreDiskError } from "../../../volume/disk/disk.ts";
import { nextOffset } from "../../../protocol/records/batch.ts";
import { cloneTopicRequest, undeleteTopicRequest } from "../../../protocol/messages/snapshots.ts";

/** A topic that is to appear with records. */
export interface Installation extends Omit<TopicContent, "write"> {
  /** Like {@link TopicContent.write}. Resolves to the share groups that have state in the partition. */
  write(partition: number, directory: string): Promise<readonly string[]>;
  readonly name: string;
  readonly topic: Omit<TopicDefinition, "name" | "topicId">;
  readonly offsets: readonly GroupOffset[];
  /** The topic that has the name now, and is to be deleted. */
  readonly replaces?: Topic | undefined;
  readonly progress?: Progress;
  /** Returns whether the source, from which all has been read, still exists. */
  isIntact?(): Promise<boolean>;
}

/** What a clone or restore has done, or would do. */
export interface CloneReport {
  readonly topic: string;
  /** Null if nothing was done. */
  readonly topicId: string | null;
  /** Null if the records come from the topic itself. */
  readonly snapshot: string | null;
  /** `presentEndOffset` is that of the topic to be replaced. */
  readonly partitions: readonly {
    partition: number;
    startOffset: number;
    endOffset: number;
    presentEndOffset: number | null;
  }[];
  readonly offsets: readonly GroupOffset[];
  /** The share groups whose state goes along. */
  readonly shareGroups: readonly string[];
  /** These must stop before a restore. */
  readonly activeGroups: readonly string[];
}

type UndeleteOrder = Omit<ValueOf<typeof undeleteTopicRequest>, "jobId">;
type CloneOrder = Omit<ValueOf<typeof cloneTopicRequest>, "jobId">;

/** Less than the time after which an unfinished topic is swept. */
const INSTALL_MS = 45 * 60_000;
const AT_ONCE = 4;
/** The end of the year 9999. */
const MAX_DATE_MS = 253_402_300_799_000;

/** Every method resolves when its change is durable, and throws `KafkaError`, `DiskError` or `DamagedFileError`. */
export class TopicRecovery {
  constructor(private readonly context: SnapshotContext, private readonly snapshots: Snapshots) {}

  /** Returns the topics that can be undeleted, oldest first. */
  async deleted(): Promise<(DeletedTopic & { readonly expiresMs: number })[]> {
    const { clock, store: { deleted } } = this.context;
    return (await deleted.list())
      .map((one) => ({ ...one, expiresMs: Math.min(one.deletedMs + deleted.retentionMs, MAX_DATE_MS) }))
      .filter(({ expiresMs }) => expiresMs > clock.wallMs());
  }

  /** Removes deleted topics for good, and returns how many. */
  async purge(order: Pick<UndeleteOrder, "topic" | "topicId">): Promise<number> {
    const found = (await this.context.store.deleted.list()).filter((one) => isMeant(order, one));
    for (const topic of found) await this.context.store.purge(topic);
    return found.length;
  }

  /** Brings a deleted topic back, with its settings and offsets. Transactions that were open in it abort. */
  async undelete(order: UndeleteOrder, progress?: Progress): Promise<Topic> {
    const { disk, clock, dataFolder, folders, store, topics } = this.context;
    const [topic, other] = (await this.deleted()).filter((one) => isMeant(order, one));
    if (topic === undefined) {
      throw new KafkaError(ErrorCode.RESOURCE_NOT_FOUND, `no deleted topic ${order.topic} is kept`);
    }
    if (other !== undefined) {
      throw new KafkaError(ErrorCode.DUPLICATE_RESOURCE, `several deleted topics are named ${order.topic}`);
    }
    const home = store.deleted.folderOf(topic);
    const locations = await mapLimited(
      Array.from({ length: topic.partitionCount }, (_, index) => `${home}/${index}`),
      AT_ONCE,
      async (directory) => await folders?.locate(directory, topic.topicId) ?? { folder: null, directory },
    );
    // A coordinator saves offsets before it drops them, and one that was away at the time still has them.
    const remaining = (await readCoordinators(disk, dataFolder)).offsetsOf(topic);
    const undeleted = await this.install({
      ...{ name: order.newName, topic, progress },
      offsets: latestOf([...await store.deleted.offsetsOf(topic), ...remaining]),
      replaces: order.replaces ? topics.get(order.newName) : undefined,
      folders: locations.map(({ folder }) => folder),
      write: async (index, target) => {
        const { directory } = locations[index];
        const image = await this.#withLog(directory, async (log) => {
          using cut = log.cut(Promise.resolve());
          return await cut.image(() => Promise.resolve());
        });
        const detachment = { committing: new Set(), nowMs: clock.wallMs() };
        return await writeLog(disk, target, image, { place: sharing(disk, `${directory}/`), detachment });
      },
      isIntact: () => store.deleted.isKept(home),
    });
    await store.purge(topic).catch(ignoreDiskError);
    return undeleted;
  }

  /** Clones or restores a topic; see `cloneTopicRequest`. A restored topic's former state stays as a snapshot. */
  async clone(order: CloneOrder, progress?: Progress): Promise<CloneReport> {
    const { context, snapshots } = this;
    const { topic: name, newName, timeMs, validateOnly } = order;
    const replaces = name === newName ? context.topics.get(name) : undefined;
    this.#plan(newName, replaces);
    const activeGroups = replaces ? await activeGroupsOf(context, replaces) : [];
    if (!validateOnly) refuseIfActive(activeGroups);
    const earlier = await this.#snapshotFor(order);
    const kind = replaces && !validateOnly ? "restore" : "clone";
    const present = !earlier || replaces ? await snapshots.take({ kind, topics: [name], progress }) : undefined;
    try {
      const snapshot = earlier ?? present!;
      const topic = snapshot.topics.find((one) => one.name === name);
      if (!topic) throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `the snapshot has no topic ${name}`);
      const coordinatorsOf = ({ id }: Snapshot) => readCoordinators(context.disk, snapshots.store.folderOf(id));
      const { committing: decided, offsetsOf } = await coordinatorsOf(snapshot);
      const committing = new Set(decided.keys().filter((id) => timeMs < 0 || decided.get(id)! <= timeMs));
      const saved = await snapshots.store.partitionsOf(snapshot, topic.topicId);
      const images = await mapLimited(saved, AT_ONCE, async (partition): Promise<DetachedImage> => {
        progress?.(`reading partition ${partition.index + 1} of ${saved.length}`);
        return timeMs < 0 ? { image: partition.image, committing } : await this.#imageAt(partition, timeMs, committing);
      });
      const before = replaces ? await snapshots.store.partitionsOf(present!) : [];
      const partitions = images.map(({ image, lastBatch }, partition) => ({
        partition,
        startOffset: image.logStartOffset,
        endOffset: Math.max(image.logStartOffset, lastBatch ? nextOffset(lastBatch) : image.logEndOffset),
        presentEndOffset: before[partition]?.image.logEndOffset ?? null,
      }));
      // Groups need not read again what they have read since an earlier snapshot.
      const later = earlier && present && timeMs >= 0 ? (await coordinatorsOf(present)).offsetsOf(topic) : [];
      const offsets = latestOf([...offsetsOf(topic), ...later])
        .filter(({ groupId, partition }) =>
          partition in partitions && (name === newName || order.groups.includes(groupId))
        )
        .map((one) => ({ ...one, offset: Math.min(Number(one.offset), partitions[one.partition].endOffset) }));
      const installed = validateOnly ? null : await this.install({
        ...{ name: newName, offsets, replaces, progress },
        // A restore takes back records, not settings or added partitions.
        topic: replaces ? { ...definitionOf(replaces), partitionCount: Math.max(saved.length, before.length) } : topic,
        folders: [...saved, ...before.slice(saved.length)].map(({ folder }) => folder),
        async write(index, target) {
          if (index >= saved.length) return [];
          const groups = name === newName ? undefined : order.groups;
          const detachment = { ...images[index], groups, nowMs: context.clock.wallMs() };
          const { shares } = (timeMs >= 0 && replaces?.topicId === topic.topicId ? before[index] : detachment).image;
          return await writeLog(context.disk, target, { ...detachment.image, shares }, {
            place: sharing(context.disk, saved[index].prefix),
            detachment,
          });
        },
        isIntact: () => snapshots.store.has(snapshot.id),
      });
      const emptied = before.slice(saved.length)
        .map(({ index, image }) => ({
          partition: index,
          startOffset: 0,
          endOffset: 0,
          presentEndOffset: image.logEndOffset,
        }));
      return {
        ...{ topic: newName, topicId: installed?.topicId ?? null, snapshot: earlier?.id ?? null },
        ...{ partitions: [...partitions, ...emptied], offsets, activeGroups },
        shareGroups: [...new Set(saved.flatMap(({ image }) => image.shares.map(({ groupId }) => groupId)))].filter((
          groupId,
        ) => name === newName || order.groups.includes(groupId)),
      };
    } finally {
      if (present?.kind === "clone") await snapshots.store.remove(present.id).catch(ignoreDiskError);
    }
  }

  /** Makes a topic appear. Its offsets come first, so that no waiting consumer starts from `auto.offset.reset`. */
  async install({ name, topic, offsets, replaces, progress, folders, write, isIntact }: Installation): Promise<Topic> {
    const { context } = this;
    const { partitionCount, replicationFactor } = topic;
    const shareGroups = new Set<string>();
    const content = {
      folders,
      replaces: replaces?.topicId,
      async write(index: number, directory: string) {
        progress?.(`writing partition ${index + 1} of ${partitionCount}`);
        for (const groupId of await write(index, directory)) shareGroups.add(groupId);
      },
      async beforeCommit(topicId: string) {
        if (await isIntact?.() === false) throw new KafkaError(ErrorCode.RESOURCE_NOT_FOUND, "the source was removed");
        if (replaces) refuseIfActive(await activeGroupsOf(context, replaces));
        else await restoreOffsets(context, { name, topicId }, offsets, shareGroups);
      },
    };
    const { overrides } = overridesFromJson(topic.config);
    const plan = () => ({ ...this.#plan(name, replaces), partitionCount, replicationFactor, overrides, content });
    const created = await context.topics.create(name, plan, INSTALL_MS);
    if (isRefusal(created)) throw new KafkaError(created.errorCode, created.message);
    // Until now, the offsets under this name were those of the replaced topic.
    if (replaces) await restoreOffsets(context, created, offsets, shareGroups);
    return created;
  }

  /** Checks that a topic of this name can be made. */
  #plan(name: string, replaces: Topic | undefined) {
    const { topics, cluster, config } = this.context;
    if (replaces && !config.get("delete.topic.enable")) {
      throw new KafkaError(ErrorCode.TOPIC_DELETION_DISABLED, "delete.topic.enable is false");
    }
    const namesLike = (key: string) => topics.namesLike(key).filter((other) => other !== replaces?.name);
    const spec = { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] };
    const plan = planTopic(spec, { namesLike, brokerIds: cluster.nodeIds(), config });
    if (isRefusal(plan)) throw new KafkaError(plan.errorCode, plan.message);
    return plan;
  }

  /** The first snapshot after a time has lost the least to retention and compaction. */
  async #snapshotFor({ topic, snapshot, timeMs }: CloneOrder): Promise<Snapshot | undefined> {
    if (snapshot !== null) return await this.snapshots.find(snapshot);
    if (timeMs < 0) return undefined;
    const { store } = this.snapshots;
    for (const later of (await store.list()).filter((one) => isListed(one) && one.takenMs > timeMs)) {
      const topicId = later.topics.find(({ name }) => name === topic)?.topicId;
      if (topicId === undefined) continue;
      if (topicId === this.context.topics.get(topic)?.topicId) return later;
      // Another topic of this name may have been created only after that time.
      for (const partition of await store.partitionsOf(later, topicId)) {
        const { image, lastBatch } = await this.#imageAt(partition, timeMs, new Set());
        if (lastBatch || image.logEndOffset > image.logStartOffset) return later;
      }
    }
  }

  async #imageAt({ index, image, prefix }: SnapshotPartition, timeMs: number, committing: ReadonlySet<number>) {
    const { disk, random } = this.context;
    const scratch = `${prefix}${random.uuid()}`;
    await disk.makeFolder(scratch, { parents: false });
    try {
      await writeLog(disk, scratch, image, { place: sharing(disk, prefix) });
      return await this.#withLog(scratch, (log) => imageAt(log, image, timeMs, committing));
    } catch (error) {
      throw error instanceof KafkaError ? new KafkaError(error.code, `partition ${index}: ${error.message}`) : error;
    } finally {
      await disk.remove(scratch, { recursive: true }).catch(ignoreDiskError);
    }
  }

  /** Recovers a log that no broker serves. */
  async #withLog<T>(directory: string, use: (log: PartitionLog) => Promise<T>): Promise<T> {
    const { disk, clock, logger } = this.context;
    const [{ state }, manifest] = [await readPartitionFolder(disk, directory), await readManifest(disk, directory)];
    const log = await PartitionLog.takeOver(disk, directory, {
      ...{ clock, logger, config: defaultLogConfig, resources: this.context.resources?.shared },
      leaderEpoch: Math.max(state.epoch, manifest.value?.epoch ?? 0) + 1,
    });
    return await use(log).finally(() => log.abandon());
  }
}

function isMeant({ topic, topicId }: Pick<UndeleteOrder, "topic" | "topicId">, deleted: DeletedTopic): boolean {
  return deleted.name === topic && (topicId === ZERO_UUID || topicId === deleted.topicId);
}

/** Consumers that ran on would commit their old positions for the new topic. */
function refuseIfActive(groups: readonly string[]): void {
  if (groups.length > 0) {
    throw new KafkaError(ErrorCode.NON_EMPTY_GROUP, `stop these groups first: ${groups.join(", ")}`);
  }
}
