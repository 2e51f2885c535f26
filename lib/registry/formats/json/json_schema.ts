/** JSON Schema, drafts 4 to 2020-12. */

import { Buffer } from "node:buffer";
import { problemTexts } from "../comparison.ts";
import { canonicalJson, numberText, parseData, parseJson, withSortedKeys } from "../json_text.ts";
import { mayHaveLongNumbers, orderKeepingDoubles } from "../numbers.ts";
import { type ParsedSchema, SchemaError, type SchemaSource, type TextForm } from "../parsed_schema.ts";
import { type Constraints, constraintsOf, violationOf } from "./constraints.ts";
import { Inclusion } from "./inclusion.ts";

type ToDouble = (number: string) => number;

export class JsonSchema implements ParsedSchema {
  readonly #texts: readonly string[];
  readonly #hasLongNumbers: boolean;
  readonly #parsed: ReturnType<typeof constraintsOf>;

  constructor(private readonly source: SchemaSource) {
    this.#texts = [source, ...source.imports].map(({ text }) => text);
    this.#hasLongNumbers = this.#texts.some(mayHaveLongNumbers);
    this.#parsed = parsed(source, Number);
  }

  get recordNames(): string[] {
    const { title } = Object(parseJson(this.source.text));
    return typeof title === "string" ? [title] : [];
  }

  print(form: TextForm): string {
    const json = parseJson(this.source.text);
    return JSON.stringify(form === "normalized" ? withSortedKeys(json) : json);
  }

  meaning(): string {
    return canonicalJson(this.source.text);
  }

  checkAsNew(): void {
    if (this.#parsed.unclear !== null) throw new SchemaError(this.#parsed.unclear);
  }

  problemsReading(writer: this): string[] {
    const toDouble = this.#toDoubleWith(writer.#texts);
    const problems = new Inclusion().problems(this.#constraints(toDouble), [writer.#constraints(toDouble)]);
    return problemTexts("#", problems);
  }

  decode(data: Uint8Array): string {
    return JSON.stringify(parseJson(Buffer.from(data).toString()));
  }

  encode(json: string): Uint8Array {
    // Readers allow no comments.
    JSON.parse(json);
    const toDouble = this.#toDoubleWith([json]);
    const violation = violationOf(this.#constraints(toDouble), withDoubles(parseData(json), toDouble));
    if (violation !== null) throw new SchemaError(violation);
    return Buffer.from(json);
  }

  /** Returns a conversion after which the numbers of this schema compare correctly with those of `others`. */
  #toDoubleWith(others: readonly string[]): ToDouble {
    const mayCollide = this.#hasLongNumbers && others.some(mayHaveLongNumbers);
    return mayCollide ? orderKeepingDoubles([...this.#texts, ...others]) : Number;
  }

  #constraints(toDouble: ToDouble): Constraints {
    return (toDouble === Number ? this.#parsed : parsed(this.source, toDouble)).constraints;
  }
}

function parsed({ text, imports }: SchemaSource, toDouble: ToDouble) {
  const documentOf = (name: string, text: string) => ({ name, json: withDoubles(parseJson(text), toDouble) });
  return constraintsOf(documentOf("", text), imports.map(({ name, text }) => documentOf(name, text)));
}

/** Replaces the numbers in a result of `parseJson` by ordinary numbers. */
function withDoubles(json: unknown, toDouble: ToDouble): unknown {
  const number = numberText(json);
  if (number !== "") return toDouble(number);
  if (typeof json !== "object" || json === null) return json;
  if (Array.isArray(json)) return json.map((item) => withDoubles(item, toDouble));
  return Object.fromEntries(Object.entries(json).map(([key, value]) => [key, withDoubles(value, toDouble)]));
}
