/** Schemas as people read and compare them. */

import { diffArrays } from "diff";
import type { SchemaContent } from "../../registry/api.ts";
import { parseJson } from "../../registry/formats/json_text.ts";

/** The comparison takes quadratic time in the number of changed lines. */
const MAX_CHANGED_LINES = 2000;
/** Indentation can make a text a hundred times longer. */
const MAX_INDENTED_LENGTH = 128 << 10;

/** Returns a schema's text with line breaks. */
export function readableText({ schemaType, schema }: SchemaContent): string {
  if (schemaType === "PROTOBUF" || schema.length > MAX_INDENTED_LENGTH) return schema.trimEnd();
  try {
    return JSON.stringify(parseJson(schema), null, 2);
  } catch {
    // An import stores any text.
    return schema.trimEnd();
  }
}

/** Returns all lines of two schemas, with their references, metadata and rules. Each begins with "-", "+" or a space. */
export function differenceLines(from: SchemaContent, to: SchemaContent): string[] {
  const [before, after] = [from, to].map(linesOf);
  const changes = diffArrays(before, after, { maxEditLength: MAX_CHANGED_LINES }) ??
    [{ value: before, added: false, removed: true }, { value: after, added: true, removed: false }];
  return changes.flatMap(({ value, added, removed }) =>
    value.map((line) => `${added ? "+" : removed ? "-" : " "} ${line}`)
  );
}

function linesOf(content: SchemaContent): string[] {
  const { references = [], metadata, ruleSet } = content;
  return [
    readableText(content),
    ...references.map(({ name, subject, version }) => `reference ${name}: ${subject}, version ${version}`),
    ...Object.entries({ metadata, ruleSet }).flatMap(([name, value]) =>
      value ? `${name} ${JSON.stringify(value, null, 2)}` : []
    ),
  ].join("\n").split("\n");
}
