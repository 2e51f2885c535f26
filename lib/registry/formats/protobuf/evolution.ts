/** Which changes keep Protobuf data readable: "Updating A Message Type" in its language guide, as Confluent applies it. */

import type { DescField, DescFile, DescMessage } from "@bufbuild/protobuf";
import { nestedTypes } from "@bufbuild/protobuf/reflect";
import { FeatureSet_FieldPresence } from "@bufbuild/protobuf/wkt";
import { MAX_EXPANDED_LENGTH, workLimit } from "../parsed_schema.ts";
import { FieldLabel, FieldType } from "./parser.ts";

/** The types within a group read each other's values. */
const GROUPS = [/^(u?int\d+|bool|enum)$/, /^sint/, /^(string|bytes)$/, /fixed32$/, /fixed64$/];

/** Yields why `reader` cannot read all records of `writer`, each as `FIELD: REASON`. */
export function* evolutionProblems(reader: DescFile, writer: DescFile): Generator<string> {
  if (reader.proto.package !== writer.proto.package) {
    return yield `package: the writer has "${writer.proto.package}", and the reader "${reader.proto.package}"`;
  }
  const readable = new Map(messagesOf(reader).map((message) => [message.typeName, message]));
  const pairs = messagesOf(writer).map((message) => [message, readable.get(message.typeName)] as const);
  const keyOf = (written: DescMessage, read?: DescMessage) => `${written.typeName} ${read?.typeName}`;
  const listed = new Set(pairs.map((pair) => keyOf(...pair)));
  const spend = workLimit("characters in the names of compared messages", MAX_EXPANDED_LENGTH);
  // The imported messages that fields use join the list during the loop.
  for (const [written, read] of pairs) {
    if (!read) {
      yield `${written.typeName}: the reader lacks this message`;
      continue;
    }
    const [writtenFields, readFields] = [written, read].map(({ fields }) =>
      new Map(fields.map((one) => [one.number, one]))
    );
    for (const [number, { name }] of new Map([...writtenFields, ...readFields])) {
      const from = writtenFields.get(number);
      const to = readFields.get(number);
      const reason = fieldProblem(to, from, read);
      if (reason) yield `${read.typeName}.${name}: ${reason}`;
      if (reason || !from?.message || !to?.message) continue;
      const key = keyOf(from.message, to.message);
      if (listed.has(key)) continue;
      spend(key.length);
      listed.add(key);
      pairs.push([from.message, to.message]);
    }
    for (const { name, fields } of read.oneofs) {
      const sources = fields.flatMap(({ number }) => writtenFields.get(number) ?? []);
      const [first, second] = new Set(sources.map((field) => field.oneof ?? field));
      if (second) {
        yield `${read.typeName}.${name}: the writer may set both ${first.name} and ${second.name} of this oneof`;
      }
    }
  }
}

/** Returns all messages of a file, without the entries of maps. */
export function messagesOf(file: DescFile): DescMessage[] {
  return [...nestedTypes(file)].filter((type) => type.kind === "message");
}

/** @param parent the reader's message */
function fieldProblem(
  reader: DescField | undefined,
  writer: DescField | undefined,
  parent: DescMessage,
): string | null {
  const isRequired = (field?: DescField) => field?.presence === FeatureSet_FieldPresence.LEGACY_REQUIRED;
  if (isRequired(reader) && !isRequired(writer)) return "the reader requires this field, and the writer does not";
  if (!reader && isRequired(writer)) return "the reader lacks this required field";
  if (!reader && writer?.oneof && parent.oneofs.some(({ name }) => name === writer.oneof!.name)) {
    return `the reader lacks this member of the oneof ${writer.oneof.name}`;
  }
  if (!reader || !writer) return null;
  const [read, written] = [reader, writer].map(typesOf);
  const groupsOf = (types: string[]) =>
    types.map((type) => GROUPS.find((group) => !type.includes(" ") && group.test(type)) ?? type).join();
  if (groupsOf(read) !== groupsOf(written)) {
    return `the writer's ${written.join(" ")} cannot be read as ${read.join(" ")}`;
  }
  const isRepeated = ({ proto }: DescField) => proto.label === FieldLabel.REPEATED;
  const isNumber = !reader.message && !["string", "bytes"].includes(read[0]);
  return isNumber && isRepeated(reader) !== isRepeated(writer)
    ? "a number cannot change between single and repeated"
    : null;
}

/** Returns the words for a field's type, without its package. Scalar types have the same numbers as field types. */
function typesOf(field: DescField): string[] {
  const kind = "delimitedEncoding" in field && field.delimitedEncoding ? "group" : "message";
  const value = field.message
    ? `${kind} ${field.message.typeName.slice(field.message.file.proto.package.length).replace(/^\./, "")}`
    : FieldType[field.scalar ?? FieldType.ENUM].toLowerCase();
  return field.fieldKind === "map" ? ["map from", FieldType[field.mapKey].toLowerCase(), "to", value] : [value];
}
