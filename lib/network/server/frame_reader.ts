/**
 * Splits a connection's byte stream into frames: an int32 length, then that many bytes. Does no I/O. The caller reads
 * into {@link FrameReader.room} and then calls {@link FrameReader.received}.
 *
 * Small frames share one reused buffer, many per read. A larger frame is read directly into its own buffer, which grows
 * as bytes arrive. A declared length is allocated up front only up to the largest frame this connection has completed.
 *
 * Invariants:
 * - A length is checked, and reserved in full, before memory is allocated for it. So a frame that has begun can end.
 * - A frame from `next` is unchanged until `done`, whatever is received in between.
 * - At most one large frame is in memory, and one small buffer besides that of the frame in use.
 */

import { assert } from "../../base/errors.ts";
import { type FrameBuffers, LARGEST_KEPT_BYTES, memoryOfFrame } from "./frame_buffers.ts";

const LENGTH_BYTES = 4;
const FIRST_BUFFER_BYTES = 8 * 1024;
/** Maximum size of a connection's own buffer, and so of a small frame including its length prefix. */
export const SMALL_BUFFER_BYTES = 64 * 1024;
/** The read buffer size with TLS. The TLS layer has its own buffers, so a larger size would save no system call. */
export const SMALL_TLS_BUFFER_BYTES = 16 * 1024;

/** A frame that is being received into its own buffer. */
interface LargeFrame {
  buffer: Uint8Array;
  /** Length of the frame. */
  readonly length: number;
  /** Bytes received so far. */
  received: number;
}

/** What a reader asks before it takes memory. */
export interface FrameAdmission {
  /** Returns whether a frame of this length is allowed at all. */
  admits(length: number): boolean;
  /** Returns whether the small buffer may grow by `bytes`. */
  mayGrow(bytes: number): boolean;
  /** Returns whether a large frame can be received now. It then holds `bytes` until `release`. */
  reserve(bytes: number): boolean;
  release(): void;
}

const UNLIMITED: FrameAdmission = { admits: () => true, mayGrow: () => true, reserve: () => true, release() {} };

/** The frame parser of one connection. */
export class FrameReader {
  readonly #maxFrameBytes: number;
  readonly #buffers: FrameBuffers;
  /** The small buffer; `[start, end)` is received but not yet consumed. */
  #small = new Uint8Array(FIRST_BUFFER_BYTES);
  #start = 0;
  #end = 0;
  #large: LargeFrame | null = null;
  /** The buffer that holds the frame in use. */
  #inUse: "small" | "detached" | Uint8Array | null = null;
  #offered = 0;
  #refusedLength: number | null = null;
  /** Size of the largest complete frame so far. */
  #provenBytes = 0;

  /** `maxFrameBytes` is the maximum frame length, excluding the length prefix. */
  constructor(
    maxFrameBytes: number,
    buffers: FrameBuffers,
    private readonly admission = UNLIMITED,
    private maxSmallBytes = SMALL_BUFFER_BYTES,
  ) {
    this.#maxFrameBytes = maxFrameBytes;
    this.#buffers = buffers;
  }

  /** The invalid frame length that the client sent, if any. No frame follows it. */
  get refusedLength(): number | null {
    return this.#refusedLength;
  }

  /** Whether a large frame has begun, and has not arrived completely. */
  get isReceiving(): boolean {
    return this.#large !== null && this.#large.received < this.#large.length;
  }

  /** Bytes of memory held for this connection. */
  get heldBytes(): number {
    const inUse = this.#inUse instanceof Uint8Array ? this.#inUse.length : 0;
    return this.#small.length + (this.#large?.buffer.length ?? 0) + inUse;
  }

  /** Returns the buffer for the next read; null if frames must be consumed first, memory is short, or no more are accepted. */
  room(): Uint8Array | null {
    if (this.#refusedLength !== null) return null;
    if (this.#large === null && !(this.#inUse instanceof Uint8Array) && !this.#beginLarge()) return null;
    const room = this.#large === null ? this.#smallRoom() : this.#largeRoom(this.#large);
    this.#offered = room === null ? 0 : room.length;
    return room;
  }

  /** Records that `bytes` bytes were read into the buffer from {@link room}. */
  received(bytes: number): void {
    assert(bytes <= this.#offered, `${bytes} bytes received where ${this.#offered} had room`);
    if (this.#large !== null) {
      this.#large.received += bytes;
      return;
    }
    this.#end += bytes;
    // A read that filled the buffer suggests more data. A larger buffer needs fewer reads.
    if (bytes === this.#offered) this.#growSmall();
  }

  /**
   * Returns the next complete frame without its length prefix, or null. Call {@link done} before getting another. A
   * read may be in flight: this never moves the buffer from {@link room}.
   */
  next(): Uint8Array | null {
    assert(this.#inUse === null, "the previous frame is still in use");
    const large = this.#large;
    if (large !== null) {
      if (large.received < large.length) return null;
      this.#large = null;
      this.#inUse = large.buffer;
      this.#provenBytes = Math.min(Math.max(this.#provenBytes, large.length), LARGEST_KEPT_BYTES);
      return large.buffer.subarray(0, large.length);
    }
    const start = this.#start;
    const available = this.#end - start;
    if (available < LENGTH_BYTES || this.#refusedLength !== null) return null;
    const length = this.#claimedLength();
    if (length < 0 || length > this.#maxFrameBytes || !this.admission.admits(length)) {
      this.#refusedLength = length;
      return null;
    }
    if (available < LENGTH_BYTES + length) return null;
    this.#start = start + LENGTH_BYTES + length;
    this.#inUse = "small";
    return this.#small.subarray(start + LENGTH_BYTES, this.#start);
  }

  /** Releases the frame from {@link next}. */
  done(): void {
    if (this.#inUse instanceof Uint8Array) this.#free(this.#inUse);
    this.#inUse = null;
  }

  /** Returns pooled memory and closes the reader. No read may be in flight. A frame in use stays valid until `done`. */
  dispose(): void {
    if (this.#large !== null) this.#free(this.#large.buffer);
    else if (!(this.#inUse instanceof Uint8Array)) this.admission.release();
    this.#large = null;
    this.#refusedLength ??= 0;
  }

  #smallRoom(): Uint8Array | null {
    if (this.#inUse !== "small" && this.#start === this.#end) this.#start = this.#end = 0;
    const tail = this.#small.length - this.#end;
    if (this.#inUse === "small") {
      // The frame in use must not move, so the following bytes go to a new buffer.
      if (tail === 0) this.#moveSmall(this.#small.length);
    } else if (tail < this.#small.length / 2) {
      if (this.#start > 0) {
        this.#small.copyWithin(0, this.#start, this.#end);
        this.#end -= this.#start;
        this.#start = 0;
      }
    }
    return this.#end === this.#small.length ? null : this.#small.subarray(this.#end);
  }

  #growSmall(): void {
    const { length } = this.#small;
    if (length >= this.maxSmallBytes) return;
    if (this.admission.mayGrow(length)) this.#moveSmall(2 * length);
    else this.maxSmallBytes = length;
  }

  #free(large: Uint8Array): void {
    this.#buffers.give(large);
    this.admission.release();
  }

  /** Switches to a new buffer. A frame in use keeps the old one. */
  #moveSmall(size: number): void {
    const moved = new Uint8Array(size);
    moved.set(this.#small.subarray(this.#start, this.#end));
    this.#small = moved;
    this.#end -= this.#start;
    this.#start = 0;
    if (this.#inUse === "small") this.#inUse = "detached";
  }

  #largeRoom(large: LargeFrame): Uint8Array | null {
    if (large.received === large.length) return null;
    if (large.received === large.buffer.length) {
      const grown = this.#buffers.take(large.length, large.buffer.length * 2);
      grown.set(large.buffer);
      this.#buffers.give(large.buffer);
      large.buffer = grown;
    }
    return large.buffer.subarray(large.received, Math.min(large.length, large.buffer.length));
  }

  /** Reads the length prefix of the next frame. */
  #claimedLength(): number {
    const small = this.#small;
    const start = this.#start;
    return small[start] << 24 | small[start + 1] << 16 | small[start + 2] << 8 | small[start + 3];
  }

  /** Moves the next frame to its own buffer if it is incomplete and too long for the small one. False if it must wait. */
  #beginLarge(): boolean {
    if (this.#end - this.#start < LENGTH_BYTES) return true;
    const length = this.#claimedLength();
    if (LENGTH_BYTES + length <= this.maxSmallBytes || length > this.#maxFrameBytes || !this.admission.admits(length)) {
      return true;
    }
    const received = this.#end - this.#start - LENGTH_BYTES;
    if (received >= length) return true;
    if (!this.admission.reserve(memoryOfFrame(length))) return false;
    const buffer = this.#buffers.take(length, Math.max(received * 2, this.#provenBytes));
    buffer.set(this.#small.subarray(this.#start + LENGTH_BYTES, this.#end));
    this.#start = this.#end;
    this.#large = { buffer, length, received };
    return true;
  }
}
