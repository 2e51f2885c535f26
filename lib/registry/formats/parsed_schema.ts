/** What the three formats have in common. Schemas come from clients, so all work on them is bounded, and none is compiled. */

export const schemaTypes = ["AVRO", "JSON", "PROTOBUF"] as const;
export type SchemaType = (typeof schemaTypes)[number];

/** A schema with all that it refers to. */
export interface SchemaSource {
  readonly type: SchemaType;
  readonly text: string;
  /** Each comes after those that it uses. `name` is that of the reference. */
  readonly imports: readonly { readonly name: string; readonly text: string }[];
}

/**
 * `plain` evens out white space, and `normalized` also order and spelling. `resolved` includes the referenced types of
 * Avro, and has the full names of Protobuf. `serialized` is Protobuf's FileDescriptorProto in base64, and
 * `padded` is that for clients which skip the entries of maps; see `protobuf/positions.ts`.
 */
export type TextForm = "plain" | "normalized" | "resolved" | "serialized" | "padded";

/** Distinguishes a serialized descriptor from the text of a Protobuf schema. */
export const BASE64 = /^[A-Za-z\d+/]+=*$/;

/**
 * For comparisons, `typed` has numbers where `portable` has strings: for decimals and Protobuf's 64-bit integers. Avro's
 * dates and times are `{"$time": [LOGICAL_TYPE, NUMBER]}` there, and Protobuf's `{"$time": [MESSAGE_NAME, TEXT]}`.
 * Bytes are `{"$bytes": BASE64}`, and so are the fields that a Protobuf schema lacks, in a list with an empty name.
 */
export type JsonForm = "portable" | "typed";

export interface EncodingChoice {
  /** A Protobuf message other than the first. */
  readonly message?: string | undefined;
  /** Whether bytes and decimals have one character for each byte, as in the JSON of Avro's specification. */
  readonly avroJson?: boolean | undefined;
}

/** A valid schema. Methods throw {@link SchemaError}. */
export interface ParsedSchema {
  /** The names by which RecordNameStrategy knows the schema's records. */
  readonly recordNames: readonly string[];
  /** A form that the format lacks is printed as `plain`. */
  print(form: TextForm): string;
  /** Returns a text that is equal for all spellings of this schema. Only Protobuf has custom options. */
  meaning(withCustomOptions?: boolean): string;
  /** If the entry of a Protobuf map comes before a nested message, returns the schema in which no entry has a position. */
  withImpliedEntries?(): ParsedSchema | undefined;
  /** Makes the checks that a new schema must pass, and an imported schema need not. */
  checkAsNew?(): void;
  /** Returns why this schema cannot read all data of `writer`, each as `FIELD: REASON`. */
  problemsReading(writer: this): readonly string[];
  /** Converts the bytes after a record's schema ID to JSON. */
  decode(data: Uint8Array, form?: JsonForm): string;
  /** The reverse of {@link decode}. Refuses a value that it cannot keep exactly. */
  encode(json: string, choice?: EncodingChoice): Uint8Array;
  /** Returns the name of the Protobuf message that data has, unless that is the first. */
  messageOf?(data: Uint8Array): string | undefined;
}

/** A schema is invalid, or data does not fit its schema. */
export class SchemaError extends Error {
  override readonly name = "SchemaError";
}

/** A schema may be valid, but is too large or too much work. */
export class SchemaLimitError extends SchemaError {}

/** The deepest nesting of brackets in a schema. */
export const MAX_DEPTH = 200;
/** Full names repeat their prefix, so long names would multiply the size of a schema. */
export const MAX_NAME_LENGTH = 1000;
/** The characters of a schema once its names are written in full. */
export const MAX_EXPANDED_LENGTH = 8 << 20;
/** A comparison reports no more problems than this. */
export const MAX_PROBLEMS = 20;

const MAX_STEPS = 1 << 20;

/** Returns a function that counts work, and throws {@link SchemaLimitError} at the limit. `unit` is a plural. */
export function workLimit(unit: string, limit = MAX_STEPS): (count?: number) => void {
  let left = limit;
  return (count = 1) => {
    if ((left -= count) < 0) throw new SchemaLimitError(`more than ${limit} ${unit}`);
  };
}

/** Returns a function that passes on the full names of one schema, and throws {@link SchemaError} if they are too long. */
export function nameLimit(): (name: string) => string {
  const spend = workLimit("characters in full names", MAX_EXPANDED_LENGTH);
  return (name) => {
    if (name.length > MAX_NAME_LENGTH) {
      throw new SchemaLimitError(`${name.slice(0, 80)}…: a full name has at most ${MAX_NAME_LENGTH} characters`);
    }
    spend(name.length);
    return name;
  };
}
