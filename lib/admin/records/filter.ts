/** Filters for records. An expression is interpreted: it has no calls and no loops, and sees nothing but the record. */

import jsepModule from "jsep";
import { CommandFailure } from "../../base/command_errors.ts";
import { exactJson } from "../../base/int64.ts";
import { Content, type DecodedRecord } from "./content.ts";
import { compareNumbers, isNumber, LongNumber, negated, numberOf, Time } from "./values.ts";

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
  if (value instanceof Content) return value.plainText;
  if (value instanceof LongNumber) return value.text;
  if (value instanceof Time) return textOf(value.number);
  try {
    if (!texts.has(value)) texts.set(value, exactJson(value));
  } catch {
    // The value is nested too deeply.
    texts.set(value, "");
  }
  return texts.get(value)!;
}

/** Compares as times if both sides are, as numbers if one side is, and otherwise as text. NaN if that is impossible. */
function order(a: unknown, b: unknown): number {
  if (a === null || b === null) return a === b ? 0 : NaN;
  const first = Time.of(a);
  const second = Time.of(b);
  if (first && second && first.kind === second.kind) return Math.sign(Number(first.nanos - second.nanos));
  const x = textOf(a);
  const y = textOf(b);
  return isNumber(a) || isNumber(b) ? compareNumbers(x, y) : x < y ? -1 : Number(x > y);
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

/** With a schema, a key or value may be a mere string, number, time or null. */
function scalarOf(content: Content | null): unknown {
  const value = content?.decoded ? content.json?.value : undefined;
  return value === undefined || (typeof value === "object" && value !== null && !isNumber(value)) ? content : value;
}

function member(owner: unknown, name: string): unknown {
  const object = Object(owner instanceof Content ? owner.members() : owner);
  return !isNumber(object) && Object.hasOwn(object, name) ? object[name] : null;
}

/** Returns ms since 1970 for a time that a person has written, or NaN. */
type TimeParser = (text: string) => number;

const ESCAPES: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", b: "\b", f: "\f", v: "\v" };

/** Reads the escapes of all quoted text again, because jsep drops the backslash of those that it does not know. */
function readEscapes(node: Node): void {
  if (node.type === "UnaryExpression") readEscapes(node.argument);
  else if (node.type === "BinaryExpression") [node.left, node.right].forEach(readEscapes);
  else if (node.type === "MemberExpression") [node.object, node.property].forEach(readEscapes);
  else if (node.type === "Literal" && typeof node.value === "string") {
    node.value = node.raw.slice(1, -1).replace(/\\(u[\da-fA-F]{4}|.)/gs, (escape: string, code: string) => {
      if (code.length > 1) return String.fromCharCode(parseInt(code.slice(1), 16));
      if (code in ESCAPES || `\\"'/`.includes(code)) return ESCAPES[code] ?? code;
      throw new Error(`${escape} is no escape; write \\\\ for a backslash, or \\u and four hexadecimal digits`);
    });
  }
}

/** Returns whether a node is quoted text that is no number. */
function isWord(node: Node): node is Node & { type: "Literal"; value: string } {
  return node.type === "Literal" && typeof node.value === "string" && Number.isNaN(numberOf(node.value));
}

function isLogical(node: Node): node is Node & { type: "BinaryExpression" } {
  return node.type === "BinaryExpression" && (node.operator === "&&" || node.operator === "||");
}

function isComparison(node: Node): boolean {
  return node.type === "BinaryExpression" && !isLogical(node);
}

function isNegation(node: Node): boolean {
  return node.type === "UnaryExpression" && node.operator === "!";
}

function isTruthValue(node: Node): boolean {
  return isNegation(node) || isComparison(node) || (node.type === "Literal" && typeof node.value === "boolean");
}

/** In `key == "a" || "b"`, the last part would be true of every record. */
function requireConditions(node: Node): void {
  if (isLogical(node)) [node.left, node.right].forEach(requireConditions);
  else if (node.type === "UnaryExpression") requireConditions(node.argument);
  else if (node.type === "Literal" && typeof node.value !== "boolean") {
    throw new Error(`${node.raw} is no condition; compare it with a field, as in key == ${node.raw}`);
  }
}

/** Text that is no number would silently compare as false with a number, so it is read as a time, or refused. */
function operand(node: Node, other: Node, timeOf: TimeParser): Term {
  const name = other.type === "Identifier" ? other.name : "";
  if (name === "timestamp" && node.type === "Literal" && /^\d{9,11}$/.test(String(node.value))) {
    throw new Error(`${node.raw} seems to be in seconds, but timestamp is in milliseconds`);
  }
  if (isComparison(node) && !isComparison(other) && !(other.type === "Literal" && typeof other.value === "boolean")) {
    throw new Error("comparisons cannot be chained; join them with &&");
  }
  if (!isWord(node)) return compile(node, timeOf);
  if (name === "partition" || name === "offset") throw new Error(`${name} is a number, and ${node.raw} is not`);
  if (name === "timestamp" && Number.isNaN(timeOf(node.value))) {
    throw new Error(`${node.raw} is no time, or an ambiguous one; write ${Time.EXAMPLES.instant}`);
  }
  return () => node.value;
}

/** Returns quoted text as a time of the kind that it is compared with. Otherwise, it stays text. */
function asTimeFor(other: unknown, { value, raw }: { value: string; raw: string }, timeOf: TimeParser): unknown {
  const kind = Time.of(other)?.kind;
  if (kind === undefined) return value;
  const time = Time.written(value, kind, timeOf);
  if (time !== null || !(other instanceof Time)) return time ?? value;
  throw new CommandFailure(`invalid expression: ${raw} is compared with a time; write ${Time.EXAMPLES[kind]}`);
}

function compile(node: Node, timeOf: TimeParser): Term {
  if (node.type === "Literal") {
    const value = typeof node.value === "number" ? numberOf(node.raw) : node.value;
    return () => value;
  }
  if (node.type === "Identifier") {
    const field = fields.find((name) => name === node.name);
    if (field === undefined) throw new Error(`${node.name} is none of ${fields.join(", ")}; put text in quotes`);
    if (field === "key" || field === "value") return (record) => scalarOf(record[field]);
    if (field === "timestamp") return ({ timestamp }) => new Time("timestamp-millis", timestamp);
    if (field !== "headers") return (record) => record[field];
    return ({ headers }) => Object.fromEntries(headers.map(([name, value]) => [name, value && value.text]));
  }
  if (node.type === "MemberExpression") {
    const owner = compile(node.object, timeOf);
    const name = node.computed ? compile(node.property, timeOf) : () => node.property.name;
    return (record) => member(owner(record), textOf(name(record)));
  }
  if (node.type === "UnaryExpression" && ["!", "-"].includes(node.operator)) {
    const argument = compile(node.argument, timeOf);
    return node.operator === "!" ? (record) => !argument(record) : (record) => negated(textOf(argument(record)));
  }
  if (node.type === "BinaryExpression" && node.operator in operators) {
    const { operator, left, right } = node;
    if (isComparison(node) && isNegation(left) && !isTruthValue(right)) {
      throw new Error(`! negates only what is next to it; write !(… ${operator} …)`);
    }
    const [ofLeft, ofRight] = operator === "contains" || isLogical(node)
      ? [compile(left, timeOf), compile(right, timeOf)]
      : [operand(left, right, timeOf), operand(right, left, timeOf)];
    const word = operator === "contains" || isLogical(node) ? undefined : [left, right].find(isWord);
    const [own, other] = word === left ? [0, 1] : [1, 0];
    const isOrdering = /[<>]/.test(operator);
    return (record) => {
      const sides: [unknown, unknown] = [ofLeft(record), ofRight(record)];
      if (word) sides[own] = asTimeFor(sides[other], word, timeOf);
      if (word && isOrdering && isNumber(sides[other]) && sides[own] === word.value) {
        throw new CommandFailure(`invalid expression: ${word.raw} is compared with a number`);
      }
      return operators[operator](...sides);
    };
  }
  throw new Error(`the operators are ! ${Object.keys(operators).join(" ")}`);
}

/** Throws {@link CommandFailure} if the expression makes no sense for the record. */
export type RecordFilter = (record: DecodedRecord) => boolean;

/** @throws {CommandFailure} for an invalid expression */
export function expressionFilter(expression: string, timeOf: TimeParser): RecordFilter {
  try {
    const root = jsep(expression);
    readEscapes(root);
    const times = new Map<string, number>();
    const term = compile(root, (text) => times.get(text) ?? times.set(text, timeOf(text)).get(text)!);
    requireConditions(root);
    return (record) => Boolean(term(record));
  } catch (error) {
    const { message } = error as Error;
    throw new CommandFailure(
      `invalid expression: ${message}${message.includes('Unexpected "="') ? "; compare with ==" : ""}`,
    );
  }
}

/** Finds text in any case, as it is stored or as it is meant. */
export function textFilter(text: string, part: "anywhere" | "key" | "value" | "header"): RecordFilter {
  const wanted = sought(text.toLowerCase());
  const has = (text: string) => text.toLowerCase().includes(wanted);
  const isIn = (content: Content | null) =>
    content !== null && (has(content.text) || (content.plainText !== content.text && has(content.plainText)));
  const reads = (one: typeof part) => part === one || part === "anywhere";
  return ({ key, value, headers }) =>
    (reads("key") && isIn(key)) || (reads("value") && isIn(value)) ||
    (reads("header") && headers.some(([name, value]) => has(`${name}=${value?.plainText ?? ""}`)));
}
