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
  /** Called for each chunk once it has been read. */
  release?(chunk: Uint8Array): void;
}

/** One read and one write may be in flight. Both fail when the stream closes. */
export class StreamSocket {
  readonly #unread: Uint8Array[] = [];
  #unreadBytes = 0;
  /** How much of the first chunk has been read. */
  #offset = 0;
  #isPaused = false;
  #hasEnded = false;
  #error: Error | null = null;
  #wakeReader: (() => void) | null = null;
  #failWrite: ((error: Error) => void) | null = null;

  constructor(private readonly stream: Duplex, private readonly source: Source = stream) {
    stream.on("data", (chunk: Uint8Array) => {
      this.#unread.push(chunk);
      this.#unreadBytes += chunk.length;
      if (this.#unreadBytes >= MAX_UNREAD_BYTES) {
        this.#isPaused = true;
        source.pause();
      }
      this.#wake();
    });
    stream.on("end", () => {
      this.#hasEnded = true;
      this.#wake();
    });
    stream.on("error", (error) => this.close(error));
    stream.on("close", () => this.close());
  }

  async read(into: Uint8Array): Promise<number | null> {
    const unread = this.#unread;
    while (unread.length === 0) {
      if (this.#hasEnded) return null;
      if (this.#error !== null) throw this.#error;
      if (this.#isPaused) {
        this.#isPaused = false;
        this.source.resume();
        continue;
      }
      await new Promise<void>((resolve) => this.#wakeReader = resolve);
    }
    let count = 0;
    while (unread.length > 0 && count < into.length) {
      const piece = unread[0].subarray(this.#offset, this.#offset + into.length - count);
      into.set(piece, count);
      count += piece.length;
      this.#offset += piece.length;
      if (this.#offset < unread[0].length) break;
      this.#offset = 0;
      this.source.release?.(unread[0]);
      unread.shift();
    }
    this.#unreadBytes -= count;
    return count;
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

  #wake(): void {
    this.#wakeReader?.();
    this.#wakeReader = null;
  }
}
