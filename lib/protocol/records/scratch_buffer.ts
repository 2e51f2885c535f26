/**
 * Reusable memory for bytes that are needed only while one batch is processed. Reduces garbage collection when many
 * batches are opened in a row.
 */

/** Maximum size of the reused buffer. Requests that do not fit are allocated separately. */
const BYTES = 4 * 1024 * 1024;

export class ScratchBuffer {
  #bytes = new Uint8Array(64 * 1024);
  #taken = 0;

  /** Returns `length` uninitialized bytes, valid until the next {@link clear}. */
  take(length: number): Uint8Array<ArrayBuffer> {
    const start = this.#taken;
    const end = start + length;
    if (end > BYTES) return new Uint8Array(length);
    this.#taken = end;
    if (end > this.#bytes.length) {
      // Earlier slices stay valid, because they refer to the old buffer.
      this.#bytes = new Uint8Array(Math.min(BYTES, 2 * end));
    }
    return this.#bytes.subarray(start, end);
  }

  /** Invalidates all slices returned by {@link take}. */
  clear(): void {
    this.#taken = 0;
  }
}

/** Returns `length` bytes from `scratch`, or allocates them if it is undefined. */
export function bytesFrom(scratch: ScratchBuffer | undefined, length: number): Uint8Array<ArrayBuffer> {
  return scratch === undefined ? new Uint8Array(length) : scratch.take(length);
}
