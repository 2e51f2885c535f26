/**
 * A JSON Schema of any draft as a graph in the keywords of draft 2020-12, without annotations. A reference becomes a
 * member of `allOf`. It leads into the schema, one of its registered references, or a meta-schema;
 * nothing is fetched.
 */

import { type Schema, validate } from "@cfworker/json-schema";
import { excerpt, isObject, type JsonObject } from "../json_text.ts";
import { nameLimit, SchemaError, workLimit } from "../parsed_schema.ts";
import { metaSchemaAt } from "./meta_schemas.ts";
import { strictPattern } from "./patterns.ts";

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

export const TYPES = ["null", "boolean", "integer", "number", "string", "array", "object"];
/** A JSON pointer that finds nothing under `$defs` falls back to `definitions`, and vice versa. */
const DEFINITIONS = new Map([["$defs", "definitions"], ["definitions", "$defs"]]);
const DEFAULT_DRAFT = 7;

const isText = (value: unknown) => typeof value === "string";
const isNames = (value: unknown) => Array.isArray(value) && value.every(isText);
/** Tests whether a keyword's value can be interpreted. A meta-schema would also refuse harmless mistakes. */
const CLEAR = Object.entries<(value: unknown) => boolean>({
  ...Object.fromEntries(NUMBERS.map((key) => [key, (value: unknown) => typeof value === "number"])),
  ...Object.fromEntries([...LISTS, "enum"].map((key) => [key, Array.isArray])),
  ...Object.fromEntries(MAPS.map((key) => [key, (value: unknown) => typeof value === "object"])),
  multipleOf: (value) => typeof value === "number" && value > 0,
  type: (value) => [value].flat().every((one) => TYPES.includes(one as string)),
  required: isNames,
  dependentRequired: (value) => isObject(value) && Object.values(value).every(isNames),
  uniqueItems: (value) => typeof value === "boolean",
  pattern: isText,
  $ref: isText,
});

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

/** A schema file. */
interface JsonDocument {
  readonly name: string;
  readonly json: unknown;
}

/** Where a subschema is. `draft` is 4, 6, 7, 2019 or 2020, and `path` is for messages about the root document. */
interface Place {
  readonly base: string;
  readonly draft: number;
  readonly resource: unknown;
  readonly path: string | null;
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

/**
 * `unclear` names the first keyword of `root` that has no clear meaning.
 * @throws {SchemaError} for a reference that leads nowhere, or in a circle
 */
export function constraintsOf(
  root: JsonDocument,
  imports: readonly JsonDocument[],
): { constraints: Constraints; unclear: string | null } {
  const graph = new Graph([...imports, root]);
  const constraints = graph.nodeOf(root.json);
  const counts = new Map<Constraints, number>();
  // The map grows during the loop.
  for (const [json, node] of graph.nodes) graph.fill(node, json);
  for (const node of graph.nodes.values()) countApplied(node, counts);
  return { constraints, unclear: graph.unclear };
}

class Graph {
  readonly nodes = new Map<JsonObject, Constraints>();
  unclear: string | null = null;
  /** By URI, and by the name of a reference. */
  readonly #targets = new Map<string, unknown>();
  readonly #limited = nameLimit();
  readonly #places = new Map<object, Place>();

  constructor(documents: readonly JsonDocument[]) {
    for (const one of documents) this.#add(one);
  }

  nodeOf(json: unknown): Constraints {
    if (typeof json === "boolean") return json ? ANYTHING : NOTHING;
    if (!isObject(json)) throw new SchemaError(`expected a schema, found ${excerpt(json)}`);
    return this.nodes.get(json) ?? this.nodes.set(json, {}).get(json)!;
  }

  fill(node: Constraints, given: JsonObject): void {
    const { draft, path } = this.#places.get(given)!;
    const json = inLatestDraft(given, draft);
    const [unclear] = CLEAR.find(([key, isClear]) => json[key] !== undefined && !isClear(json[key])) ?? [];
    if (unclear && path !== null) {
      this.unclear ??= `${path}/${unclear}: ${excerpt(json[unclear])} has no meaning here`;
    }
    const child = (one: unknown) => Array.isArray(one) ? { required: one } : this.nodeOf(one);
    for (const key of NUMBERS) if (typeof json[key] === "number") node[key] = json[key];
    for (const key of SINGLES) if (json[key] !== undefined) node[key] = this.nodeOf(json[key]);
    for (const key of LISTS) if (Array.isArray(json[key])) node[key] = json[key].map((one) => this.nodeOf(one));
    for (const key of MAPS) {
      for (const [written, one] of entriesOf(json[key])) {
        const children = node[key] ??= Object.create(null);
        const name = key === "patternProperties" ? strictPattern(written) : written;
        // Two patterns may differ only in their escapes.
        children[name] = children[name] ? { allOf: [children[name], child(one)] } : child(one);
      }
    }
    if (json.type) node.type = [json.type].flat().map(String).sort();
    if (Array.isArray(json.enum)) node.enum = json.enum;
    if (Array.isArray(json.required)) node.required = json.required.toSorted();
    if (typeof json.pattern === "string") node.pattern = strictPattern(json.pattern);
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

  #add({ name, json }: JsonDocument): void {
    const base = this.#resolved(name, ROOT_URI);
    const draft = Number(/draft[-/](0[467]|2019|2020)/.exec(Object(json).$schema)?.[1] ?? DEFAULT_DRAFT);
    this.#targets.set(name, json).set(base, json);
    this.#index(json, { base, draft, resource: json, path: name === "" ? "#" : null });
  }

  #index(json: unknown, outer: Place): void {
    if (typeof json !== "object" || json === null) return;
    const { [outer.draft === 4 ? "id" : "$id"]: id, $anchor, $dynamicAnchor } = json as JsonObject;
    const [address, fragment] = typeof id === "string" ? id.split("#") : [];
    const place = address ? { ...outer, base: this.#resolved(address, outer.base), resource: json } : outer;
    if (address) this.#targets.set(place.base, json);
    for (const anchor of [fragment, $anchor, $dynamicAnchor]) {
      if (typeof anchor === "string") this.#targets.set(this.#limited(`${place.base}#${anchor}`), json);
    }
    this.#places.set(json, place);
    for (const [key, child] of Object.entries(json)) {
      this.#index(child, { ...place, path: place.path && `${place.path}/${key}` });
    }
  }

  #resolved(address: string, base: string): string {
    return this.#limited(URL.parse(address, base)?.href ?? address);
  }

  #documentAt(address: string, base: string): unknown {
    const uri = this.#resolved(address, base);
    const known = this.#targets.get(uri) ?? this.#targets.get(address);
    if (known !== undefined) return known;
    const json = metaSchemaAt(uri);
    if (json) this.#add({ name: uri, json });
    return json;
  }

  #targetOf(reference: string, from: JsonObject): unknown {
    const { base, resource } = this.#places.get(from)!;
    const [address, fragment = ""] = reference.split("#");
    const document = address === "" ? resource : this.#documentAt(address, base);
    const [anchor, ...steps] = fragment.replace(/(%[\da-f]{2})+/gi, decodeURIComponent).split("/");
    let target = anchor === "" ? document : this.#targets.get(`${this.#places.get(Object(document))?.base}#${anchor}`);
    for (const step of steps) {
      const own = (key = step) => Object.getOwnPropertyDescriptor(Object(target), key)?.value;
      target = own(step.replaceAll("~1", "/").replaceAll("~0", "~")) ?? own(DEFINITIONS.get(step));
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
  if (typeof json.exclusiveMinimum === "boolean") {
    json.exclusiveMinimum = json.exclusiveMinimum ? json.minimum : undefined;
  }
  if (typeof json.exclusiveMaximum === "boolean") {
    json.exclusiveMaximum = json.exclusiveMaximum ? json.maximum : undefined;
  }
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
