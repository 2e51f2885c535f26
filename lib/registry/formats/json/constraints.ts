/**
 * A JSON Schema of any draft as a graph in the keywords of draft 2020-12, without annotations. A reference becomes a
 * member of `allOf`. It leads into the schema or one of its registered references; nothing is fetched.
 */

import { type Schema, validate } from "@cfworker/json-schema";
import { excerpt, isObject, type JsonObject } from "../json_text.ts";
import { nameLimit, SchemaError, workLimit } from "../parsed_schema.ts";

const NUMBERS = [
  ...["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf", "minLength", "maxLength"],
  ...["minItems", "maxItems", "minContains", "maxContains", "minProperties", "maxProperties"],
] as const;
const SINGLES = [
  ...["not", "if", "then", "else", "items", "contains", "unevaluatedItems"],
  ...["additionalProperties", "propertyNames", "unevaluatedProperties"],
] as const;
const LISTS = ["allOf", "anyOf", "oneOf", "prefixItems"] as const;
const MAPS = ["properties", "patternProperties", "dependentSchemas"] as const;
/** Earlier drafts ignore these keywords. */
const SINCE_2019 = /^(m..Contains|unevaluated.*|dependent.*|prefixItems)$/;

export type Constraints = Partial<
  & Record<(typeof NUMBERS)[number], number>
  & Record<(typeof SINGLES)[number], Node>
  & Record<(typeof LISTS)[number], Node[]>
  & Record<(typeof MAPS)[number], Record<string, Node>>
  & { type: string[]; enum: unknown[]; required: string[]; pattern: string; uniqueItems: true }
>;
// A type alias cannot refer to itself here.
interface Node extends Constraints {}

export const ANYTHING: Constraints = {};
export const NOTHING: Constraints = { not: ANYTHING };

/** How many subschemas may apply to one value, counting each way to them. */
const MAX_APPLIED = 10_000;
/** The estimated memory of the validator's errors for one value, and of one error without the texts that it quotes. */
const MAX_ERROR_BYTES = 16 << 20;
const ERROR_BYTES = 256;
/** No timeout interrupts the compilation of a pattern, which can take 200 KiB for each character. */
const MAX_PATTERN_LENGTH = 500;
const ROOT_URI = "schema://registry/";

/** A schema file. `draft` is 4, 6, 7, 2019 or 2020. */
export interface JsonDocument {
  readonly name: string;
  readonly json: unknown;
  readonly draft: number;
}

/** Returns why a value is not valid, or null. */
export function violationOf(constraints: Constraints, value: unknown): string | null {
  const { valid, errors } = validate(value, constraints as Schema, "2020-12", {});
  if (valid) return null;
  const { instanceLocation, keyword, error } = errors.at(-1)!;
  return `${instanceLocation}: ${keyword === "not" ? "not allowed" : error}`;
}

/** Like {@link violationOf}, for a value from a schema. @throws {SchemaError} if that could take too much memory */
export function accepts(constraints: Constraints, value: unknown): boolean {
  countErrorBytes(constraints, value, workLimit("bytes are needed to check a const or enum", MAX_ERROR_BYTES));
  return violationOf(constraints, value) === null;
}

/** Returns a pattern that a comparison is about to run. @throws {SchemaError} if the pattern is too long */
export function runnable(pattern: string): string {
  workLimit("characters in a pattern that the comparison must run", MAX_PATTERN_LENGTH)(pattern.length);
  return pattern;
}

const errorBytes = new WeakMap<Constraints, number>();

/** The validator keeps the errors of all branches, and has no limit. This visits all subschemas that it might. */
function countErrorBytes(node: Constraints, value: unknown, spend: (bytes: number) => void): void {
  if (!errorBytes.has(node)) {
    [node.pattern ?? "", ...Object.keys(node.patternProperties ?? {})].forEach(runnable);
    const count = Object.keys(node).length + (node.required?.length ?? 0);
    errorBytes.set(node, ERROR_BYTES * count + JSON.stringify([node.enum, node.type, node.required]).length);
  }
  spend(errorBytes.get(node)!);
  for (const one of appliedWith(node)) countErrorBytes(one, value, spend);
  for (const [key, item] of entriesOf(value)) {
    const children = Array.isArray(value)
      ? [node.prefixItems?.[Number(key)] ?? node.items, node.contains, node.unevaluatedItems]
      : [node.properties?.[key] ?? node.additionalProperties, node.propertyNames, node.unevaluatedProperties]
        .concat(Object.values(node.patternProperties ?? {}));
    for (const child of children) {
      spend(ERROR_BYTES + encodeURI(key).length);
      if (child) countErrorBytes(child, item, spend);
    }
  }
}

/** @throws {SchemaError} for a reference that leads nowhere, or in a circle */
export function constraintsOf(root: JsonDocument, imports: readonly JsonDocument[]): Constraints {
  const graph = new Graph([...imports, root]);
  const constraints = graph.nodeOf(root.json);
  const counts = new Map<Constraints, number>();
  // The map grows during the loop.
  for (const [json, node] of graph.nodes) graph.fill(node, json);
  for (const node of graph.nodes.values()) countApplied(node, counts);
  return constraints;
}

class Graph {
  readonly nodes = new Map<JsonObject, Constraints>();
  /** By URI, and by the name of a reference. */
  readonly #targets = new Map<string, unknown>();
  readonly #limited = nameLimit();
  readonly #places = new Map<object, { readonly base: string; readonly draft: number; readonly resource: unknown }>();

  constructor(documents: readonly JsonDocument[]) {
    for (const { name, json, draft } of documents) {
      const base = this.#resolved(name, ROOT_URI);
      this.#targets.set(name, json).set(base, json);
      this.#index(json, { base, draft, resource: json });
    }
  }

  nodeOf(json: unknown): Constraints {
    if (typeof json === "boolean") return json ? ANYTHING : NOTHING;
    if (!isObject(json)) throw new SchemaError(`expected a schema, found ${excerpt(json)}`);
    return this.nodes.get(json) ?? this.nodes.set(json, {}).get(json)!;
  }

  fill(node: Constraints, given: JsonObject): void {
    const { draft } = this.#places.get(given)!;
    const json = inLatestDraft(given, draft);
    const child = (one: unknown) => Array.isArray(one) ? { required: one } : this.nodeOf(one);
    for (const key of NUMBERS) if (typeof json[key] === "number") node[key] = json[key];
    for (const key of SINGLES) if (json[key] !== undefined) node[key] = this.nodeOf(json[key]);
    for (const key of LISTS) if (Array.isArray(json[key])) node[key] = json[key].map((one) => this.nodeOf(one));
    for (const key of MAPS) {
      for (const [name, one] of entriesOf(json[key])) (node[key] ??= Object.create(null))[name] = child(one);
    }
    if (json.type) node.type = [json.type].flat().map(String).sort();
    if (Array.isArray(json.enum)) node.enum = json.enum;
    if (Array.isArray(json.required)) node.required = json.required.toSorted();
    if (typeof json.pattern === "string") node.pattern = json.pattern;
    if (json.uniqueItems) node.uniqueItems = true;
    if (json.const !== undefined) (node.allOf ??= []).push({ enum: [json.const] });
    for (const [name, names] of entriesOf(json.dependentRequired)) {
      (node.allOf ??= []).push({ dependentSchemas: Object.assign(Object.create(null), { [name]: child(names) }) });
    }
    for (const reference of [json.$ref, json.$recursiveRef, json.$dynamicRef]) {
      if (typeof reference === "string") (node.allOf ??= []).push(this.nodeOf(this.#targetOf(reference, given)));
    }
    if (node.unevaluatedProperties && appliedWith(node).length === 0) {
      node.additionalProperties ??= node.unevaluatedProperties;
      delete node.unevaluatedProperties;
    }
  }

  #index(json: unknown, outer: { base: string; draft: number; resource: unknown }): void {
    if (typeof json !== "object" || json === null) return;
    const { [outer.draft === 4 ? "id" : "$id"]: id, $anchor, $dynamicAnchor } = json as JsonObject;
    const [address, fragment] = typeof id === "string" ? id.split("#") : [];
    const place = address ? { ...outer, base: this.#resolved(address, outer.base), resource: json } : outer;
    if (address) this.#targets.set(place.base, json);
    for (const anchor of [fragment, $anchor, $dynamicAnchor]) {
      if (typeof anchor === "string") this.#targets.set(this.#limited(`${place.base}#${anchor}`), json);
    }
    this.#places.set(json, place);
    for (const child of Object.values(json)) this.#index(child, place);
  }

  #resolved(address: string, base: string): string {
    return this.#limited(URL.parse(address, base)?.href ?? address);
  }

  #targetOf(reference: string, from: JsonObject): unknown {
    const { base, resource } = this.#places.get(from)!;
    const [address, fragment = ""] = reference.split("#");
    const document = address === ""
      ? resource
      : this.#targets.get(this.#resolved(address, base)) ?? this.#targets.get(address);
    const [anchor, ...steps] = fragment.replace(/(%[\da-f]{2})+/gi, decodeURIComponent).split("/");
    let target = anchor === "" ? document : this.#targets.get(`${this.#places.get(Object(document))?.base}#${anchor}`);
    for (const step of steps) {
      target = Object.getOwnPropertyDescriptor(Object(target), step.replaceAll("~1", "/").replaceAll("~0", "~"))?.value;
    }
    if (target !== undefined) return target;
    throw new SchemaError(`$ref ${excerpt(reference)} is neither in the schema nor among its references`);
  }
}

/** `Object.entries` would list the characters of a text. */
function entriesOf(json: unknown): [string, unknown][] {
  return typeof json === "object" ? Object.entries(json ?? {}) : [];
}

function inLatestDraft(given: JsonObject, draft: number): JsonObject {
  if (draft < 2019 && typeof given.$ref === "string") return { $ref: given.$ref };
  const json = Object.fromEntries(Object.entries(given).filter(([key]) => draft >= 2019 || !SINCE_2019.test(key)));
  if (Array.isArray(json.items)) Object.assign(json, { prefixItems: json.items, items: json.additionalItems });
  if (json.exclusiveMinimum === true) json.exclusiveMinimum = json.minimum;
  if (json.exclusiveMaximum === true) json.exclusiveMaximum = json.maximum;
  json.dependentSchemas ??= json.dependencies;
  return json;
}

/** Returns the subschemas that apply to the same value as their parent. */
function appliedWith(node: Constraints): Constraints[] {
  const { allOf, anyOf, oneOf, not, dependentSchemas = {} } = node;
  return [allOf, anyOf, oneOf, not, node.if, node.then, node.else, Object.values(dependentSchemas)]
    .flatMap((some) => some ?? []);
}

/** `counts` has 0 for the nodes on the present path. */
function countApplied(node: Constraints, counts: Map<Constraints, number>): number {
  if (counts.get(node) === 0) {
    throw new SchemaError("a $ref leads back to itself without entering a property or an item");
  }
  if (!counts.has(node)) {
    counts.set(node, 0);
    counts.set(node, appliedWith(node).reduce((sum, one) => sum + countApplied(one, counts), 1));
  }
  if (counts.get(node)! > MAX_APPLIED) throw new SchemaError(`more than ${MAX_APPLIED} subschemas apply to one value`);
  return counts.get(node)!;
}
