/**
 * The DSL for declaring Kafka messages, and the TypeScript types derived from a declaration.
 *
 * A message is an ordered record of fields: key order is wire order. Each field declares its versions, its first
 * nullable version, its default and, if it is a tagged field (KIP-482), its tag. Declarations are plain data;
 * `compile_decoder.ts` and `compile_encoder.ts` generate code for each (message, version).
 *
 * Invariants:
 * - All versions of a message share one object shape. A field that is absent from a version takes its default.
 * - Implicit defaults are Kafka's: zero, false, "", empty bytes, an empty array, the zero UUID, or a struct of
 *   defaults. This includes nullable fields: null is a default only if declared.
 */

import type { Int64 } from "../base/int64.ts";

/** The all-zero UUID, which means "no id" in Kafka. */
export const ZERO_UUID = "00000000-0000-0000-0000-000000000000";

/** Field kinds other than array and struct. */
export type ScalarKind =
  | "bool"
  | "int8"
  | "int16"
  | "uint16"
  | "int32"
  | "uint32"
  | "int64"
  | "int64Exact"
  | "float64"
  | "uuid"
  | "string"
  | "bytes"
  | "records";

/** Kinds that can encode null. */
const NULLABLE_KINDS: readonly FieldSpec["kind"][] = ["string", "bytes", "records", "array", "struct"];

/** A field's declaration as plain data. */
export interface FieldSpec {
  readonly kind: ScalarKind | "array" | "struct";
  /** An array's element type; null for every other kind. */
  readonly element: FieldSpec | null;
  /** A struct's members in wire order; null for every other kind. */
  readonly members: readonly MemberSpec[] | null;
  /** First version that carries the field. */
  readonly since: number;
  /** Last version that carries the field; `Infinity` if it was never removed. */
  readonly until: number;
  /** First version in which the field is nullable; `Infinity` if there is none. */
  readonly nullableFrom: number;
  /** The declared default; undefined if the implicit default applies. */
  readonly declaredDefault: unknown;
  /** The tag of a tagged field; null for a regular field. */
  readonly tag: number | null;
}

/** A named member of a struct or message. */
export interface MemberSpec {
  readonly name: string;
  readonly spec: FieldSpec;
}

/**
 * An immutable field builder; every method returns a new field.
 *
 * `Value` is the decoded type and `Input` the type that encoding accepts. `Optional` is true if the input may omit the
 * field to get its default: when the field has a declared default, is tagged, or was removed from the protocol.
 */
class Field<Value, Input, Optional extends boolean> {
  declare readonly value: Value;
  declare readonly input: Input;
  declare readonly optional: Optional;

  constructor(readonly spec: FieldSpec) {}

  /** Sets the first version that carries the field. */
  since(version: number): Field<Value, Input, Optional> {
    return new Field({ ...this.spec, since: version });
  }

  /** Sets the last version that carries the field. */
  until(version: number): Field<Value, Input, true> {
    return new Field({ ...this.spec, until: version });
  }

  /** Makes the field nullable from `version` on. Older versions encode null as the empty value. */
  nullable(version = 0): Field<Value | null, Input | null, Optional> {
    if (!NULLABLE_KINDS.includes(this.spec.kind)) throw new TypeError(`${this.spec.kind} cannot be nullable`);
    return new Field({ ...this.spec, nullableFrom: version });
  }

  /** Sets the value used when a version lacks the field or the encoder's input omits it. */
  default(value: Value): Field<Value, Input, true> {
    return new Field({ ...this.spec, declaredDefault: value });
  }

  /** Makes this a tagged field from `version` on. Only a value other than the default is encoded. */
  tagged(tag: number, version: number): Field<Value, Input, true> {
    return new Field({ ...this.spec, tag, since: version });
  }
}

/** Members of a struct or message by name, in wire order. */
export type Shape = Readonly<Record<string, Field<unknown, unknown, boolean>>>;

/** The decoded type of a struct with this shape. */
export type ShapeValue<S extends Shape> = { [K in keyof S]: S[K]["value"] };

/** The encoder's input type for a struct with this shape. */
export type ShapeInput<S extends Shape> =
  & { [K in keyof S as S[K]["optional"] extends true ? never : K]: S[K]["input"] }
  & { [K in keyof S as S[K]["optional"] extends true ? K : never]?: S[K]["input"] };

function scalar<T>(kind: ScalarKind): Field<T, T, false> {
  return new Field({
    kind,
    element: null,
    members: null,
    since: 0,
    until: Infinity,
    nullableFrom: Infinity,
    declaredDefault: undefined,
    tag: null,
  });
}

/** One byte; anything but 0 reads as true. */
export const bool = () => scalar<boolean>("bool");
export const int8 = () => scalar<number>("int8");
export const int16 = () => scalar<number>("int16");
export const uint16 = () => scalar<number>("uint16");
export const int32 = () => scalar<number>("int32");
export const uint32 = () => scalar<number>("uint32");
/**
 * A 64-bit integer that kaas assigns, such as a log offset or a producer id, or that is only compared with such a
 * value. kaas assigns only safe integers. Any other value decodes to ±2⁵³, so it equals none of them and is ordered
 * correctly.
 */
export const int64 = () => scalar<number>("int64");
/** A 64-bit integer that a client chooses, and that is stored or sent back. */
export const int64Exact = () => scalar<Int64>("int64Exact");
export const float64 = () => scalar<number>("float64");
/** 16 bytes, as lower-case text with hyphens. */
export const uuid = () => scalar<string>("uuid");
/** UTF-8 text of at most 32,767 bytes; bytes that are not UTF-8 read as U+FFFD. */
export const string = () => scalar<string>("string");
/** Bytes that decoding copies, so that they outlive the frame. */
export const bytes = () => scalar<Uint8Array>("bytes");
/** Record batches: decoding yields a view into the frame, encoding links large ones instead of copying them. */
export const records = () => scalar<Uint8Array>("records");

/** Declares an array of `element`. */
export function array<V, I, O extends boolean>(element: Field<V, I, O>): Field<V[], readonly I[], false> {
  return new Field({ ...scalar("int8").spec, kind: "array", element: element.spec });
}

/** Declares a struct. A nullable struct is prefixed with a marker byte: −1 null, 1 present (KIP-893). */
export function struct<S extends Shape>(shape: S): Field<ShapeValue<S>, ShapeInput<S>, false> {
  return new Field({ ...scalar("int8").spec, kind: "struct", members: membersOf(shape) });
}

/** A message's identity and versions. */
export interface MessageHead {
  /** Name for logs and errors, such as `FetchRequest`. */
  readonly name: string;
  /** The API key; -1 for data embedded in other messages. */
  readonly apiKey: number;
  /** `data` is embedded in a client's message. `stored` was written by kaas, so no limit on requests applies. */
  readonly type: "request" | "response" | "data" | "stored";
  /** All versions, as `"0-11"` or `"0"`. */
  readonly versions: string;
  /** First version with compact lengths and tagged fields, as `"6+"`, or `"none"`. */
  readonly flexible: string;
}

/** A declared message. {@link ValueOf} and {@link InputOf} give its TypeScript types. */
export class Message<Value, Input> {
  declare readonly value: Value;
  /** Type-level only. Methods are bivariant, which makes every message assignable to {@link AnyMessage}. */
  declare readonly takes: { method(value: Input): void }["method"];
  readonly name: string;
  readonly apiKey: number;
  readonly type: MessageHead["type"];
  readonly minVersion: number;
  readonly maxVersion: number;
  /** First flexible version; `Infinity` when there is none. */
  readonly flexibleFrom: number;
  readonly members: readonly MemberSpec[];
  /** Compiled decoders and encoders by version; filled by `codec.ts` on first use. */
  readonly decoders: unknown[] = [];
  readonly encoders: unknown[] = [];

  constructor(head: MessageHead, members: readonly MemberSpec[]) {
    const versions = /^(\d+)(?:-(\d+))?$/.exec(head.versions);
    const flexible = /^(?:(\d+)\+|none)$/.exec(head.flexible);
    if (versions === null || flexible === null) {
      throw new TypeError(`${head.name}: versions "${head.versions}", flexible "${head.flexible}" cannot be parsed`);
    }
    this.name = head.name;
    this.apiKey = head.apiKey;
    this.type = head.type;
    this.minVersion = Number(versions[1]);
    this.maxVersion = Number(versions[2] ?? versions[1]);
    this.flexibleFrom = flexible[1] === undefined ? Infinity : Number(flexible[1]);
    this.members = members;
  }

  /** Returns whether the declaration covers `version`. */
  hasVersion(version: number): boolean {
    return version >= this.minVersion && version <= this.maxVersion;
  }

  /** Returns whether `version` uses compact lengths and tagged fields. */
  isFlexible(version: number): boolean {
    return version >= this.flexibleFrom;
  }
}

/** A message of any type. */
export type AnyMessage = Message<unknown, unknown>;
/** The decoded type of a message. Every field is present in every version. */
export type ValueOf<M extends AnyMessage> = M["value"];
/** The encoder's input type for a message. Fields with a default may be omitted. */
export type InputOf<M extends AnyMessage> = Parameters<M["takes"]>[0];

/** Declares a message. Key order is wire order. */
export function message<S extends Shape>(head: MessageHead, shape: S): Message<ShapeValue<S>, ShapeInput<S>> {
  return new Message(head, membersOf(shape));
}

function membersOf(shape: Shape): MemberSpec[] {
  return Object.entries(shape).map(([name, field]) => {
    // Names are inserted into generated code. Integer-like keys would also break the key order.
    if (!/^[a-z][A-Za-z0-9]*$/.test(name)) throw new TypeError(`"${name}" is not a camelCase field name`);
    return { name, spec: field.spec };
  });
}

/** Returns whether `version` carries the field, tagged or not. */
export function isPresent(spec: FieldSpec, version: number): boolean {
  return version >= spec.since && version <= spec.until;
}

/** Returns a source expression for the field's default. For objects, each evaluation creates a new one. */
export function defaultLiteral(spec: FieldSpec): string {
  if (spec.kind === "struct" && spec.declaredDefault === undefined) {
    return `{ ${spec.members!.map(({ name, spec }) => `${name}: ${defaultLiteral(spec)}`).join(", ")} }`;
  }
  const value = defaultOf(spec);
  if (value instanceof Uint8Array) return "new Uint8Array(0)";
  if (typeof value === "bigint") return `${value}n`;
  return JSON.stringify(value);
}

/** Returns the value of an absent field. Implicit defaults are new objects on each call. */
export function defaultOf(spec: FieldSpec): unknown {
  if (spec.declaredDefault !== undefined) return spec.declaredDefault;
  switch (spec.kind) {
    case "bool":
      return false;
    case "uuid":
      return ZERO_UUID;
    case "string":
      return "";
    case "bytes":
    case "records":
      return new Uint8Array(0);
    case "array":
      return [];
    case "struct":
      return Object.fromEntries(spec.members!.map((member) => [member.name, defaultOf(member.spec)]));
    default:
      return 0;
  }
}
