/**
 * Whether a reader accepts every value that a writer accepts. The question is too hard in general, so the answer errs on
 * one side: what cannot be proved is a problem.
 *
 * A writer is a list of constraints that all hold. The writer is split into its alternatives, and then each keyword of the
 * reader must follow from that list.
 */

import { below, Comparison, type Problem, problem } from "../comparison.ts";
import { excerpt } from "../json_text.ts";
import { accepts, ANYTHING, type Constraints, NOTHING, runnable, TYPES } from "./constraints.ts";

type Writer = readonly Constraints[];

const ONLY: Readonly<Record<string, Constraints>> = Object.fromEntries(
  TYPES.map((type) => [type, { type: [type] }]),
);
const SIZES = [["string", "Length"], ["array", "Items"], ["object", "Properties"]] as const;
/** A reader's schema with these keywords is compatible only if the writer's has the same values for them. */
const CONTAINS = ["contains", "minContains", "maxContains"] as const;

/** One comparison. Methods throw `SchemaError` after too many steps. */
export class Inclusion {
  readonly #inclusions = new Comparison();
  readonly #equalities = new Comparison();
  /** Verdicts are remembered by the identity of the constraints, so each has one negation. */
  readonly #negations = new Map<Constraints, Constraints>();

  problems(reader: Constraints, given: Writer): readonly Problem[] {
    const writer = flattened(given);
    return this.#inclusions.of([reader, ...writer], () => this.#compare(reader, writer));
  }

  #includes(reader: Constraints, writer: Writer): boolean {
    return this.problems(reader, writer).length === 0;
  }

  *#compare(reader: Constraints, writer: Writer): Iterable<Problem> {
    const types = typesOf(writer);
    if (types.length === 0 || [ANYTHING, ...writer].some((one) => this.#isSame(reader, one))) return;
    const values = valuesOf(writer);
    if (values) {
      for (const value of values) if (!accepts(reader, value)) yield problem(`the reader refuses ${excerpt(value)}`);
      return;
    }
    const splitsByType = types.length > 1 && (reader.anyOf ?? reader.oneOf ?? reader.enum);
    const alternatives = openChoice(writer) ?? (splitsByType && types.map((type) => ONLY[type]));
    if (alternatives) {
      for (const one of alternatives) yield* this.problems(reader, [...writer, one]);
      return;
    }
    if (reader === NOTHING) return yield problem("the writer allows this, and the reader does not");
    const refused = types.filter((type) => !allowsType(reader, type));
    if (refused.length > 0) {
      yield problem(`the writer allows ${refused.join(", ")}, and the reader only ${reader.type}`);
    }
    if (reader.enum) yield problem("the reader allows only listed values, and the writer also others");
    for (const keyword of stricterKeywords(reader, writer, types)) yield stricter(keyword);
    if (types.includes("array")) yield* this.#items(reader, writer);
    if (types.includes("object")) yield* this.#properties(reader, writer);
    yield* this.#combinations(reader, writer);
  }

  *#combinations(reader: Constraints, writer: Writer): Iterable<Problem> {
    for (const part of reader.allOf ?? []) yield* this.problems(part, writer);
    for (const keyword of ["anyOf", "oneOf"] as const) {
      const branches = reader[keyword];
      if (!branches || writer.some((one) => this.#isSame(branches, one[keyword]))) continue;
      const possible = branches.filter((branch) => !this.#excludes(writer, branch));
      if (!possible.some((branch) => this.#includes(branch, writer))) {
        if (possible.length === 1) yield* this.problems(possible[0], writer);
        else yield problem(`no branch of the reader's ${keyword} accepts the writer's ${typesOf(writer)}`);
      } else if (keyword === "oneOf" && possible.length > 1) {
        yield problem("a value of the writer may match several branches of the reader's oneOf; use anyOf, or a const");
      }
    }
    if (reader.not && !this.#excludes(writer, reader.not)) yield stricter("not");
    if (reader.if) yield* this.#conditional(reader, reader.if, writer);
    const keepsContains = (one: Constraints) => CONTAINS.every((key) => this.#isSame(reader[key], one[key]));
    if (reader.contains && !writer.some(keepsContains)) yield problem("the reader's contains is new or has changed");
    for (const keyword of ["unevaluatedProperties", "unevaluatedItems"] as const) {
      if (!this.#isSame(reader[keyword] ?? ANYTHING, ANYTHING)) yield problem(`a schema with ${keyword} has changed`);
    }
  }

  /** Splits the writer by the reader's `if`. Where the writer has the same `if`, its own `then` or `else` holds too. */
  *#conditional(reader: Constraints, condition: Constraints, writer: Writer): Iterable<Problem> {
    const alike = writer.filter((one) => this.#isSame(one.if, condition));
    const known = (keyword: "then" | "else") => alike.flatMap((one) => one[keyword] ?? []);
    const negation = this.#negations.get(condition) ?? { not: condition };
    this.#negations.set(condition, negation);
    if (reader.then && !this.#excludes(writer, condition)) {
      yield* this.problems(reader.then, [...writer, condition, ...known("then")]);
    }
    if (reader.else) yield* this.problems(reader.else, [...writer, negation, ...known("else")]);
  }

  *#items(reader: Constraints, writer: Writer): Iterable<Problem> {
    const listed = Math.max(...[reader, ...writer].map(({ prefixItems = [] }) => prefixItems.length));
    const most = Math.min(...writer.map(({ maxItems = Infinity }) => maxItems));
    for (let at = 0; at <= listed && at < most; at++) {
      const itemOf = ({ prefixItems, items }: Constraints) => prefixItems?.[at] ?? items ?? ANYTHING;
      yield* below(at < listed ? `/${at}` : "/*", this.problems(itemOf(reader), writer.map(itemOf)));
    }
  }

  *#properties(reader: Constraints, writer: Writer): Iterable<Problem> {
    const required = new Set(writer.flatMap((one) => one.required ?? []));
    for (const name of new Set(reader.required).difference(required)) {
      yield problem("the reader requires this property, and the writer does not", `/${name}`);
    }
    for (const name of new Set([reader, ...writer].flatMap(({ properties = {} }) => Object.keys(properties)))) {
      const written = propertyOf(writer, name);
      const problems = propertyOf([reader], name).flatMap((read) => this.problems(read, written));
      if (problems.length > 0 && written.every((one) => one === ANYTHING)) {
        yield problem("the writer allows any value here, since it lacks additionalProperties: false", `/${name}`);
      } else yield* below(`/${name}`, problems);
    }
    yield* this.#unlistedProperties(reader, writer);
    const names = [ONLY.string, ...writer.flatMap(({ propertyNames }) => propertyNames ?? [])];
    if (reader.propertyNames && !this.#includes(reader.propertyNames, names)) yield stricter("propertyNames");
    for (const [name, dependent] of Object.entries(reader.dependentSchemas ?? {})) {
      if (typesOf(propertyOf(writer, name)).length === 0) continue;
      const known = writer.flatMap(({ dependentSchemas }) => dependentSchemas?.[name] ?? []);
      if (!this.#includes(dependent, [...writer, ...known, ONLY.object])) yield stricter(`dependency of ${name}`);
    }
  }

  /** Any two different patterns are assumed to overlap. */
  *#unlistedProperties(reader: Constraints, writer: Writer): Iterable<Problem> {
    const { patternProperties: patterns = {}, additionalProperties = ANYTHING } = reader;
    for (const [pattern, read] of [...Object.entries(patterns), [null, additionalProperties] as const]) {
      const candidatesOf = ({ patternProperties: own = {}, additionalProperties = ANYTHING }: Constraints) => {
        if (pattern !== null && Object.hasOwn(own, pattern)) return [own[pattern]];
        const others = Object.keys(own).filter((one) => pattern !== null || !Object.hasOwn(patterns, one));
        return [additionalProperties, ...others.map((one) => own[one])];
      };
      const verdicts = writer.map((one) => candidatesOf(one).flatMap((written) => this.problems(read, [written])));
      if (verdicts.every(({ length }) => length > 0)) yield* below(`/${pattern ?? "*"}`, verdicts.at(-1)!);
    }
  }

  /** Returns true only if no value of the writer matches `other`. */
  #excludes(writer: Writer, other: Constraints): boolean {
    const ruledOut = writer.flatMap(({ oneOf = [] }) => {
      const chosen = oneOf.findIndex((branch) => writer.includes(branch));
      return oneOf.filter((_, at) => at !== chosen);
    });
    if (ruledOut.some((one) => this.#isSame(one, other))) return true;
    if (writer.some(({ not }) => not && this.#includes(not, [other]))) return true;
    const both = flattened([...writer, other]);
    const isImpossible = (name: string) => isEmpty(flattened(propertyOf(both, name)));
    return isEmpty(both) ||
      (`${typesOf(both)}` === "object" && both.some(({ required }) => required?.some(isImpossible)));
  }

  #isSame(a: unknown, b: unknown): boolean {
    if (a === b || typeof a !== "object" || typeof b !== "object" || a === null || b === null) return a === b;
    const keys = Object.keys(a);
    if (Array.isArray(a) !== Array.isArray(b) || keys.length !== Object.keys(b).length) return false;
    const isKept = (key: string) => Object.hasOwn(b, key) && this.#isSame(Reflect.get(a, key), Reflect.get(b, key));
    return this.#equalities.of([a, b], () => keys.every(isKept) ? [] : [problem("differs")]).length === 0;
  }
}

function stricter(keyword: string): Problem {
  return problem(`the reader's ${keyword} refuses values that the writer allows`);
}

/** Yields the reader's keywords without subschemas that do not follow from the writer. */
function* stricterKeywords(reader: Constraints, writer: Writer, types: readonly string[]): Iterable<string> {
  // A comparison with a missing bound is false.
  const unless = (keyword: keyof Constraints, follows: (one: Required<Constraints>, bound: number) => boolean) =>
    keyword in reader && !writer.some((one) => follows(one as Required<Constraints>, Number(reader[keyword])))
      ? [keyword]
      : [];
  for (const [type, size] of SIZES) {
    if (!types.includes(type)) continue;
    yield* unless(`min${size}`, (one, bound) => bound === 0 || one[`min${size}`] >= bound);
    yield* unless(`max${size}`, (one, bound) => one[`max${size}`] <= bound);
  }
  if (types.includes("string")) yield* unless("pattern", ({ pattern }) => pattern === reader.pattern);
  if (types.includes("array")) yield* unless("uniqueItems", ({ uniqueItems }) => uniqueItems);
  if (!types.includes("number") && !types.includes("integer")) return;
  yield* unless("minimum", (one, bound) => one.minimum >= bound || one.exclusiveMinimum >= bound);
  yield* unless("maximum", (one, bound) => one.maximum <= bound || one.exclusiveMaximum <= bound);
  yield* unless("exclusiveMinimum", (one, bound) => one.minimum > bound || one.exclusiveMinimum >= bound);
  yield* unless("exclusiveMaximum", (one, bound) => one.maximum < bound || one.exclusiveMaximum <= bound);
  const step = types.includes("integer") ? 1 : NaN;
  // The validator divides in decimal, where 0.3 is a multiple of 0.1.
  yield* unless("multipleOf", ({ multipleOf = step }, bound) => accepts({ multipleOf: bound }, multipleOf));
}

/** Adds the members of each `allOf`. */
function flattened(writer: Writer): Writer {
  const all = new Set(writer);
  for (const { allOf = [] } of all) for (const part of allOf) all.add(part);
  return [...all];
}

/** Returns the branches of an `anyOf` or `oneOf` of which the writer has none yet. */
function openChoice(writer: Writer): Constraints[] | undefined {
  return writer.flatMap(({ anyOf, oneOf }) => [anyOf, oneOf]).find((some) =>
    some?.every((one) => !writer.includes(one))
  );
}

function allowsType({ type: allowed }: Constraints, type: string): boolean {
  return !allowed || allowed.includes(type) || (type === "integer" && allowed.includes("number"));
}

/** Returns the possible types. `number` stands for integers too. */
function typesOf(writer: Writer): string[] {
  const types = Object.keys(ONLY).filter((type) => writer.every((one) => one !== NOTHING && allowsType(one, type)));
  return types.filter((type) => type !== "integer" || !types.includes("number"));
}

/** Returns all possible values, if they can be listed. */
function valuesOf(writer: Writer): unknown[] | undefined {
  const isFinite = typesOf(writer).every((type) => type === "null" || type === "boolean");
  const listed = writer.find((one) => one.enum)?.enum ?? (isFinite ? [null, true, false] : undefined);
  return listed?.filter((value) => writer.every((one) => accepts(one, value)));
}

function isEmpty(writer: Writer): boolean {
  return valuesOf(writer)?.length === 0;
}

/** Returns all constraints on the value of a property. */
function propertyOf(writer: Writer, name: string): Constraints[] {
  return writer.flatMap(({ properties, patternProperties = {}, additionalProperties = ANYTHING }) => {
    const matching = Object.keys(patternProperties).filter((pattern) => new RegExp(runnable(pattern), "u").test(name));
    const own = matching.map((pattern) => patternProperties[pattern]).concat(properties?.[name] ?? []);
    return own.length > 0 ? own : [additionalProperties];
  });
}
