/**
 * In-memory log tails. They buffer unwritten data and, as memory permits, cache recently written data, so caught-up
 * consumers never wait for the volume. Each segment that is appended to has a {@link MemoryTail}, allocated from the
 * {@link TailMemory} of its data folder.
 *
 * Invariants: unwritten data is never evicted; a segment's cached data is contiguous and extends to its end.
 */

/** Chunk sizes grow up to this, so a quiet log uses little memory and a busy one gets large writes. */
const MAX_CHUNK_BYTES = 1 << 20;
const MIN_CHUNK_BYTES = 1 << 8;
/** Chunks grow up to this however many logs there are. Smaller ones would cost more in objects than they save in bytes. */
const PAGE_BYTES = 1 << 12;
/** Adjacent chunks are copied into one write of up to this size, which costs less than a write for each. */
export const JOINED_BYTES = 256 * 1024;

class Chunk {
  owner: MemoryTail | null = null;
  /** Position of the chunk's first byte in the segment. */
  position = 0;
  /** Bytes used. */
  length = 0;
  /** Whether all used bytes are written, so that the chunk is only a cache. */
  isWritten = false;
  /** The neighbors in the tail. */
  previous: Chunk | null = null;
  next: Chunk | null = null;
  /** The neighbors in the list of written chunks. */
  older: Chunk | null = null;
  newer: Chunk | null = null;

  constructor(readonly bytes: Uint8Array) {}
}

function powerOfTwoUpTo(size: number): number {
  return 2 ** (31 - Math.clz32(size));
}

/** Rounds a size up to one that chunks are reused in: a power of two, or a quarter, half or three quarters more. */
function sizeClassOf(size: number): number {
  const step = powerOfTwoUpTo(size) / 4;
  return size > MAX_CHUNK_BYTES ? size : Math.ceil(size / step) * step;
}

/** Limits the cached and the unwritten bytes of a set of tails. */
export class TailMemory {
  /** The number of tails that have chunks. For {@link MemoryTail} only. */
  holders = 0;
  /** The bytes that are durable in the write-ahead log, but not yet in a segment file. The WAL's size limits them. */
  loggedBytes = 0;
  /** The ends of the list of written chunks. A `Set` would scan its deleted entries to find the oldest. */
  #oldest: Chunk | null = null;
  #newest: Chunk | null = null;
  /**
   * Chunks for reuse, by their size. A chunk outlives V8's young generation, so each new one costs page faults, and
   * brings the next major garbage collection nearer. They are held weakly, so that the memory of a burst is freed.
   */
  readonly #spare = new Map<number, WeakRef<Chunk>[]>();
  #cachedBytes = 0;
  #pendingBytes = 0;
  /** Resolves when the pending bytes drop below their limit; null if no caller is waiting. */
  #full: PromiseWithResolvers<void> | null = null;

  /** @param maxPendingBytes pending bytes at which {@link whenRoom} makes callers wait */
  constructor(readonly maxCachedBytes: number, readonly maxPendingBytes: number) {}

  /** The bytes that are only in memory: neither in a segment file nor durable in the write-ahead log. */
  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  get unwrittenBytes(): number {
    return this.#pendingBytes + this.loggedBytes;
  }

  /** Returns null if appends may proceed, otherwise a promise that resolves when they may. */
  whenRoom(): Promise<void> | null {
    if (this.#pendingBytes < this.maxPendingBytes) return null;
    this.#full ??= Promise.withResolvers();
    return this.#full.promise;
  }

  /** Adjusts the count of pending bytes. For {@link MemoryTail} only. */
  addPending(bytes: number): void {
    this.#pendingBytes += bytes;
    if (this.#full === null || this.#pendingBytes >= this.maxPendingBytes) return;
    this.#full.resolve();
    this.#full = null;
  }

  /** Returns a chunk for at least `needed` bytes, after a chunk of `before` bytes. For {@link MemoryTail} only. */
  allocate(needed: number, before: number): Chunk {
    // Each tail's last chunk may be almost empty. Limit its size, so that all tails waste at most the cache's size.
    const limit = Math.min(MAX_CHUNK_BYTES, Math.max(PAGE_BYTES, Math.floor(this.maxCachedBytes / this.holders)));
    const wanted = Math.max(MIN_CHUNK_BYTES, Math.min(limit, 2 * Math.max(before, needed)));
    return this.take(sizeClassOf(Math.max(needed, powerOfTwoUpTo(wanted))));
  }

  /** Returns a chunk whose bytes have any content. For {@link MemoryTail} only. */
  take(size: number): Chunk {
    return this.#spare.get(size)?.pop()?.deref() ?? new Chunk(new Uint8Array(size));
  }

  /** Takes back a chunk that nothing refers to. For {@link MemoryTail} only. */
  giveBack(chunk: Chunk): void {
    const size = chunk.bytes.length;
    if (size > MAX_CHUNK_BYTES) return;
    if (!this.#spare.has(size)) this.#spare.set(size, []);
    this.#spare.get(size)!.push(new WeakRef(chunk));
  }

  /** Makes a chunk evictable, and evicts the oldest. For {@link MemoryTail} only. */
  cache(chunk: Chunk): void {
    chunk.isWritten = true;
    this.#link(this.#newest, chunk);
    this.#link(chunk, null);
    this.#cachedBytes += chunk.bytes.byteLength;
    // A tail's chunks are written in order, so the oldest chunk is the first of its tail.
    while (this.#cachedBytes > this.maxCachedBytes) {
      const oldest = this.#oldest!;
      this.uncache(oldest);
      oldest.owner!.dropFirst();
      this.giveBack(oldest);
    }
  }

  /** Takes a chunk out of the cache, if it is there. For {@link MemoryTail} only. */
  uncache(chunk: Chunk): void {
    if (!chunk.isWritten) return;
    chunk.isWritten = false;
    this.#link(chunk.older, chunk.newer);
    chunk.older = null;
    chunk.newer = null;
    this.#cachedBytes -= chunk.bytes.byteLength;
  }

  /** Makes two chunks neighbors. Null stands for an end of the list. */
  #link(older: Chunk | null, newer: Chunk | null): void {
    if (older === null) this.#oldest = newer;
    else older.newer = newer;
    if (newer === null) this.#newest = older;
    else newer.older = older;
  }
}

export class MemoryTail {
  readonly #memory: TailMemory;
  /** The ends of the list of chunks. */
  #first: Chunk | null = null;
  #last: Chunk | null = null;
  /** That of the first chunk, cached so that an append or a commit touches only the last. */
  #firstPosition = Infinity;
  /** Segment size, including unwritten bytes. */
  #endPosition: number;
  #writtenPosition: number;
  #readablePosition: number;

  /** @param position current size of the segment's file */
  constructor(memory: TailMemory, position: number) {
    this.#memory = memory;
    this.#endPosition = position;
    this.#writtenPosition = position;
    this.#readablePosition = position;
  }

  /** Bytes written to the file. Always on a batch boundary. */
  get writtenPosition(): number {
    return this.#writtenPosition;
  }

  /** Bytes that are written to the file, or durable in the write-ahead log. Always on a batch boundary. */
  get readablePosition(): number {
    return this.#readablePosition;
  }

  /** Appends a copy of `bytes`, which stay in one chunk. */
  append(bytes: Uint8Array): void {
    const memory = this.#memory;
    const size = bytes.byteLength;
    let chunk = this.#last;
    if (chunk === null) memory.holders++;
    if (chunk === null || chunk.length + size > chunk.bytes.byteLength) {
      chunk = memory.allocate(size, chunk?.bytes.byteLength ?? 0);
      chunk.owner = this;
      chunk.position = this.#endPosition;
      chunk.length = 0;
      chunk.previous = this.#last;
      if (this.#last === null) this.#beginAt(chunk);
      else this.#last.next = chunk;
      this.#last = chunk;
    }
    memory.uncache(chunk);
    chunk.bytes.set(bytes, chunk.length);
    chunk.length += size;
    this.#endPosition += size;
    memory.addPending(size);
  }

  /** Notes that the write-ahead log has the bytes below `position`. */
  logged(position: number): void {
    const bytes = Math.max(0, position - this.#readablePosition);
    this.#readablePosition += bytes;
    this.#memory.loggedBytes += bytes;
    this.#memory.addPending(-bytes);
  }

  /** Lets `change` modify the batch at `position` in place. The batch must be in memory. */
  alter(position: number, change: (bytes: Uint8Array, start: number) => void): void {
    const chunk = this.#chunkAt(position);
    change(chunk.bytes, position - chunk.position);
  }

  /**
   * Passes the unwritten data to `write` in order, in parts that each begin with a batch. Concurrent appends are left
   * for the next call.
   * @throws any error from `write`; the remaining data stays unwritten
   */
  async writeOut(write: (position: number, bytes: Uint8Array) => Promise<void>): Promise<void> {
    const endPosition = this.#endPosition;
    const endOf = ({ position, length }: Chunk) => Math.min(position + length, endPosition);
    while (this.#writtenPosition < endPosition) {
      const from = this.#writtenPosition;
      const first = this.#chunkAt(from);
      const joined: Chunk[] = [];
      for (let { next } = first; next !== null; next = next.next) {
        if (next.position >= endPosition || endOf(next) - from > JOINED_BYTES) break;
        joined.push(next);
      }
      const to = endOf(joined.at(-1) ?? first);
      let bytes = first.bytes.subarray(from - first.position, to - first.position);
      const copy = joined.length > 0 ? this.#memory.take(JOINED_BYTES) : null;
      if (copy !== null) this.read(from, bytes = copy.bytes.subarray(0, to - from));
      await write(from, bytes);
      if (copy !== null) this.#memory.giveBack(copy);
      if (to <= this.#writtenPosition) return; // closed meanwhile
      this.#written(to);
      for (const chunk of [first, ...joined]) if (chunk.position + chunk.length <= to) this.#memory.cache(chunk);
    }
  }

  /** Whether everything from `position` on is in memory. */
  holds(position: number): boolean {
    return position >= this.#firstPosition;
  }

  /** Fills `into` with the bytes at `position`. Returns false unless the whole range is in memory. */
  read(position: number, into: Uint8Array): boolean {
    if (!this.holds(position) || position + into.byteLength > this.#endPosition) return false;
    for (let done = 0, chunk = this.#chunkAt(position); done < into.byteLength; chunk = chunk.next!) {
      const { position: start, bytes, length } = chunk;
      const from = position + done - start;
      const piece = bytes.subarray(from, Math.min(length, from + into.byteLength - done));
      into.set(piece, done);
      done += piece.byteLength;
    }
    return true;
  }

  /** Evicts the first chunk. For {@link TailMemory} only. */
  dropFirst(): void {
    const first = this.#first!;
    this.#beginAt(first.next);
    first.owner = first.next = null;
    if (this.#first !== null) this.#first.previous = null;
    else {
      this.#last = null;
      this.#memory.holders--;
    }
  }

  /** Drops all data, including unwritten data. */
  close(): void {
    // The chunks are not reused, since a write may still be reading them.
    while (this.#first !== null) {
      this.#memory.uncache(this.#first);
      this.dropFirst();
    }
    this.#written(this.#endPosition);
  }

  #written(position: number): void {
    this.logged(position);
    this.#memory.loggedBytes -= position - this.#writtenPosition;
    this.#writtenPosition = position;
  }

  #beginAt(chunk: Chunk | null): void {
    this.#first = chunk;
    this.#firstPosition = chunk?.position ?? Infinity;
  }

  #chunkAt(position: number): Chunk {
    let chunk = this.#last!;
    while (chunk.position > position) chunk = chunk.previous!;
    return chunk;
  }
}
