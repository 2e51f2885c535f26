/**
 * The responses of one connection, from the handler's result to the socket write.
 *
 *     waiting   handled or being handled, in request order; the first one is pending, or waits for room
 *     gathered  encoded into the next batch
 *     leaving   the batch that is being written
 *
 * Invariants:
 * - Responses enter a batch in request order, and none follows a fatal one.
 * - A response's resources are released exactly once: when its batch is written, or when the connection closes.
 */

import { assert } from "../../base/errors.ts";
import { Writer } from "../../protocol/writer.ts";
import type { Dispatcher, Exchange, ExchangeState } from "./dispatcher.ts";

/** While this many bytes of responses are unwritten, no other is encoded, and the connection starts no request. */
export const MAX_UNWRITTEN_BYTES = 1 << 20;
/** Chunks are concatenated up to this size, since the copy is cheaper than another write. */
const JOINED_BYTES = 64 * 1024;
/** A writer whose buffer has grown beyond this is not used again. */
const KEPT_WRITER_BYTES = 256 * 1024;
const KEPT_BATCHES = 32;

/** Replies that are written together. */
class ReplyBatch {
  readonly writer = new Writer();
  readonly releases: (() => void)[] = [];
  /** The number of replies in the buffer. */
  count = 0;
  #joined: Uint8Array | null = null;

  /** Returns the bytes to write, with small chunks concatenated. Each piece is valid until the next is requested. */
  *pieces(): Generator<Uint8Array, void, undefined> {
    const chunks = this.writer.finish();
    for (let first = 0; first < chunks.length;) {
      let bytes = chunks[first].length;
      let next = first + 1;
      while (next < chunks.length && bytes + chunks[next].length <= JOINED_BYTES) bytes += chunks[next++].length;
      yield next === first + 1 ? chunks[first] : this.#join(chunks, first, next, bytes);
      first = next;
    }
  }

  #join(chunks: readonly Uint8Array[], first: number, end: number, bytes: number): Uint8Array {
    const joined = this.#joined ??= new Uint8Array(JOINED_BYTES);
    let position = 0;
    for (let index = first; index < end; index++) {
      joined.set(chunks[index], position);
      position += chunks[index].length;
    }
    return joined.subarray(0, bytes);
  }
}

/** A pool of batches shared by all connections of a process, so that an idle connection holds none. */
export class ReplyBatches {
  readonly #free: ReplyBatch[] = [];

  take(): ReplyBatch {
    return this.#free.pop() ?? new ReplyBatch();
  }

  /** Returns a batch that is no longer in use to the pool. */
  give(batch: ReplyBatch): void {
    assert(batch.releases.length === 0, "a batch with unreleased replies is given back");
    if (this.#free.length >= KEPT_BATCHES || batch.writer.bytes.length > KEPT_WRITER_BYTES) return;
    batch.writer.reset();
    batch.count = 0;
    this.#free.push(batch);
  }
}

/** Orders and batches the responses of one connection. */
export class ReplyQueue {
  readonly #dispatcher: Dispatcher;
  readonly #batches: ReplyBatches;
  #waiting: Exchange[] = [];
  #head = 0;
  #pendingRequestBytes = 0;
  #gathered: ReplyBatch | null = null;
  #leaving: ReplyBatch | null = null;
  #ended = false;

  constructor(dispatcher: Dispatcher, batches: ReplyBatches) {
    this.#dispatcher = dispatcher;
    this.#batches = batches;
  }

  /** Number of requests whose responses are not yet written. */
  get unanswered(): number {
    return this.#waiting.length - this.#head + (this.#gathered?.count ?? 0) + (this.#leaving?.count ?? 0);
  }

  /** Bytes encoded but not yet written. */
  get unwrittenBytes(): number {
    return (this.#gathered?.writer.byteLength ?? 0) + (this.#leaving?.writer.byteLength ?? 0);
  }

  /** Total length of the requests whose responses are not encoded yet. Meaningless once the queue has ended. */
  get pendingRequestBytes(): number {
    return this.#pendingRequestBytes;
  }

  /** Whether the next response to encode waits for its handler. */
  get isPending(): boolean {
    return this.#hasWaiting && this.#waiting[this.#head].state === "pending";
  }

  /** Whether the first request will be handled again, so that no later request may start. */
  get isPostponed(): boolean {
    return this.#hasWaiting && this.#waiting[this.#head].isPostponed;
  }

  get #hasWaiting(): boolean {
    return this.#waiting.length > this.#head;
  }

  /** Whether there is something to write that is not being written. */
  get hasGathered(): boolean {
    return this.#gathered !== null;
  }

  /** Whether all responses are written. */
  get isEmpty(): boolean {
    return !this.#hasWaiting && this.#gathered === null && this.#leaving === null;
  }

  /** Whether a fatal exchange has reached the front. No further response is encoded. */
  get hasEnded(): boolean {
    return this.#ended;
  }

  /** Appends an exchange to the queue. */
  add(exchange: Exchange): void {
    if (this.#ended) dispose(exchange);
    else if (exchange.state === "pending" || this.#hasWaiting) {
      this.#waiting.push(exchange);
      this.#pendingRequestBytes += exchange.requestBytes;
    } else this.#gather(exchange);
  }

  /** Encodes the ready responses at the front, as far as there is room. */
  drain(): void {
    while (this.#hasWaiting && !this.isPending && this.unwrittenBytes < MAX_UNWRITTEN_BYTES) {
      const exchange = this.#waiting[this.#head++];
      this.#pendingRequestBytes -= exchange.requestBytes;
      this.#gather(exchange);
    }
    if (this.#head === this.#waiting.length || this.#head > 1000) {
      this.#waiting = this.#waiting.slice(this.#head);
      this.#head = 0;
    }
  }

  /** Returns the next batch to write, or null. {@link left} must have been called for the previous one. */
  take(): ReplyBatch | null {
    assert(this.#leaving === null, "a batch is being written already");
    this.#leaving = this.#gathered;
    this.#gathered = null;
    return this.#leaving;
  }

  /** Releases the batch from {@link take}, after it was written or the connection closed. */
  left(): void {
    const batch = this.#leaving;
    this.#leaving = null;
    if (batch !== null) this.#dismiss(batch);
  }

  /** Drops all responses except those being written. Pending responses are released when they complete. */
  discard(): void {
    this.#ended = true;
    const waiting = this.#waiting.slice(this.#head);
    this.#waiting = [];
    this.#head = 0;
    for (const exchange of waiting) dispose(exchange);
    if (this.#gathered !== null) this.#dismiss(this.#gathered);
    this.#gathered = null;
  }

  #gather(exchange: Exchange): void {
    if (this.#ended) return dispose(exchange);
    if (exchange.state === "ready") {
      const batch = this.#gathered ??= this.#batches.take();
      if (this.#dispatcher.write(exchange, batch.writer)) {
        batch.count++;
        if (exchange.release !== null) batch.releases.push(exchange.release);
        exchange.release = null;
        return;
      }
      if (batch.count === 0) {
        this.#gathered = null;
        this.#batches.give(batch);
      }
      if (exchange.state as ExchangeState === "pending") {
        this.#waiting.splice(this.#head, 0, exchange);
        this.#pendingRequestBytes += exchange.requestBytes;
        return;
      }
      dispose(exchange);
    } else if (exchange.state === "silent") {
      return;
    }
    this.#ended = true;
    for (let index = this.#head; index < this.#waiting.length; index++) dispose(this.#waiting[index]);
    this.#head = this.#waiting.length;
  }

  #dismiss(batch: ReplyBatch): void {
    for (const release of batch.releases) release();
    batch.releases.length = 0;
    this.#batches.give(batch);
  }
}

/** Releases the resources of a response that will not be sent. */
export function dispose(exchange: Exchange): void {
  // A handler that is still running keeps its request in memory.
  if (exchange.state !== "pending") exchange.memory?.release();
  const { release } = exchange;
  exchange.release = null;
  release?.();
}
