/**
 * Updates a standby's local copy (its *mirror*) to match a base backup, so that retention, compaction and tiering reach
 * the standby too. A file gets its final name once its content is durable. No name needs to be durable: a file that a
 * crash loses is downloaded again.
 */

import { Buffer } from "node:buffer";
import { mapLimited } from "../../base/async/map_limited.ts";
import { segmentFileName } from "../../partition_state.ts";
import { boundedSegments } from "../../storage/image/log_image.ts";
import { type Block, blocksOf, hasBlocks, lengthOf, readExtent } from "../../storage/remote/extent.ts";
import { isLost, type LostObjectError } from "../../storage/remote/object_store.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import { Fence } from "../../volume/fence.ts";
import { partitionPath, partitionsOf, readLog, readTopics } from "../repository/layout.ts";
import { fileKey, Mirror, mirroredName, mirroredPrefix } from "../repository/mirror.ts";
import { SharedProgress } from "../repository/progress.ts";
import { type Backup, Repository, REQUESTS_AT_ONCE, type TreeNode } from "../repository/repository.ts";

interface WantedSegment {
  readonly prefix: string;
  readonly name: string;
  readonly node: TreeNode;
}

/**
 * What earlier updates of this process have verified: the blocks of each growing segment, by its name in the mirror.
 */
export type KnownBlocks = Map<string, readonly Block[]>;

interface UpdateOptions {
  readonly fence: Fence;
  readonly repository: Repository;
  readonly mirror: Mirror;
  readonly known: KnownBlocks;
  /** Counts the bytes of the segments. */
  readonly progress: SharedProgress;
}

export class MirrorUpdate {
  readonly #losses: LostObjectError[] = [];
  #unusedFiles = new Set<string>();
  #unusedSegments = new Set<string>();

  constructor(private readonly options: UpdateOptions) {}

  /**
   * Downloads what the mirror lacks of a backup. Resolves to the errors for lost objects; everything else is mirrored.
   * The files of the former backup stay until {@link removeUnused}, unless the volume fills up.
   * @throws {DiskError}
   */
  async run(backup: Backup): Promise<LostObjectError[]> {
    const { fence, repository, progress } = this.options;
    repository.age();
    this.#unusedFiles = await this.#copyFiles(backup);
    const wanted = await this.#segmentsOf(backup);
    const names = (await fence.disk.list(fence.folder)).map(({ name }) => name);
    const unused = this.#unusedSegments = new Set(names.filter((name) => /\.(sealed|growing|partial)$/.test(name)));
    const missing = wanted.filter(({ name }) => !unused.delete(name));
    const versions = Map.groupBy(unused, (name) => name.split(".", 2).join("."));
    // If a tree or stub is lost, `wanted` is incomplete, and segments that seem unused may still be needed.
    const isWantedKnown = this.#losses.length === 0;
    progress.expect(missing.reduce((sum, { node }) => sum + node.source!.size, 0));
    try {
      const download = (one: WantedSegment) => this.#noting(this.#download(one, versions.get(one.prefix) ?? []));
      await mapLimited(missing, repository.objectsAtOnce, download);
    } catch (error) {
      const isFull = error instanceof DiskError && error.kind === "no-space";
      if (isFull && isWantedKnown) await this.#removeSegments([...unused].filter((name) => name.endsWith(".sealed")));
      throw error;
    }
    return this.#losses;
  }

  /** Removes the mirror's segments and files that the backup given to {@link run} does not use. @throws {DiskError} */
  async removeUnused(): Promise<void> {
    const { objects } = this.options.mirror;
    await this.#removeSegments([...this.#unusedSegments]);
    await mapLimited([...this.#unusedFiles], REQUESTS_AT_ONCE, (hash) => objects.delete(fileKey(hash)));
  }

  async #removeSegments(names: readonly string[]): Promise<void> {
    const { fence, known } = this.options;
    await fence.remove(names.map((name) => `${fence.folder}/${name}`));
    for (const name of names) known.delete(name);
  }

  /**
   * Mirrors all of a backup but its segments. Resolves to the hashes of the mirror's files that the backup does not
   * use.
   */
  async #copyFiles({ root }: Backup): Promise<Set<string>> {
    const { repository, mirror: { objects }, progress } = this.options;
    const present = new Set(await objects.list(fileKey("")));
    const used = new Set<string>();
    const copy = async (node: TreeNode) => {
      progress.advance(0);
      used.add(node.hash);
      if (node.inline === undefined && !present.has(node.hash)) {
        await objects.put(fileKey(node.hash), await repository.content(node));
      }
      return node.isTree && await repository.tree(node);
    };
    await repository.walk(root, async (node) => Boolean(await this.#noting(copy(node))));
    return present.difference(used);
  }

  /** Returns the segments to mirror: all but the tiered segments, which stay only in the object store. */
  async #segmentsOf(backup: Backup): Promise<WantedSegment[]> {
    const { repository } = this.options;
    const wanted: WantedSegment[] = [];
    await mapLimited(partitionsOf(await readTopics(repository, backup)), REQUESTS_AT_ONCE, async ({ topic, index }) => {
      const path = partitionPath(topic.topicId, index);
      const log = await this.#noting(readLog(repository, backup, path));
      for (const segment of log ? boundedSegments(log.image) : []) {
        const node = log!.files.get(segmentFileName(segment.stem, "remote"));
        const stub = node && await this.#noting(repository.stub(node));
        if (!stub || stub.tiered) continue;
        wanted.push({ node, prefix: mirroredPrefix(path, segment.stem), name: mirroredName(path, segment, stub) });
      }
    });
    return wanted;
  }

  /**
   * Downloads a segment. If the mirror has a partial file or an earlier, growing version, that file is reused, and only
   * the blocks that are missing or differ are downloaded. The earlier version keeps its name, as a hard link, unless
   * its bytes are overwritten or truncated.
   * @param versions the names of the segment's other versions in the mirror
   */
  async #download({ prefix, name, node }: WantedSegment, versions: readonly string[]): Promise<void> {
    const { fence, fence: { folder }, repository, mirror, known, progress } = this.options;
    const { extents } = await repository.stub(node);
    const blocks = blocksOf(extents);
    const partial = `${prefix}.partial`;
    const path = `${folder}/${partial}`;
    // Reuse no file if the segment has a `.sealed` version: a test restore may share that inode through a hard link.
    const growing = versions.some((one) => one.endsWith(".sealed")) ? [] : versions.filter((one) => one !== partial);
    const former = versions.includes(partial) ? undefined : growing.at(0);
    if (former !== undefined) await mirror.link(former, path);
    else if (!versions.includes(partial)) await fence.create(path);
    const verified = known.get(former ?? "") ?? [];
    const file = await fence.open(path, "write");
    try {
      const sizeBytes = await file.size();
      await mapLimited([...blocks.entries()], repository.objectsAtOnce, async ([at, block]) => {
        const { key, position, start, length } = block;
        const isVerified = verified[at]?.key === key && verified[at].position === position &&
          verified[at].start === start;
        const isThere = start + length <= sizeBytes && (isVerified || await hasBlocks(file, [block]));
        progress.advance(length);
        if (isThere) return;
        const bytes = await readExtent(repository.store, block);
        const replaced = new Uint8Array(Math.max(0, Math.min(length, sizeBytes - start)));
        await file.read(start, replaced);
        if (Buffer.compare(replaced, bytes.subarray(0, replaced.length)) !== 0) await this.#removeSegments(growing);
        await file.write(start, bytes);
      });
      if (lengthOf(extents) < sizeBytes) await this.#removeSegments(growing);
      await file.truncate(lengthOf(extents));
      await file.sync();
    } finally {
      await file.close();
    }
    await fence.move(path, `${folder}/${name}`);
    if (name.endsWith(".growing")) known.set(name, blocks);
  }

  async #noting<T>(work: Promise<T>): Promise<T | undefined> {
    try {
      return await work;
    } catch (error) {
      if (!isLost(error)) throw error;
      this.#losses.push(error);
    }
  }
}
