/**
 * Uploads the files, segments and trees that the previous backup lacks; `repository.ts` defines the terms. If a segment
 * has grown from 100 to 120 MiB, only the last 20 MiB are uploaded.
 *
 * Nothing refers to the new objects until the caller writes the backup's file, so a crash leaves only garbage.
 */

import { Buffer } from "node:buffer";
import { basename } from "node:path";
import { gzipSync } from "node:zlib";
import { mapLimited } from "../../base/async/map_limited.ts";
import type { Random } from "../../base/clock.ts";
import type { BoundedSegment } from "../../storage/image/log_image.ts";
import { blocksOf, type Extent, hasBlocks, lengthOf } from "../../storage/remote/extent.ts";
import { ignoreLastingFailure, ignoreLost, isLost, StoreError } from "../../storage/remote/object_store.ts";
import type { ExtentSource } from "../../storage/remote/remote_reader.ts";
import { type CheckedRecords, isStubName, type Stub } from "../../storage/remote/stub.ts";
import { isOwnFile } from "../../storage/segment/file_check.ts";
import { Fingerprint } from "../../storage/segment/fingerprint.ts";
import { checkRecords, wholeSegment } from "../../storage/segment/record_check.ts";
import { readAt } from "../../volume/disk/copy_file.ts";
import { DiskError, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { IMAGE_NAME } from "./layout.ts";
import { OBJECT_BYTES, ObjectWriter, type PackKind } from "./object_writer.ts";
import type { SharedProgress } from "./progress.ts";
import { hashOf, type Repository, type TreeNode } from "./repository.ts";

/** A content up to this size is kept in its tree, which saves a restore one request. */
const INLINE_BYTES = 1024;
/** Only extents below this size are uploaded again to merge them with new bytes; see {@link withoutSmallEnd}. */
const SMALL_EXTENT_BYTES = 256 << 10;
const COPIED_AT_ONCE = 2;
const UPLOADS_AT_ONCE = 6;

export interface UploadOptions {
  readonly disk: ReadOnlyDisk;
  readonly repository: Repository;
  /** Reads from any repository. */
  readonly extentSource: ExtentSource;
  readonly random: Random;
  /** Counts the bytes of the segments. */
  readonly progress: SharedProgress;
  /** The keys of missing or damaged objects. Their content is uploaded again if it is still on the volume. */
  readonly lost: ReadonlySet<string>;
  /** The extents that failed uploads have already stored, for reuse. By the path of the segment's stub in the tree. */
  readonly unfinished: Map<string, Extent[]>;
}

/** A segment that has been examined, but not stored yet. */
export interface ExaminedSegment {
  readonly records: CheckedRecords;
  /** Whether the previous backup has an intact segment of the same name whose bytes differ from this segment's. */
  readonly differs: boolean;
  /** Uploads what the repository lacks of the segment. Resolves to the tree node of the segment's stub. */
  store(): Promise<TreeNode>;
}

type LocalSegment = Pick<BoundedSegment, "baseOffset" | "endOffset" | "bytes" | "fingerprint">;

/**
 * Uploads the files of one backup. A parameter `previous` is the file's node in an earlier backup of the same
 * repository, whose objects are reused where possible. Methods throw `DiskError` or `StoreError`.
 */
export class Upload {
  /** The keys of the lost objects that each stub still refers to. The volume has no copy from which to replace them. */
  readonly stillLost = new Map<TreeNode, string[]>();
  readonly #writer: ObjectWriter;
  readonly #begun = new Map<string, { readonly known: readonly Extent[]; readonly extents: Extent[] }>();
  readonly #verified = new Set<Extent>();
  readonly #unavailableUrls = new Set<string>();

  constructor(private readonly options: UploadOptions) {
    const { repository: { store, objectsAtOnce }, random, progress } = options;
    this.#writer = new ObjectWriter(store, random, progress, Math.min(objectsAtOnce, UPLOADS_AT_ONCE));
  }

  /** Resolves when all that was stored is durable. */
  flush(): Promise<void> {
    return this.#writer.flush();
  }

  /** Verifies extents that are durable. Reads each extent only once. */
  async readBack(extents: readonly Extent[]): Promise<void> {
    const { extentSource, repository } = this.options;
    await mapLimited(extents.filter((extent) => !this.#verified.has(extent)), COPIED_AT_ONCE, async (extent) => {
      await extentSource(repository.store.url, extent);
      this.#verified.add(extent);
    });
  }

  /** Remembers the extents already stored for segments that did not get into a backup, for the next upload to reuse. */
  saveUnfinished(isInBackup: (path: string) => boolean = () => false): void {
    const { unfinished } = this.options;
    for (const [path, { known, extents }] of this.#begun) {
      const count = extents.findIndex((extent, at) => extent !== known[at] && !this.#writer.stored.has(extent?.key));
      unfinished.set(path, count < 0 ? extents : extents.slice(0, count));
    }
    for (const path of unfinished.keys()) if (isInBackup(path)) unfinished.delete(path);
  }

  async tree(name: string, nodes: readonly TreeNode[], previous?: TreeNode): Promise<TreeNode> {
    const sorted = nodes.toSorted((a, b) => a.name < b.name ? -1 : 1).map(inCanonicalOrder);
    return await this.content({ name, isTree: true }, gzipSync(JSON.stringify(sorted)), previous);
  }

  /** Stores a hard-linked file. A link keeps the original's mtime, so size and mtime show whether it has changed. */
  async linkedFile(name: string, path: string, previous?: TreeNode): Promise<TreeNode> {
    const { disk } = this.options;
    const { size, modifiedMs } = await disk.stat(path);
    if (this.isIntact(previous) && isMadeFrom(previous, size, modifiedMs)) return previous;
    return await this.content({ name, source: { size, modifiedMs } }, await disk.readFile(path), previous);
  }

  async content(
    properties: Omit<TreeNode, "hash" | "inline" | "extents">,
    content: Uint8Array,
    previous?: TreeNode,
  ): Promise<TreeNode> {
    const node: TreeNode = { ...properties, hash: hashOf(content), extents: [] };
    if (this.isIntact(previous) && previous.hash === node.hash) return { ...previous, ...properties };
    if (content.length <= INLINE_BYTES && !node.isTree) {
      return { ...node, inline: Buffer.from(content).toString("base64") };
    }
    for (let start = 0; start < content.length; start += OBJECT_BYTES) {
      node.extents.push(await this.#write(content.subarray(start, start + OBJECT_BYTES), "metadata"));
    }
    const isReadAgain = node.isTree || isStubName(node.name) || node.name === IMAGE_NAME;
    // A copy, because zlib returns a view of a much larger buffer.
    if (isReadAgain) this.options.repository.remember(node, new Uint8Array(content));
    return node;
  }

  /**
   * Compares a .log file with `previous`, and checks the batches that are new or changed. Uploads nothing yet.
   * @param path the path of the segment's stub in the backup
   */
  async examine(path: string, logPath: string, segment: LocalSegment, previous?: TreeNode): Promise<ExaminedSegment> {
    const { disk, repository, progress, lost, unfinished } = this.options;
    const { endOffset } = segment;
    const { modifiedMs } = await disk.stat(logPath);
    const isUnchanged = this.isIntact(previous) && isMadeFrom(previous, segment.bytes, modifiedMs) &&
      previous.records!.endOffset === endOffset;
    const former = isUnchanged && lost.size === 0
      ? undefined
      : previous && await repository.stub(previous).catch(ignoreLost);
    if (isUnchanged && (lost.size === 0 || this.isIntact(former))) {
      progress.advance(segment.bytes);
      return { records: previous.records!, differs: false, store: () => Promise.resolve(previous) };
    }
    const file = await disk.open(logPath, "read");
    try {
      // Somebody may have put another file in the segment's place. None of that may get into the backup.
      const known = { ...segment, fingerprint: Fingerprint.parse(segment.fingerprint), givenUp: [] };
      const size = await isOwnFile(file, known) ? Math.min(segment.bytes, await file.size()) : 0;
      const identity = await file.identity();
      const stored = former?.extents ?? [];
      const storedBytes = lengthOf(stored);
      // Compaction replaces a file under the same name, so in general all blocks are compared. If it is still the same
      // file, it was only appended to, and comparing the last stored block and those to be uploaded again is enough.
      const hasGrown = identity === previous?.source?.identity && size > storedBytes;
      const comparedFrom = hasGrown ? lengthOf(withoutSmallEnd(stored, size)) : 0;
      const compared = blocksOf(stored).filter(({ key, start, length }) =>
        start + length <= size && (start + length >= comparedFrom || lost.has(key))
      );
      const isEqual = await hasBlocks(file, compared);
      const isPrefix = isEqual && storedBytes <= size;
      const isFlawless = former?.records?.gaps.length === 0 && !former.records.isAssumed;
      const checked = isPrefix && hasGrown && isFlawless ? former.records : undefined;
      const rest = checked && { position: storedBytes, minOffset: checked.endOffset };
      const found = await checkRecords(file, { ...wholeSegment(segment, size), ...rest }, () => progress.advance(0));
      const maxTimestamp = Math.max(found.maxTimestamp, checked?.maxTimestamp ?? -1);
      const records = { endOffset, gaps: found.gaps, maxTimestamp };
      const begun = unfinished.get(path);
      const goesOn = begun !== undefined && lengthOf(begun) <= size && await hasBlocks(file, blocksOf(begun));
      const store = async () => {
        const extents = await this.#extend(path, logPath, goesOn ? begun : isEqual ? within(stored, size) : [], size);
        return await this.#stubNode(path, { extents, modifiedMs, records }, former && previous, identity);
      };
      return { records, differs: !isEqual && isFlawless && this.isIntact(former), store };
    } finally {
      await file.close();
    }
  }

  /** Stores a stub. If it points to another repository, the extents that can still be read are copied into this one. */
  async stub(path: string, stub: Stub, previous?: TreeNode): Promise<TreeNode> {
    const { repository, extentSource, lost, unfinished } = this.options;
    let { extents } = stub;
    let missing: Extent[] = [];
    if (stub.url === repository.store.url) {
      // Try the lost objects again, since an operator may have put them back.
      for (const extent of extents.filter(({ key }) => lost.has(key))) {
        if (!await extentSource(stub.url, extent).catch(ignoreLost)) missing.push(extent);
      }
    } else {
      const former = previous && await repository.stub(previous).catch(ignoreLost);
      const known = unfinished.get(path) ?? former?.extents ?? [];
      this.#begun.set(path, { known, extents: extents = [] });
      missing = await this.copy(stub, known, extents);
    }
    const node = await this.#stubNode(path, { ...stub, extents }, previous);
    if (missing.length > 0) this.stillLost.set(node, missing.map(({ key }) => key));
    return node;
  }

  /**
   * Copies a stub's extents into this repository, and puts the new extents into `copies`. Returns the extents that
   * could not be read, which go into `copies` unchanged.
   * @param known the extents of an earlier copy, which are reused if they are intact
   */
  async copy({ url, extents }: Stub, known: readonly Extent[], copies: Extent[]): Promise<Extent[]> {
    const { progress, lost } = this.options;
    const missing: Extent[] = [];
    progress.expect(lengthOf(extents));
    await mapLimited([...extents.entries()], COPIED_AT_ONCE, async ([at, extent]) => {
      const old = known.at(at);
      if (old?.length === extent.length && old.crcs.join() === extent.crcs.join() && !lost.has(old.key)) {
        copies[at] = old;
      } else {
        const bytes = await this.#readForeign(url, extent);
        if (bytes === undefined) missing.push(extent);
        copies[at] = bytes ? await this.#write(bytes) : extent;
      }
      progress.advance(extent.length);
    });
    return missing;
  }

  /** Returns whether `node` is defined, and none of the objects with its bytes is known to be missing or damaged. */
  isIntact<T extends Pick<TreeNode, "extents">>(node: T | undefined): node is T & { readonly isIntact?: true } {
    return node !== undefined && !node.extents.some(({ key }) => this.options.lost.has(key));
  }

  /**
   * Reads an extent from another repository, or else under the same key from this one, in case the objects were moved
   * here. Resolves to undefined if neither has it, since another repository's failure must not fail the backup.
   */
  async #readForeign(url: string, extent: Extent): Promise<Uint8Array | undefined> {
    const { extentSource, repository } = this.options;
    try {
      if (!this.#unavailableUrls.has(url)) return await extentSource(url, extent);
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      ignoreLastingFailure(error);
      if (!isLost(error)) this.#unavailableUrls.add(url);
    }
    return await extentSource(repository.store.url, extent).catch(ignoreLost);
  }

  #stubNode(path: string, stub: Omit<Stub, "url">, previous: TreeNode | undefined, identity?: string) {
    const { extents, modifiedMs, tiered, records } = stub;
    const source = { size: lengthOf(extents), modifiedMs, identity };
    const content = Buffer.from(JSON.stringify({ extents, modifiedMs, tiered }));
    return this.content({ name: basename(path), source, records }, content, previous);
  }

  /**
   * Uploads the first `size` bytes of a file, and returns their extents. `known` covers a prefix that is stored
   * already.
   */
  async #extend(path: string, logPath: string, known: readonly Extent[], size: number): Promise<Extent[]> {
    const { disk, progress, lost } = this.options;
    const kept = withoutSmallEnd(known, size);
    const extents: Extent[] = [];
    this.#begun.set(path, { known, extents });
    for (let start = 0; start < size;) {
      const old = kept.at(extents.length);
      const length = old?.length ?? Math.min(OBJECT_BYTES, size - start);
      const fill = async (into: Uint8Array) => {
        if (await readAt(disk, logPath, start, into) < length) throw new DiskError("io", "read", logPath);
      };
      extents.push(old && !lost.has(old.key) ? old : await this.#writer.write(length, fill));
      progress.advance(length);
      start += length;
    }
    return extents;
  }

  #write(bytes: Uint8Array, kind?: PackKind): Promise<Extent> {
    return this.#writer.write(bytes.length, (into) => into.set(bytes), kind);
  }
}

/**
 * Drops the small last extents of a segment that has grown to `size`, so that they are uploaded again together with the
 * new bytes. Frequent backups would otherwise leave thousands of tiny extents.
 *
 * A small extent is dropped if it is less than twice as long as all that follows it. With extents of 64, 8 and 4 KiB
 * and 4 KiB of new bytes, only the first stays, and 16 KiB are uploaded as one extent.
 */
function withoutSmallEnd(extents: readonly Extent[], size: number): Extent[] {
  const kept = [...extents];
  for (
    let rest = size - lengthOf(extents);
    kept.length > 0 && kept.at(-1)!.length < Math.min(2 * rest, SMALL_EXTENT_BYTES);
  ) {
    rest += kept.pop()!.length;
  }
  return kept;
}

/** Returns the first extents that end within `size` bytes. */
function within(extents: readonly Extent[], size: number): Extent[] {
  let end = 0;
  return extents.filter(({ length }) => (end += length) <= size);
}

function isMadeFrom({ source }: TreeNode, size: number, modifiedMs: number): boolean {
  return source?.size === size && source.modifiedMs === modifiedMs;
}

/** Fixes the order of a node's keys, so that equal trees have equal JSON and hashes, whether parsed or built. */
function inCanonicalOrder({ name, isTree, hash, inline, extents, source, records }: TreeNode): TreeNode {
  return { name, isTree, hash, inline, extents, source, records };
}
