/** Avro's types as a graph, and their parser. Where the specification is silent, this follows Java Avro 1.12. */

import { excerpt, isObject, type JsonObject, numberText, parseJson } from "../json_text.ts";
import { MAX_NAME_LENGTH, nameLimit, SchemaError } from "../parsed_schema.ts";

const PRIMITIVES = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"] as const;
const NAME = /^[\p{L}_][\p{L}\p{Nd}_]*$/u;

interface Named {
  readonly fullName: string;
  /** Full names. */
  readonly aliases: readonly string[];
}

export interface AvroField {
  readonly name: string;
  readonly aliases: readonly string[];
  readonly type: AvroType;
  readonly json: JsonObject;
}

/** `json` is the definition as it was written. */
export type AvroType =
  & { readonly json: JsonObject }
  & (
    | { readonly kind: (typeof PRIMITIVES)[number] }
    | { readonly kind: "array" | "map"; readonly element: AvroType }
    | { readonly kind: "union"; readonly branches: readonly AvroType[] }
    | Named & { readonly kind: "record"; readonly fields: readonly AvroField[] }
    | Named & { readonly kind: "enum"; readonly symbols: readonly string[] }
    | Named & { readonly kind: "fixed"; readonly size: number }
  );

/** Returns the name that tells the branches of a union apart. */
export function nameOf(type: AvroType): string {
  return "fullName" in type ? type.fullName : type.kind;
}

export function splitName(fullName: string): { namespace: string; name: string } {
  const dot = fullName.lastIndexOf(".");
  return { namespace: fullName.slice(0, Math.max(dot, 0)), name: fullName.slice(dot + 1) };
}

/** Parses schemas, each of which may use the names of those before. */
export class AvroParser {
  /** By full name. A name that is used before its definition has a type that is filled in later. */
  readonly named = new Map<string, AvroType>();
  /** Why the last schema has an invalid name, or null. Older versions of Avro allowed more, and registries keep such schemas. */
  nameProblem: string | null = null;
  /** Where each name that still lacks a definition was used. */
  readonly #undefined = new Map<string, string>();
  readonly #limited = nameLimit();

  /** @throws {SchemaError} */
  parse(text: string): AvroType {
    this.nameProblem = null;
    const type = this.#type(parseJson(text), "", "the schema");
    for (const [name, where] of this.#undefined) fail(where, `the type ${name} is not defined`);
    return type;
  }

  #type(given: unknown, namespace: string, where: string): AvroType {
    if (Array.isArray(given)) return this.#union(given, namespace, where);
    const json = isObject(given) ? given : { type: given };
    if (typeof json.type !== "string") fail(where, `expected the name of a type, found ${excerpt(json.type)}`);
    const primitive = PRIMITIVES.find((kind) => kind === json.type);
    if (primitive) return { kind: primitive, json };
    switch (isObject(given) && json.type) {
      case "array":
        return { kind: "array", json, element: this.#type(json.items, namespace, where) };
      case "map":
        return { kind: "map", json, element: this.#type(json.values, namespace, where) };
      case "record":
      case "error":
      case "enum":
      case "fixed":
        return this.#define(json, namespace, where);
      default:
        return this.#reference(json.type, namespace, where);
    }
  }

  #name(name: unknown, where: string): string {
    const reason = () => `${excerpt(name)} is not a valid name`;
    if (typeof name !== "string" || name.length > MAX_NAME_LENGTH) fail(where, reason());
    if (!NAME.test(name)) this.nameProblem ??= `${where}: ${reason()}`;
    return name;
  }

  #qualified(name: string, namespace: string): string {
    return this.#limited((name.includes(".") ? name : `${namespace}.${name}`).replace(/^\./, ""));
  }

  #union(given: readonly unknown[], namespace: string, where: string): AvroType {
    if (given.some(Array.isArray)) fail(where, "a union cannot contain a union");
    const branches = given.map((one) => this.#type(one, namespace, where));
    requireDistinct(branches.map(nameOf), where);
    return { kind: "union", json: {}, branches };
  }

  /** A short name may also mean a type without a namespace, once the definition of that type is complete. */
  #reference(name: string, namespace: string, where: string): AvroType {
    const fullName = this.#qualified(name, namespace);
    const unqualified = this.named.get(name);
    return this.named.get(fullName) ?? (unqualified?.kind ? unqualified : this.#declare(fullName, where));
  }

  #declare(fullName: string, where: string): AvroType {
    const type = { fullName } as AvroType;
    this.named.set(fullName, type);
    this.#undefined.set(fullName, where);
    return type;
  }

  #define(json: JsonObject, outer: string, where: string): AvroType {
    if (typeof json.name !== "string") fail(where, `a ${json.type} needs a name`);
    const fullName = this.#qualified(json.name, typeof json.namespace === "string" ? json.namespace : outer);
    for (const part of fullName.split(".")) this.#name(part, where);
    if (PRIMITIVES.some((kind) => kind === fullName)) fail(where, `${fullName} is the name of a primitive type`);
    const type = this.named.get(fullName) ?? this.#declare(fullName, where);
    const isFirst = this.#undefined.delete(fullName);
    const { namespace } = splitName(fullName);
    const aliases = textsIn(json.aliases ?? [], fullName).map((alias) => this.#qualified(alias, namespace));
    const defined = { json, fullName, aliases, ...this.#content(json, fullName, namespace) };
    if (isFirst) return Object.assign(type, defined);
    if (outline(type) !== outline(defined)) fail(where, `${fullName} has two different definitions`);
    return type;
  }

  #content(json: JsonObject, where: string, namespace: string) {
    if (json.type === "fixed") {
      if (!/^\d{1,9}$/.test(numberText(json.size))) fail(where, `expected a size, found ${excerpt(json.size)}`);
      return { kind: "fixed", size: Number(json.size) } as const;
    }
    if (json.type === "enum") {
      const symbols = textsIn(json.symbols, where).map((symbol) => this.#name(symbol, where));
      requireDistinct(symbols, where);
      if (typeof json.default === "string" && !symbols.includes(json.default)) {
        fail(where, `the default ${excerpt(json.default)} is not a symbol`);
      }
      return { kind: "enum", symbols } as const;
    }
    if (!Array.isArray(json.fields) || !json.fields.every(isObject)) fail(where, "a record needs a list of fields");
    const fields = json.fields.map((field) => {
      const name = this.#name(field.name, where);
      const path = `${where}.${name}`;
      if (!/^"(ascending|descending|ignore)"$/i.test(excerpt(field.order ?? "ignore"))) fail(path, "unknown order");
      const aliases = textsIn(field.aliases ?? [], path);
      return { name, aliases, json: field, type: this.#type(field.type, namespace, path) };
    });
    requireDistinct(fields.map(({ name }) => name), where);
    return { kind: "record", fields } as const;
  }
}

/** Returns a text that is equal for two definitions of the same data. */
function outline(type: AvroType): string {
  const { fullName: _, ...content } = type as AvroType & Named;
  return JSON.stringify(content, (key, value) => key === "json" ? undefined : value.fullName ?? value);
}

function textsIn(list: unknown, where: string): string[] {
  const isValid = Array.isArray(list) && list.every((one) => typeof one === "string");
  return isValid ? list : fail(where, `expected a list of names, found ${excerpt(list)}`);
}

function requireDistinct(names: readonly string[], where: string): void {
  const unseen = new Set(names);
  for (const name of names) if (!unseen.delete(name)) fail(where, `${name} occurs twice`);
}

function fail(where: string, reason: string): never {
  throw new SchemaError(`${where}: ${reason}`);
}
