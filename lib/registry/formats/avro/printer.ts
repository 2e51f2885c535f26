/** Prints a type as Java Avro does, so that a schema has the text and the GUID that it has in Confluent's registry. */

import { type JsonObject, numberText, withSortedKeys } from "../json_text.ts";
import { type AvroField, type AvroType, splitName } from "./types.ts";

const TYPE_KEYS = ["type", "name", "namespace", "doc", "fields", "symbols", "size", "items", "values", "aliases"];
const FIELD_KEYS = ["name", "type", "doc", "default", "order", "aliases"];

/** @param known the full names whose definitions are left out @param sorts whether to sort properties and aliases */
export function printAvro(root: AvroType, known: Iterable<string>, sorts: boolean): string {
  const printed = new Set(known);

  function propertiesOf(json: JsonObject, reserved: readonly string[]): JsonObject {
    const properties = Object.fromEntries(Object.entries(json).filter(([key]) => !reserved.includes(key)));
    return sorts ? withSortedKeys(properties) : properties;
  }

  function aliasList(aliases: readonly string[]) {
    return aliases.length === 0 ? undefined : [...new Set(sorts ? aliases.toSorted() : aliases)];
  }

  function fieldJson({ name, type, aliases, json }: AvroField, namespace: string): JsonObject {
    const order = `${json.order ?? "ascending"}`.toLowerCase();
    return {
      name,
      type: typeJson(type, namespace),
      doc: textOrNothing(json.doc),
      default: sorts ? normalDefault(type, json.default) : json.default,
      order: order === "ascending" ? undefined : order,
      aliases: aliasList(aliases),
      ...propertiesOf(json, FIELD_KEYS),
    };
  }

  function typeJson(type: AvroType, outer: string): unknown {
    if (type.kind === "union") return type.branches.map((branch) => typeJson(branch, outer));
    if ("fullName" in type && printed.has(type.fullName)) return relativeName(type.fullName, outer);
    const { kind, json } = type;
    const properties = propertiesOf(json, kind === "enum" ? [...TYPE_KEYS, "default"] : TYPE_KEYS);
    if ("element" in type) {
      return { type: kind, [kind === "map" ? "values" : "items"]: typeJson(type.element, outer), ...properties };
    }
    if (!("fullName" in type)) return Object.keys(properties).length === 0 ? kind : { type: kind, ...properties };
    printed.add(type.fullName);
    const { name, namespace } = splitName(type.fullName);
    const aliasText = (alias: string) =>
      namespace && !alias.includes(".") ? `.${alias}` : relativeName(alias, namespace);
    return {
      type: json.type,
      name,
      namespace: namespace === outer ? undefined : namespace,
      doc: textOrNothing(json.doc),
      ...type.kind === "record" && { fields: type.fields.map((field) => fieldJson(field, namespace)) },
      ...type.kind === "enum" && { symbols: type.symbols, default: textOrNothing(json.default) },
      ...type.kind === "fixed" && { size: type.size },
      ...properties,
      aliases: aliasList(type.aliases.map(aliasText)),
    };
  }

  return JSON.stringify(typeJson(root, ""));
}

function relativeName(fullName: string, outer: string): string {
  const { name, namespace } = splitName(fullName);
  const isReserved = /^(null|boolean|int|long|float|double|bytes|string|record|enum|array|map|union|fixed)$/.test(name);
  return namespace === outer && !isReserved ? name : fullName;
}

function normalDefault({ kind }: AvroType, value: unknown): unknown {
  const number = parseFloat(numberText(value));
  return (kind === "float" || kind === "double") && Number.isFinite(number) ? number : withSortedKeys(value);
}

function textOrNothing(value: unknown): string | undefined {
  return typeof value === "string" ? value : undefined;
}
