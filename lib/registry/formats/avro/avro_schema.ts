import { problemTexts } from "../comparison.ts";
import { canonicalJson, parseData } from "../json_text.ts";
import {
  type EncodingChoice,
  type JsonForm,
  type ParsedSchema,
  SchemaError,
  type SchemaSource,
  type TextForm,
} from "../parsed_schema.ts";
import { bytesJson, decodeAvro } from "./decoder.ts";
import { AvroEncoder } from "./encoder.ts";
import { printAvro } from "./printer.ts";
import { resolutionProblems } from "./resolution.ts";
import { AvroParser, type AvroType, nameOf } from "./types.ts";

/** An Avro schema. Confluent's serializers write a schema of plain `bytes` without a length. */
export class AvroSchema implements ParsedSchema {
  readonly #parser = new AvroParser();
  readonly #imported: ReadonlySet<string>;
  readonly #root: AvroType;

  constructor({ text, imports }: SchemaSource) {
    for (const one of imports) this.#parser.parse(one.text);
    this.#imported = new Set(this.#parser.named.keys());
    this.#root = this.#parser.parse(text);
  }

  get recordNames(): string[] {
    return [nameOf(this.#root)];
  }

  print(form: TextForm): string {
    return printAvro(this.#root, form === "resolved" ? [] : this.#imported, form === "normalized");
  }

  /** Java's generated classes have the referenced types written out. */
  meaning(): string {
    return canonicalJson(printAvro(this.#root, [], true));
  }

  checkAsNew(): void {
    if (this.#parser.nameProblem) throw new SchemaError(this.#parser.nameProblem);
    const encoder = new AvroEncoder("checks");
    for (const [fullName, record] of this.#parser.named) {
      if (record.kind !== "record" || this.#imported.has(fullName)) continue;
      for (const { name, type, json: { default: value } } of record.fields) {
        if (value !== undefined) {
          encoder.encode(type, { value, isDefault: true, path: `the default of ${fullName}.${name}` });
        }
      }
    }
  }

  problemsReading(writer: this): string[] {
    return problemTexts(nameOf(this.#root), resolutionProblems(this.#root, writer.#root));
  }

  decode(data: Uint8Array, form?: JsonForm): string {
    return this.#root.kind === "bytes" ? bytesJson(data, this.#root, form) : decodeAvro(this.#root, data, form);
  }

  encode(json: string, { avroJson }: EncodingChoice = {}): Uint8Array {
    const datum = { value: parseData(json), isDefault: false, path: nameOf(this.#root) };
    const bytes = new AvroEncoder(avroJson ? "avroJson" : "portable").encode(this.#root, datum);
    // The last byte of a length is the first below 0x80.
    return this.#root.kind === "bytes" ? bytes.subarray(bytes.findIndex((byte) => byte < 0x80) + 1) : bytes;
  }
}
