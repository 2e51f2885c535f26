/**
 * Uploads a snapshot of the whole cluster as a base backup. A partition that is offline, unreadable or has lost records
 * does not fail the upload: the backup keeps that partition's previous copy; see `good_copy.ts`. What the incremental
 * backups have added to that copy becomes new segments, since a restore never reads those before its base backup.
 */

import { Buffer } from "node:buffer";
import { basename, dirname } from "node:path";
import { gzipSync } from "node:zlib";
import { mapLimited } from "../base/async/map_limited.ts";
import { exactJson } from "../base/int64.ts";
import { intersection } from "../base/offset_range.ts";
import type { TopicDefinition } from "../cluster/topics/deleted_topics.ts";
import { segmentFileName, stemOfFile } from "../partition_state.ts";
import {
  type BoundedSegment,
  boundedSegments,
  EMPTY_IMAGE,
  type LogImage,
  offsetsOf,
} from "../storage/image/log_image.ts";
import { ignoreLastingFailure, ignoreLost, isLost, StoreError } from "../storage/remote/object_store.ts";
import { isStubName, stubFile } from "../storage/remote/stub.ts";
import { type Disk, DiskError, ignoreDiskError } from "../volume/disk/disk.ts";
import { GoodCopy } from "./good_copy.ts";
import { Chain } from "./increments/chain.ts";
import { logKey } from "./increments/increment.ts";
import { LogTail, type TailImage } from "./increments/log_tail.ts";
import { findPoint } from "./increments/point.ts";
import { replayLogs } from "./increments/replay.ts";
import {
  assumedRecords,
  type Coverage,
  COVERAGE_NAME,
  type Gap,
  gapsOfLog,
  IMAGE_NAME,
  partitionPath,
  partitionsOf,
  readLog,
  readTopics,
  renamedAsLost,
  replayedStubs,
  type StoredLog,
  TOPICS_NAME,
} from "./repository/layout.ts";
import type { SharedProgress } from "./repository/progress.ts";
import type { Lineage } from "./repository/promotions.ts";
import type { Backup, Repository, TreeNode } from "./repository/repository.ts";
import type { ExaminedSegment, Upload } from "./repository/upload.ts";
import { linkPrefix, type SnapshotPartition } from "./snapshots/snapshot_store.ts";

/** Partitions and segments are read concurrently, to hide the latency of a network volume. */
const PARTITIONS_AT_ONCE = 6;
const SEGMENTS_AT_ONCE = 2;
/**
 * Smaller files of `__cluster` are uploaded with each backup. A restore cannot do without users and ACLs, so those
 * should not depend on an old object.
 */
const MIN_SHARED_BYTES = 256 << 10;

export interface UploadedSnapshot {
  readonly takenMs: number;
  readonly topics: readonly TopicDefinition[];
  /** All partitions except those that were offline or unchanged. */
  readonly partitions: readonly SnapshotPartition[];
  /** The partitions that are as in the previous backup, as `<topic id>/<index>`. */
  readonly unchanged?: readonly string[] | undefined;
  /** Maps the ID of an undeleted, cloned or rewound topic to the ID of its source, whose objects can be reused. */
  readonly copies?: Readonly<Record<string, string>> | undefined;
  /** The path of the snapshot's `__cluster`. */
  readonly clusterFolder: string;
  /** The incremental backups before the snapshot. */
  readonly increments?: EarlierIncrements | undefined;
  /** The IDs of the topics whose deletion is on record. */
  readonly deletedIds: readonly string[];
  /**
   * Whether the partition leaders have just tried to repair the damage that the previous upload found in their logs.
   */
  readonly followsHealing: boolean;
  /** Whether to upload logs even if they have lost records. Set only on an operator's request, after trying repair. */
  readonly acceptsLosses: boolean;
}

export interface EarlierIncrements {
  /** The number of the last one. */
  readonly last: number;
  readonly lineage: Lineage;
  /** See `BackupChain`. */
  readonly topicIds: readonly string[] | undefined;
  /** An existing folder for temporary files, which the caller removes. */
  readonly folder: string;
}

/** The backup that the next is compared with. After a restore or a move, that backup is in another repository. */
export interface PreviousBackup {
  readonly repository: Repository;
  readonly backup: Backup;
  readonly isOwn: boolean;
  /** The object keys of the backups that are older than `backup`, newest first. */
  readonly earlierKeys: readonly string[];
}

/** A place in a log that seems damaged, and that the leader should compare with the backup. */
export interface Suspect {
  readonly topic: string;
  readonly partition: number;
  /** −1 if the partition was offline, so that the upload could not examine it. */
  readonly offset: number;
}

export interface UploadResult extends Coverage {
  readonly root: TreeNode;
  /** The total size of all segments. */
  readonly bytes: number;
  /** The keys of the lost objects that the backup still refers to. */
  readonly lost: string[];
  readonly suspects: Suspect[];
  /** Whether the previous backup has a topic that this one lacks. */
  readonly dropsTopic: boolean;
}

interface SnapshotUploadOptions {
  readonly disk: Disk;
  readonly upload: Upload;
  readonly progress: SharedProgress;
  readonly snapshot: UploadedSnapshot;
  readonly previous: PreviousBackup | undefined;
}

/** A partition to upload, with its `path` in the backup and its `former` copy from an earlier backup. */
interface Place {
  readonly topic: TopicDefinition;
  readonly index: number;
  readonly path: string;
  readonly former: StoredLog | undefined;
  /** Equal to `former` if the new backup can reuse its tree nodes; otherwise undefined. */
  readonly shared: StoredLog | undefined;
}

/** A partition as it was uploaded from the volume, or why that was not possible. */
interface Attempt {
  readonly place: Place;
  readonly outcome: StoredLog | Gap["cause"];
}

export class SnapshotUpload {
  readonly #gaps: Gap[] = [];
  readonly #suspects: Suspect[] = [];
  readonly #lost = new Set<string>();
  /** The paths of the partitions that could not be uploaded, and keep their previous copy. */
  readonly #kept = new Set<string>();
  /** The last backup that has a topic, by the topic's ID. */
  readonly #sources = new Map<string, Promise<Backup | undefined>>();
  #listed: Promise<Set<string>> | undefined;
  #previous: PreviousBackup | undefined;

  constructor(private readonly options: SnapshotUploadOptions) {
    this.#previous = options.previous;
  }

  /** Resolves when all is durable. @throws {StoreError} @throws {DiskError} for the files of `__cluster` */
  async run(): Promise<UploadResult> {
    const { upload } = this.options;
    try {
      const result = await this.#cluster();
      await upload.flush();
      upload.saveUnfinished((path) => !this.#kept.has(dirname(path)));
      return result;
    } catch (error) {
      upload.saveUnfinished();
      throw error;
    }
  }

  async #cluster(): Promise<UploadResult> {
    const { upload, progress, snapshot } = this.options;
    const local = snapshot.partitions.flatMap(({ image }) => image.segments).filter(({ files }) =>
      files.some(isLogName)
    );
    progress.expect(local.reduce((sum, { bytes }) => sum + bytes, 0));
    const formerTopics = await this.#formerTopics();
    const presentIds = new Set(snapshot.topics.map(({ topicId }) => topicId));
    const absent = formerTopics.filter(({ topicId }) => !presentIds.has(topicId));
    const vanished = this.#vanished(absent);
    const topics = [...snapshot.topics, ...vanished];
    const saved = new Map(snapshot.partitions.map((one) => [partitionPath(one.topicId, one.index), one]));
    const unchanged = new Set(snapshot.unchanged);
    const attempts = await mapLimited(
      partitionsOf(topics),
      PARTITIONS_AT_ONCE,
      async ({ topic, index }): Promise<Attempt> => {
        const path = partitionPath(topic.topicId, index);
        const former = await this.#fromHistory((repository, backup) => readLog(repository, backup, path));
        // Reuse the partition's previous upload only if all its parent trees (folder listings) are intact. A lost tree
        // may still be readable from the cache, but verification cannot reach the objects below it, so they are
        // unchecked.
        const isShared = former?.tree.hash === (await this.#sharedNode(path))?.hash;
        const place = { topic, index, path, former, shared: isShared ? former : undefined };
        if (unchanged.has(logKey(topic.topicId, index)) && place.shared) return { place, outcome: place.shared };
        if (saved.has(path)) return { place, outcome: await this.#fromVolume(place, saved.get(path)!) };
        return { place, outcome: presentIds.has(topic.topicId) ? "offline" : "vanished" };
      },
    );
    const tails = await this.#replay(attempts.filter(mayLackIncrements).map(({ place }) => place));
    const partitions = await mapLimited(attempts, PARTITIONS_AT_ONCE, async (attempt) => {
      const { topic, index } = attempt.place;
      const log = await this.#partition(attempt, tails.get(logKey(topic.topicId, index)));
      const offsets: [number, number] = [log?.image.logStartOffset ?? 0, log?.image.logEndOffset ?? 0];
      const bytes = log?.image.segments.reduce((sum, { bytes }) => sum + bytes, 0) ?? 0;
      return { topicId: topic.topicId, tree: log?.tree, offsets, bytes };
    });

    const coverage: Coverage = { offsets: {}, gaps: this.#gaps };
    const topicTrees: TreeNode[] = [];
    for (const [topicId, some] of Map.groupBy(partitions, ({ topicId }) => topicId)) {
      coverage.offsets[topicId] = some.map(({ offsets }) => offsets);
      const trees = some.flatMap(({ tree }) => tree ?? []);
      topicTrees.push(await upload.tree(topicId, trees, await this.#sharedNode(`topics/${topicId}`)));
    }
    const root = await upload.tree("", [
      await this.#folder("cluster", snapshot.clusterFolder),
      await upload.content({ name: TOPICS_NAME }, Buffer.from(exactJson(topics))),
      await upload.content({ name: COVERAGE_NAME }, gzipSync(JSON.stringify(coverage))),
      await upload.tree("topics", topicTrees),
    ]);
    return {
      ...coverage,
      root,
      bytes: partitions.reduce((sum, { bytes }) => sum + bytes, 0),
      lost: [...this.#lost],
      suspects: this.#suspects,
      dropsTopic: absent.length > vanished.length,
    };
  }

  /** Returns the topics of the previous backup, and those that only the incremental backups still have. */
  async #formerTopics(): Promise<TopicDefinition[]> {
    const { increments, topics, deletedIds } = this.options.snapshot;
    const former = await this.#fromHistory(readTopics) ?? [];
    const known = new Set([...[...former, ...topics].map(({ topicId }) => topicId), ...deletedIds]);
    const chain = this.#chain();
    if (chain === undefined || increments!.topicIds?.every((topicId) => known.has(topicId))) return former;
    const point = await findPoint(chain, { last: increments!.last, readBytes: 0 }).catch(ignoreLost);
    return [...former, ...point?.topics.filter(({ topicId }) => !known.has(topicId)) ?? []];
  }

  /** Returns the incremental backups since the previous backup, if there are any in this repository. */
  #chain(): Chain | undefined {
    const { previous, snapshot: { increments } } = this.options;
    if (!previous?.isOwn || !increments || increments.last <= (previous.backup.chain?.after ?? Infinity)) {
      return undefined;
    }
    return new Chain(previous.repository, previous.backup, increments.lineage);
  }

  /** Writes what the incremental backups have added to some partitions into files. Returns the logs by `logKey`. */
  async #replay(places: readonly Place[]): Promise<ReadonlyMap<string, LogTail>> {
    const { disk, snapshot: { increments } } = this.options;
    const chain = this.#chain();
    if (chain === undefined || places.length === 0) return new Map();
    const tails = new Map(places.map((place) => [
      logKey(place.topic.topicId, place.index),
      new LogTail(disk, this.#tailPrefix(place), place.former?.image ?? EMPTY_IMAGE),
    ]));
    await replayLogs(chain, increments!.last, tails);
    return tails;
  }

  #tailPrefix({ topic: { topicId }, index }: Place): string {
    return linkPrefix(this.options.snapshot.increments!.folder, { topicId, index });
  }

  /**
   * Returns the topics that are gone from the volume without a recorded deletion, and so stay in the backup. Such a
   * topic is renamed if a new topic has taken its name.
   */
  #vanished(absent: readonly TopicDefinition[]): TopicDefinition[] {
    const { topics, deletedIds, acceptsLosses } = this.options.snapshot;
    if (acceptsLosses) return [];
    return absent.filter(({ topicId }) => !deletedIds.includes(topicId)).map((topic) => {
      const isRecreated = topics.some(({ name }) => name === topic.name);
      return isRecreated ? renamedAsLost(topic) : topic;
    });
  }

  /** Chooses between a partition's upload and its previous copy. Records missing offsets in `#gaps`. */
  async #partition({ place, outcome }: Attempt, tail: LogTail | undefined): Promise<StoredLog | undefined> {
    const { acceptsLosses, followsHealing } = this.options.snapshot;
    const named = { topic: place.topic.name, partition: place.index };
    const isCompared = typeof outcome === "string" || (tail && !acceptsLosses);
    const before = isCompared ? await this.#asBefore(place, await tail?.finish()) : undefined;
    if (before && typeof outcome !== "string") {
      const lost = new GoodCopy(before, outcome.image, followsHealing).lostByUpload(outcome);
      for (const { firstOffset } of lost) this.#suspects.push({ ...named, offset: firstOffset });
      if (lost.length > 0) outcome = "unhealed";
    }
    const log = typeof outcome === "string" ? before : outcome;
    // Report it for repair and a retry: it may only have been changing leaders, or lack a file that the backup has.
    if (outcome === "offline") this.#suspects.push({ ...named, offset: -1 });
    if (typeof outcome === "string") {
      this.#kept.add(place.path);
      this.#gaps.push({ ...named, firstOffset: log?.image.logEndOffset ?? 0, endOffset: null, cause: outcome });
    }
    if (log === undefined) return undefined;
    for (const range of gapsOfLog(log)) this.#gaps.push({ ...named, ...range, cause: "damaged" });
    for (const { stem, baseOffset: firstOffset, endOffset } of boundedSegments(log.image)) {
      const keys = this.options.upload.stillLost.get(log.files.get(segmentFileName(stem, "remote"))!) ?? [];
      for (const key of keys) this.#lost.add(key);
      const [range] = intersection([{ firstOffset, endOffset }], offsetsOf(log.image));
      if (keys.length > 0 && range) this.#gaps.push({ ...named, ...range, cause: "lost" });
    }
    return log;
  }

  async #fromVolume(place: Place, { image, prefix }: SnapshotPartition): Promise<StoredLog | Gap["cause"]> {
    const { disk, snapshot } = this.options;
    const goodCopy = place.former && !snapshot.acceptsLosses
      ? new GoodCopy(place.former, image, snapshot.followsHealing)
      : undefined;
    const suspect = (offset: number) =>
      this.#suspects.push({ topic: place.topic.name, partition: place.index, offset });
    const lost = goodCopy?.lostByLog().map(({ firstOffset }) => firstOffset) ?? [];
    let isUnreadable = false;
    const nodes = await mapLimited(boundedSegments(image), SEGMENTS_AT_ONCE, async (segment) => {
      try {
        const found = await this.#examine(place, segment, prefix);
        lost.push(
          ...goodCopy?.lostBySegment(segment, found).slice(0, 1).map(({ firstOffset }) => firstOffset) ?? [],
        );
        if (lost.length > 0 || isUnreadable || found === undefined) return [];
        return [await found.store(), ...await this.#indexes(place, segment, prefix)];
      } catch (error) {
        if (error instanceof StoreError || !(error instanceof DiskError)) throw error;
        // The read error may be transient, so the records do not count as lost. Healing repairs a bad sector.
        if (error.kind === "io") suspect(segment.baseOffset);
        isUnreadable = true;
        return [];
      } finally {
        // Remove the snapshot's hard link early. If retention has deleted the segment, only this link holds its space.
        for (const name of segment.files.filter(isLogName)) await disk.remove(prefix + name).catch(ignoreDiskError);
      }
    });
    for (const offset of lost) suspect(offset);
    if (lost.length > 0) return "unhealed";
    return isUnreadable ? "unreadable" : await this.#log(place, image, nodes.flat());
  }

  /** Checks a local or remote segment. Resolves to undefined if the segment is empty, or its stub is damaged. */
  async #examine(place: Place, segment: BoundedSegment, prefix: string): Promise<ExaminedSegment | undefined> {
    const { disk, upload, snapshot } = this.options;
    const name = segmentFileName(segment.stem, "remote");
    const path = `${place.path}/${name}`;
    const previous = place.shared?.files.get(name);
    if (segment.bytes === 0) return undefined;
    if (segment.files.some(isLogName)) {
      const known = previous ?? await this.#copiedNode(place, name);
      const examined = await upload.examine(path, `${prefix}${segmentFileName(segment.stem, "log")}`, segment, known);
      const differs = examined.differs && previous !== undefined && !replayedStubs(place.former!).has(name);
      return { ...examined, differs };
    }
    const { value: stub } = await stubFile(disk, prefix + name).read();
    if (stub === undefined) return undefined;
    const records = stub.records ?? place.former?.files.get(name)?.records ??
      assumedRecords(segment.endOffset, snapshot.takenMs);
    return { records, differs: false, store: () => upload.stub(path, { ...stub, records }, previous) };
  }

  /** Returns the stub that a segment has in the last backup of the topic from which it was copied. */
  async #copiedNode({ topic, index }: Place, name: string): Promise<TreeNode | undefined> {
    const sourceId = this.options.snapshot.copies?.[topic.topicId];
    if (sourceId === undefined || !this.#previous?.isOwn) return undefined;
    if (!this.#sources.has(sourceId)) this.#sources.set(sourceId, this.#lastBackupOf(sourceId));
    const backup = await this.#sources.get(sourceId);
    return backup && await this.#fromPrevious(async (repository) => {
      const node = (await readLog(repository, backup, partitionPath(sourceId, index)))?.files.get(name);
      const extents = node ? [...node.extents, ...(await repository.stub(node)).extents] : [];
      // Check that the objects still exist, because lost objects are tracked only for the latest backup.
      const listed = await (this.#listed ??= repository.objects());
      return extents.every(({ key }) => listed.has(key)) ? node : undefined;
    });
  }

  async #lastBackupOf(topicId: string): Promise<Backup | undefined> {
    for (const key of [undefined, ...this.options.previous!.earlierKeys]) {
      const found = await this.#fromPrevious(async (repository, latest) => {
        const backup = key === undefined ? latest : await repository.backup(key);
        return await repository.find(backup.root, `topics/${topicId}`) && backup;
      });
      if (found) return found;
    }
  }

  async #indexes({ shared }: Place, { stem, files, sparseIndex }: BoundedSegment, prefix: string): Promise<TreeNode[]> {
    const { upload } = this.options;
    const nodes: TreeNode[] = [];
    for (const name of files.filter((name) => name.endsWith("index"))) {
      nodes.push(await upload.linkedFile(name, prefix + name, shared?.files.get(name)));
    }
    const name = segmentFileName(stem, "index");
    if (sparseIndex) {
      nodes.push(await upload.content({ name }, Uint8Array.fromBase64(sparseIndex), shared?.files.get(name)));
    }
    return nodes;
  }

  /** Stores a partition as the previous backup and the incremental backups after it have it. */
  async #asBefore(place: Place, tail: TailImage | undefined): Promise<StoredLog | undefined> {
    const { upload } = this.options;
    const { former, shared, path } = place;
    if (former === undefined && !tail?.logEndOffset) return undefined;
    const image = tail ? withTail(former?.image ?? EMPTY_IMAGE, tail) : former!.image;
    const segments = boundedSegments(image);
    const kept = segments.slice(0, segments.length - (tail?.segments.length ?? 0));
    const stems = new Set(kept.map(({ stem }) => stem));
    const nodes: TreeNode[] = [];
    for (const segment of segments.slice(kept.length)) {
      const prefix = this.#tailPrefix(place);
      const name = `${path}/${segmentFileName(segment.stem, "remote")}`;
      this.options.progress.expect(segment.bytes);
      const found = await upload.examine(name, prefix + segmentFileName(segment.stem, "log"), segment);
      nodes.push(await found.store(), ...await this.#indexes(place, segment, prefix));
    }
    for (const [name, node] of former?.files ?? []) {
      if (name === IMAGE_NAME || (tail && !stems.has(stemOfFile(name)))) continue;
      if (isStubName(name)) {
        const stub = await this.#fromPrevious((repository) => repository.stub(node));
        if (stub) nodes.push(await upload.stub(`${path}/${name}`, stub, shared?.files.get(name)));
      } else if (shared && upload.isIntact(node)) {
        nodes.push(node);
      } else {
        const content = await this.#fromPrevious((repository) => repository.content(node));
        if (content) nodes.push(await upload.content({ name }, content));
      }
    }
    return await this.#log(place, image, nodes);
  }

  async #log({ index, shared }: Place, image: LogImage, files: readonly TreeNode[]): Promise<StoredLog> {
    const { upload } = this.options;
    // The stored description of the log omits the file names and the index: the partition's stored listing has them.
    const segments = image.segments.map((segment) => ({ ...segment, files: [], sparseIndex: undefined }));
    const content = Buffer.from(
      JSON.stringify({ ...image, segments, beyondRepair: undefined, unconfirmed: undefined, unhealed: undefined }),
    );
    const nodes = [...files, await upload.content({ name: IMAGE_NAME }, content, shared?.files.get(IMAGE_NAME))];
    const tree = await upload.tree(String(index), nodes, shared?.tree);
    return { tree, image, files: new Map(nodes.map((node) => [node.name, node])) };
  }

  async #folder(treePath: string, folder: string): Promise<TreeNode> {
    const { disk, upload } = this.options;
    const nodes = await mapLimited(await disk.list(folder), SEGMENTS_AT_ONCE, async ({ name, isFolder }) => {
      if (isFolder) return await this.#folder(`${treePath}/${name}`, `${folder}/${name}`);
      const content = await disk.readFile(`${folder}/${name}`);
      const previous = content.length < MIN_SHARED_BYTES ? undefined : await this.#sharedNode(`${treePath}/${name}`);
      return await upload.content({ name }, content, previous);
    });
    return await upload.tree(basename(treePath), nodes);
  }

  /** Returns the previous backup's node at `path`, if it is in this repository, and it and its parents are intact. */
  async #sharedNode(path: string): Promise<TreeNode | undefined> {
    if (!this.#previous?.isOwn) return undefined;
    const { upload } = this.options;
    return await this.#fromPrevious(async (repository, { root }) => {
      let node: TreeNode | undefined = root;
      for (const step of path.split("/")) node = upload.isIntact(node) ? await repository.find(node, step) : undefined;
      return upload.isIntact(node) ? node : undefined;
    });
  }

  /** Like {@link #fromPrevious}, but if an object is lost, retries `read` on the older backups, newest first. */
  #fromHistory<T>(read: (repository: Repository, backup: Backup) => Promise<T>): Promise<T | undefined> {
    return this.#fromPrevious(async (repository, latest) => {
      let reading = read(repository, latest);
      for (const key of this.options.previous!.earlierKeys) {
        if (await reading.then(() => true, ignoreLost)) break;
        reading = repository.backup(key).then((backup) => read(repository, backup));
      }
      return await reading;
    });
  }

  /**
   * Reads from the previous backup. Resolves to undefined if an object is lost, or if that backup is in another
   * repository that is unavailable, which must not stop the backups into this repository.
   */
  async #fromPrevious<T>(read: (repository: Repository, backup: Backup) => Promise<T>): Promise<T | undefined> {
    const previous = this.#previous;
    try {
      return previous && await read(previous.repository, previous.backup);
    } catch (error) {
      if (isLost(error)) return undefined;
      if (!(error instanceof StoreError) || previous!.isOwn) throw error;
      ignoreLastingFailure(error);
      this.#previous = undefined;
    }
  }
}

/** Returns whether the incremental backups may have records that an upload lacks. */
function mayLackIncrements({ place: { former }, outcome }: Attempt): boolean {
  if (typeof outcome === "string") return true;
  return gapsOfLog(outcome).some(({ endOffset }) => endOffset > (former?.image.logEndOffset ?? 0));
}

/** Appends replayed segments to a log, and drops the segments that are empty or below the new log start offset. */
function withTail(base: LogImage, tail: TailImage): LogImage {
  if (tail.logEndOffset === base.logEndOffset) return { ...base, ...tail, segments: base.segments };
  const added = tail.segments.map((segment) => ({ ...segment, isReplayed: true }));
  const ends = boundedSegments(base).map(({ endOffset }) => endOffset);
  const kept = base.segments.filter(({ baseOffset }, at) => ends[at] > Math.max(baseOffset, tail.logStartOffset));
  return { ...base, ...tail, segments: [...kept, ...added] };
}

function isLogName(name: string): boolean {
  return name.endsWith(".log");
}
