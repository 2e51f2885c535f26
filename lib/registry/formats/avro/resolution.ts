/** Whether a reader can read all data of a writer: "Schema Resolution" in Avro's specification. */

import { below, Comparison, type Problem, problem } from "../comparison.ts";
import { type AvroField, type AvroType, nameOf, splitName } from "./types.ts";

/** What each type reads besides itself. */
const PROMOTIONS: Partial<Record<AvroType["kind"], readonly AvroType["kind"][]>> = {
  long: ["int"],
  float: ["int", "long"],
  double: ["int", "long", "float"],
  bytes: ["string"],
  string: ["bytes"],
};

/** @throws {SchemaError} if the comparison takes too many steps */
export function resolutionProblems(
  reader: AvroType,
  writer: AvroType,
  comparison = new Comparison(),
): readonly Problem[] {
  return comparison.of([reader, writer], function* () {
    if (writer.kind === "union") {
      for (const branch of writer.branches) yield* resolutionProblems(reader, branch, comparison);
    } else if (reader.kind === "union") {
      const verdicts = reader.branches.filter((branch) => matches(branch, writer))
        .map((branch) => resolutionProblems(branch, writer, comparison));
      if (verdicts.some(({ length }) => length === 0)) return;
      yield* verdicts[0] ?? [problem(`the reader's union has no branch for ${nameOf(writer)}`)];
    } else if (!matches(reader, writer)) {
      yield problem(`the writer's ${nameOf(writer)} cannot be read as ${nameOf(reader)}`);
    } else if ("element" in reader && "element" in writer) {
      yield* below("[]", resolutionProblems(reader.element, writer.element, comparison));
    } else if (reader.kind === "record" && writer.kind === "record") {
      yield* fieldProblems(reader.fields, writer.fields, comparison);
    } else if (reader.kind === "fixed" && writer.kind === "fixed" && reader.size !== writer.size) {
      yield problem(`the writer has ${writer.size} bytes, and the reader ${reader.size}`);
    } else if (reader.kind === "enum" && writer.kind === "enum" && typeof reader.json.default !== "string") {
      for (const symbol of new Set(writer.symbols).difference(new Set(reader.symbols))) {
        yield problem(`the reader's enum lacks the symbol ${symbol}, and has no default`);
      }
    }
  });
}

function matches(reader: AvroType, writer: AvroType): boolean {
  if (reader.kind !== writer.kind) return PROMOTIONS[reader.kind]?.includes(writer.kind) ?? false;
  if (!("fullName" in reader)) return true;
  return splitName(reader.fullName).name === splitName(nameOf(writer)).name || reader.aliases.includes(nameOf(writer));
}

function* fieldProblems(read: readonly AvroField[], written: readonly AvroField[], comparison: Comparison) {
  const byName = new Map(written.map((field) => [field.name, field]));
  for (const { name, aliases, type, json } of read) {
    const [source, other] = [name, ...new Set(aliases)].flatMap((one) => byName.get(one) ?? []);
    if (other) yield problem(`the alias ${other.name} is a second match among the writer's fields`, `.${name}`);
    else if (source) yield* below(`.${name}`, resolutionProblems(type, source.type, comparison));
    else if (json.default === undefined) {
      yield problem("the writer lacks this field, and the reader has no default for it", `.${name}`);
    }
  }
}
