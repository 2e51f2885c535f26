/** Writes the files of a cluster or a topic from a `RecoveryPoint`. */

import { intersection } from "../base/offset_range.ts";
import { type BackedUpOffsets, rangeIn } from "../cluster/topics/backed_up_offsets.ts";
import type { TopicDefinition } from "../cluster/topics/deleted_topics.ts";
import type { TopicIdentity } from "../cluster/topics/topic_files.ts";
import { partitionKey } from "../partition_state.ts";
import {
  abortedIn,
  type DetachOptions,
  EMPTY_IMAGE,
  linkingFrom,
  type LogImage,
  writeLog,
} from "../storage/image/log_image.ts";
import type { DetachedImage } from "../storage/image/point_in_time.ts";
import { ignoreLost } from "../storage/remote/object_store.ts";
import type { Disk } from "../volume/disk/disk.ts";
import { CA_FILES, CLUSTER_FOLDER, clusterFolderOf, TAILS_FOLDER } from "../volume/layout.ts";
import type { RecoveryPoint } from "./assessment.ts";
import { logKey } from "./increments/increment.ts";
import type { Replayed } from "./increments/replay.ts";
import { type Gap, isHole, partitionPath } from "./repository/layout.ts";
import type { LogEnd } from "./repository/promotions.ts";
import { linkPrefix } from "./snapshots/snapshot_store.ts";
import type { Stores } from "./store_work.ts";

/** A recovery point, opened for restoring its files. Every method throws `DiskError`. */
export class RestoreSource {
  /** What was restored of each partition written so far, by `logKey`. */
  readonly ends: Record<string, LogEnd> = {};
  #tails: Replayed = new Map();
  #tailsFolder = "";
  readonly #lostPaths: ReadonlySet<string>;

  private constructor(
    private readonly options: { readonly disk: Disk; readonly stores: Stores },
    readonly point: RecoveryPoint,
    /** The offsets that the base backup has of each partition. */
    readonly offsets: BackedUpOffsets,
  ) {
    this.#lostPaths = new Set(point.verified.losses.flatMap(({ paths }) => paths));
  }

  static async open(options: RestoreSource["options"], point: RecoveryPoint): Promise<RestoreSource> {
    return new RestoreSource(options, point, (await options.stores.coverage(point.backup)).offsets);
  }

  /** Whether no records or journals are damaged or lost. A partition may still lack its newest records. */
  get isWhole(): boolean {
    const { gaps, lostJournals } = this.point.lacks;
    return !gaps.some(isHole) && lostJournals.length === 0;
  }

  /**
   * Creates `root/__cluster`, and replays the incremental backups; durable once `root` is synced.
   * @param withCa only for a cluster that takes the original's place. Any other makes a CA of its own
   */
  async writeClusterFiles(root: string, { withCa = false } = {}): Promise<void> {
    const { disk, stores } = this.options;
    const { backup, lineage, topics, increment: last, lacks } = this.point;
    const skipped = lacks.lostJournals.map((path) => path.slice(CLUSTER_FOLDER.length));
    const withheld = withCa ? [] : CA_FILES;
    await disk.makeFolder(clusterFolderOf(root));
    await stores.downloadClusterFiles(backup, clusterFolderOf(root), [...skipped, ...withheld]);
    await stores.downloadErasures(backup.url, root);
    if (incrementCountOf(this.point) === 0) return;
    const tailsFolder = this.#tailsFolder = `${root}/${TAILS_FOLDER}`;
    await disk.makeFolder(tailsFolder);
    this.#tails = await stores.replay(backup, lineage, { last, topics, root, tailsFolder, withheld });
  }

  /** Removes the temporary segments that {@link writeClusterFiles} replayed. Call once all partitions are written. */
  async tidy(): Promise<void> {
    if (this.#tailsFolder !== "") await this.options.disk.remove(this.#tailsFolder, { recursive: true });
  }

  /** Fills a partition's empty folder; durable when it resolves. See {@link writeLog}. */
  async writePartition(
    { name, topicId }: TopicDefinition,
    index: number,
    folder: string,
    detachment: DetachOptions,
  ): Promise<string[]> {
    const { disk, stores } = this.options;
    const holes = this.#holesOf(name, index);
    const key = logKey(topicId, index);
    const startOffset = this.#tails.get(key)?.logStartOffset ?? 0;
    const selection = { path: partitionPath(topicId, index), startOffset, holes };
    const downloaded = this.#lostPaths.has(partitionKey({ topic: name, partition: index }))
      ? undefined
      : await stores.downloadLog(this.point.backup, folder, selection);
    const endOffset = rangeIn(this.offsets, topicId, index)?.endOffset ?? 0;
    const { image, committing } = this.#withTail({ name, topicId }, index, downloaded, detachment.committing);
    const aborted = abortedIn(image, committing);
    const lost = intersection(holes.filter(({ cause }) => cause === "lost"), { firstOffset: 0, endOffset });
    this.ends[key] = { endOffset: image.logEndOffset, aborted, ...lost.length > 0 && { lost } };
    return await writeLog(disk, folder, image, {
      place: linkingFrom(disk, linkPrefix(this.#tailsFolder, { topicId, index })),
      detachment: { ...detachment, committing },
    });
  }

  /** Returns what {@link writePartition} would write, without downloading its files. */
  async describePartition(
    topic: TopicDefinition,
    index: number,
    committing: DetachOptions["committing"],
  ): Promise<DetachedImage> {
    const path = partitionPath(topic.topicId, index);
    const stored = await this.options.stores.log(this.point.backup, path).catch(ignoreLost);
    const described = this.#withTail(topic, index, stored?.image, committing);
    return { ...described, image: { ...described.image, beyondRepair: this.#holesOf(topic.name, index) } };
  }

  #holesOf(topic: string, partition: number) {
    return this.point.lacks.gaps.filter((gap) => isHole(gap) && gap.topic === topic && gap.partition === partition)
      .map(({ firstOffset, endOffset, cause }) => ({ firstOffset, endOffset: endOffset ?? Infinity, cause }));
  }

  /** Adds the incremental backups to a partition of the base backup, which is undefined if that lacks it. */
  #withTail(
    { name, topicId }: TopicIdentity,
    index: number,
    stored: LogImage | undefined,
    committing: DetachOptions["committing"],
  ): DetachedImage {
    const tail = this.#tails.get(logKey(topicId, index));
    const endOffset = rangeIn(this.offsets, topicId, index)?.endOffset ?? 0;
    const base = stored ?? { ...EMPTY_IMAGE, logStartOffset: endOffset, logEndOffset: endOffset };
    const image = tail
      ? {
        ...base,
        ...tail,
        logStartOffset: Math.max(base.logStartOffset, tail.logStartOffset),
        segments: [...base.segments, ...tail.segments],
      }
      : base;
    // If the partition is older than the journals, abort all its open transactions. A commit in the journals may belong
    // to a later transaction of the same producer.
    return { image, committing: this.endOfOlder(name, index) < Infinity ? new Set() : committing };
  }

  /**
   * Returns the end offset of a partition that lacks its newest records, for example because it was offline during the
   * backup. Infinity for any other partition.
   */
  endOfOlder(topic: string, partition: number): number {
    const isOlder = (gap: Gap) => gap.endOffset === null && gap.topic === topic && gap.partition === partition;
    return this.point.lacks.gaps.find(isOlder)?.firstOffset ?? Infinity;
  }
}

/** Returns how many incremental backups a restore replays after the base backup. */
export function incrementCountOf({ backup, increment }: RecoveryPoint): number {
  return increment - (backup.chain?.after ?? 0);
}
