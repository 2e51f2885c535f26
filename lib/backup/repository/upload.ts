/**
 * Uploads what a snapshot has that the previous backup lacks. Of a segment that has grown, that is the new bytes.
 *
 * Nothing refers to the new objects until the caller writes the backup's file, so a crash leaves only garbage.
 */

import { Buffer } from "node:buffer";
import { basename } from "node:path";
import { gzipSync } from "node:zlib";
import { mapLimited } from "../../base/async/map_limited.ts";
import type { Random } from "../../base/clock.ts";
import { DiskError, type FileHandle, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { blocksOf, type Extent, hasBlocks, lengthOf } from "../../storage/remote/extent.ts";
import { ignoreLost, isLost } from "../../storage/remote/object_store.ts";
import { RemoteReader } from "../../storage/remote/remote_reader.ts";
import { isStubName, readStub, stubFile, stubPathOf } from "../../storage/remote/stub.ts";
import { OBJECT_BYTES, ObjectWriter, PACK_BYTES } from "./object_writer.ts";
import { SharedProgress } from "./progress.ts";
import { hashOf, Repository, type TreeNode } from "./repository.ts";

/** A content up to this size is kept in its tree, which saves a restore one request. */
const INLINE_BYTES = 1024;
/** At each level. Hides the latency of a network volume. */
const FILES_AT_ONCE = 4;

/** A folder, a content, or a file that does not change. */
export type Source =
  | { readonly name: string; readonly children: readonly Source[] }
  | { readonly name: string; readonly bytes: Uint8Array }
  | SourceFile;

interface SourceFile {
  readonly name: string;
  readonly path: string;
  /** Set for the .log file of a segment, of which only so many bytes count. */
  readonly logBytes?: number;
}

export interface UploadOptions {
  readonly disk: ReadOnlyDisk;
  readonly repository: Repository;
  readonly remote: RemoteReader;
  readonly random: Random;
  /** Counts the bytes of the segments. */
  readonly progress: SharedProgress;
  /** The keys of objects that are missing or damaged. What the volume still has of them is uploaded again. */
  readonly lost: ReadonlySet<string>;
  /** What failed uploads have stored of segments, by path in the tree. A failure adds to it. */
  readonly unfinished: Map<string, Extent[]>;
}

/** One upload. */
export class Upload {
  /** The size of all segments seen so far. */
  segmentBytes = 0;
  /** The lost objects that hold tiered or restored segments, of which the volume has no copy. */
  readonly stillLost = new Set<string>();
  readonly #writer: ObjectWriter;
  readonly #begun = new Map<string, { readonly known: readonly Extent[]; readonly extents: Extent[] }>();

  constructor(private readonly options: UploadOptions) {
    this.#writer = new ObjectWriter(options.repository.store, options.random, options.progress);
  }

  /** Resolves to the root when all is durable: `previous` itself, if nothing has changed. @throws {DiskError} */
  async run(children: readonly Source[], previous: TreeNode | undefined): Promise<TreeNode> {
    const { progress, unfinished } = this.options;
    progress.expect(sizeOf({ name: "", children }));
    try {
      const root = await this.#node({ name: "", children }, "", previous);
      await this.#writer.flush();
      unfinished.clear();
      return root;
    } catch (error) {
      for (const [path, { known, extents }] of this.#begun) {
        const count = extents.findIndex((extent, at) => extent !== known[at] && !this.#writer.stored.has(extent.key));
        unfinished.set(path, count < 0 ? extents : extents.slice(0, count));
      }
      throw error;
    }
  }

  async #node(source: Source, path: string, previous: TreeNode | undefined): Promise<TreeNode> {
    const { repository } = this.options;
    // The cache may still have a lost tree or stub, but nobody has been able to verify what lies below that.
    if (previous && !this.#isIntact(previous)) previous = undefined;
    if ("bytes" in source) return await this.#store({ name: source.name }, source.bytes, previous);
    if ("path" in source) return await this.#file(source, path, previous);
    const former = previous?.isTree && await repository.tree(previous).catch(ignoreLost);
    const byName = new Map(former?.map((node) => [node.name, node]));
    const stubs = new Set(source.children.filter(isLog).map(storedName));
    const children = source.children.filter(({ name }) => !stubs.has(name)).sort((a, b) => a.name < b.name ? -1 : 1);
    const nodes = await mapLimited(
      children,
      FILES_AT_ONCE,
      (child) => this.#node(child, `${path}/${storedName(child)}`, byName.get(storedName(child))),
    );
    const isSame = nodes.length === former?.length && nodes.every((node) => node === byName.get(node.name));
    if (isSame) return previous!;
    return await this.#store({ name: source.name, isTree: true }, gzipSync(JSON.stringify(nodes)));
  }

  async #file(file: SourceFile, path: string, previous: TreeNode | undefined): Promise<TreeNode> {
    const { disk } = this.options;
    const { name, logBytes } = file;
    if (isStubName(name)) return await this.#stub(file, path, previous);
    // The files of segments are links, which keep their time. A snapshot writes the others anew.
    const stat = logBytes || name.endsWith("index") ? await disk.stat(file.path) : undefined;
    const source = stat && { size: logBytes ?? stat.size, modifiedMs: stat.modifiedMs };
    if (logBytes) return await this.#segment(path, source!, () => disk.open(file.path, "read"), previous);
    if (source && isMadeFrom(previous, source)) return previous!;
    return await this.#store(
      { name, source },
      logBytes === 0 ? new Uint8Array(0) : await disk.readFile(file.path),
      previous,
    );
  }

  async #stub(file: SourceFile, path: string, previous: TreeNode | undefined): Promise<TreeNode> {
    const { disk, repository, remote, progress, lost } = this.options;
    // The leader mends a damaged stub from the backup.
    const stub = (await stubFile(disk, file.path).read()).value ??
      await (previous ? repository.stub(previous) : readStub(disk, file.path));
    const { url, ...content } = stub;
    const source = { size: lengthOf(stub.extents), modifiedMs: stub.modifiedMs };
    if (url === repository.store.url) {
      this.segmentBytes += source.size;
      for (const { key } of stub.extents) if (lost.has(key)) this.stillLost.add(key);
      return await this.#store({ name: file.name, source }, Buffer.from(JSON.stringify(content)), previous);
    }
    progress.expect(source.size);
    return await this.#segment(
      path,
      source,
      () => Promise.resolve(remote.open(file.path, stub)),
      previous,
      stub.extents,
    );
  }

  /**
   * Uploads a segment's records, and returns the node of its stub.
   * @param foreign the segment's extents, if it is read from another repository
   */
  async #segment(
    path: string,
    { size, modifiedMs }: NonNullable<TreeNode["source"]>,
    open: () => Promise<FileHandle>,
    previous: TreeNode | undefined,
    foreign?: readonly Extent[],
  ): Promise<TreeNode> {
    const { repository, progress, lost, unfinished } = this.options;
    this.segmentBytes += size;
    const isSame = isMadeFrom(previous, { size, modifiedMs });
    const former = isSame && lost.size === 0
      ? undefined
      : previous && await repository.stub(previous).catch(ignoreLost);
    if (isSame && (lost.size === 0 || (former && this.#isIntact(former)))) {
      progress.advance(size);
      return previous!;
    }
    const file = await open();
    try {
      // A file that has lost its end must not keep all else from being backed up.
      size = Math.min(size, await file.size());
      const identity = await file.identity();
      const known = unfinished.get(path) ?? former?.extents ?? [];
      // Compaction gives another file the same name, and may even reuse the inode. A file itself only grows.
      const checked = blocksOf(known).slice(identity === previous?.source?.identity ? -1 : 0);
      const isPrefix = lengthOf(known) <= size && (await hasBlocks(file, checked).catch(ignoreLost) ?? isSame);
      const extents = await this.#extend(path, file, isPrefix ? known : [], size, foreign);
      const source = { size, modifiedMs, identity };
      const content = Buffer.from(JSON.stringify({ extents, modifiedMs }));
      return await this.#store({ name: basename(path), source }, content, former && previous);
    } finally {
      await file.close();
    }
  }

  /** Returns extents for the first `size` bytes of `file`, which begins with the `known` extents. */
  async #extend(
    path: string,
    file: FileHandle,
    known: readonly Extent[],
    size: number,
    foreign: readonly Extent[] = [],
  ): Promise<Extent[]> {
    const { progress, lost } = this.options;
    // Small extents merge like the digits of a binary counter, so frequent backups leave only a few of them.
    const kept = [...known];
    for (let rest = size - lengthOf(known); kept.length > 0 && kept.at(-1)!.length < Math.min(2 * rest, PACK_BYTES);) {
      rest += kept.pop()!.length;
    }
    const extents: Extent[] = [];
    this.#begun.set(path, { known, extents });
    for (let start = 0; start < size;) {
      const old = kept.at(extents.length);
      const original = lengthOf(foreign.slice(0, extents.length)) === start ? foreign.at(extents.length) : undefined;
      const length = (old ?? original)?.length ?? Math.min(OBJECT_BYTES, size - start);
      const fill = async (into: Uint8Array) => {
        if (await file.read(start, into) < length) throw new DiskError("io", "read", file.path);
      };
      // What the other repository has lost is missing from this backup too, but must not prevent the backup.
      const keepLost = (error: unknown) => {
        if (!isLost(error) || original?.length !== length) throw error;
        this.stillLost.add(original.key);
        return original;
      };
      extents.push(old && !lost.has(old.key) ? old : await this.#writer.write(length, fill).catch(keepLost));
      progress.advance(length);
      start += length;
    }
    return extents;
  }

  /** Returns a node with this content: `previous`, if that has it. */
  async #store(
    properties: Pick<TreeNode, "name" | "isTree" | "source">,
    content: Uint8Array,
    previous?: TreeNode,
  ): Promise<TreeNode> {
    const node: TreeNode = { ...properties, hash: hashOf(content), extents: [] };
    if (previous?.hash === node.hash) return previous;
    if (content.length <= INLINE_BYTES && !node.isTree) {
      return { ...node, inline: Buffer.from(content).toString("base64") };
    }
    for (let start = 0; start < content.length; start += OBJECT_BYTES) {
      const piece = content.subarray(start, start + OBJECT_BYTES);
      node.extents.push(await this.#writer.write(piece.length, (into) => into.set(piece)));
    }
    // A copy, because zlib returns a view of a much larger buffer.
    if (node.isTree || isStubName(node.name)) this.options.repository.remember(node, new Uint8Array(content));
    return node;
  }

  #isIntact({ extents }: Pick<TreeNode, "extents">): boolean {
    return !extents.some(({ key }) => this.options.lost.has(key));
  }
}

/** Whether this is a segment's .log file with records. */
function isLog(source: Source): boolean {
  return "path" in source && sizeOf(source) > 0;
}

function storedName(source: Source): string {
  return isLog(source) ? stubPathOf(source.name) : source.name;
}

function isMadeFrom(node: TreeNode | undefined, { size, modifiedMs }: NonNullable<TreeNode["source"]>): boolean {
  return node?.source?.size === size && node.source.modifiedMs === modifiedMs;
}

function sizeOf(source: Source): number {
  if ("children" in source) return source.children.reduce((sum, child) => sum + sizeOf(child), 0);
  return "path" in source ? source.logBytes ?? 0 : 0;
}
