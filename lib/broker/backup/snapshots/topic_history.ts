/** Reads what a topic held in a snapshot, or at a point in time. Everything throws `KafkaError` or `DiskError`. */

import {
  isListed,
  type Snapshot,
  type SnapshotPartition,
  type SnapshotStore,
} from "../../../backup/snapshots/snapshot_store.ts";
import { readCoordinators } from "../../../backup/snapshots/stored_coordinators.ts";
import { mapLimited } from "../../../base/async/map_limited.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import type { GroupOffset, TopicDefinition } from "../../../cluster/topics/deleted_topics.ts";
import type { Topics } from "../../../cluster/topics/topic_registry.ts";
import type { Progress } from "../../../operations/declaration.ts";
import { nextOffset } from "../../../protocol/records/batch.ts";
import { linkingFrom, writeLog } from "../../../storage/image/log_image.ts";
import { type DetachedImage, imageAt } from "../../../storage/image/point_in_time.ts";
import type { FolderResources } from "../../../storage/log/resources.ts";
import { withUnservedLog } from "../../../storage/unserved_log.ts";
import { ignoreDiskError } from "../../../volume/disk/disk.ts";
import type { Platform } from "../../../volume/platform.ts";

const AT_ONCE = 4;

/** A topic's name, and a time in wall-clock ms; −1 for all records. */
interface Moment {
  readonly topic: string;
  readonly timeMs: number;
}

interface PastPartition extends SnapshotPartition, DetachedImage {
  readonly startOffset: number;
  readonly endOffset: number;
  /** The end in the snapshot, which may be later. */
  readonly savedEndOffset: number;
}

export interface PastTopic {
  readonly definition: TopicDefinition;
  readonly partitions: readonly PastPartition[];
  /** As of the snapshot. */
  readonly offsets: readonly GroupOffset[];
}

export interface TopicHistoryOptions extends Platform {
  readonly topics: Topics;
  readonly resources?: FolderResources;
  readonly snapshotStore: SnapshotStore;
}

export class TopicHistory {
  constructor(private readonly options: TopicHistoryOptions) {}

  /** Returns the topic in a snapshot, without the records that are later than the moment. */
  async read(snapshot: Snapshot, { topic, timeMs }: Moment, progress?: Progress): Promise<PastTopic> {
    const { disk, snapshotStore } = this.options;
    const definition = topicIn(snapshot, topic);
    if (!definition) throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `the snapshot has no topic ${topic}`);
    const coordinators = await readCoordinators(disk, snapshotStore.folderOf(snapshot.id), definition);
    const decidedMs = coordinators.committing;
    const committing = new Set(decidedMs.keys().filter((id) => timeMs < 0 || decidedMs.get(id)! <= timeMs));
    const saved = await snapshotStore.partitionsOf(snapshot, definition.topicId);
    const partitions = await mapLimited(saved, AT_ONCE, async (partition) => {
      progress?.(`reading partition ${partition.index + 1} of ${saved.length}`);
      const detached = await this.#imageAt(partition, timeMs, committing);
      const { image, lastBatch } = detached;
      const startOffset = image.logStartOffset;
      const endOffset = Math.max(startOffset, lastBatch ? nextOffset(lastBatch) : image.logEndOffset);
      return { ...partition, ...detached, startOffset, endOffset, savedEndOffset: partition.image.logEndOffset };
    });
    return { definition, partitions, offsets: coordinators.offsets };
  }

  /** Returns the first snapshot of the topic after a moment, which has lost the least to retention and compaction. */
  async firstAfter(moment: Moment): Promise<Snapshot | undefined> {
    const presentId = this.options.topics.get(moment.topic)?.topicId;
    for (const snapshot of await this.#snapshotsOf(moment.topic)) {
      if (snapshot.takenMs <= moment.timeMs) continue;
      if (topicIn(snapshot, moment.topic)!.topicId === presentId) return snapshot;
      // Another topic of this name may have been created only after that time.
      if (hasRecords(await this.read(snapshot, moment))) return snapshot;
    }
  }

  /**
   * Checks whether records that existed at `timeMs` are missing from `past`, because of retention or a deletion.
   * Returns the ID of the last snapshot before that time if it still has such records, and otherwise null.
   * @throws {KafkaError} OFFSET_OUT_OF_RANGE if no record of the moment is left in `past`
   */
  async checkDeletions(past: PastTopic, { topic, timeMs }: Moment): Promise<string | null> {
    const earlier = (await this.#snapshotsOf(topic)).findLast(({ takenMs }) => takenMs <= timeMs);
    const saved = earlier
      ? await this.options.snapshotStore.partitionsOf(earlier, topicIn(earlier, topic)!.topicId)
      : [];
    const filled = saved.filter(({ image }) => image.logEndOffset > image.logStartOffset);
    if (hasRecords(past)) {
      const hasOlder = filled.some(({ index, image }) => image.logStartOffset < past.partitions[index]?.startOffset);
      return hasOlder ? earlier!.id : null;
    }
    if (filled.length === 0 && past.partitions.every(({ startOffset }) => startOffset === 0)) return null;
    const advice = filled.length > 0
      ? `use --snapshot ${earlier!.id}, the last snapshot before that time`
      : "a backup may have them";
    throw new KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, `the records up to that time have been deleted: ${advice}`);
  }

  /** Returns the listed snapshots that have a topic of this name, oldest first. */
  async #snapshotsOf(name: string): Promise<Snapshot[]> {
    return (await this.options.snapshotStore.list()).filter((snapshot) =>
      isListed(snapshot) && topicIn(snapshot, name)
    );
  }

  async #imageAt(
    { index, image, prefix }: SnapshotPartition,
    timeMs: number,
    committing: ReadonlySet<number>,
  ): Promise<DetachedImage> {
    if (timeMs < 0) return { image, committing };
    const { disk, random } = this.options;
    const scratch = `${prefix}${random.uuid()}`;
    await disk.makeFolder(scratch, { parents: false });
    try {
      await writeLog(disk, scratch, image, { place: linkingFrom(disk, prefix) });
      return await withUnservedLog(this.options, scratch, (log) => imageAt(log, image, timeMs, committing));
    } catch (error) {
      throw error instanceof KafkaError ? new KafkaError(error.code, `partition ${index}: ${error.message}`) : error;
    } finally {
      await disk.remove(scratch, { recursive: true }).catch(ignoreDiskError);
    }
  }
}

function topicIn({ topics }: Snapshot, name: string): TopicDefinition | undefined {
  return topics.find((topic) => topic.name === name);
}

function hasRecords({ partitions }: PastTopic): boolean {
  return partitions.some(({ startOffset, endOffset }) => endOffset > startOffset);
}
