/**
 * Compiles one version of a message declaration into a straight-line decoder.
 *
 * The generated code keeps its position in a local variable and advances it once per run of fixed-size fields. Each
 * object is built from one literal with the keys in declared order, so that all versions share a shape.
 *
 * Invariants of the generated code:
 * - It never allocates for a length or count that exceeds the remaining bytes, nor for more than {@link
 *   MAX_REQUEST_ELEMENTS} elements of client input.
 * - It returns a value and advances the cursor, or throws MalformedFrame, or propagates DataView's RangeError if the
 *   message is truncated.
 */

import type { Int64 } from "../base/int64.ts";
import { MalformedFrame } from "./malformed_frame.ts";
import { type Cursor, MAX_STRING_BYTES, readText, readUuid, readVarintRest } from "./primitives.ts";
import {
  defaultLiteral,
  type FieldSpec,
  isPresent,
  type MemberSpec,
  type MessageHead,
  type ScalarKind,
} from "./schema.ts";

/** Decodes one message at `cursor.position` and advances the cursor past it. */
export type Decoder<Value> = (bytes: Uint8Array, view: DataView, cursor: Cursor) => Value;

/** The parts of a message declaration that the compilers need. */
export interface DecodableMessage {
  readonly name: string;
  readonly type: MessageHead["type"];
  readonly members: readonly MemberSpec[];
  isFlexible(version: number): boolean;
}

/** Arrays up to this length are preallocated; longer ones grow as their elements are decoded. */
const PREALLOCATED_ELEMENTS = 4096;
/**
 * Maximum total number of array elements in a request. A two-byte element can take fifty times that in memory, so
 * without a limit one frame of legal size could exhaust the heap.
 */
export const MAX_REQUEST_ELEMENTS = 1 << 18;
/** The error for more elements says this. */
export const TOO_MANY_ELEMENTS = "too many elements";
/** The lowest `max.request.elements`. Smaller requests are spared working out their limit. */
const MIN_ELEMENT_LIMIT = 4096;
/**
 * V8 hashes a string of more than 16,383 characters by its length alone, so a set of them takes quadratic time. A string
 * longer than this counts as {@link LONG_STRING_ELEMENTS} elements, and so does each item listed under it.
 */
const LONG_STRING_BYTES = 16_000;
const LONG_STRING_ELEMENTS = 1024;
/** A shorter string counts once for every 128 bytes, since responses repeat it. */
const STRING_BITS = 7;
/** Keys and messages repeat a name for each item under it. An item counts once for every this many characters. */
const NAME_CHARS = 256;

const FIXED: Partial<Record<FieldSpec["kind"], { readonly bytes: number; readonly read: (at: string) => string }>> = {
  bool: { bytes: 1, read: (at) => `view.getInt8(${at}) !== 0` },
  int8: { bytes: 1, read: (at) => `view.getInt8(${at})` },
  int16: { bytes: 2, read: (at) => `view.getInt16(${at})` },
  uint16: { bytes: 2, read: (at) => `view.getUint16(${at})` },
  int32: { bytes: 4, read: (at) => `view.getInt32(${at})` },
  uint32: { bytes: 4, read: (at) => `view.getUint32(${at})` },
  int64: { bytes: 8, read: (at) => `int64(view, ${at})` },
  int64Exact: { bytes: 8, read: (at) => `int64Exact(view, ${at})` },
  float64: { bytes: 8, read: (at) => `view.getFloat64(${at})` },
};

/** Compiles the decoder for `version` of `message`. */
export function compileDecoder<Value>(message: DecodableMessage, version: number): Decoder<Value> {
  const source = decoderSource(message, version);
  const fail = (position: number, path: string, problem: string) => {
    throw new MalformedFrame(`${message.name} v${version}${path === "" ? "" : `, ${path}`}: ${problem}`, position);
  };
  const create = new Function(
    "fail",
    "readText",
    "readUuid",
    "readVarintRest",
    "int64",
    "int64Exact",
    "weightUnder",
    source,
  );
  return create(fail, readText, readUuid, readVarintRest, readInt64, readInt64Exact, weightUnder);
}

/** Returns the source that {@link compileDecoder} compiles. Exported for tests and debugging. */
function decoderSource(message: DecodableMessage, version: number): string {
  return new DecoderWriter(message, version).write(message.members);
}

/** Returns how many elements an item counts as, if it is listed under `name`. */
function weightUnder(name: string | null): number {
  if (name === null || name.length <= NAME_CHARS) return 1;
  return name.length > LONG_STRING_BYTES ? LONG_STRING_ELEMENTS : Math.ceil(name.length / NAME_CHARS);
}

function readInt64(view: DataView, at: number): number {
  const value = view.getInt32(at) * 0x100000000 + view.getUint32(at + 4);
  if (value > Number.MAX_SAFE_INTEGER) return 2 ** 53;
  return value < -Number.MAX_SAFE_INTEGER ? -(2 ** 53) : value;
}

function readInt64Exact(view: DataView, at: number): Int64 {
  const value = view.getInt32(at) * 0x100000000 + view.getUint32(at + 4);
  return Number.isSafeInteger(value) ? value : view.getBigInt64(at);
}

/** Returns the field's minimum encoded size, but at least 1, so that the remaining bytes always bound a count. */
function minBytes(spec: FieldSpec, version: number, flexible: boolean): number {
  const fixed = FIXED[spec.kind];
  if (fixed !== undefined) return fixed.bytes;
  if (spec.kind === "uuid") return 16;
  if (spec.kind === "string") return flexible ? 1 : 2;
  if (spec.kind !== "struct") return flexible ? 1 : 4;
  if (spec.nullableFrom <= version) return 1;
  let sum = flexible ? 1 : 0;
  for (const { spec: member } of spec.members!) {
    if (member.tag === null && isPresent(member, version)) sum += minBytes(member, version, flexible);
  }
  return Math.max(1, sum);
}

class DecoderWriter {
  readonly #version: number;
  readonly #flexible: boolean;
  /** Whether the element limit applies. True for all client input. */
  readonly #bounded: boolean;
  readonly #lines: string[] = [];
  #names = 0;
  /** Bytes that generated code has read since it last moved `p`. */
  #ahead = 0;
  /** The variable with the first string of the innermost nested struct, such as a topic's name. */
  #itemName: string | null = null;

  constructor(message: DecodableMessage, version: number) {
    this.#version = version;
    this.#flexible = message.isFlexible(version);
    this.#bounded = message.type === "request" || message.type === "data";
  }

  write(members: readonly MemberSpec[]): string {
    const value = this.#members(members, "");
    this.#settle();
    return [
      `"use strict";`,
      `return (bytes, view, cursor) => {`,
      `const end = view.byteLength; let p = cursor.position, elements = 0;`,
      `let allowed = ${MIN_ELEMENT_LIMIT};`,
      ...this.#lines,
      `cursor.position = p; cursor.elements = elements;`,
      `return ${value};`,
      `};`,
    ].join("\n");
  }

  #emit(line: string): void {
    this.#lines.push(line);
  }

  #name(prefix: string): string {
    return `${prefix}${this.#names++}`;
  }

  #at(): string {
    return this.#ahead === 0 ? "p" : `p + ${this.#ahead}`;
  }

  /** Brings `p` up to date. Required before every branch, loop and direct use of `p`. */
  #settle(): void {
    if (this.#ahead !== 0) this.#emit(`p += ${this.#ahead};`);
    this.#ahead = 0;
  }

  /** Emits code that reads a struct's members. Returns the literal that builds the object. */
  #members(members: readonly MemberSpec[], path: string): string {
    const entries: string[] = [];
    const tagged: { variable: string; member: MemberSpec }[] = [];
    const outerName = this.#itemName;
    for (const member of members) {
      const { name, spec } = member;
      const variable = this.#name("v");
      entries.push(`${name}: ${variable}`);
      if (spec.tag === null && isPresent(spec, this.#version)) {
        this.#emit(`let ${variable};`);
        this.#value(spec, variable, path === "" ? name : `${path}.${name}`);
        if (spec.kind === "string" && path !== "" && this.#itemName === outerName) this.#itemName = variable;
      } else {
        this.#emit(`let ${variable} = ${defaultLiteral(spec)};`);
        if (spec.tag !== null && isPresent(spec, this.#version)) tagged.push({ variable, member });
      }
    }
    if (this.#flexible) this.#taggedFields(tagged, path);
    this.#itemName = outerName;
    return `{ ${entries.join(", ")} }`;
  }

  #taggedFields(tagged: readonly { variable: string; member: MemberSpec }[], path: string): void {
    const left = this.#varint();
    const tag = this.#name("tag");
    this.#count(left, JSON.stringify(path));
    this.#emit(`for (; ${left} > 0; ${left}--) {`);
    this.#emit(`let ${tag};`);
    this.#varint(tag);
    const size = this.#varint();
    const stop = this.#name("stop");
    const where = JSON.stringify(path);
    this.#emit(`if (${size} > end - p) fail(p, ${where}, "a tagged field claims " + ${size} + " bytes");`);
    this.#emit(`const ${stop} = p + ${size};`);
    this.#emit(`switch (${tag}) {`);
    for (const { variable, member: { name, spec } } of tagged) {
      this.#emit(`case ${spec.tag}: {`);
      this.#value(spec, variable, path === "" ? name : `${path}.${name}`);
      this.#settle();
      this.#emit(`break; }`);
    }
    this.#emit(`default: p = ${stop};`);
    this.#emit(`}`);
    this.#emit(`if (p !== ${stop}) fail(p, ${where}, "tagged field " + ${tag} + " does not match its length");`);
    this.#emit(`}`);
  }

  /** Emits code that reads one field into `variable`. */
  #value(spec: FieldSpec, variable: string, path: string): void {
    const fixed = FIXED[spec.kind];
    if (fixed !== undefined) {
      this.#emit(`${variable} = ${fixed.read(this.#at())};`);
      this.#ahead += fixed.bytes;
      return;
    }
    const nullable = spec.nullableFrom <= this.#version;
    switch (spec.kind) {
      case "uuid":
        this.#settle();
        this.#emit(`if (end - p < 16) fail(p, ${JSON.stringify(path)}, "unexpected end of data");`);
        this.#emit(`${variable} = readUuid(bytes, p);`);
        this.#ahead = 16;
        return;
      case "struct":
        return this.#struct(spec, variable, path, nullable);
      case "array":
        return this.#array(spec, variable, path, nullable);
      default:
        return this.#lengthPrefixed(spec.kind as ScalarKind, variable, path, nullable);
    }
  }

  #struct(spec: FieldSpec, variable: string, path: string, nullable: boolean): void {
    if (!nullable) {
      const value = this.#members(spec.members!, path);
      this.#emit(`${variable} = ${value};`);
      return;
    }
    const marker = this.#name("marker");
    this.#emit(`const ${marker} = view.getInt8(${this.#at()});`);
    this.#ahead += 1;
    this.#settle();
    this.#emit(`if (${marker} < 0) ${variable} = null; else {`);
    const value = this.#members(spec.members!, path);
    this.#settle();
    this.#emit(`${variable} = ${value};`);
    this.#emit(`}`);
  }

  #array(spec: FieldSpec, variable: string, path: string, nullable: boolean): void {
    const element = spec.element!;
    const smallest = minBytes(element, this.#version, this.#flexible);
    const count = this.#length(4);
    const where = JSON.stringify(path);
    this.#openNullable(count, variable, where, nullable);
    this.#emit(`if (${smallest === 1 ? count : `${count} * ${smallest}`} > end - p)`);
    this.#emit(`  fail(p, ${where}, "not enough bytes for " + ${count} + " elements");`);
    this.#count(this.#itemName === null ? count : `${count} * weightUnder(${this.#itemName})`, where);
    const list = this.#name("list");
    const index = this.#name("i");
    this.#emit(`const ${list} = ${count} <= ${PREALLOCATED_ELEMENTS} ? new Array(${count}) : [];`);
    this.#emit(`for (let ${index} = 0; ${index} < ${count}; ${index}++) {`);
    const item = this.#name("item");
    this.#emit(`let ${item};`);
    this.#value(element, item, path);
    this.#settle();
    this.#emit(`${list}[${index}] = ${item};`);
    this.#emit(`}`);
    this.#emit(`${variable} = ${list};`);
    this.#emit(`}`);
  }

  /** Emits code that counts `amount` towards the element limit, if that applies. */
  #count(amount: string, where: string): void {
    if (!this.#bounded) return;
    const limit = `cursor.maxElements?.() ?? ${MAX_REQUEST_ELEMENTS}`;
    this.#emit(`if ((elements += ${amount}) > allowed && elements > (allowed = ${limit}))`);
    this.#emit(`  fail(p, ${where}, "${TOO_MANY_ELEMENTS}: " + elements + ", allowed " + allowed);`);
  }

  #lengthPrefixed(kind: ScalarKind, variable: string, path: string, nullable: boolean): void {
    const length = this.#length(kind === "string" ? 2 : 4);
    const where = JSON.stringify(path);
    this.#openNullable(length, variable, where, nullable);
    if (kind === "string" && this.#flexible) {
      this.#emit(`if (${length} > ${MAX_STRING_BYTES}) fail(p, ${where}, "string too long: " + ${length} + " bytes");`);
    }
    this.#emit(`if (${length} > end - p) fail(p, ${where}, ${length} + " bytes claimed, " + (end - p) + " left");`);
    if (kind === "string") {
      this.#count(`${length} > ${LONG_STRING_BYTES} ? ${LONG_STRING_ELEMENTS} : ${length} >> ${STRING_BITS}`, where);
    }
    const read = kind === "string"
      ? `readText(bytes, p, ${length})`
      : `bytes.${kind === "bytes" ? "slice" : "subarray"}(p, p + ${length})`;
    this.#emit(`${variable} = ${read};`);
    this.#emit(`p += ${length};`);
    this.#emit(`}`);
  }

  /** Opens the block for a non-negative length. A negative length decodes as null, or fails if not `nullable`. */
  #openNullable(length: string, variable: string, where: string, nullable: boolean): void {
    const otherwise = nullable ? `${variable} = null` : `fail(p, ${where}, "null in a non-nullable field")`;
    this.#emit(`if (${length} < 0) ${otherwise}; else {`);
  }

  /** Emits code that reads a length or count: a varint if flexible, else `classicBytes` wide. -1 means null. */
  #length(classicBytes: 2 | 4): string {
    if (this.#flexible) {
      const length = this.#varint();
      this.#emit(`${length} -= 1;`);
      return length;
    }
    const length = this.#name("n");
    this.#emit(`const ${length} = view.getInt${classicBytes * 8}(${this.#at()});`);
    this.#ahead += classicBytes;
    this.#settle();
    return length;
  }

  /** Emits code that reads an unsigned varint into `variable`, or into a new variable. */
  #varint(variable?: string): string {
    const name = variable ?? this.#name("n");
    this.#emit(`${variable === undefined ? "let " : ""}${name} = view.getUint8(${this.#at()});`);
    this.#ahead += 1;
    this.#settle();
    this.#emit(`if (${name} > 127) {`);
    this.#emit(`cursor.position = p; ${name} = readVarintRest(view, cursor, ${name}); p = cursor.position;`);
    this.#emit(`}`);
    return name;
  }
}
