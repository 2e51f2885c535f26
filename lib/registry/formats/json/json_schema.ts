/** JSON Schema, drafts 4 to 2020-12. Ajv checks a schema against its meta-schema, and never compiles the schema itself. */

import { Buffer } from "node:buffer";
import { Ajv } from "ajv";
import draft04 from "ajv-draft-04";
import { Ajv2019 } from "ajv/dist/2019.js";
import { Ajv2020 } from "ajv/dist/2020.js";
import { problemTexts } from "../comparison.ts";
import { parseJson, withSortedKeys } from "../json_text.ts";
import { type ParsedSchema, SchemaError, type SchemaSource, type TextForm } from "../parsed_schema.ts";
import { type Constraints, constraintsOf, type JsonDocument, violationOf } from "./constraints.ts";
import { Inclusion } from "./inclusion.ts";

const CHECKERS = { 4: draft04.default, 6: Ajv, 7: Ajv, 2019: Ajv2019, 2020: Ajv2020 };
const DEFAULT_DRAFT = 7;
const checkers = new Map<number, Pick<Ajv, "validate" | "defaultMeta" | "errors">>();

export class JsonSchema implements ParsedSchema {
  readonly #text: string;
  readonly #document: JsonDocument;
  readonly #constraints: Constraints;

  constructor({ text, imports }: SchemaSource) {
    this.#text = text;
    this.#document = documentOf({ name: "", text });
    this.#constraints = constraintsOf(this.#document, imports.map(documentOf));
  }

  get recordNames(): string[] {
    const { title } = Object(this.#document.json);
    return typeof title === "string" ? [title] : [];
  }

  print(form: TextForm): string {
    const json = parseJson(this.#text);
    return JSON.stringify(form === "normalized" ? withSortedKeys(json) : json);
  }

  checkAsNew(): void {
    const { json, draft } = this.#document;
    const checker = checkers.get(draft) ?? new CHECKERS[draft as keyof typeof CHECKERS]({ validateFormats: false });
    checkers.set(draft, checker);
    if (checker.validate(checker.defaultMeta()!, json)) return;
    const [{ instancePath, message }] = checker.errors!;
    throw new SchemaError(`#${instancePath}: ${message}`);
  }

  problemsReading(writer: this): string[] {
    return problemTexts("#", new Inclusion().problems(this.#constraints, [writer.#constraints]));
  }

  decode(data: Uint8Array): string {
    return JSON.stringify(parseJson(Buffer.from(data).toString()));
  }

  encode(json: string): Uint8Array {
    const violation = violationOf(this.#constraints, JSON.parse(json));
    if (violation !== null) throw new SchemaError(violation);
    return Buffer.from(json);
  }
}

function documentOf({ name, text }: SchemaSource["imports"][number]): JsonDocument {
  // The second pass makes ordinary numbers.
  const json = JSON.parse(JSON.stringify(parseJson(text)));
  return { name, json, draft: Number(/draft[-/](0[467]|2019|2020)/.exec(json?.$schema)?.[1] ?? DEFAULT_DRAFT) };
}
