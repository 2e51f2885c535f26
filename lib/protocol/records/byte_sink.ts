/** A growing buffer to which many small pieces are appended, without an allocation for each. */

/** A larger buffer is released when it is cleared, so that one huge record does not pin memory. */
const KEPT_BYTES = 1 << 20;
const INITIAL_BYTES = 256;
/** The pieces that are taken share buffers of this size. */
const SHARED_BYTES = 64 * 1024;
/** Up to this length, a loop is faster than a call into the runtime. */
const SHORT_TEXT = 48;
const SHORT_BYTES = 16;

const utf8 = new TextEncoder();

export class ByteSink {
  /** Where the next byte goes. Lowering it takes the last ones back. Counts the bytes, unless some were taken. */
  length = 0;
  #bytes = new Uint8Array(INITIAL_BYTES);
  /** With this at hand, a view is cheaper than by `subarray`. */
  #buffer = this.#bytes.buffer;
  /** The bytes before this have been taken. */
  #start = 0;

  /** Returns the buffer, with room for `more` bytes from {@link length} on. Whoever writes there advances that. */
  withRoom(more: number): Uint8Array {
    if (this.length + more > this.#bytes.length) this.#moveTo(Math.max(this.length + more, 2 * this.#bytes.length));
    return this.#bytes;
  }

  addByte(byte: number): void {
    this.withRoom(1)[this.length++] = byte;
  }

  add(piece: Uint8Array): void {
    const bytes = this.withRoom(piece.length);
    const start = this.length;
    if (piece.length > SHORT_BYTES) bytes.set(piece, start);
    else for (let at = 0; at < piece.length; at++) bytes[start + at] = piece[at];
    this.length += piece.length;
  }

  /** Appends text as UTF-8. */
  addText(text: string): void {
    const bytes = this.withRoom(3 * text.length);
    const start = this.length;
    let at = 0;
    if (text.length <= SHORT_TEXT) {
      for (let code; at < text.length && (code = text.charCodeAt(at)) < 0x80; at++) bytes[start + at] = code;
    }
    this.length += at === text.length ? at : utf8.encodeInto(text, new Uint8Array(this.#buffer, start)).written;
  }

  /** Returns the bytes from `start` on. They are valid until the next change. */
  written(start: number = this.#start): Uint8Array {
    return new Uint8Array(this.#buffer, start, this.length - start);
  }

  /** Returns the bytes for good, and starts afresh after them. That is much cheaper than a copy with its own buffer. */
  take(): Uint8Array {
    const taken = this.written();
    this.#start = this.length;
    if (this.length > SHARED_BYTES - INITIAL_BYTES) this.#startAnew(SHARED_BYTES);
    return taken;
  }

  clear(): void {
    this.length = this.#start;
    if (this.#bytes.length > KEPT_BYTES) this.#startAnew(INITIAL_BYTES);
  }

  #startAnew(size: number): void {
    this.length = this.#start = 0;
    this.#moveTo(size);
  }

  #moveTo(size: number): void {
    const bytes = new Uint8Array(size);
    bytes.set(this.written(), this.#start);
    this.#bytes = bytes;
    this.#buffer = bytes.buffer;
  }
}
