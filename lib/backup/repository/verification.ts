/** Finds out which records a backup cannot give back. */

import { mapLimited } from "../../base/async/map_limited.ts";
import { difference, intersection, type OffsetRange } from "../../base/offset_range.ts";
import { rangeIn } from "../../cluster/topics/backed_up_offsets.ts";
import type { TopicDefinition } from "../../cluster/topics/deleted_topics.ts";
import { type BoundedSegment, boundedSegments, offsetsOf } from "../../storage/image/log_image.ts";
import { concatenated, type Extent, lengthOf, matchesExtent, readExtent } from "../../storage/remote/extent.ts";
import { ignoreLost, isLost } from "../../storage/remote/object_store.ts";
import { isStubName } from "../../storage/remote/stub.ts";
import { checkRecords, wholeSegment } from "../../storage/segment/record_check.ts";
import { Inventory } from "./inventory.ts";
import {
  type Coverage,
  type Gap,
  gapInFront,
  gapsOfSegment,
  isHole,
  partitionPath,
  partitionsOf,
  readCoverage,
  readLog,
  readTopics,
} from "./layout.ts";
import type { SharedProgress } from "./progress.ts";
import { type Backup, backupKey, type Repository, REQUESTS_AT_ONCE, type TreeNode } from "./repository.ts";

/** Each holds up to two objects in memory. */
const SEGMENTS_AT_ONCE = 2;

/** An object that is missing or damaged. */
export interface Loss {
  readonly key: string;
  readonly problem: string;
  /** The files and folders that have bytes in the object. Each begins with a topic's name or `__cluster`, or is `/`. */
  readonly paths: string[];
}

export interface Verification {
  readonly url: string;
  readonly id: string;
  readonly losses: readonly Loss[];
  readonly gaps: readonly Gap[];
}

export interface VerificationScope {
  /** Whether to read every byte. Otherwise an object that the store lists counts as intact. */
  readonly readsAll: boolean;
  /** If set, only these objects are read, and the store is not listed. A standby has read the others. */
  readonly suspects?: readonly string[] | undefined;
  /** Default: all topics. */
  readonly topicId?: string | undefined;
}

/** One verification. */
export class Verifier {
  readonly #losses = new Map<string, Loss>();
  /** The objects that need not be read. */
  #trusted: Pick<ReadonlySet<string>, "has"> = new Set();
  #readsAll = false;

  constructor(private readonly repository: Repository, private readonly progress: SharedProgress) {}

  /** @throws {StoreError} if the store is unavailable */
  async run(id: string, scope: VerificationScope): Promise<Verification> {
    const gaps = await this.#noting("/", this.#backup(id, scope)) ?? [];
    return { url: this.repository.store.url, id, losses: [...this.#losses.values()], gaps };
  }

  async #backup(id: string, { readsAll, suspects, topicId }: VerificationScope): Promise<Gap[]> {
    const { repository } = this;
    const backup = await repository.backup(backupKey(id));
    this.#readsAll = readsAll;
    if (readsAll) this.#trusted = await this.#readObjects(backup, topicId);
    else this.#trusted = suspects ? { has: (key) => !suspects.includes(key) } : await repository.objects();
    const topics = (await readTopics(repository, backup)).filter((one) => one.topicId === (topicId ?? one.topicId));
    const coverage = await readCoverage(repository, backup);
    await repository.walk((await repository.find(backup.root, "cluster"))!, async (node, path) => {
      const reading = node.isTree ? repository.tree(node) : this.#file(node);
      return await this.#noting<unknown>(`__cluster${path}`, reading) !== undefined;
    });
    const holes = await mapLimited(
      partitionsOf(topics),
      readsAll ? Math.ceil(repository.objectsAtOnce / SEGMENTS_AT_ONCE) : REQUESTS_AT_ONCE,
      ({ topic, index }) => this.#partition(backup, coverage, topic, index),
    );
    const names = new Set(topics.map(({ name }) => name));
    return [...holes.flat(), ...coverage.gaps.filter((gap) => !isHole(gap) && names.has(gap.topic))];
  }

  /** Reads each object once, and returns those whose extents have the checksums from their upload. */
  async #readObjects({ root }: Backup, topicId: string | undefined): Promise<Set<string>> {
    const { repository, progress } = this;
    const tree = topicId === undefined ? root : await repository.find(root, `topics/${topicId}`).catch(ignoreLost);
    const inventory = new Inventory(repository, progress);
    if (tree) await inventory.add(tree);
    progress.expect(lengthOf(inventory.extents));
    const intact = new Set<string>();
    const objects = [...Map.groupBy(inventory.extents, ({ key }) => key)];
    await mapLimited(objects, repository.objectsAtOnce, async ([key, extents]) => {
      const bytes = await repository.store.get(key).catch(ignoreLost);
      const matches = (one: Extent) =>
        bytes && matchesExtent(one, bytes.subarray(one.position, one.position + one.length));
      if (extents.every(matches)) intact.add(key);
      progress.advance(lengthOf(extents));
    });
    return intact;
  }

  async #partition(
    backup: Backup,
    { offsets, gaps: recorded }: Coverage,
    topic: TopicDefinition,
    index: number,
  ): Promise<Gap[]> {
    const folder = `${topic.name}/${index}`;
    const named = { topic: topic.name, partition: index };
    const reading = readLog(this.repository, backup, partitionPath(topic.topicId, index));
    const log = await this.#noting(folder, reading.then((log) => log ?? null));
    // The partition was offline before its first backup.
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
      const node = log.files.get(`${segment.stem}.remote`);
      const known = gapsOfSegment(segment, node?.records);
      // A damaged object is still listed.
      const isSuspect = recorded.some((gap) =>
        gap.cause === "lost" && gap.topic === topic.name && gap.partition === index &&
        gap.endOffset === segment.endOffset
      );
      const { gaps, cause } = await this.#segment(`${folder}/${segment.stem}.log`, segment, node, isSuspect);
      return [...gapsOf(known, "damaged"), ...gapsOf(difference(gaps, known), cause)];
    });
    return joined([...gapsOf(gapInFront(log.image), "damaged"), ...found.flat()]);
  }

  async #segment(path: string, segment: BoundedSegment, node: TreeNode | undefined, isSuspect: boolean) {
    const { repository, progress } = this;
    const stub = node && await this.#noting(path, repository.stub(node));
    let cause: Gap["cause"] = stub ? "damaged" : "lost";
    // An upload checks the batches, except in version 0.1.0.
    const isUnchecked = this.#readsAll && node?.records?.isAssumed;
    if (!isSuspect && !isUnchecked && stub?.extents.every(({ key }) => this.#trusted.has(key))) {
      return { gaps: [], cause };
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
    // A download also needs the bytes behind the last batch.
    for (const extent of unread) await load(extent);
    return { gaps, cause };
  }

  async #file(node: TreeNode): Promise<void> {
    if (!node.extents.every(({ key }) => this.#trusted.has(key))) await this.repository.content(node);
  }

  /** Resolves to undefined, and notes the loss, if `reading` meets a lost object. */
  async #noting<T>(path: string, reading: Promise<T>): Promise<T | undefined> {
    try {
      return await reading;
    } catch (error) {
      if (!isLost(error)) throw error;
      const key = this.repository.keyOf(error);
      if (!this.#losses.has(key)) this.#losses.set(key, { key, problem: error.problem, paths: [] });
      const { paths } = this.#losses.get(key)!;
      if (!paths.includes(path)) paths.push(path);
    }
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
