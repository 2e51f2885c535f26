/**
 * Bitmap of the dirty records that are the latest for their key. With it, the second phase of a pass decides most dirty
 * batches without opening them, and the others without key lookups.
 *
 * Each offset has two bits: the record is the latest for its key, and its batch must be inspected regardless. Pieces of
 * the bitmap are allocated on demand, up to a memory limit.
 */

const OFFSETS_PER_PIECE = 1 << 16;
const WORDS_PER_PLANE = OFFSETS_PER_PIECE / 32;
const PIECE_BYTES = 2 * WORDS_PER_PLANE * 4;

/** Which records of a batch are retained: none, all, or unknown until it is inspected (`markForInspection`). */
export type KeptRecords = "none" | "all" | "inspect";

export class LastRecords {
  readonly #pieces = new Map<number, Int32Array<ArrayBuffer>>();
  readonly #maxPieces: number;

  /**
   * @param from first tracked offset
   * @param maxBytes memory limit; two pieces are always allowed
   */
  constructor(readonly from: number, maxBytes: number) {
    this.#maxPieces = Math.max(2, Math.floor(maxBytes / PIECE_BYTES));
  }

  /** Marks the record at `offset` (≥ `from`) as the latest for its key. Returns false if the bitmap is full. */
  add(offset: number): boolean {
    return this.#set(offset, 0);
  }

  /** Unmarks a record that a later one has superseded. */
  delete(offset: number): void {
    if (offset < this.from) return;
    const piece = this.#pieces.get(Math.floor(offset / OFFSETS_PER_PIECE));
    const bit = offset % OFFSETS_PER_PIECE;
    if (piece !== undefined) piece[bit >>> 5] &= ~(1 << (bit & 31));
  }

  /** Marks the batch containing `offset` for inspection. Returns false if the bitmap is full. */
  markForInspection(offset: number): boolean {
    return this.#set(offset, WORDS_PER_PLANE);
  }

  /** Whether the record at `offset` is the last of its key. */
  has(offset: number): boolean {
    const bit = offset % OFFSETS_PER_PIECE;
    const piece = this.#pieces.get(Math.floor(offset / OFFSETS_PER_PIECE));
    return piece !== undefined && (piece[bit >>> 5] & (1 << (bit & 31))) !== 0;
  }

  /** Classifies a batch with `count` records at offsets `first` to `last`. */
  verdictOn(first: number, last: number, count: number): KeptRecords {
    if (first < this.from || last - first >= OFFSETS_PER_PIECE) return "inspect";
    let found = 0;
    for (let offset = first; offset <= last;) {
      const bit = offset % OFFSETS_PER_PIECE;
      const piece = this.#pieces.get(Math.floor(offset / OFFSETS_PER_PIECE));
      // Up to the end of this word, or to the last offset.
      const bits = Math.min(32 - (bit & 31), last - offset + 1);
      offset += bits;
      if (piece === undefined) continue;
      const mask = (bits === 32 ? -1 : (1 << bits) - 1) << (bit & 31);
      if ((piece[WORDS_PER_PLANE + (bit >>> 5)] & mask) !== 0) return "inspect";
      found += bitCount(piece[bit >>> 5] & mask);
    }
    return found === 0 ? "none" : found === count ? "all" : "inspect";
  }

  #set(offset: number, plane: number): boolean {
    const index = Math.floor(offset / OFFSETS_PER_PIECE);
    let piece = this.#pieces.get(index);
    if (piece === undefined) {
      if (this.#pieces.size >= this.#maxPieces) return false;
      this.#pieces.set(index, piece = new Int32Array(2 * WORDS_PER_PLANE));
    }
    const bit = offset % OFFSETS_PER_PIECE;
    piece[plane + (bit >>> 5)] |= 1 << (bit & 31);
    return true;
  }
}

function bitCount(word: number): number {
  word -= (word >>> 1) & 0x5555_5555;
  word = (word & 0x3333_3333) + ((word >>> 2) & 0x3333_3333);
  return Math.imul((word + (word >>> 4)) & 0x0f0f_0f0f, 0x0101_0101) >>> 24;
}
