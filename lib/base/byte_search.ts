/** Searches in the bytes of large inputs, four at a time. */

const ONES = 0x01010101;
const TOP_BITS = ONES << 7;

/** Returns a word that has one of its {@link TOP_BITS} set if, and only if, `word` has a byte that is 0. */
function zeroMarks(word: number): number {
  return (word - ONES) & ~word;
}

/** Bytes that are searched and cut many times. The methods of `Uint8Array` take up to twice as long, and `Buffer`'s more. */
export class ByteSearch {
  readonly length: number;
  readonly #buffer: ArrayBufferLike;
  readonly #offset: number;
  /** Both begin where the buffer does, so that the words are aligned. */
  readonly #bytes: Uint8Array;
  readonly #words: Int32Array;

  constructor({ buffer, byteOffset, length }: Uint8Array) {
    this.length = length;
    this.#buffer = buffer;
    this.#offset = byteOffset;
    this.#bytes = new Uint8Array(buffer);
    this.#words = new Int32Array(buffer, 0, buffer.byteLength >>> 2);
  }

  at(index: number): number {
    return this.#bytes[this.#offset + index];
  }

  /** Returns a view of `[start, end)`. */
  subarray(start: number, end: number = this.length): Uint8Array {
    return new Uint8Array(this.#buffer, this.#offset + start, end - start);
  }

  /** Returns where `byte` first occurs in `[start, end)`, or −1. */
  indexOfByte(byte: number, start: number = 0, end: number = this.length): number {
    const bytes = this.#bytes;
    const words = this.#words;
    const offset = this.#offset;
    const limit = offset + end;
    let at = offset + start;
    for (; at < limit && (at & 3) !== 0; at++) if (bytes[at] === byte) return at - offset;
    const repeated = Math.imul(byte, ONES);
    let word = at >> 2;
    for (const last = (limit >> 2) - 4; word <= last; word += 4) {
      const marks = zeroMarks(words[word] ^ repeated) | zeroMarks(words[word + 1] ^ repeated) |
        zeroMarks(words[word + 2] ^ repeated) | zeroMarks(words[word + 3] ^ repeated);
      if ((marks & TOP_BITS) !== 0) break;
    }
    for (at = Math.max(at, word << 2); at < limit; at++) if (bytes[at] === byte) return at - offset;
    return -1;
  }

  /** Returns where `sought`, which is not empty, first occurs in `[start, end)`, or −1. */
  indexOf(sought: Uint8Array, start: number, end: number = this.length): number {
    for (let at = start; (at = this.indexOfByte(sought[0], at, end - sought.length + 1)) >= 0; at++) {
      let equal = 1;
      while (equal < sought.length && this.at(at + equal) === sought[equal]) equal++;
      if (equal === sought.length) return at;
    }
    return -1;
  }
}
