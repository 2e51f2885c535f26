/** Gives a Node.js stream the interface of a Deno socket. */

import type { Duplex } from "node:stream";

/** The stream is paused while this much is unread. */
const MAX_UNREAD_BYTES = 256 * 1024;
/** Limits the encrypted copy that waits for a slow client. */
const MAX_WRITE_BYTES = 256 * 1024;

/** Where a stream's data comes from. */
export interface Source {
  pause(): void;
  resume(): void;
}

/** One read and one write may be in flight. Both fail when the stream closes. */
export class StreamSocket {
  readonly #unread: Uint8Array[] = [];
  #unreadBytes = 0;
  /** The buffer of the read that is waiting, and how much it has received. */
  #into: Uint8Array | null = null;
  #received = 0;
  #isPaused = false;
  #hasEnded = false;
  #error: Error | null = null;
  #wakeReader: (() => void) | null = null;
  #failWrite: ((error: Error) => void) | null = null;

  constructor(private readonly stream: Duplex, private readonly source: Source = stream) {
    stream.on("data", (chunk: Uint8Array) => this.receive(chunk));
    stream.on("end", () => {
      this.#hasEnded = true;
      this.#wake();
    });
    stream.on("error", (error) => this.close(error));
    stream.on("close", () => this.close());
  }

  /** Copies data from the stream, if possible straight to the reader, so the caller may reuse `chunk`. */
  receive(chunk: Uint8Array): void {
    const rest = this.#deliver(chunk);
    this.#wake();
    if (rest.length === 0) return;
    this.#unread.push(new Uint8Array(rest));
    this.#unreadBytes += rest.length;
    if (this.#unreadBytes < MAX_UNREAD_BYTES) return;
    this.#isPaused = true;
    this.source.pause();
  }

  async read(into: Uint8Array): Promise<number | null> {
    this.#into = into;
    this.#received = 0;
    try {
      this.#deliverUnread();
      while (this.#received === 0) {
        if (this.#hasEnded) return null;
        if (this.#error !== null) throw this.#error;
        if (this.#isPaused) {
          this.#isPaused = false;
          this.source.resume();
        } else await new Promise<void>((resolve) => this.#wakeReader = resolve);
      }
      return this.#received;
    } finally {
      this.#into = null;
    }
  }

  write(bytes: Uint8Array): Promise<number> {
    const piece = bytes.subarray(0, MAX_WRITE_BYTES);
    return new Promise((resolve, reject) => {
      if (this.#error !== null) return reject(this.#error);
      this.#failWrite = reject;
      this.stream.write(piece, (error) => error ? reject(error) : resolve(piece.length));
    });
  }

  close(error?: Error): void {
    if (this.#error !== null) return;
    this.#error = error ?? new Error("the connection is closed");
    this.stream.destroy();
    this.#failWrite?.(this.#error);
    this.#wake();
  }

  /** Copies what fits into the buffer of the current read, and returns the rest. */
  #deliver(chunk: Uint8Array): Uint8Array {
    if (this.#into === null) return chunk;
    const piece = chunk.subarray(0, this.#into.length - this.#received);
    this.#into.set(piece, this.#received);
    this.#received += piece.length;
    return chunk.subarray(piece.length);
  }

  #deliverUnread(): void {
    const unread = this.#unread;
    while (unread.length > 0 && (unread[0] = this.#deliver(unread[0])).length === 0) {
      // Free the buffer now, which is much cheaper than leaving it to the garbage collector.
      (unread.shift()!.buffer as ArrayBuffer).transfer(0);
    }
    this.#unreadBytes -= this.#received;
  }

  #wake(): void {
    this.#wakeReader?.();
    this.#wakeReader = null;
  }
}
