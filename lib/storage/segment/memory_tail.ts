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
const MIN_REUSED_BYTES = 1 << 12;
/** Adjacent chunks are copied into one write of up to this size, which costs less than a write for each. */
const JOINED_BYTES = 256 * 1024;

interface Chunk {
  readonly owner: MemoryTail;
  /** Position of the chunk's first byte in the segment. */
  readonly position: number;
  readonly bytes: Uint8Array;
  /** Bytes used. */
  length: number;
  /** Whether all used bytes are written, so that the chunk is only a cache. */
  isWritten: boolean;
  /** The neighbors in the list of written chunks. */
  older: Chunk | null;
  newer: Chunk | null;
}

function powerOfTwoUpTo(size: number): number {
  return 2 ** (31 - Math.clz32(size));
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
   * Buffers for reuse, by their size, which is a power of two. A new buffer costs page faults, and later a major
   * garbage collection. Held weakly, so that the memory of a burst is freed.
   */
  readonly #spare = new Map<number, WeakRef<Uint8Array>[]>();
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

  /** Returns memory for at least `needed` bytes, after a chunk of `before` bytes. For {@link MemoryTail} only. */
  allocate(needed: number, before: number): Uint8Array {
    // Each tail's last chunk may be almost empty. Limit its size, so that all tails waste at most the cache's size.
    const limit = Math.min(MAX_CHUNK_BYTES, Math.floor(this.maxCachedBytes / this.holders));
    const wanted = Math.max(MIN_CHUNK_BYTES, Math.min(limit, 2 * Math.max(before, needed)));
    return this.take(Math.max(needed, powerOfTwoUpTo(wanted)));
  }

  /** Returns a buffer with any content. For {@link MemoryTail} only. */
  take(size: number): Uint8Array {
    return this.#spare.get(size)?.pop()?.deref() ?? new Uint8Array(size);
  }

  /** Takes back a buffer that nothing refers to. For {@link MemoryTail} only. */
  giveBack(bytes: Uint8Array): void {
    const size = bytes.length;
    if (size < MIN_REUSED_BYTES || size > MAX_CHUNK_BYTES || size !== powerOfTwoUpTo(size)) return;
    if (!this.#spare.has(size)) this.#spare.set(size, []);
    this.#spare.get(size)!.push(new WeakRef(bytes));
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
      oldest.owner.dropFirst();
      this.giveBack(oldest.bytes);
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
  #chunks: Chunk[] = [];
  /** The last chunk and the first chunk's position, cached so that an append or a commit touches no other chunk. */
  #last: Chunk | null = null;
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
      const allocated = memory.allocate(size, chunk?.bytes.byteLength ?? 0);
      const position = this.#endPosition;
      chunk = { owner: this, position, bytes: allocated, length: 0, isWritten: false, older: null, newer: null };
      this.#chunks.push(chunk);
      this.#chunksChanged();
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
    const chunk = this.#chunks[this.#chunkIndexAt(position)];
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
      const [first, ...later] = this.#chunks.slice(this.#chunkIndexAt(from));
      const joined = later.filter((chunk) => chunk.position < endPosition && endOf(chunk) - from <= JOINED_BYTES);
      const to = endOf(joined.at(-1) ?? first);
      let bytes = first.bytes.subarray(from - first.position, to - first.position);
      const copy = joined.length > 0 ? this.#memory.take(JOINED_BYTES) : null;
      if (copy !== null) this.read(from, bytes = copy.subarray(0, to - from));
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
    const chunks = this.#chunks;
    if (!this.holds(position) || position + into.byteLength > this.#endPosition) return false;
    let at = this.#chunkIndexAt(position);
    for (let done = 0; done < into.byteLength; at++) {
      const { position: start, bytes, length } = chunks[at];
      const from = position + done - start;
      const piece = bytes.subarray(from, Math.min(length, from + into.byteLength - done));
      into.set(piece, done);
      done += piece.byteLength;
    }
    return true;
  }

  /** Evicts the first chunk. For {@link TailMemory} only. */
  dropFirst(): void {
    this.#chunks.shift();
    this.#chunksChanged();
    if (this.#chunks.length === 0) this.#memory.holders--;
  }

  /** Drops all data, including unwritten data. */
  close(): void {
    if (this.#chunks.length > 0) this.#memory.holders--;
    for (const chunk of this.#chunks) this.#memory.uncache(chunk);
    this.#chunks = [];
    this.#chunksChanged();
    this.#written(this.#endPosition);
  }

  #written(position: number): void {
    this.logged(position);
    this.#memory.loggedBytes -= position - this.#writtenPosition;
    this.#writtenPosition = position;
  }

  #chunksChanged(): void {
    this.#last = this.#chunks.at(-1) ?? null;
    this.#firstPosition = this.#chunks[0]?.position ?? Infinity;
  }

  #chunkIndexAt(position: number): number {
    let at = this.#chunks.length - 1;
    while (this.#chunks[at].position > position) at--;
    return at;
  }
}
