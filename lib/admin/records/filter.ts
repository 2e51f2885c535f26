/** Filters for records. An expression is interpreted: it has no calls and no loops, and sees nothing but the record. */

import jsepModule from "jsep";
import { CommandFailure } from "../../base/command_errors.ts";
import {
  contains,
  Doubt,
  isCompound,
  isEqual,
  isOrdered,
  member,
  Quoted,
  Repeated,
  some,
  textOf,
} from "./comparison.ts";
import type { Verdict } from "./comparison.ts";
import type { Content, DecodedRecord } from "./content.ts";
import { isPlainNumber, negated, numberOf, Time, type TimeParser, WrittenNumber } from "./values.ts";

/** The syntax that is allowed. */
type Node =
  | { type: "Literal"; value: unknown; raw: string }
  | { type: "Identifier"; name: string }
  | { type: "MemberExpression"; object: Node; property: Node & { name: string }; computed: boolean }
  | { type: "UnaryExpression"; operator: string; argument: Node }
  | { type: "BinaryExpression"; operator: string; left: Node; right: Node };
/** Is told whether a record has a field, such as `value.customer`. Returns what stands for a missing one. */
export type FieldWatch = (name: string, isThere: boolean) => Doubt | null;
type Term = (record: DecodedRecord, watch: FieldWatch) => unknown;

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

function truthOf(value: unknown): Verdict {
  return value instanceof Doubt ? value : Boolean(value instanceof WrittenNumber ? Number(value.text) : value);
}

function not(verdict: Verdict): Verdict {
  return verdict instanceof Doubt ? verdict : !verdict;
}

/** One side of `||` and `&&` can decide, even if the other is in doubt. */
const operators: Record<string, (a: unknown, b: unknown) => unknown> = {
  "||": (a, b) => a instanceof Doubt ? b === true || a : truthOf(a) ? a : b,
  "&&": (a, b) => a instanceof Doubt ? truthOf(b) && a : truthOf(a) ? b : a,
  "==": isEqual,
  "!=": (a, b) => not(isEqual(a, b)),
  "<": (a, b) => isOrdered(a, b, (sign) => sign < 0),
  "<=": (a, b) => isOrdered(a, b, (sign) => sign <= 0),
  ">": (a, b) => isOrdered(a, b, (sign) => sign > 0),
  ">=": (a, b) => isOrdered(a, b, (sign) => sign >= 0),
  "contains": (a, b) => {
    const wanted = sought(textOf(b));
    if (a instanceof Time && a.isNumber) return new Doubt("a time that is stored as a number has no text to search");
    return b !== null && contains(a, wanted, (text) => text.includes(wanted));
  },
};

/** With a schema, a key or value may be a mere string, number, time or null. */
function scalarOf(content: Content | null): unknown {
  const value = content?.decoded ? content.json?.value : undefined;
  return value === undefined || isCompound(value) ? content : value;
}

function headersOf({ headers }: DecodedRecord): unknown {
  return Object.fromEntries(
    Map.groupBy(headers, ([name]) => name).entries().map(([name, all]) => {
      const values = all.map(([, value]) => value?.bytes.length === 0 ? "" : value);
      return [name, values.length === 1 ? values[0] : Repeated.from(values)];
    }),
  );
}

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

/** Refuses a side of a comparison that would silently compare as false. */
function checkOperand(node: Node, other: Node, timeOf: TimeParser): void {
  const name = other.type === "Identifier" ? other.name : "";
  if (name === "timestamp" && node.type === "Literal" && /^\d{9,11}$/.test(String(node.value))) {
    throw new Error(`${node.raw} seems to be in seconds, but timestamp is in milliseconds`);
  }
  if (isComparison(node) && !isComparison(other) && !(other.type === "Literal" && typeof other.value === "boolean")) {
    throw new Error("comparisons cannot be chained; join them with &&");
  }
  if (node.type !== "Literal" || typeof node.value !== "string") return;
  if ((name === "partition" || name === "offset") && !isPlainNumber(node.value)) {
    throw new Error(`${name} is a number, and ${node.raw} is not`);
  }
  if (name === "timestamp" && Number.isNaN(timeOf(node.value))) {
    throw new Error(`${node.raw} is no time, or an ambiguous one; write ${Time.EXAMPLES.instant}`);
  }
}

function nameOf(node: Node): string {
  if (node.type !== "MemberExpression") return node.type === "Identifier" ? node.name : "raw" in node ? node.raw : "…";
  return `${nameOf(node.object)}${node.computed ? `[${nameOf(node.property)}]` : `.${node.property.name}`}`;
}

/** Like {@link compile}, but the term gives undefined for what is missing. */
function selection(node: Node, timeOf: TimeParser): Term {
  if (node.type !== "MemberExpression") return compile(node, timeOf);
  const owner = selection(node.object, timeOf);
  const property: Term = node.computed ? compile(node.property, timeOf) : () => node.property.name;
  return (record, watch) => {
    const name = property(record, watch);
    return name instanceof Doubt ? name : member(owner(record, watch), textOf(name));
  };
}

function compile(node: Node, timeOf: TimeParser): Term {
  if (node.type === "Literal") {
    const { value, raw } = node;
    if (/^0\d/.test(raw)) throw new Error(`${raw} is no number; put text in quotes`);
    // Empty text stays as it is, which counts as false.
    const isText = typeof value === "string" && value !== "";
    const read = isText ? new Quoted(value, timeOf) : typeof value === "number" ? numberOf(raw) : value;
    return () => read;
  }
  if (node.type === "Identifier") {
    const field = fields.find((name) => name === node.name);
    if (field === undefined) throw new Error(`${node.name} is none of ${fields.join(", ")}; put text in quotes`);
    if (field === "key" || field === "value") return (record) => scalarOf(record[field]);
    if (field === "timestamp") return ({ timestamp }) => Time.stored("timestamp-millis", `${BigInt(timestamp)}`);
    return field === "headers" ? headersOf : (record) => record[field];
  }
  if (node.type === "MemberExpression") {
    const select = selection(node, timeOf);
    const name = nameOf(node);
    return (record, watch) => {
      const found = select(record, watch);
      // A tombstone says nothing about the fields that values have.
      if (found instanceof Doubt || (record.value === null && name.startsWith("value"))) return found ?? null;
      const substitute = watch(name, found !== undefined);
      return found === undefined ? substitute : found;
    };
  }
  if (node.type === "UnaryExpression" && ["!", "-"].includes(node.operator)) {
    const argument = compile(node.argument, timeOf);
    return (record, watch) => {
      const value = argument(record, watch);
      return node.operator === "!" || value instanceof Doubt ? not(truthOf(value)) : negated(textOf(value));
    };
  }
  if (node.type === "BinaryExpression" && node.operator in operators) {
    const { operator, left, right } = node;
    const isStrict = isComparison(node);
    if (isStrict && isNegation(left) && !isTruthValue(right)) {
      throw new Error(`! negates only what is next to it; write !(… ${operator} …)`);
    }
    if (isStrict && operator !== "contains") {
      checkOperand(left, right, timeOf);
      checkOperand(right, left, timeOf);
    }
    const ofLeft = compile(left, timeOf);
    const ofRight = compile(right, timeOf);
    return (record, watch) => {
      const a = ofLeft(record, watch);
      const b = ofRight(record, watch);
      return isStrict && a instanceof Doubt ? a : isStrict && b instanceof Doubt ? b : operators[operator](a, b);
    };
  }
  throw new Error(`the operators are ! ${Object.keys(operators).join(" ")}`);
}

/** A record matches only if this returns `true`. Throws {@link CommandFailure} if the expression makes no sense for it. */
export type RecordFilter = (record: DecodedRecord, watch?: FieldWatch) => Verdict;

/** Turns a stack overflow into a doubt. */
function guarded(filter: Term): RecordFilter {
  return (record, watch = () => null) => {
    try {
      return truthOf(filter(record, watch));
    } catch (error) {
      if (error instanceof RangeError) return new Doubt("the data is nested too deeply");
      throw error;
    }
  };
}

/** @throws {CommandFailure} for an invalid expression */
export function expressionFilter(expression: string, timeOf: TimeParser): RecordFilter {
  try {
    const root = jsep(expression);
    readEscapes(root);
    const times = new Map<string, number>();
    const term = compile(root, (text) => times.get(text) ?? times.set(text, timeOf(text)).get(text)!);
    requireConditions(root);
    return guarded(term);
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
  // Data with a schema is not stored as JSON, and its text has base64.
  const isIn = (content: Content | null): Verdict =>
    content !== null && ((!content.decoded && has(content.text)) || contains(content, wanted, has));
  const reads = (one: typeof part): boolean => part === one || part === "anywhere";
  return guarded(({ key, value, headers }) => {
    const named = reads("header") ? headers : [];
    return named.some(([name, value]) => has(`${name}=${value?.plainText ?? ""}`)) ||
      some([reads("value") ? value : null, reads("key") ? key : null, ...named.map(([, value]) => value)], isIn);
  });
}
