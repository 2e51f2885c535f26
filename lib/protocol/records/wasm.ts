/**
 * A minimal WebAssembly assembler, for the few loops that are too slow in JavaScript. Instructions are nested as in the
 * text format. All parameters, locals and results are i32. See the WebAssembly specification, "Binary Format".
 */

/** Encoded instructions. */
export type Code = readonly number[];

/** An exported function. Its locals are numbered after its parameters. */
export interface WasmFunction {
  readonly name: string;
  readonly parameters: number;
  readonly locals: number;
  readonly results: number;
  readonly body: readonly Code[];
}

const I32 = 0x7f;
const END = 0x0b;
const NO_RESULT = 0x40;
const PAGE_BYTES = 64 * 1024;

/** Encodes a number that is not negative as LEB128. The sign bit stays clear, so it is valid signed and unsigned. */
function leb128(value: number): Code {
  return value < 0x40 ? [value] : [(value & 0x7f) | 0x80, ...leb128(value >>> 7)];
}

const op = (...opcode: number[]) => (...operands: Code[]): Code => [...operands.flat(), ...opcode];

/** Instructions. Comparisons are unsigned; vectors have 16 bytes. */
export const instructions = {
  constant: (value: number): Code => [0x41, ...leb128(value)],
  get: (local: number): Code => [0x20, local],
  set: (local: number, value: Code): Code => [...value, 0x21, local],
  /** `local += amount` */
  increase: (local: number, amount: Code): Code => [0x20, local, ...amount, 0x6a, 0x21, local],
  add: op(0x6a),
  subtract: op(0x6b),
  and: op(0x71),
  shiftRight: op(0x76),
  equal: op(0x46),
  below: op(0x49),
  loadByte: op(0x2d, 0, 0),
  loadUint16: op(0x2f, 0, 0),
  storeByte: op(0x3a, 0, 0),
  loadVector: (address: Code, offset = 0): Code => [...address, 0xfd, 0x00, 0, ...leb128(offset)],
  storeVector: (
    address: Code,
    value: Code,
    offset = 0,
  ): Code => [...address, ...value, 0xfd, 0x0b, 0, ...leb128(offset)],
  xorVectors: op(0xfd, 0x51),
  zeroVector: [0xfd, 0x0c, ...new Uint8Array(16)] as Code,
  returns: op(0x0f),
  when: (
    condition: Code,
    then: Code[],
    otherwise: Code[] = [],
  ): Code => [...condition, 0x04, NO_RESULT, ...then.flat(), 0x05, ...otherwise.flat(), END],
  doWhile: (body: Code[], condition: Code): Code => [0x03, NO_RESULT, ...body.flat(), ...condition, 0x0d, 0, END],
};

/** Compiles functions that share one memory of at least `memoryBytes`. Throws if the runtime lacks wasm SIMD. */
export function instantiate(
  memoryBytes: number,
  functions: readonly WasmFunction[],
): { memory: Uint8Array; exports: Record<string, (...parameters: number[]) => number> } {
  const sized = (content: Code) => [...leb128(content.length), ...content];
  const section = (id: number, items: Code[]) => [id, ...sized([...leb128(items.length), ...items.flat()])];
  const types = (count: number) => sized(new Array(count).fill(I32));
  const text = (name: string) => sized([...new TextEncoder().encode(name)]);
  const module = new WebAssembly.Module(Uint8Array.from([
    ...[0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
    ...section(1, functions.map(({ parameters, results }) => [0x60, ...types(parameters), ...types(results)])),
    ...section(3, functions.map((_, index) => [index])),
    ...section(5, [[0, ...leb128(Math.ceil(memoryBytes / PAGE_BYTES))]]),
    ...section(7, [[...text("memory"), 2, 0], ...functions.map(({ name }, index) => [...text(name), 0, index])]),
    ...section(10, functions.map(({ locals, body }) => sized([1, locals, I32, ...body.flat(), END]))),
  ]));
  const { memory, ...exports } = new WebAssembly.Instance(module).exports;
  return {
    memory: new Uint8Array((memory as WebAssembly.Memory).buffer),
    exports: exports as Record<string, () => number>,
  };
}
