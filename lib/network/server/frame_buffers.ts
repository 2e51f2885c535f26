/**
 * A pool of buffers for frames too large for a connection's read buffer. Buffers are reused because a newly allocated
 * megabyte costs 256 page faults.
 *
 * Invariant: the pool never holds on to more than `maxKeptBytes`, whatever clients send. Further buffers can be reused
 * only until the next garbage collection. Sizes are powers of two.
 */

import { FULL_SIZES } from "../../config/memory_plan.ts";

const SMALLEST_BYTES = 128 * 1024;
/** Larger buffers are not pooled. */
export const LARGEST_KEPT_BYTES = 16 << 20;

/** The buffer pool, shared by all connections of a process. */
export class FrameBuffers {
  readonly #free = new Map<number, Uint8Array[]>();
  readonly #surplus = new Map<number, WeakRef<Uint8Array>[]>();
  #keptBytes = 0;

  constructor(private readonly maxKeptBytes = FULL_SIZES.frameBytes) {}

  /** Bytes in the pool. */
  get keptBytes(): number {
    return this.#keptBytes;
  }

  /**
   * Returns a buffer, with arbitrary content, for a frame of declared length `claimedBytes`. The buffer fits the whole
   * frame if the pool has such a buffer. Otherwise it fits `nowBytes`, so that a declared length alone allocates
   * nothing.
   */
  take(claimedBytes: number, nowBytes: number): Uint8Array {
    return this.#spare(sizeFor(claimedBytes)) ?? this.#spareOrNew(sizeFor(Math.min(claimedBytes, nowBytes)));
  }

  /** Returns a buffer that is no longer in use to the pool. */
  give(buffer: Uint8Array): void {
    const { length } = buffer;
    // Free a buffer that is too large to pool at once, by detaching it: the budget counts it as free from now on.
    if (length > Math.min(LARGEST_KEPT_BYTES, this.maxKeptBytes)) {
      return void (buffer.buffer as ArrayBuffer).transfer(0);
    }
    if (this.#keptBytes + length > this.maxKeptBytes) return add(this.#surplus, length, new WeakRef(buffer));
    this.#keptBytes += length;
    add(this.#free, length, buffer);
  }

  #spare(size: number): Uint8Array | null {
    const spare = this.#free.get(size)?.pop();
    if (spare === undefined) return this.#surplus.get(size)?.pop()?.deref() ?? null;
    this.#keptBytes -= size;
    return spare;
  }

  #spareOrNew(size: number): Uint8Array {
    return this.#spare(size) ?? new Uint8Array(size);
  }
}

function add<T>(bySize: Map<number, T[]>, size: number, spare: T): void {
  const spares = bySize.get(size);
  if (spares === undefined) bySize.set(size, [spare]);
  else spares.push(spare);
}

/** Returns the memory that a frame of this length can take. The end of an unpooled buffer is never touched. */
export function memoryOfFrame(bytes: number): number {
  return bytes > LARGEST_KEPT_BYTES ? bytes : sizeFor(bytes);
}

function sizeFor(bytes: number): number {
  let size = SMALLEST_BYTES;
  while (size < bytes) size *= 2;
  return size;
}
