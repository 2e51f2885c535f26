/**
 * Decodes LZ4 blocks in wasm, which copies 16 bytes at a time. A block is a list of sequences, the last without a match:
 *
 *     token (4 bits literal length, 4 bits match length − 4), [more length], literals, distance uint16, [more length]
 *
 * Memory holds the input, then the output. Every length is checked before it is used; copies may overshoot into slack.
 */
import { type Code, instantiate, instructions, type WasmFunction } from "../wasm.ts";

/** A block should end with at least 5 literals, and its last match begin at least 12 bytes before the end. */
export const LAST_LITERALS = 5;
export const MATCH_LIMIT = 12;

const MAX_BLOCK_BYTES = 4 * 1024 * 1024;
/** How far back a match can reach. */
const WINDOW_BYTES = 64 * 1024;
const SLACK_BYTES = 64;
const OUTPUT_START = MAX_BLOCK_BYTES + SLACK_BYTES;
/** A byte of the input's slack, which is not 0 if the last block's matches come too close to its end. */
const ENDS_BADLY_AT = OUTPUT_START - 1;
/** Once the output of linked blocks passes this position, their window is moved back to the start. */
const SLIDE_AT = OUTPUT_START + 4 * WINDOW_BYTES;

/** Decodes the blocks of a frame in order. Blocks have at most 4 MiB, compressed or not. */
export class Lz4BlockDecoder {
  readonly #wasm = instantiate(SLIDE_AT + MAX_BLOCK_BYTES + SLACK_BYTES, [decodeFunction()]);
  #end = OUTPUT_START;

  /** Forgets earlier blocks, so that the next one cannot refer to them. */
  reset(): void {
    this.#end = OUTPUT_START;
  }

  /** Whether the last compressed block breaks {@link LAST_LITERALS} or {@link MATCH_LIMIT}, which other decoders rely on. */
  get endedBadly(): boolean {
    return this.#wasm.memory[ENDS_BADLY_AT] !== 0;
  }

  /** Returns a block's content, valid until the next call. Returns null if it is malformed or exceeds `maxBytes`. */
  decode(block: Uint8Array, isCompressed: boolean, maxBytes: number): Uint8Array | null {
    const { memory, exports } = this.#wasm;
    let start = this.#end;
    if (start > SLIDE_AT) {
      memory.copyWithin(OUTPUT_START, start - WINDOW_BYTES, start);
      start = OUTPUT_START + WINDOW_BYTES;
    }
    memory.set(block, isCompressed ? 0 : start);
    const end = isCompressed ? exports.decode(block.length, start, start + maxBytes) : start + block.length;
    if (end === 0) return null;
    this.#end = end;
    return memory.subarray(start, end);
  }
}

/** `decode(inputEnd, to, outputEnd)` returns the end of the output, or 0 for a malformed block. */
function decodeFunction(): WasmFunction {
  const { add, and, below, constant, doWhile, equal, get, increase, returns, set, shiftRight, subtract, when } =
    instructions;
  const { loadByte, loadUint16, loadVector, storeByte, storeVector } = instructions;
  const [INPUT_END, TO, OUTPUT_END, AT, TOKEN, LENGTH, BYTE, FROM, STOP, DISTANCE, MATCH, MATCH_END] = new Array(12)
    .keys();
  const failIf = (condition: Code) => when(condition, [returns(constant(0))]);
  const consume = (bytes: Code) => [increase(AT, bytes), failIf(below(get(INPUT_END), get(AT)))];
  const readByte = (into: number) => [set(into, loadByte(get(AT))), ...consume(constant(1))];
  // At most 255 for each input byte, so no sum overflows.
  const readLength = (bits: Code) => [
    set(LENGTH, bits),
    when(equal(get(LENGTH), constant(15)), [
      doWhile([...readByte(BYTE), increase(LENGTH, get(BYTE))], equal(get(BYTE), constant(255))),
    ]),
  ];
  const copy = (step: 1 | 16) => [
    set(STOP, add(get(TO), get(LENGTH))),
    failIf(below(get(OUTPUT_END), get(STOP))),
    doWhile([
      step === 1 ? storeByte(get(TO), loadByte(get(FROM))) : storeVector(get(TO), loadVector(get(FROM))),
      increase(FROM, constant(step)),
      increase(TO, constant(step)),
    ], below(get(TO), get(STOP))),
    set(TO, get(STOP)),
  ];
  const isNear = (position: number, bytes: number) => below(subtract(get(TO), get(position)), constant(bytes));
  const sequence = [
    ...readByte(TOKEN),
    ...readLength(shiftRight(get(TOKEN), constant(4))),
    set(FROM, get(AT)),
    ...consume(get(LENGTH)),
    ...copy(16),
    when(equal(get(AT), get(INPUT_END)), [
      storeByte(constant(ENDS_BADLY_AT), add(isNear(MATCH, MATCH_LIMIT), isNear(MATCH_END, LAST_LITERALS))),
      returns(get(TO)),
    ]),

    set(MATCH, get(TO)),
    set(DISTANCE, loadUint16(get(AT))),
    ...consume(constant(2)),
    ...readLength(and(get(TOKEN), constant(15))),
    increase(LENGTH, constant(4)),
    set(FROM, subtract(get(TO), get(DISTANCE))),
    failIf(below(get(FROM), constant(OUTPUT_START))),
    when(below(get(DISTANCE), constant(16)), [failIf(equal(get(DISTANCE), constant(0))), ...copy(1)], copy(16)),
    set(MATCH_END, get(TO)),
  ];
  return { name: "decode", parameters: 3, locals: 9, results: 1, body: [doWhile(sequence, constant(1)), constant(0)] };
}
