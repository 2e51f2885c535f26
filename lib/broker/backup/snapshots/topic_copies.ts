/** Compares a live topic with its copies on the volume, by their histories. Everything throws `DiskError`. */

import { isListed, type SnapshotStore } from "../../../backup/snapshots/snapshot_store.ts";
import { mapLimited } from "../../../base/async/map_limited.ts";
import { difference, intersection, type OffsetRange } from "../../../base/offset_range.ts";
import type { DataFolders } from "../../../cluster/topics/data_folders.ts";
import type { DeletedTopic, TopicDefinition } from "../../../cluster/topics/deleted_topics.ts";
import {
  erasedIn,
  type Erasure,
  type ErasureList,
  lifeOf,
  type LivingTopic,
  logIn,
  UNKNOWN_LOG,
} from "../../../cluster/topics/erasure_list.ts";
import { definitionOf, type Topics } from "../../../cluster/topics/topic_registry.ts";
import type { FolderTopicStore } from "../../../cluster/topics/topic_store.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import { isCompacted, overridesFromJson } from "../../../config/topic_config.ts";
import type { Output } from "../../../operations/table.ts";
import { abortedIn, copiedEndOf, holesOf, type LogImage, offsetsOf } from "../../../storage/image/log_image.ts";
import type { DetachedImage } from "../../../storage/image/point_in_time.ts";
import type { FolderResources } from "../../../storage/log/resources.ts";
import type { ErasingLog } from "../../../storage/side_files/erased_records.ts";
import { commonOffsets, type LogHistory } from "../../../storage/side_files/log_history.ts";
import { withUnservedLog } from "../../../storage/unserved_log.ts";
import { DiskError, ignoreDiskError } from "../../../volume/disk/disk.ts";
import { DamagedFileError } from "../../../volume/disk/json_file.ts";
import type { Platform } from "../../../volume/platform.ts";
import { REMOVAL_MS } from "../../partitions/maintenance/volume_sweeper.ts";
import { snapshotExpiryMs } from "./snapshot_maintenance.ts";

const AT_ONCE = 4;

export type KeptRecords = Output<"TryUndelete">["kept"][number];
export type TopicCopy = Output<"FindCopies">[number];

interface CopiedLog extends ErasingLog {
  readonly holes?: readonly OffsetRange[];
}

interface Original {
  readonly topic: TopicDefinition;
  readonly logs: readonly ErasingLog[];
  readonly erasures: readonly Erasure[];
}

export interface TopicCopiesOptions extends Platform {
  readonly config: BrokerConfig;
  readonly dataFolder: string;
  readonly folders: DataFolders;
  readonly topics: Topics;
  readonly topicStore: FolderTopicStore;
  readonly resources?: FolderResources;
  readonly snapshotStore: SnapshotStore;
  readonly erasures: ErasureList;
}

/** @param isSameLog whether the copy is known to be an earlier state of that very log, which then needs no history */
export function keptBy(
  { image, committing, lastBatch }: DetachedImage,
  present: LogHistory,
  isSameLog = false,
): KeptRecords {
  const offsets = { ...offsetsOf(image), endOffset: copiedEndOf(image, lastBatch) };
  return { ...keptOf({ ...logOf(image), offsets }, present, isSameLog), aborted: abortedIn(image, committing) };
}

function keptOf({ history, offsets, holes = [] }: CopiedLog, present: LogHistory, isSameLog = false): KeptRecords {
  const common = commonOffsets(history, present);
  const [certain, possible] = [common.certain, common.possible].map((all) =>
    difference(intersection(all, offsets), holes)
  );
  const kept = isSameLog ? possible : certain;
  return { offsets: kept, isExact: difference(possible, kept).length === 0, aborted: [] };
}

function logOf(image: LogImage): CopiedLog {
  return { history: image.history ?? [], offsets: offsetsOf(image), holes: holesOf(image) };
}

export class TopicCopies {
  constructor(private readonly options: TopicCopiesOptions) {}

  /** Returns the partitions of a live topic. Their manifests do not say where they end. */
  liveLogs(topic: TopicDefinition): Promise<ErasingLog[]> {
    const { disk, dataFolder } = this.options;
    return this.eachFolder(topic, `${dataFolder}/${topic.name}`, (folder) => logIn(disk, folder));
  }

  /** Returns the history of each partition of a live topic; none for a partition that cannot be read. */
  historiesOf({ name, topicId, partitionCount }: TopicDefinition): Promise<LogHistory[]> {
    const { disk, dataFolder, folders } = this.options;
    return mapLimited([...Array(partitionCount).keys()], AT_ONCE, async (index) => {
      const reading = folders.locate(`${dataFolder}/${name}/${index}`, topicId).then((at) => logIn(disk, at.directory));
      return (await reading.catch(ignoreUnreadable) ?? UNKNOWN_LOG).history;
    });
  }

  /** Recovers the partitions of a deleted topic, whose last records may be in a write-ahead log. */
  deletedLogs(topic: DeletedTopic): Promise<CopiedLog[]> {
    const compacts = isCompacted(topic.config, this.options.config);
    return this.eachFolder(
      topic,
      this.options.topicStore.deleted.folderOf(topic),
      (folder) =>
        withUnservedLog(this.options, folder, (log) => Promise.resolve({ ...log.eraser.log, holes: log.lostOffsets }), {
          compacts,
        }),
    );
  }

  /** Calls `read` for each partition of the topic in `home`. */
  eachFolder<T>(
    topic: TopicDefinition,
    home: string,
    read: (folder: string, index: number) => Promise<T>,
  ): Promise<T[]> {
    const { folders } = this.options;
    const indexes = Array.from({ length: topic.partitionCount }, (_, index) => index);
    return mapLimited(
      indexes,
      AT_ONCE,
      async (index) => read((await folders.locate(`${home}/${index}`, topic.topicId)).directory, index),
    );
  }

  /** Completes the cluster's list of erased records from the live and deleted topics that share a life with `topic`. */
  async gatherErasures(topic: LivingTopic): Promise<void> {
    const { dataFolder, topics, topicStore: { deleted }, erasures } = this.options;
    const homes = [
      ...Array.from(topics.all()).filter((one) => lifeOf(one) === lifeOf(topic))
        .map((one) => [definitionOf(one), `${dataFolder}/${one.name}`] as const),
      ...(await deleted.list()).filter((one) => lifeOf(one) === lifeOf(topic))
        .map((one) => [one, deleted.folderOf(one)] as const),
    ];
    await erasures.names();
    for (const [one, home] of homes) {
      // A partition that cannot be read is a reason for a restore, and must not prevent it.
      await this.eachFolder(
        one,
        home,
        (folder, index) => erasures.learnFrom(folder, one, index).catch(ignoreUnreadable),
      )
        .catch(ignoreDiskError);
    }
  }

  /**
   * Returns the topics that have had one of the original's names, and those that hold dead letters. The names only say where
   * to look.
   */
  async of(name: string, sees: (topic: string) => boolean): Promise<TopicCopy[]> {
    const { clock, config, topics, topicStore, snapshotStore } = this.options;
    const original = await this.#original(name);
    const names = new Set([name, ...original?.topic.origins ?? []]);
    const copies: TopicCopy[] = [];
    const add = async (
      place: TopicCopy["place"],
      id: string,
      one: TopicDefinition,
      expiryMs: number | null,
      read: () => Promise<CopiedLog[]>,
    ) => {
      if (!sees(one.name)) return;
      const copy = { place, id, name: one.name, goneByMs: expiryMs && expiryMs + REMOVAL_MS };
      if ([one.name, ...one.origins ?? []].some((other) => names.has(other))) {
        // A copy that cannot be read may have anything.
        const logs = original && (await read().catch(ignoreUnreadable) ?? original.logs.map(() => UNKNOWN_LOG));
        const exposure = original
          ? await this.#exposure(original, one, logs!)
          : { servesErased: false, hasUnsearched: true };
        copies.push({ ...copy, relation: names.has(one.name) ? "source" : "clone", ...exposure });
      } else if (overridesFromJson(one.config).overrides.get("errors.deadletterqueue.group.enable") === true) {
        copies.push({ ...copy, relation: "dead letters", servesErased: true, hasUnsearched: true });
      }
    };
    const snapshots = (await snapshotStore.list()).filter(isListed);
    for (const snapshot of snapshots) {
      const expiryMs = snapshotExpiryMs(snapshot, snapshots, config, clock.wallMs());
      const read = async ({ topicId }: TopicDefinition) =>
        (await snapshotStore.partitionsOf(snapshot, topicId)).map(({ image }) => logOf(image));
      for (const one of snapshot.topics) await add("snapshot", snapshot.id, one, expiryMs, () => read(one));
    }
    for (const one of await topicStore.deleted.list()) {
      await add(
        "deleted",
        one.topicId,
        one,
        one.deletedMs + topicStore.deleted.retentionMs,
        () => this.deletedLogs(one),
      );
    }
    for (const one of Array.from(topics.all(), definitionOf)) {
      if (one.name !== name) await add("live", one.topicId, one, null, () => this.liveLogs(one));
    }
    return copies;
  }

  /** Returns what each partition of a live topic keeps if a deleted topic replaces it. */
  async keptByDeleted(live: TopicDefinition, deleted: DeletedTopic): Promise<KeptRecords[]> {
    const histories = await this.historiesOf(live);
    return (await this.deletedLogs(deleted)).map((log, at) => keptOf(log, histories[at] ?? []));
  }

  async #original(name: string): Promise<Original | undefined> {
    const { topics, erasures } = this.options;
    const live = topics.get(name);
    if (live === undefined) return undefined;
    await erasures.names();
    const topic = definitionOf(live);
    return { topic, logs: await this.liveLogs(topic), erasures: await erasures.of(topic) };
  }

  async #exposure({ topic, logs, erasures }: Original, copy: TopicDefinition, copied: readonly CopiedLog[]) {
    const isSeparate = erasures.length > 0 && lifeOf(copy) !== lifeOf(topic);
    const both = [erasures, isSeparate ? await this.options.erasures.of(copy) : []]
      .map((all) => Map.groupBy(all, ({ partition }) => partition));
    const hasErased = (log: CopiedLog, at: number) => {
      const [theirs, own] = both.map((all) => new Set(erasedIn(log, all.get(at) ?? []).offsets));
      return !theirs.isSubsetOf(own);
    };
    const hasOthers = (log: CopiedLog, at: number) => {
      const shared = at in logs ? intersection(keptOf(log, logs[at].history).offsets, logs[at].offsets) : [];
      return intersection(difference([log.offsets], [...shared, ...log.holes ?? []]), log.offsets).length > 0;
    };
    return {
      servesErased: isSeparate && copied.some(hasErased),
      // Compaction may have taken any record from the original.
      hasUnsearched: isCompacted(topic.config, this.options.config) || copied.some(hasOthers),
    };
  }
}

function ignoreUnreadable(error: unknown): undefined {
  if (!(error instanceof DamagedFileError || error instanceof DiskError)) throw error;
}
