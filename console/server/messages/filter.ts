/** Filters for records. An expression is interpreted: it has no calls and no loops, and sees nothing but the record. */

import jsepModule from "jsep";
import { CommandFailure } from "../../../cli/exit.ts";
import type { Search } from "../../api.ts";
import { Content, type DecodedRecord } from "./payloads.ts";

/** The syntax that is allowed. */
type Node =
  | { type: "Literal"; value: unknown }
  | { type: "Identifier"; name: string }
  | { type: "MemberExpression"; object: Node; property: Node & { name: string }; computed: boolean }
  | { type: "UnaryExpression"; operator: string; argument: Node }
  | { type: "BinaryExpression"; operator: string; left: Node; right: Node };
type Term = (record: DecodedRecord) => unknown;

/** The package's types do not describe its ES module. */
const jsep = jsepModule as unknown as { (text: string): Node; addBinaryOp(name: string, precedence: number): void };
jsep.addBinaryOp("contains", 7);

const fields = ["key", "value", "headers", "partition", "offset", "timestamp"] as const;

function textOf(value: unknown): string {
  return value instanceof Content ? value.text : typeof value === "string" ? value : JSON.stringify(value);
}

/** Compares as numbers if one side is a number, and otherwise as text. NaN if the two cannot be compared. */
function order(a: unknown, b: unknown): number {
  if (a === null || b === null) return a === b ? 0 : NaN;
  const [x, y] = [textOf(a), textOf(b)];
  if (typeof a === "number" || typeof b === "number") return Number(x || NaN) - Number(y || NaN);
  return x === y ? 0 : x < y ? -1 : 1;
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
  "contains": (a, b) => a !== null && textOf(a).includes(textOf(b)),
};

function member(owner: unknown, name: string): unknown {
  const object = Object(owner instanceof Content ? owner.json?.value : owner);
  return Object.hasOwn(object, name) ? object[name] : null;
}

function compile(node: Node): Term {
  if (node.type === "Literal") return () => node.value;
  if (node.type === "Identifier") {
    const field = fields.find((name) => name === node.name);
    if (field === undefined) throw new Error(`${node.name} is none of ${fields.join(", ")}; put text in quotes`);
    if (field !== "headers") return (record) => record[field];
    return ({ headers }) => Object.fromEntries(headers.map(([name, value]) => [name, value && value.text]));
  }
  if (node.type === "MemberExpression") {
    const [owner, name] = [compile(node.object), node.computed ? compile(node.property) : () => node.property.name];
    return (record) => member(owner(record), textOf(name(record)));
  }
  if (node.type === "UnaryExpression" && ["!", "-"].includes(node.operator)) {
    const argument = compile(node.argument);
    return node.operator === "!" ? (record) => !argument(record) : (record) => -textOf(argument(record));
  }
  if (node.type === "BinaryExpression" && node.operator in operators) {
    const [left, right] = [compile(node.left), compile(node.right)];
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
  const wanted = filter.toLowerCase();
  const has = (text = "") => text.toLowerCase().includes(wanted);
  const looksAt = (part: typeof filterIn) => filterIn === part || filterIn === "anywhere";
  return ({ key, value, headers }) =>
    (looksAt("key") && has(key?.text)) || (looksAt("value") && has(value?.text)) ||
    (looksAt("header") && headers.some(([name, value]) => has(`${name}=${value?.text ?? ""}`)));
}
