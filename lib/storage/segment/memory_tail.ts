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

interface Chunk {
  readonly owner: MemoryTail;
  /** Position of the chunk's first byte in the segment. */
  readonly position: number;
  readonly bytes: Uint8Array;
  /** Bytes used. */
  length: number;
}

/** Limits the cached and the unwritten bytes of a set of tails. */
export class TailMemory {
  /** Oldest first. Chunks that could not be evicted move to the back. */
  readonly #chunks = new Set<Chunk>();
  /** Full-size chunks for reuse, since a new one costs 256 page faults. Held weakly, so that a burst is not kept. */
  readonly #spare: WeakRef<Uint8Array>[] = [];
  #keptBytes = 0;
  #unwrittenBytes = 0;
  /** Resolves when the unwritten bytes drop below their limit; null if no caller is waiting. */
  #full: PromiseWithResolvers<void> | null = null;

  /**
   * @param maxKeptBytes cache size; unwritten data may exceed it if the volume is slow
   * @param maxUnwrittenBytes unwritten bytes at which {@link whenRoom} makes callers wait
   */
  constructor(readonly maxKeptBytes: number, readonly maxUnwrittenBytes: number) {}

  get unwrittenBytes(): number {
    return this.#unwrittenBytes;
  }

  /** Returns null if appends may proceed, otherwise a promise that resolves when they may. */
  whenRoom(): Promise<void> | null {
    if (this.#unwrittenBytes < this.maxUnwrittenBytes) return null;
    this.#full ??= Promise.withResolvers();
    return this.#full.promise;
  }

  /** Adjusts the count of unwritten bytes. For {@link MemoryTail} only. */
  addUnwritten(bytes: number): void {
    this.#unwrittenBytes += bytes;
    if (bytes < 0) this.#makeRoom(null);
    if (this.#full === null || this.#unwrittenBytes >= this.maxUnwrittenBytes) return;
    this.#full.resolve();
    this.#full = null;
  }

  /** Allocates a chunk of `size` bytes. For {@link MemoryTail} only. */
  take(owner: MemoryTail, position: number, size: number): Chunk {
    const bytes = size === MAX_CHUNK_BYTES ? this.#spare.pop()?.deref() ?? new Uint8Array(size) : new Uint8Array(size);
    const chunk = { owner, position, bytes, length: 0 };
    this.#chunks.add(chunk);
    this.#keptBytes += size;
    this.#makeRoom(chunk);
    return chunk;
  }

  /**
   * Releases a chunk. For {@link MemoryTail} only.
   * @param isReusable whether it can be reused, because no write of it is in flight
   */
  release(chunk: Chunk, isReusable: boolean): void {
    this.#chunks.delete(chunk);
    this.#keptBytes -= chunk.bytes.byteLength;
    const isFullSize = chunk.bytes.byteLength === MAX_CHUNK_BYTES;
    if (isReusable && isFullSize) this.#spare.push(new WeakRef(chunk.bytes));
  }

  #makeRoom(newest: Chunk | null): void {
    let stepsLeft = this.#chunks.size;
    for (const chunk of this.#chunks) {
      if (this.#keptBytes <= this.maxKeptBytes || stepsLeft-- === 0) return;
      if (chunk !== newest && chunk.owner.dropThrough(chunk)) continue;
      this.#chunks.delete(chunk);
      this.#chunks.add(chunk);
    }
  }
}

/** The in-memory tail of one segment. */
export class MemoryTail {
  readonly #memory: TailMemory;
  #chunks: Chunk[] = [];
  /** Segment size, including unwritten bytes. */
  #endPosition: number;
  #writtenPosition: number;

  /** @param position current size of the segment's file */
  constructor(memory: TailMemory, position: number) {
    this.#memory = memory;
    this.#endPosition = position;
    this.#writtenPosition = position;
  }

  /** Bytes written to the file. Always on a batch boundary. */
  get writtenPosition(): number {
    return this.#writtenPosition;
  }

  /** Appends a copy of `bytes`. */
  append(bytes: Uint8Array): void {
    const size = bytes.byteLength;
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || chunk.length + size > chunk.bytes.byteLength) {
      chunk = this.#memory.take(this, this.#endPosition, chunkSize(chunk?.bytes.byteLength ?? 0, size));
      this.#chunks.push(chunk);
    }
    chunk.bytes.set(bytes, chunk.length);
    chunk.length += size;
    this.#endPosition += size;
    this.#memory.addUnwritten(size);
  }

  /**
   * Passes the unwritten data to `write`, chunk by chunk, in order. Concurrent appends are left for the next call.
   * @throws any error from `write`; the remaining data stays unwritten
   */
  async writeOut(write: (position: number, bytes: Uint8Array) => Promise<void>): Promise<void> {
    const endPosition = this.#endPosition;
    for (
      const { position, bytes, length } of this.#chunks.filter((one) =>
        one.position + one.length > this.#writtenPosition
      )
    ) {
      const from = Math.max(position, this.#writtenPosition);
      const to = Math.min(position + length, endPosition);
      if (to <= from) continue;
      await write(from, bytes.subarray(from - position, to - position));
      if (to <= this.#writtenPosition) return; // closed meanwhile
      this.#writtenPosition = to;
      this.#memory.addUnwritten(from - to);
    }
  }

  /** Whether everything from `position` on is in memory. */
  holds(position: number): boolean {
    return this.#chunks.length > 0 && position >= this.#chunks[0].position;
  }

  /** Fills `into` with the bytes at `position`. Returns false unless the whole range is in memory. */
  read(position: number, into: Uint8Array): boolean {
    const chunks = this.#chunks;
    if (!this.holds(position) || position + into.byteLength > this.#endPosition) return false;
    let at = chunks.findLastIndex((chunk) => chunk.position <= position);
    for (let done = 0; done < into.byteLength; at++) {
      const { position: start, bytes, length } = chunks[at];
      const from = position + done - start;
      const piece = bytes.subarray(from, Math.min(length, from + into.byteLength - done));
      into.set(piece, done);
      done += piece.byteLength;
    }
    return true;
  }

  /** Evicts a chunk and all earlier ones. Returns false if they are not fully written yet. */
  dropThrough(chunk: Chunk): boolean {
    if (chunk.position + chunk.length > this.#writtenPosition) return false;
    const count = this.#chunks.indexOf(chunk) + 1;
    for (const dropped of this.#chunks.splice(0, count)) this.#memory.release(dropped, true);
    return true;
  }

  /** Drops all data, including unwritten data. */
  close(): void {
    const unwritten = this.#endPosition - this.#writtenPosition;
    this.#writtenPosition = this.#endPosition;
    for (const chunk of this.#chunks) this.#memory.release(chunk, false);
    this.#chunks = [];
    this.#memory.addUnwritten(-unwritten);
  }
}

/** Returns twice the previous chunk size, within the bounds, and at least `needed`. */
function chunkSize(before: number, needed: number): number {
  const wanted = Math.max(needed, Math.min(MAX_CHUNK_BYTES, Math.max(MIN_CHUNK_BYTES, before * 2)));
  return wanted >= MAX_CHUNK_BYTES ? wanted : 1 << (32 - Math.clz32(wanted - 1));
}
