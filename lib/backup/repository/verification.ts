/** Finds out which records and files of a base backup cannot be restored. */

import { mapLimited } from "../../base/async/map_limited.ts";
import { difference, intersection, type OffsetRange } from "../../base/offset_range.ts";
import { rangeIn } from "../../cluster/topics/backed_up_offsets.ts";
import type { TopicDefinition } from "../../cluster/topics/deleted_topics.ts";
import { segmentFileName } from "../../partition_state.ts";
import { type BoundedSegment, boundedSegments, offsetsOf } from "../../storage/image/log_image.ts";
import { concatenated, type Extent, lengthOf, matchesExtent, readExtent } from "../../storage/remote/extent.ts";
import { type Evidence, ignoreLost, isLost, PROBE } from "../../storage/remote/object_store.ts";
import { isStubName } from "../../storage/remote/stub.ts";
import { checkRecords, wholeSegment } from "../../storage/segment/record_check.ts";
import { CLUSTER_FOLDER } from "../../volume/layout.ts";
import { Inventory } from "./inventory.ts";
import {
  type Coverage,
  type Gap,
  gapInFront,
  gapsOfSegment,
  partitionPath,
  partitionsOf,
  readCoverage,
  readLog,
  readTopics,
} from "./layout.ts";
import type { SharedProgress } from "./progress.ts";
import { type Backup, backupKey, type Repository, REQUESTS_AT_ONCE, type TreeNode } from "./repository.ts";

/** How many segments of a partition are verified at a time. Each holds up to two objects in memory. */
const SEGMENTS_AT_ONCE = 2;

/** An object that is missing or damaged. */
export interface Loss {
  readonly key: string;
  readonly problem: Evidence;
  /**
   * The files and folders that cannot be read without the object. Each begins with a topic's name or `__cluster`, or is
   * `/`.
   */
  readonly paths: string[];
}

export interface Verification {
  readonly id: string;
  readonly losses: readonly Loss[];
  /**
   * The offsets that are damaged or lost. Partitions that only lack their newest records are not listed; see `isHole`.
   */
  readonly gaps: readonly Gap[];
  /** The bytes of records that were not read, and are assumed intact because the object store lists their objects. */
  readonly unreadBytes: number;
}

export interface VerificationScope {
  /** How many bytes of objects to read. Beyond that, an object that the object store lists counts as intact. */
  readonly readBytes: number;
  /**
   * Set for a restore. An additional read budget for the segments that the restored cluster would download: neither
   * tiered nor mirrored. Those that have a fallback are read whatever the budget; see {@link Holdings}.
   */
  readonly readDownloadBytes?: number | undefined;
  /** The keys of objects that are read in any case, since somebody has found them damaged. */
  readonly suspects?: readonly string[] | undefined;
  /**
   * Whether to limit the check of a standby's local segments that replace lost objects. If so, they are read only
   * within `readDownloadBytes`, and the rest is assumed intact.
   */
  readonly trustsMirror?: boolean | undefined;
  /** The only topic to verify. Default: all topics. */
  readonly topicId?: string | undefined;
}

/** What the object store holds, apart from the backup that is verified. */
export interface Holdings {
  /** The keys of the data objects. */
  readonly listed: ReadonlySet<string>;
  /** The keys of those in an archive storage class. */
  readonly archived: ReadonlySet<string>;
  /**
   * Returns whether an earlier base backup and its incremental backups could stand in for an object. Only a restore
   * that has not begun can use them, so it must read such an object first.
   */
  hasFallback(key: string): Promise<boolean>;
}

/** Verifies one base backup. An instance accumulates its findings, so it serves only one run. */
export class Verifier {
  readonly #losses = new Map<string, Loss>();
  readonly #unread = new Set<string>();
  #unreadBytes = 0;
  #downloadedBytes = 0;

  constructor(
    private readonly repository: Repository,
    private readonly holdings: Holdings,
    private readonly scope: VerificationScope,
    private readonly progress: SharedProgress,
  ) {}

  /** @throws {StoreError} for any failure that is no evidence of damage */
  async run(id: string): Promise<Verification> {
    const gaps = await this.#noting("/", this.#backup(id)) ?? [];
    return { id, losses: [...this.#losses.values()], gaps, unreadBytes: this.#unreadBytes };
  }

  async #backup(id: string): Promise<Gap[]> {
    const { repository, scope: { readBytes, readDownloadBytes, topicId } } = this;
    const backup = await repository.backup(backupKey(id));
    const topics = (await readTopics(repository, backup)).filter((one) => one.topicId === (topicId ?? one.topicId));
    const coverage = await readCoverage(repository, backup);
    const cluster = (await repository.find(backup.root, "cluster"))!;
    const topic = topicId && await repository.find(backup.root, `topics/${topicId}`).catch(ignoreLost);
    await this.#checkObjects(topicId === undefined ? [backup.root] : [cluster, ...topic ? [topic] : []]);
    await repository.walk(cluster, async (node, path) => {
      const reading = node.isTree ? repository.tree(node) : this.#file(node, readDownloadBytes !== undefined);
      return await this.#noting<unknown>(`${CLUSTER_FOLDER}${path}`, reading) !== undefined;
    });
    const holes = await mapLimited(
      partitionsOf(topics),
      readBytes === Infinity || readDownloadBytes
        ? Math.ceil(repository.objectsAtOnce / SEGMENTS_AT_ONCE)
        : REQUESTS_AT_ONCE,
      ({ topic, index }) => this.#partition(backup, coverage, topic, index),
    );
    return holes.flat();
  }

  /**
   * Records the objects that are not listed and, within `readBytes`, those with wrong checksums. Reads each only once.
   */
  async #checkObjects(trees: readonly TreeNode[]): Promise<void> {
    const { repository, progress, scope, holdings: { listed, archived } } = this;
    const inventory = new Inventory(repository, progress);
    for (const tree of trees) await inventory.add(tree);
    const suspects = new Set(scope.suspects);
    const wanted: [string, Extent[]][] = [];
    let leftBytes = scope.readBytes;
    for (const [key, extents] of Map.groupBy(inventory.extents, ({ key }) => key)) {
      // A sample leaves archived objects out, because a standby may have its own copy.
      const isSampled = leftBytes === Infinity || (leftBytes > 0 && !archived.has(key));
      if (!listed.has(key)) this.#lose(key, "missing");
      else if (!isSampled && !suspects.has(key)) this.#unread.add(key);
      else wanted.push([key, extents]);
      leftBytes -= Math.max(...extents.map(({ position, length }) => position + length));
    }
    progress.expect(lengthOf(wanted.flatMap(([, extents]) => extents)));
    await mapLimited(wanted, repository.objectsAtOnce, async ([key, extents]) => {
      const bytes = await repository.store.get(key).catch(ignoreLost);
      const matches = (one: Extent) =>
        bytes && matchesExtent(one, bytes.subarray(one.position, one.position + one.length));
      if (!extents.every(matches)) this.#lose(key, "damaged");
      progress.advance(lengthOf(extents));
    });
  }

  async #partition(
    backup: Backup,
    { offsets, gaps: recorded }: Coverage,
    topic: TopicDefinition,
    index: number,
  ): Promise<Gap[]> {
    const folder = `${topic.name}/${index}`;
    const named = { topic: topic.name, partition: index };
    const partition = partitionPath(topic.topicId, index);
    const reading = readLog(this.repository, backup, partition);
    const log = await this.#noting(folder, reading.then((log) => log ?? null));
    // Nothing to verify: the partition was offline, and no earlier backup had a copy of it.
    if (log === null) return [];
    if (log === undefined) {
      const range = rangeIn(offsets, topic.topicId, index) ?? { firstOffset: 0, endOffset: null };
      return range.firstOffset === range.endOffset ? [] : [{ ...named, ...range, cause: "lost" }];
    }
    const gapsOf = (ranges: readonly OffsetRange[], cause: Gap["cause"]) =>
      intersection(ranges, offsetsOf(log.image)).map((range) => ({ ...named, ...range, cause }));
    for (const [name, node] of log.files) {
      if (!isStubName(name)) await this.#noting(`${folder}/${name}`, this.#file(node));
    }
    const found = await mapLimited(boundedSegments(log.image), SEGMENTS_AT_ONCE, async (segment) => {
      const node = log.files.get(segmentFileName(segment.stem, "remote"));
      const known = gapsOfSegment(segment, node?.records);
      // Read a segment that the backup itself records as lost: a damaged object looks fine in a listing.
      const isSuspect = recorded.some((gap) =>
        gap.cause === "lost" && gap.topic === topic.name && gap.partition === index &&
        gap.endOffset === segment.endOffset
      );
      const place = { path: `${folder}/${segmentFileName(segment.stem, "log")}`, partition };
      const { gaps, cause } = await this.#segment(place, segment, node, isSuspect);
      return [...gapsOf(known, "damaged"), ...gapsOf(difference(gaps, known), cause)];
    });
    return joined([...gapsOf(gapInFront(log.image), "damaged"), ...found.flat()]);
  }

  async #segment(
    { path, partition }: { path: string; partition: string },
    segment: BoundedSegment,
    node: TreeNode | undefined,
    isSuspect: boolean,
  ) {
    const { repository, progress, scope } = this;
    const stub = node && await this.#noting(path, repository.stub(node));
    let cause: Gap["cause"] = stub ? "damaged" : "lost";
    const lost = stub?.extents.filter(({ key }) => this.#losses.has(key)) ?? [];
    const isRead = (lost.length > 0 || isSuspect) && (!scope.trustsMirror || this.#mayDownload(segment.bytes));
    if (stub && await repository.mirror?.hasSegment(partition, segment, stub, isRead)) return { gaps: [], cause };
    // Version 0.1.0 uploaded segments without checking their batches, so a full verification checks them now.
    const isUnchecked = scope.readBytes === Infinity && node?.records?.isAssumed;
    if (stub && lost.length === 0 && !isSuspect && !isUnchecked) {
      const unread = stub.extents.filter(({ key }) => this.#unread.has(key));
      if (await this.#areIntact(path, await this.#toRead(unread, stub.tiered !== undefined))) {
        return { gaps: [], cause };
      }
    }
    if (stub?.extents.every(({ key }) => this.#losses.get(key)?.problem === "missing")) {
      for (const { key } of lost) this.#lose(key, "missing", path);
      return { gaps: [{ firstOffset: segment.baseOffset, endOffset: segment.endOffset }], cause: "lost" as const };
    }
    const unread = new Set(stub?.extents);
    const load = async (extent: Extent) => {
      unread.delete(extent);
      progress.advance(0);
      const bytes = await this.#noting(path, readExtent(repository.store, extent));
      if (bytes === undefined) cause = "lost";
      return bytes ?? new Uint8Array(extent.length);
    };
    const extents = [...unread];
    const { gaps } = await checkRecords(concatenated(extents, load), wholeSegment(segment, lengthOf(extents)));
    // Read the extents that the check skipped, such as any after the last batch, because a download needs them too.
    for (const extent of unread) await load(extent);
    return { gaps, cause };
  }

  /** Selects which of a segment's unread extents to read. Counts the others, and makes sure that none is archived. */
  async #toRead(unread: readonly Extent[], isTiered: boolean): Promise<readonly Extent[]> {
    const { repository, holdings, scope: { readBytes, readDownloadBytes } } = this;
    const isRestore = readDownloadBytes !== undefined;
    const isDownloaded = isRestore && !isTiered;
    if (isDownloaded && this.#mayDownload(lengthOf(unread))) return unread;
    const read: Extent[] = [];
    for (const extent of unread) {
      if (isDownloaded && await holdings.hasFallback(extent.key)) {
        read.push(extent);
        continue;
      }
      this.#unreadBytes += extent.length;
      // A restore leaves tiered records where they are, so it need not wait until they are thawed.
      const isNeeded = isRestore ? isDownloaded : readBytes > 0;
      if (isNeeded && holdings.archived.has(extent.key)) {
        await repository.store.get(extent.key, PROBE).catch(ignoreLost);
      }
    }
    return read;
  }

  #mayDownload(bytes: number): boolean {
    if (this.#downloadedBytes + bytes > (this.scope.readDownloadBytes ?? 0)) return false;
    this.#downloadedBytes += bytes;
    return true;
  }

  async #areIntact(path: string, extents: readonly Extent[]): Promise<boolean> {
    this.progress.expect(lengthOf(extents));
    for (const extent of extents) {
      this.progress.advance(extent.length);
      if (!await this.#noting(path, readExtent(this.repository.store, extent))) return false;
    }
    return true;
  }

  /** @param isNeeded whether to read the file even if nothing suggests that it cannot be read */
  async #file(node: TreeNode, isNeeded = false): Promise<void> {
    const isDoubted = ({ key }: Extent) =>
      this.#losses.has(key) || (this.#unread.has(key) && (isNeeded || this.holdings.archived.has(key)));
    if (node.extents.some(isDoubted)) await this.repository.content(node);
  }

  /** Resolves to undefined, and notes the loss, if `reading` meets a lost object. */
  async #noting<T>(path: string, reading: Promise<T>): Promise<T | undefined> {
    try {
      return await reading;
    } catch (error) {
      if (!isLost(error)) throw error;
      this.#lose(this.repository.keyOf(error), error.problem, path);
    }
  }

  #lose(key: string, problem: Evidence, path?: string): void {
    if (!this.#losses.has(key)) this.#losses.set(key, { key, problem, paths: [] });
    const { paths } = this.#losses.get(key)!;
    if (path !== undefined && !paths.includes(path)) paths.push(path);
  }
}

/** Joins the adjacent gaps of a partition that have the same cause. */
function joined(gaps: readonly Gap[]): Gap[] {
  const result: Gap[] = [];
  for (const gap of gaps.toSorted((a, b) => a.firstOffset - b.firstOffset)) {
    const last = result.at(-1);
    if (last?.cause === gap.cause && last.endOffset === gap.firstOffset) last.endOffset = gap.endOffset;
    else result.push(gap);
  }
  return result;
}
