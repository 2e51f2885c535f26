/** Reads remote segments as if they were files, through one cache of verified blocks for all logs of a worker. */

import { type Clock, type Timer, whenSettled } from "../../base/clock.ts";
import { FULL_SIZES } from "../../config/memory_plan.ts";
import { DiskError, type FileHandle } from "../../volume/disk/disk.ts";
import { type Block, blocksOf, type Extent, lengthOf } from "./extent.ts";
import type { Stub } from "./stub.ts";

/** A smaller block counts as this size towards the cache's limit, which bounds the number of blocks. */
const MIN_CACHED_BYTES = 64 << 10;
const BLOCKS_AHEAD = 8;
/** A block is dropped after this long. */
const KEPT_MS = 10_000;
/** A failure is cached too, so that consumers that retry at once do not flood the object store. */
const FAILURE_KEPT_MS = 1000;

/** Returns the verified bytes of an extent in the object store at `url`. @throws {StoreError} */
export type ExtentSource = (url: string, extent: Extent) => Promise<Uint8Array>;

interface Cached {
  readonly bytes: Promise<Uint8Array>;
  readonly weight: number;
  /** Whether the block was read ahead, and no reader has asked for it yet. */
  isAhead: boolean;
  /** Drops the block from the cache. Set once the download has succeeded or failed. */
  expiry?: Timer;
}

export class RemoteReader {
  /** The downloaded bytes and the failed downloads since this reader was created. */
  readonly counts = { bytes: 0, failures: 0 };
  /** The blocks that are downloaded or being downloaded, oldest first. */
  readonly #cache = new Map<string, Cached>();
  #cachedBytes = 0;
  #aheadBytes = 0;

  constructor(
    private readonly clock: Clock,
    private readonly source: ExtentSource,
    private readonly maxCachedBytes = FULL_SIZES.remoteCacheBytes,
  ) {}

  /** Returns a read-only handle. Closing it fails the reads in flight at once, so nothing waits for a slow store. */
  open(path: string, { url, extents }: Stub): FileHandle {
    const blocks = blocksOf(extents);
    const closed = Promise.withResolvers<void>();
    const unlessClosed = (bytes: Promise<Uint8Array>) =>
      new Promise<Uint8Array>((resolve, reject) => {
        const watcher = whenSettled(closed.promise, () => reject(new DiskError("closed", "read", path)));
        void bytes.then(resolve, reject).finally(() => watcher.cancel());
      });
    const refuse = () => Promise.reject(new DiskError("permission", "write", path));
    let previous = -Infinity;
    return {
      path,
      write: refuse,
      sync: refuse,
      truncate: refuse,
      read: async (position, into) => {
        const first = blocks.findIndex(({ start, length }) => start + length > position);
        if (first < 0) return 0;
        const end = blocks.findLastIndex(({ start }) => start < position + into.length) + 1;
        const wanted = blocks.slice(first, end).map((block) => ({ block, loading: this.#load(url, block) }));
        if (first > previous && first - previous <= BLOCKS_AHEAD) {
          for (const block of blocks.slice(end, end + BLOCKS_AHEAD)) {
            if (this.#aheadBytes < this.maxCachedBytes / 2) void this.#load(url, block, true);
          }
        }
        previous = first;
        let done = 0;
        for (const { block, loading } of wanted) {
          const bytes = (await unlessClosed(loading)).subarray(position + done - block.start).subarray(
            0,
            into.length - done,
          );
          into.set(bytes, done);
          done += bytes.length;
        }
        return done;
      },
      size: () => Promise.resolve(lengthOf(extents)),
      identity: () => Promise.resolve(`${url}/${extents[0]?.key}`),
      close: () => Promise.resolve(closed.resolve()),
    };
  }

  clear(): void {
    for (const id of this.#cache.keys()) this.#drop(id);
  }

  #load(url: string, block: Block, isAhead = false): Promise<Uint8Array> {
    const id = `${block.key} ${block.position}`;
    const known = this.#cache.get(id);
    if (known !== undefined && !isAhead) this.#noLongerAhead(known);
    if (known !== undefined) return known.bytes;
    const cached: Cached = {
      bytes: this.source(url, block),
      weight: Math.max(block.length, MIN_CACHED_BYTES),
      isAhead,
    };
    this.#cache.set(id, cached);
    this.#cachedBytes += cached.weight;
    if (isAhead) this.#aheadBytes += cached.weight;
    for (const [old, { expiry, isAhead }] of this.#cache) {
      if (this.#cachedBytes <= this.maxCachedBytes) break;
      if (expiry !== undefined && !isAhead) this.#drop(old);
    }
    const settled = (count: keyof RemoteReader["counts"], amount: number, keptMs: number) => () => {
      this.counts[count] += amount;
      if (this.#cache.get(id) === cached) cached.expiry = this.clock.schedule(keptMs, () => this.#drop(id));
    };
    cached.bytes.then(settled("bytes", block.length, KEPT_MS), settled("failures", 1, FAILURE_KEPT_MS));
    return cached.bytes;
  }

  #drop(id: string): void {
    const cached = this.#cache.get(id)!;
    cached.expiry?.cancel();
    this.#noLongerAhead(cached);
    this.#cachedBytes -= cached.weight;
    this.#cache.delete(id);
  }

  #noLongerAhead(cached: Cached): void {
    if (cached.isAhead) this.#aheadBytes -= cached.weight;
    cached.isAhead = false;
  }
}
