/** Passes the bytes of reads and writes to another thread through shared memory, so that no message has to copy them. */

import type { FileHandle } from "./disk.ts";

const BUFFER_BYTES = 1 << 20;

type Method = "read" | "write" | "writeAndSync";
/** Reads or writes `buffer` at byte `position` of a file, on the other thread. A read resolves to its count of bytes. */
type Transfer = (method: Method, position: number, buffer: Uint8Array) => Promise<unknown>;

/** Keeps as many buffers as there have been concurrent reads and writes. */
export class SharedBuffers {
  readonly #free: Uint8Array[] = [];

  /** Returns the methods with which a file reads and writes through these buffers. */
  methodsFor(transfer: Transfer): Required<Pick<FileHandle, Method>> {
    const writerOf = (lastMethod: Method) => async (position: number, bytes: Uint8Array) =>
      void await this.#inPieces(bytes.length, async (at, buffer) => {
        buffer.set(bytes.subarray(at, at + buffer.length));
        await transfer(at + buffer.length < bytes.length ? "write" : lastMethod, position + at, buffer);
        return buffer.length;
      });
    return {
      read: (position, into) =>
        this.#inPieces(into.length, async (at, buffer) => {
          const count = await transfer("read", position + at, buffer) as number;
          into.set(buffer.subarray(0, count), at);
          return count;
        }),
      write: writerOf("write"),
      writeAndSync: writerOf("writeAndSync"),
    };
  }

  /** Frees the buffers that are not in use. */
  clear(): void {
    this.#free.length = 0;
  }

  /** Moves `length` bytes through a shared buffer. Returns the sum of `move`'s counts; a short count ends the loop. */
  async #inPieces(length: number, move: (at: number, buffer: Uint8Array) => Promise<number>): Promise<number> {
    const buffer = this.#free.pop() ?? new Uint8Array(new SharedArrayBuffer(BUFFER_BYTES));
    try {
      for (let done = 0;;) {
        const count = await move(done, buffer.subarray(0, length - done));
        done += count;
        if (done === length || count < BUFFER_BYTES) return done;
      }
    } finally {
      this.#free.push(buffer);
    }
  }
}
