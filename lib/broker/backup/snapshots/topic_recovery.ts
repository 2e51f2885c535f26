/**
 * Makes topics from deleted topics, snapshots and imports. Each is a new topic with a new id, whose folder is prepared with
 * hard links and appears by one rename. So an interrupted attempt leaves its source as it was, and can be run again.
 *
 * `install` is the one way by which a topic comes back. It applies `lib/backup/generation.ts` and
 * `lib/backup/restored_settings.ts`.
 */

import { topicEpochs } from "../../../backup/generation.ts";
import { PreparedTopic } from "../../../backup/prepared_topic.ts";
import {
  type GivenSettings,
  parseGiven,
  RestoredSettings,
  type RetentionReport,
} from "../../../backup/restored_settings.ts";
import {
  holesIn,
  type Snapshot,
  type SnapshotPartition,
  type SnapshotStore,
} from "../../../backup/snapshots/snapshot_store.ts";
import { cutBack, latestOf, readCoordinators } from "../../../backup/snapshots/stored_coordinators.ts";
import { mapLimited } from "../../../base/async/map_limited.ts";
import { expiryMs, finishesWithin } from "../../../base/clock.ts";
import { ErrorCode, isRefusal, KafkaError } from "../../../base/errors.ts";
import { errorText } from "../../../base/observability/logger.ts";
import type { DataFolders } from "../../../cluster/topics/data_folders.ts";
import type { DeletedTopic, GroupOffset, TopicDefinition } from "../../../cluster/topics/deleted_topics.ts";
import { type Erasure, ErasureList, erasureName, lifeOf } from "../../../cluster/topics/erasure_list.ts";
import { planTopic } from "../../../cluster/topics/topic_plan.ts";
import { definitionOf, type Topic, type Topics } from "../../../cluster/topics/topic_registry.ts";
import type { TopicContent } from "../../../cluster/topics/topic_staging.ts";
import type { FolderTopicStore } from "../../../cluster/topics/topic_store.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import { isCompacted, overridesToJson } from "../../../config/topic_config.ts";
import type { Progress } from "../../../operations/declaration.ts";
import type { Order, Output } from "../../../operations/table.ts";
import { withoutHoles } from "../../../storage/image/image_holes.ts";
import { type DetachOptions, EMPTY_IMAGE, linkingFrom, writeLog } from "../../../storage/image/log_image.ts";
import type { FolderResources } from "../../../storage/log/resources.ts";
import { closedSize } from "../../../storage/unopened_log.ts";
import { withUnservedLog } from "../../../storage/unserved_log.ts";
import { ignoreDiskError } from "../../../volume/disk/disk.ts";
import type { Platform } from "../../../volume/platform.ts";
import type { Cluster } from "../../partitions/leadership/cluster_view.ts";
import type { CoordinatorCalls } from "./coordinator_calls.ts";
import type { Snapshots } from "./snapshots.ts";
import { keptBy, type TopicCopies } from "./topic_copies.ts";
import type { PastTopic, TopicHistory } from "./topic_history.ts";
import type { ReplacedTopic, TopicReplacements } from "./topic_replacement.ts";

/** What the caller of an operation contributes. */
export interface Supervision {
  readonly progress?: Progress;
  /** Called under the change lock, before the topic appears. */
  requireConditions?(): void;
}

/** A topic that is to appear with records. */
export interface Installation extends Pick<TopicContent, "folders">, Supervision {
  /** Like {@link TopicContent.write}. Resolves to the share groups that have state in the partition. */
  write(
    partition: number,
    directory: string,
    ending: Pick<DetachOptions, "epochAfter" | "nowMs">,
  ): Promise<readonly string[]>;
  readonly name: string;
  /** `name` is that of the source, unless that is in another cluster. */
  readonly topic: Omit<TopicDefinition, "name" | "topicId"> & { readonly name?: string };
  /** The topic whose segments these are; absent for an import. Its erased records stay erased. */
  readonly source?: {
    readonly topic: TopicDefinition;
    readonly isClone: boolean;
    /** The folder with the cluster files of its backup. */
    readonly root?: string;
  };
  readonly configs?: GivenSettings;
  readonly offsets: readonly GroupOffset[];
  /** The topic that has the name now, and is to be deleted. */
  readonly replaced?: ReplacedTopic | undefined;
  /** Returns whether the source, from which all has been read, still exists. */
  isIntact?(): Promise<boolean>;
  /** Called last before the topic appears. */
  beforeCommit?(topicId: string): Promise<void>;
  /** Called when the topic has appeared, whether or not the backup then gets it. */
  afterCommit?(): Promise<void>;
}

export interface InstalledTopic extends Topic {
  readonly retention: RetentionReport;
}

type CloneReport = Output<"CloneTopic">;
type CloneOrder = Order<"CloneTopic">;

/** What a clone or restore is made from. */
interface CloneSources {
  /** Has the records. */
  readonly source: Snapshot;
  readonly replaced: ReplacedTopic | undefined;
  /** The present state of that topic, unless a partition is offline. */
  readonly present: Snapshot | undefined;
}

/** Less than the time after which an unfinished topic is removed. */
const INSTALL_MS = 45 * 60_000;
/** Applications are down during an import's cut-over, so it does not wait for the upload of all records. */
const IMPORT_BACKUP_MS = 20_000;
const AT_ONCE = 4;
const IMPORTED_AT_ONCE = 32;
/** The end of the year 9999. */
const MAX_DATE_MS = 253_402_300_799_000;

export interface TopicRecoveryOptions extends Platform {
  readonly config: BrokerConfig;
  readonly dataFolder: string;
  readonly folders: DataFolders;
  readonly cluster: Cluster;
  readonly topics: Topics;
  readonly topicStore: FolderTopicStore;
  readonly resources?: FolderResources;
  readonly snapshotStore: SnapshotStore;
  readonly snapshots: Snapshots;
  readonly history: TopicHistory;
  readonly copies: TopicCopies;
  readonly erasures: ErasureList;
  readonly coordinatorCalls: CoordinatorCalls;
  readonly replacements: TopicReplacements;
  /** See `Backups`. */
  backups?():
    | { noteCopy(topicId: string, sourceId: string): void; catchUp(topicIds: readonly string[]): Promise<void> }
    | null;
}

/** Every method resolves when its change is durable, and throws `KafkaError`, `DiskError` or `DamagedFileError`. */
export class TopicRecovery {
  constructor(private readonly options: TopicRecoveryOptions) {}

  /** Returns the topics that can be undeleted, oldest first. */
  async deleted(): Promise<(DeletedTopic & { readonly expiresMs: number })[]> {
    const { clock, topicStore: { deleted } } = this.options;
    return (await deleted.list())
      .map((one) => ({ ...one, expiresMs: Math.min(one.deletedMs + deleted.retentionMs, MAX_DATE_MS) }))
      .filter(({ expiresMs }) => expiresMs > expiryMs(clock));
  }

  /** Like {@link deleted}, with the sizes of those that share a name, between which a person has to choose. */
  async describeDeleted(): Promise<(DeletedTopic & { readonly expiresMs: number; readonly bytes?: number })[]> {
    const { disk, copies, topicStore: { deleted } } = this.options;
    const all = await this.deleted();
    const byName = Map.groupBy(all, ({ name }) => name);
    return await mapLimited(all, 1, async (topic) => {
      if (byName.get(topic.name)!.length === 1) return topic;
      // A listing recovers no log, so it leaves out the last records, which may be in a write-ahead log.
      const sizes = await copies.eachFolder(topic, deleted.folderOf(topic), (folder) => closedSize(disk, folder)).catch(
        ignoreDiskError,
      );
      return sizes ? { ...topic, bytes: sizes.reduce((sum, bytes) => sum + bytes) } : topic;
    });
  }

  async findDeleted({ topic: name, topicId }: Order<"PurgeTopic">): Promise<DeletedTopic> {
    const topic = (await this.deleted()).find((one) => one.name === name && one.topicId === topicId);
    if (topic === undefined) throw new KafkaError(ErrorCode.RESOURCE_NOT_FOUND, `no deleted topic ${name} is kept`);
    return topic;
  }

  /** Removes a deleted topic permanently. Resolves to whether it was there. */
  async purge({ topic: name, topicId }: Order<"PurgeTopic">): Promise<boolean> {
    const { topicStore } = this.options;
    const topic = (await topicStore.deleted.list()).find((one) => one.name === name && one.topicId === topicId);
    if (topic !== undefined) await topicStore.deletion.purge(topic);
    return topic !== undefined;
  }

  /** Checks that a topic of this name can be made. Describes the topic that it would replace, if any. */
  async inspect(
    order: { newName: string; replaces: boolean } & Parameters<TopicReplacements["inspect"]>[1],
  ): Promise<ReplacedTopic | undefined> {
    const topic = order.replaces ? this.options.topics.get(order.newName) : undefined;
    this.#plan(order.newName, topic);
    return topic && await this.options.replacements.inspect(topic, order);
  }

  /**
   * Brings a deleted topic back, with its settings, and with the offsets of the groups that `movesGroup` accepts.
   * `leftGroupCount` counts the other groups. Transactions that are still open in the topic abort.
   */
  async undelete(
    params: Order<"UndeleteTopic"> & { movesGroup(groupId: string): boolean },
    supervision: Supervision = {},
  ): Promise<InstalledTopic & { readonly leftGroupCount: number }> {
    const { disk, dataFolder, folders, topicStore, topics, coordinatorCalls } = this.options;
    const topic = await this.findDeleted(params);
    const { newName: name, configs } = params;
    // Validate first, so that an invalid request aborts no transactions.
    this.retentionOf({ topic, configs });
    const replaced = await this.inspect(params);
    await coordinatorCalls.abortTransactionsIn(topic.name, topics.get(topic.name)?.topicId);
    const committing = await topicStore.deleted.committedIn(topic);
    const home = topicStore.deleted.folderOf(topic);
    const locations = await mapLimited(
      Array.from({ length: topic.partitionCount }, (_, index) => `${home}/${index}`),
      AT_ONCE,
      (directory) => folders.locate(directory, topic.topicId),
    );
    // Coordinators save a deleted topic's offsets with that topic. A coordinator that was down during the deletion has
    // not done so, and still has them in its journal.
    const remaining = (await readCoordinators(disk, dataFolder, topic)).offsets;
    const leftGroups = new Set<string>();
    const moved = <T extends { readonly groupId: string }>(all: readonly T[]) => {
      for (const { groupId } of all) if (!params.movesGroup(groupId)) leftGroups.add(groupId);
      return all.filter(({ groupId }) => !leftGroups.has(groupId));
    };
    const installed = await this.install({
      name,
      topic,
      source: { topic, isClone: false },
      configs,
      replaced,
      ...supervision,
      offsets: moved(latestOf([...await topicStore.deleted.offsetsOf(topic), ...remaining])),
      folders: locations.map(({ folder }) => folder),
      write: async (index, target, ending) => {
        const { directory } = locations[index];
        const image = await withUnservedLog(this.options, directory, async (log) => {
          using cut = log.cut();
          return await cut.image(() => Promise.resolve());
        }, { compacts: isCompacted(topic.config, this.options.config) });
        const detachment = { ...ending, committing };
        const place = linkingFrom(disk, `${directory}/`);
        return await writeLog(disk, target, { ...image, shares: moved(image.shares) }, { place, detachment });
      },
      isIntact: () => topicStore.deleted.isKept(home),
      afterCommit: () => topicStore.deletion.purge(topic).catch(ignoreDiskError),
    });
    return { ...installed, leftGroupCount: leftGroups.size };
  }

  /** Clones or restores a topic. A restored topic's former state stays as a snapshot. */
  async clone(params: CloneOrder, supervision: Supervision = {}): Promise<CloneReport> {
    const { snapshots, snapshotStore } = this.options;
    const { topic: name, newName, validateOnly } = params;
    const replaced = await this.inspect({ ...params, replaces: name === newName && params.replaces });
    const chosen = await this.#snapshotFor(params);
    const kind = replaced && !validateOnly ? "restore" : "clone";
    const takesPresent = !chosen || (replaced && !replaced.extents.includes(null));
    const present = takesPresent ? await snapshots.take({ kind, topics: [name], ...supervision }) : undefined;
    try {
      const sources = { source: chosen ?? present!, replaced, present: replaced && present };
      const report = await this.#cloneFrom(sources, params, supervision);
      return { ...report, snapshot: chosen?.id ?? null, replaced, activeGroups: replaced?.activeGroups ?? [] };
    } finally {
      if (present?.kind === "clone") await snapshotStore.remove(present.id).catch(ignoreDiskError);
    }
  }

  /** Returns the existing snapshot that has the records, or undefined for the topic itself. */
  async #snapshotFor(params: CloneOrder): Promise<Snapshot | undefined> {
    const { snapshots, history } = this.options;
    if (params.snapshot !== null) return await snapshots.find(params.snapshot);
    return params.timeMs < 0 ? undefined : await history.firstAfter(params);
  }

  async #cloneFrom(
    { source, replaced, present }: CloneSources,
    params: CloneOrder,
    supervision: Supervision,
  ): Promise<Omit<CloneReport, "snapshot" | "activeGroups">> {
    const { disk, snapshotStore, history, copies } = this.options;
    const isToTime = params.timeMs >= 0;
    const past = await history.read(source, params, supervision.progress);
    const olderRecordsIn = isToTime ? await history.checkDeletions(past, params) : null;
    const saved = present ? await snapshotStore.partitionsOf(present) : [];
    const histories = replaced ? await copies.historiesOf(definitionOf(replaced.topic)) : [];
    // A restore rolls back only the records. The current settings and any added partitions stay.
    const indexes = Array.from({ length: Math.max(past.partitions.length, histories.length) }, (_, index) => index);
    const definition = replaced ? definitionOf(replaced.topic) : past.definition;

    // Groups need not read again what they have read since an earlier snapshot.
    const keepsProgress = isToTime && present && replaced?.topic.topicId === past.definition.topicId;
    const coordinators = keepsProgress
      ? await readCoordinators(disk, snapshotStore.folderOf(present.id), past.definition)
      : undefined;
    const isCopied = ({ groupId }: { groupId: string }) =>
      params.topic === params.newName || params.groups.includes(groupId);
    const offsets = offsetsWithin(past, coordinators?.offsets ?? [], keepsProgress ? saved : []).filter(isCopied);
    const shares = (keepsProgress ? saved : past.partitions).map(({ image }) => image.shares.filter(isCopied));

    const installation: Installation = {
      name: params.newName,
      topic: { ...definition, partitionCount: indexes.length, origins: past.definition.origins },
      source: { topic: past.definition, isClone: params.topic !== params.newName },
      configs: params.configs,
      offsets,
      replaced,
      ...supervision,
      folders: indexes.map((index) => (past.partitions.at(index) ?? saved.at(index))?.folder ?? null),
      async write(index, target, ending) {
        const partition = past.partitions.at(index);
        const prefix = partition?.prefix ?? "";
        const whole = partition ? { ...partition.image, shares: shares[index] } : EMPTY_IMAGE;
        const image = params.acceptsLosses ? await withoutHoles(disk, target, prefix, whole) : whole;
        const detachment = {
          ...ending,
          committing: partition?.committing ?? new Set(),
          lastBatch: partition?.lastBatch,
        };
        return await writeLog(disk, target, image, { place: linkingFrom(disk, prefix), detachment });
      },
      isIntact: () => snapshotStore.has(source.id),
    };
    const installed = params.validateOnly ? null : await this.install(installation);
    return {
      topic: params.newName,
      topicId: installed?.topicId ?? null,
      olderRecordsIn,
      kept: past.partitions.slice(0, histories.length).map((one) =>
        keptBy(one, histories[one.index], one.topicId === replaced!.topic.topicId)
      ),
      holes: holesIn(source, past.partitions),
      retention: installed?.retention ?? this.retentionOf(installation),
      partitions: indexes.map((index) => ({
        partition: index,
        startOffset: past.partitions.at(index)?.startOffset ?? 0,
        endOffset: past.partitions.at(index)?.endOffset ?? 0,
        presentEndOffset: replaced?.extents.at(index)?.end ?? null,
      })),
      offsets,
      shareGroups: [...new Set(shares.flat().map(({ groupId }) => groupId))],
    };
  }

  /** Publishes topics that an import has prepared. Their retention is the source's, so no limit is lifted. */
  async import(names: readonly string[], onPublished: (name: string) => void): Promise<void> {
    const { disk, clock, dataFolder } = this.options;
    const topicIds = await mapLimited(names, IMPORTED_AT_ONCE, async (name) => {
      // This also keeps the name from leading out of the import's folder.
      this.#plan(name, undefined);
      const prepared = await PreparedTopic.read(disk, dataFolder, name);
      const { logs, replicationFactor, configs, offsets } = prepared.content;
      const { topicId } = await this.#create({
        name,
        topic: { partitionCount: logs.length, replicationFactor, config: overridesToJson(parseGiven(configs)) },
        offsets,
        // Hard links cannot lead into another data folder.
        folders: logs.map(() => null),
        write: (partition, directory, ending) => prepared.write(partition, directory, ending),
        beforeCommit: (topicId) => prepared.recordPublication(topicId),
      });
      onPublished(name);
      return topicId;
    });
    const backups = this.options.backups?.();
    if (backups) await finishesWithin(clock, IMPORT_BACKUP_MS, backups.catchUp(topicIds).catch(() => {}));
  }

  /** Makes a topic appear, and adds it to the backup. If only the backup fails, the error says so, and the topic stays. */
  async install(installation: Installation): Promise<InstalledTopic> {
    const installed = await this.#create(installation);
    await installation.afterCommit?.();
    const backups = this.options.backups?.();
    if (backups) installation.progress?.("adding the topic to the backup");
    await backups?.catchUp([installed.topicId]).catch((error) => {
      const problem = `${installed.name} is ready for use, but not in the backup yet`;
      throw new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, `${problem}: ${errorText(error, { forPeople: true })}`);
    });
    return installed;
  }

  /** The topic's offsets come first, so that no waiting consumer starts from `auto.offset.reset`. */
  async #create(installation: Installation): Promise<InstalledTopic> {
    const { disk, clock, dataFolder, cluster, topics, coordinatorCalls, replacements, erasures } = this.options;
    const { name, source, offsets, replaced, progress, folders, write, isIntact } = installation;
    const replaces = replaced?.topic;
    const requireConditions = () => installation.requireConditions?.();
    const backups = this.options.backups?.();
    const { partitionCount, replicationFactor } = installation.topic;
    const settings = this.#settingsOf(installation);
    const epochAbove = await topicEpochs({ disk, clock, dataFolder });
    const nowMs = clock.wallMs();
    const shareGroups = new Set<string>();
    const life = { name, topicId: this.#lifeOf(installation) };
    for (const one of [source?.topic ?? [], replaces ?? []].flat()) await this.options.copies.gatherErasures(one);
    const erased = await this.#erasuresOf(installation, life.topicId);
    const content = {
      folders,
      requireConditions,
      replace: replaced &&
        ((topicId: string) =>
          replacements.replace(replaced, { topicId, offsets, shareGroups: [...shareGroups] }, requireConditions)),
      overrides: () => settings.overrides,
      async write(index: number, directory: string) {
        progress?.(`writing partition ${index + 1} of ${partitionCount}`);
        const replacedEpoch = cluster.leadershipOf(name, index)?.leaderEpoch ?? 0;
        const epochAfter = (epoch: number) => epochAbove(Math.max(epoch, replacedEpoch));
        for (const groupId of await write(index, directory, { epochAfter, nowMs })) shareGroups.add(groupId);
        await erasures.applyTo(directory, life, index, [...erased.values()]);
        await settings.protect(directory);
      },
      beforeCommit: async (topicId: string) => {
        if ((await this.#erasuresOf(installation, life.topicId)).size > erased.size) {
          throw new KafkaError(ErrorCode.INVALID_REQUEST, "records of the source were erased meanwhile; try again");
        }
        const listed = new Set(await erasures.names());
        await erasures.add([...erased].flatMap(([file, one]) => listed.has(file) ? [] : one));
        if (await isIntact?.() === false) throw new KafkaError(ErrorCode.RESOURCE_NOT_FOUND, "the source was removed");
        if (!replaced) {
          await coordinatorCalls.restoreOffsets({ name, topicId }, offsets, shareGroups);
          await coordinatorCalls.abortTransactionsIn(name);
        }
        if (source) backups?.noteCopy(topicId, source.topic.topicId);
        await installation.beforeCommit?.(topicId);
      },
    };
    const past = { origins: originsOf(installation), lifeId: source && life.topicId };
    const plan = () => ({ ...this.#plan(name, replaces), partitionCount, replicationFactor, ...past, content });
    const created = await topics.create(name, plan, INSTALL_MS);
    if (isRefusal(created)) throw new KafkaError(created.errorCode, created.message);
    return { ...created, retention: settings.retention };
  }

  /** A clone begins a life of its own, and so does a topic that comes back beside its later self. */
  #lifeOf({ source, replaced }: Installation): string {
    const { topics, random } = this.options;
    const lifeId = source && !source.isClone ? lifeOf(source.topic) : undefined;
    const isTaken = Array.from(topics.all()).some((one) =>
      lifeOf(one) === lifeId && one.topicId !== replaced?.topic.topicId
    );
    return lifeId === undefined || isTaken ? random.uuid() : lifeId;
  }

  /** Returns the erasures of the source and of the replaced topic as those of the new one, by the names of their files. */
  async #erasuresOf({ name, source, replaced }: Installation, lifeId: string): Promise<Map<string, Erasure>> {
    if (source === undefined) return new Map();
    const { disk, erasures } = this.options;
    const found: Erasure[][] = [];
    for (const list of [erasures, ...source.root ? [new ErasureList(disk, source.root)] : []]) {
      await list.names();
      found.push(await list.of(source.topic), replaced ? await list.of(replaced.topic) : []);
    }
    return new Map(found.flat().map((one) => ({ ...one, topic: name, lifeId })).map((one) => [erasureName(one), one]));
  }

  /** Checks the settings of a topic that is to come back. Returns the limits before any is lifted. */
  retentionOf(installation: Pick<Installation, "topic" | "configs">): RetentionReport {
    return this.#settingsOf(installation).retention;
  }

  #settingsOf({ topic, configs }: Pick<Installation, "topic" | "configs">): RestoredSettings {
    const { disk, clock, config, resources } = this.options;
    const remote = resources?.shared.remote;
    const given = parseGiven(configs);
    return new RestoredSettings({ disk, clock, remote, brokers: [config], former: topic.config, given });
  }

  /** Checks that a topic of this name can be made. */
  #plan(name: string, replaces: Topic | undefined) {
    const { topics, cluster, config } = this.options;
    if (replaces && !config.get("delete.topic.enable")) {
      throw new KafkaError(ErrorCode.TOPIC_DELETION_DISABLED, "delete.topic.enable is false");
    }
    const namesLike = (key: string) => topics.namesLike(key).filter((other) => other !== replaces?.name);
    const spec = { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] };
    const plan = planTopic(spec, { namesLike, brokerIds: cluster.registeredIds(), config });
    if (isRefusal(plan)) throw new KafkaError(plan.errorCode, plan.message);
    return plan;
  }
}

/** Returns the offsets of `past`, overruled by `later`, which were committed in the partitions `present`. */
function offsetsWithin(
  { offsets, partitions }: PastTopic,
  later: readonly GroupOffset[],
  present: readonly SnapshotPartition[],
): CloneReport["offsets"] {
  return latestOf([...offsets, ...later]).filter(({ partition }) => partition in partitions).map((one) => {
    const { endOffset, savedEndOffset } = partitions[one.partition];
    const knownEnd = Math.max(Number(one.offset), savedEndOffset, present.at(one.partition)?.image.logEndOffset ?? 0);
    const fitted = knownEnd > endOffset ? cutBack(one, endOffset) : one;
    return { ...fitted, offset: Number(fitted.offset) };
  });
}

/** The receipt of an erasure looks for copies among the topics that have had one of these names. */
function originsOf({ name, topic }: Installation): string[] | undefined {
  const origins = [...new Set([...topic.origins ?? [], topic.name ?? name])].filter((origin) => origin !== name);
  return origins.length > 0 ? origins : undefined;
}
