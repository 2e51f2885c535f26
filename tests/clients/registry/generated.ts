/** Pairs of schemas that differ in a few choices. */

import { SeededRandom } from "../../support/simulation/seeded_random.ts";

/** Picks for a place in a schema. A place keeps its choice when others change. */
type Pick = <T>(place: string, choices: readonly T[]) => T;

/** Returns a schema, and the same with up to two other choices. */
export function pairOf<T>(seed: number, generate: (pick: Pick) => T): [T, T] {
  const random = new SeededRandom(seed);
  const draws = new Map<string, number>();
  const pick: Pick = (place, choices) => {
    if (!draws.has(place)) draws.set(place, random.next());
    return choices[Math.floor(draws.get(place)! * choices.length)];
  };
  const first = generate(pick);
  for (let attempt = 0;; attempt++) {
    for (let left = random.between(1, 2); left > 0; left--) draws.delete(random.pick([...draws.keys(), ""]));
    const second = generate(pick);
    if (JSON.stringify(second) !== JSON.stringify(first) || attempt === 10) return [first, second];
  }
}

/** Some are invalid. Without `recurses`, data of any is finite. */
export function avroSchema(pick: Pick, recurses = true, place = "T"): unknown {
  const choose = <T>(what: string, ...choices: T[]) => pick(`${place} ${what}`, choices);
  const inner = (step: string) => avroSchema(pick, recurses, place + step);
  const named = (type: string) => ({
    name: choose("name", place, place, `${place}2`),
    aliases: choose("aliases", undefined, [place], [`x.${place}2`]),
    namespace: choose("namespace", undefined, undefined, "x"),
    type,
  });
  const primitive = () => choose("primitive", "null", "boolean", "int", "long", "float", "double", "bytes", "string");
  const field = (name: string) => {
    const type = inner(name);
    const fitting = { int: 1, long: 2, double: 1.5, string: "s", bytes: "b", boolean: true }[`${type}`];
    return {
      type,
      name: choose(`${name} name`, name, name, `${name}2`),
      aliases: choose(`${name} aliases`, undefined, undefined, undefined, [name], ["a2"]),
      default: choose(`${name} default`, undefined, Array.isArray(type) ? null : fitting),
    };
  };
  const leaves = [
    primitive,
    primitive,
    () => ({ ...named("fixed"), size: choose("size", 1, 2) }),
    () => ({
      ...named("enum"),
      symbols: [...choose("symbols", "A", "AB", "CBA")],
      default: choose("default", undefined, "A"),
    }),
  ];
  const record = () => ({ ...named("record"), fields: [...choose("fields", "a", "ab", "ba", "abc")].map(field) });
  const containers = [
    record,
    record,
    () => ({ type: "array", items: inner("i") }),
    () => ({ type: "map", values: inner("v") }),
    () => ["null", inner("u"), ...choose<string[]>("more", [], ["long"], recurses ? ["T"] : [])],
    () => [primitive(), inner("u")],
  ];
  return choose<() => unknown>(
    "kind",
    ...place.length > 1 ? leaves : [record],
    ...place.length < 4 ? containers : [],
  )();
}

export function jsonSchema(pick: Pick, place = ""): object {
  const keywordAt = (slot: number) => {
    const choose = <T>(what: string, ...choices: T[]) => pick(`${place} ${slot} ${what}`, choices);
    const inner = (step: string) => jsonSchema(pick, `${place}${slot}${step}`);
    const child = (step: string) => choose<unknown>(step, inner(step), inner(step), false, { $ref: "#" });
    const bounds = ["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"];
    const sizes = ["Length", "Items", "Properties"].flatMap((size) => [`min${size}`, `max${size}`]);
    const type = () => ({
      type: choose<unknown>("type", "integer", "number", "string", "object", "array", ["null", "string"], "boolean"),
    });
    const leaves = [
      type,
      type,
      () => ({}),
      () => ({ [choose("bound", ...bounds, ...sizes)]: choose("value", 1, 2) }),
      () => ({ enum: choose<unknown[]>("enum", [1], [1, "a"], ["a", null, {}]) }),
      () => ({ required: [...choose("required", "a", "b", "ab")] }),
      () => choose<object>("other", { pattern: "^a" }, { pattern: "b" }, { uniqueItems: true }, { const: 2 }),
    ];
    const applicators = [
      () => ({
        properties: Object.fromEntries([...choose("names", "a", "b", "ab")].map((name) => [name, child(name)])),
      }),
      () => ({ properties: { a: child("a") }, additionalProperties: child("z") }),
      () => ({ patternProperties: { [choose("pattern", "^a", "b")]: child("p") } }),
      () => ({ [choose("single", "additionalProperties", "contains", "propertyNames")]: child("s") }),
      // Python's validator fails on `items: false` beside `additionalItems`.
      () => ({ items: child("s"), additionalItems: undefined }),
      () => ({ items: [child("s")], additionalItems: child("z") }),
      () => ({ [choose("list", "anyOf", "oneOf", "allOf")]: [...choose("count", "x", "xy", "yxw")].map(inner) }),
      () => ({ oneOf: [...choose("count", "x", "xy", "yxw")].map(inner) }),
      () =>
        choose<() => object>(
          "logic",
          () => ({ not: inner("n") }),
          () => ({ if: inner("n"), then: inner("t"), else: inner("e") }),
        )(),
      () => ({ dependencies: { a: choose<unknown>("dependency", ["b"], inner("d")) } }),
    ];
    return choose<() => object>("keyword", ...leaves, ...place.length < 4 ? applicators : [])();
  };
  return { ...keywordAt(0), ...keywordAt(1) };
}

/** Returns values from the same few names and numbers as {@link jsonSchema}. */
export function jsonValues(count: number): unknown[] {
  const random = new SeededRandom(0);
  const scalars = [null, true, false, 0, 1, 1.5, 2, 3, "", "a", "b", "ab", "abc"];
  const valueOf = (depth: number): unknown => {
    if (random.chance([0, 0.7, 1][depth])) return random.pick(scalars);
    const entries = ["a", "b", "ab", "c"].filter(() => random.chance(0.4)).map((name) => [name, valueOf(depth + 1)]);
    return random.chance(0.7) ? Object.fromEntries(entries) : entries.map(([, value]) => value);
  };
  return [...scalars, ...Array.from({ length: count }, () => valueOf(0))];
}

/** Returns a schema, and values that all types of a compatible group can hold. */
export function protobufSchema(pick: Pick): { text: string; values: object[] } {
  const numbers = ["int32", "uint64", "sint32", "sint64", "fixed32", "sfixed32", "fixed64", "float", "double", "E"];
  const samples: [string, unknown][] = [
    ...numbers.map((type): [string, unknown] => [type, 1]),
    ["bool", true],
    ["string", "a"],
    ["bytes", "YQ=="],
    ["B", { n: 1 }],
    ["C", { n: "c" }],
  ];
  const fields = [1, 2, 3].map((number) => {
    const [type, sample] = pick(`${number} type`, samples);
    const label = pick(`${number} label`, ["", "optional", "repeated", "oneof", "oneof", "map", "absent"]);
    const head = label === "map" ? `map<string, ${type}>` : `${label.replace("oneof", "")} ${type}`;
    const value = label === "map" ? { k: sample } : label === "repeated" ? [sample] : sample;
    return { label, text: `${head} f${number} = ${number};`, value: { [`f${number}`]: value } };
  }).filter(({ label }) => label !== "absent");
  const { members = [], others = [] } = Object.groupBy(fields, ({ label }) => label === "oneof" ? "members" : "others");
  const textOf = (some: typeof fields) => some.map(({ text }) => text).join(" ");
  return {
    text: `syntax = "proto3"; enum E { Z = 0; O = 1; } message B { ${
      pick("inner", numbers)
    } n = 1; } message C { string n = 1; }
      message A { ${textOf(others)} ${members.length > 0 ? `oneof o { ${textOf(members)} }` : ""} }`,
    values: [{ value: {} }, ...members].map((member) =>
      Object.assign({}, ...[...others, member].map(({ value }) => value))
    ),
  };
}
