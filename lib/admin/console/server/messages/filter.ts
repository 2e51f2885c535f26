/** Filters for records. An expression is interpreted: it has no calls and no loops, and sees nothing but the record. */

import jsepModule from "jsep";
import { CommandFailure } from "../../../../base/command_errors.ts";
import { exactJson } from "../../../../base/int64.ts";
import type { Search } from "../../api.ts";
import { Content, type DecodedRecord } from "./payloads.ts";

/** The syntax that is allowed. */
type Node =
  | { type: "Literal"; value: unknown; raw: string }
  | { type: "Identifier"; name: string }
  | { type: "MemberExpression"; object: Node; property: Node & { name: string }; computed: boolean }
  | { type: "UnaryExpression"; operator: string; argument: Node }
  | { type: "BinaryExpression"; operator: string; left: Node; right: Node };
type Term = (record: DecodedRecord) => unknown;

/** The package's types do not describe its ES module. */
const jsep = jsepModule as unknown as { (text: string): Node; addBinaryOp(name: string, precedence: number): void };
jsep.addBinaryOp("contains", 7);

const fields = ["key", "value", "headers", "partition", "offset", "timestamp"] as const;

/** The maximum length of a search text. V8's search for a longer text can take quadratic time, uninterruptibly. */
const MAX_SOUGHT = 250;

function sought(text: string): string {
  if (text.length > MAX_SOUGHT) throw new CommandFailure(`the search text may have at most ${MAX_SOUGHT} characters`);
  return text;
}

/** Caches the text of objects, since an expression may refer to the same large object many times. */
const texts = new WeakMap<object, string>();

function textOf(value: unknown): string {
  if (typeof value !== "object" || value === null) return String(value);
  if (value instanceof Content) return value.text;
  try {
    if (!texts.has(value)) texts.set(value, exactJson(value));
  } catch {
    // The value is nested too deeply.
    texts.set(value, "");
  }
  return texts.get(value)!;
}

/** Keeps all digits of a 64-bit ID. */
function numberOf(text: string): number | bigint {
  return /^-?\d{16,40}$/.test(text) ? BigInt(text) : Number(text || NaN);
}

/** Compares as numbers if one side is a number, and otherwise as text. NaN if the two cannot be compared. */
function order(a: unknown, b: unknown): number {
  if (a === null || b === null) return a === b ? 0 : NaN;
  const isNumeric = [a, b].some((one) => typeof one === "number" || typeof one === "bigint");
  const [x, y] = [a, b].map((one) => isNumeric ? numberOf(textOf(one)) : textOf(one));
  return x < y ? -1 : x > y ? 1 : x <= y ? 0 : NaN;
}

const operators: Record<string, (a: unknown, b: unknown) => unknown> = {
  "||": (a, b) => a || b,
  "&&": (a, b) => a && b,
  "==": (a, b) => order(a, b) === 0,
  "!=": (a, b) => order(a, b) !== 0,
  "<": (a, b) => order(a, b) < 0,
  "<=": (a, b) => order(a, b) <= 0,
  ">": (a, b) => order(a, b) > 0,
  ">=": (a, b) => order(a, b) >= 0,
  "contains": (a, b) => a !== null && textOf(a).includes(sought(textOf(b))),
};

function member(owner: unknown, name: string): unknown {
  const object = Object(owner instanceof Content ? owner.json?.value : owner);
  return Object.hasOwn(object, name) ? object[name] : null;
}

function compile(node: Node): Term {
  if (node.type === "Literal") {
    const value = typeof node.value === "number" ? numberOf(node.raw) : node.value;
    return () => value;
  }
  if (node.type === "Identifier") {
    const field = fields.find((name) => name === node.name);
    if (field === undefined) throw new Error(`${node.name} is none of ${fields.join(", ")}; put text in quotes`);
    if (field !== "headers") return (record) => record[field];
    return ({ headers }) => Object.fromEntries(headers.map(([name, value]) => [name, value && value.text]));
  }
  if (node.type === "MemberExpression") {
    const owner = compile(node.object);
    const name = node.computed ? compile(node.property) : () => node.property.name;
    return (record) => member(owner(record), textOf(name(record)));
  }
  if (node.type === "UnaryExpression" && ["!", "-"].includes(node.operator)) {
    const argument = compile(node.argument);
    return node.operator === "!" ? (record) => !argument(record) : (record) => -numberOf(textOf(argument(record)));
  }
  if (node.type === "BinaryExpression" && node.operator in operators) {
    const left = compile(node.left);
    const right = compile(node.right);
    return (record) => operators[node.operator](left(record), right(record));
  }
  throw new Error(`the operators are ! ${Object.keys(operators).join(" ")}`);
}

/** Returns the test for a search. Plain text matches in any case. @throws {CommandFailure} for an invalid expression */
export function recordFilter(
  { filterIn, filter }: Pick<Search, "filterIn" | "filter">,
): (record: DecodedRecord) => boolean {
  if (filter === "") return () => true;
  if (filterIn === "expression") {
    try {
      const term = compile(jsep(filter));
      return (record) => Boolean(term(record));
    } catch (error) {
      throw new CommandFailure(`invalid expression: ${(error as Error).message}`);
    }
  }
  const wanted = sought(filter.toLowerCase());
  const has = (text = "") => text.toLowerCase().includes(wanted);
  const reads = (part: typeof filterIn) => filterIn === part || filterIn === "anywhere";
  return ({ key, value, headers }) =>
    (reads("key") && has(key?.text)) || (reads("value") && has(value?.text)) ||
    (reads("header") && headers.some(([name, value]) => has(`${name}=${value?.text ?? ""}`)));
}
