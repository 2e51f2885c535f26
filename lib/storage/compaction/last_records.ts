/**
 * Which records of a log's dirty part are the last of their key, as far as a compaction pass has read it: so that most
 * batches need not be opened again, and no key of the others looked up, when the pass decides what stays.
 *
 * Two bits for each offset, in pieces that are made as they are needed: whether the record is the last of its key, and
 * whether its batch has to be looked into whatever the first ones say. Memory is bounded.
 */

const OFFSETS_A_PIECE = 1 << 16;
const WORDS_A_PLANE = OFFSETS_A_PIECE / 32;
const PIECE_BYTES = 2 * WORDS_A_PLANE * 4;

/** What the bits say of a batch: none of its records stays, all do, or it has to be looked into. */
export type KeptRecords = "none" | "all" | "look";

export class LastRecords {
  readonly #pieces = new Map<number, Int32Array<ArrayBuffer>>();
  readonly #maxPieces: number;

  /**
   * @param from offsets in front of it are not kept track of
   * @param maxBytes memory for the bits; two pieces there may always be
   */
  constructor(readonly from: number, maxBytes: number) {
    this.#maxPieces = Math.max(2, Math.floor(maxBytes / PIECE_BYTES));
  }

  /** The record at `offset`, at or past `from`, is the last of its key for now. False where it finds no room. */
  add(offset: number): boolean {
    return this.#set(offset, 0);
  }

  /** A later one has its key. */
  delete(offset: number): void {
    if (offset < this.from) return;
    const piece = this.#pieces.get(Math.floor(offset / OFFSETS_A_PIECE));
    const bit = offset % OFFSETS_A_PIECE;
    if (piece !== undefined) piece[bit >>> 5] &= ~(1 << (bit & 31));
  }

  /** The batch that this offset is in has to be looked into. False where that finds no room. */
  look(offset: number): boolean {
    return this.#set(offset, WORDS_A_PLANE);
  }

  /** Whether the record at `offset` is the last of its key. */
  has(offset: number): boolean {
    const bit = offset % OFFSETS_A_PIECE;
    const piece = this.#pieces.get(Math.floor(offset / OFFSETS_A_PIECE));
    return piece !== undefined && (piece[bit >>> 5] & (1 << (bit & 31))) !== 0;
  }

  /** What is known of a batch with `count` records at `first` to `last`. */
  verdictOn(first: number, last: number, count: number): KeptRecords {
    if (first < this.from || last - first >= OFFSETS_A_PIECE) return "look";
    let found = 0;
    for (let offset = first; offset <= last;) {
      const bit = offset % OFFSETS_A_PIECE;
      const piece = this.#pieces.get(Math.floor(offset / OFFSETS_A_PIECE));
      // Up to the end of this word, or to the last offset.
      const bits = Math.min(32 - (bit & 31), last - offset + 1);
      offset += bits;
      if (piece === undefined) continue;
      const mask = (bits === 32 ? -1 : (1 << bits) - 1) << (bit & 31);
      if ((piece[WORDS_A_PLANE + (bit >>> 5)] & mask) !== 0) return "look";
      found += bitCount(piece[bit >>> 5] & mask);
    }
    return found === 0 ? "none" : found === count ? "all" : "look";
  }

  #set(offset: number, plane: number): boolean {
    const index = Math.floor(offset / OFFSETS_A_PIECE);
    let piece = this.#pieces.get(index);
    if (piece === undefined) {
      if (this.#pieces.size >= this.#maxPieces) return false;
      this.#pieces.set(index, piece = new Int32Array(2 * WORDS_A_PLANE));
    }
    const bit = offset % OFFSETS_A_PIECE;
    piece[plane + (bit >>> 5)] |= 1 << (bit & 31);
    return true;
  }
}

function bitCount(word: number): number {
  word -= (word >>> 1) & 0x5555_5555;
  word = (word & 0x3333_3333) + ((word >>> 2) & 0x3333_3333);
  return Math.imul((word + (word >>> 4)) & 0x0f0f_0f0f, 0x0101_0101) >>> 24;
}
