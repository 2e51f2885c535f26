/**
 * CRC-32C of large inputs by folding. This is several times faster than lookup tables, because it only loads, XORs and
 * stores 16 bytes at a time: 5–8 GB/s on a machine where npm's table-based hash-wasm reaches 1.2–1.8 GB/s.
 *
 * A CRC is the remainder of the input, read as a polynomial over GF(2), divided by P. With y = x⁸ (one byte),
 *
 *     G(y) = y²⁰⁹ + y¹⁴⁴ + y⁵⁴ + y³⁹ + y¹⁴ + 1
 *
 * is a multiple of P (found by search), so adding multiples of G preserves the remainder. A byte is cancelled by XORing
 * it into the bytes 65, 155, 170, 195 and 209 positions later. Doing so front to back leaves 209 bytes, which go
 * through the tables. Squaring a polynomial over GF(2) doubles its exponents, so G(y⁴) and G(y¹⁶) are also multiples of
 * P. Larger steps are faster: loads do not depend on recent stores, and at scale 16 they are aligned. Inputs are
 * therefore folded to 3344, then 836, then 209 bytes.
 *
 * Memory layout:
 * - Each stage has an input area. The first starts at 3344.
 * - Each area is preceded by as many zero bytes as its largest step, so loads from before the input read zero.
 * - The input is padded to a multiple of 16 with leading zero bytes, which do not affect the remainder.
 * - Long inputs are split into chunks. Each chunk but the last is folded completely, and its tail then replaces the
 *   zeros before the area.
 */
import { type Code, instantiate, instructions, type WasmFunction } from "./wasm.ts";

/** XOR distances for G(y). The largest is also the number of bytes left after folding. */
const STEPS = [65, 155, 170, 195, 209];
/** Exponents of the multiples of G that are used, one stage for each. */
const SCALES = [16, 4, 1];
const VECTOR_BYTES = 16;
/** Bytes copied into wasm memory at a time. */
const CHUNK_BYTES = 64 * 1024;
/** Minimum size of the last chunk, which must exceed the output size of the first stage. */
const LAST_CHUNK_BYTES = 4096;
/** A stage is skipped unless it shrinks the input by more than this. */
const DETOUR_BYTES = 1024;
const MEMORY_BYTES = 2 * CHUNK_BYTES;

/** Smallest input that can be folded. */
export const MIN_FOLDED_BYTES = 512;

/** CRC-32C of `bytes[start, end)`. */
export type Crc32c = (bytes: Uint8Array, start: number, end: number) => number;

interface Stage {
  /** Bytes left after folding; also the number of zeros before {@link at}. */
  leaves: number;
  /** Start of the input area. */
  at: number;
  /**
   * Folds `[from, foldEnd)`, then moves the rest, up to `end`, to `target`. Input positions are passed minus `leaves`,
   * because constant offsets in wasm cannot be negative.
   */
  run: (from: number, foldEnd: number, end: number, target: number) => void;
}

const roundUp = (bytes: number) => (bytes + VECTOR_BYTES - 1) & ~(VECTOR_BYTES - 1);

/**
 * Creates the folding CRC-32C function, for inputs of at least {@link MIN_FOLDED_BYTES}. `finish` is a table-based CRC
 * whose register starts at zero instead of all ones. Returns null if the runtime lacks wasm SIMD.
 */
export function makeFoldedCrc32c(finish: Crc32c): Crc32c | null {
  let wasm: ReturnType<typeof instantiate>;
  try {
    wasm = instantiate(MEMORY_BYTES, SCALES.map(foldFunction));
  } catch {
    return null;
  }
  let next = 0;
  const stages = SCALES.map((scale, index): Stage => {
    const leaves = STEPS.at(-1)! * scale;
    const at = next + roundUp(leaves);
    const capacity = index === 0 ? CHUNK_BYTES : roundUp(STEPS.at(-1)! * SCALES[index - 1]) + DETOUR_BYTES;
    next = at + capacity + VECTOR_BYTES;
    return { leaves, at, run: wasm.exports[`fold${scale}`] };
  });
  const folder = new Folder(wasm.memory, stages, next, finish);
  return (bytes, start, end) => folder.crc32c(bytes, start, end);
}

class Folder {
  constructor(
    readonly memory: Uint8Array,
    readonly stages: readonly Stage[],
    readonly restAt: number,
    readonly finish: Crc32c,
  ) {}

  crc32c(bytes: Uint8Array, start: number, end: number): number {
    const { stages, memory } = this;
    let index = 0;
    while (index < stages.length - 1 && end - start <= stages[index].leaves + DETOUR_BYTES) index++;
    let length = this.#take(bytes, start, end, stages[index].at);
    for (; index < stages.length; index++) {
      const { leaves, at, run } = stages[index];
      const target = index + 1 < stages.length ? stages[index + 1].at : this.restAt;
      const from = at - leaves;
      const folded = (length - leaves) & ~(VECTOR_BYTES - 1);
      run(from, from + folded, from + length, target);
      length -= folded;
    }
    return this.finish(memory, this.restAt, this.restAt + length);
  }

  /** Copies the input to `at`, folding every chunk but the last. Returns the length of the last chunk. */
  #take(bytes: Uint8Array, start: number, end: number, at: number): number {
    const { memory } = this;
    const { leaves, run } = this.stages[0];
    if (at === this.stages[0].at) memory.fill(0, 0, leaves);
    const padding = -(end - start) & (VECTOR_BYTES - 1);
    let length = chunkOf(end - start + padding);
    let next = start + length - padding;
    memory.fill(0, at, at + padding);
    memory.set(bytes.subarray(start, next), at + padding);
    // Starting with an all-ones register is equivalent to starting at zero and inverting the first four bytes.
    for (let index = at + padding; index < at + padding + 4; index++) memory[index] ^= 0xff;
    while (next < end) {
      run(0, length, length, 0);
      memory.copyWithin(0, length, length + leaves);
      length = chunkOf(end - next);
      memory.set(bytes.subarray(next, next + length), at);
      next += length;
    }
    return length;
  }
}

/** Returns the size of the next chunk when `left` bytes (a multiple of 16) remain. */
function chunkOf(left: number): number {
  if (left <= CHUNK_BYTES) return left;
  return left - CHUNK_BYTES >= LAST_CHUNK_BYTES ? CHUNK_BYTES : CHUNK_BYTES - LAST_CHUNK_BYTES;
}

/** Parameters of a fold, by local index. */
const FROM = 0;
const FOLD_END = 1;
const INPUT_END = 2;
const TARGET = 3;

/**
 *     for (; from < foldEnd; from += 16) input[from] = gather
 *     for (; from < inputEnd; from += 16, target += 16) { memory[target] = gather; input[from] = 0 }
 *
 * where gather = input[from] ^ input[from − step] ^ …; zeroing keeps the remaining bytes from being folded.
 */
function foldFunction(scale: number): WasmFunction {
  const { below, constant, doWhile, get, increase, loadVector, storeVector, when, xorVectors, zeroVector } =
    instructions;
  const leaves = STEPS.at(-1)! * scale;
  const gather = [0, ...STEPS].map((step) => loadVector(get(FROM), leaves - step * scale)).reduce((a, b) =>
    xorVectors(a, b)
  );
  const advance = (local: number) => increase(local, constant(VECTOR_BYTES));
  const upTo = (limit: number, ...body: Code[]) => {
    const hasMore = below(get(FROM), get(limit));
    return when(hasMore, [doWhile([...body, advance(FROM)], hasMore)]);
  };
  const body = [
    upTo(FOLD_END, storeVector(get(FROM), gather, leaves)),
    upTo(INPUT_END, storeVector(get(TARGET), gather), storeVector(get(FROM), zeroVector, leaves), advance(TARGET)),
  ];
  return { name: `fold${scale}`, parameters: 4, locals: 0, results: 0, body };
}
