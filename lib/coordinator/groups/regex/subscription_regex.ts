/**
 * Regular expressions sent by clients, such as topic subscriptions (KIP-848): RE2 syntax, matched against a whole name.
 * Matching is linear in the length of the name. Both the compiled program and the work to compile it are bounded.
 */
import { RE2JS, RE2JSException } from "re2js";
import { limitReached } from "../../../base/client.ts";

const MAX_INSTRUCTIONS = 10_000;
/** Limit of {@link compileCost}. RE2's own limits admit expressions that take seconds to compile. */
const MAX_COMPILE_COST = 20_000;
const UNICODE_CLASS_COST = 100;
/** Case folding visits every code point of a range. */
const UNICODE_RANGE_COST = 2000;

const ESCAPE = String.raw`\\(?:x\{\w*\}|x\w\w|[0-7]{1,3}|.)`;
const NAMED_CLASS = String.raw`\[:\^?\w+:\]|\\[pP](?:\{\^?\w*\}|.)|\\[dDsSwW]`;
/** A member of a character class. Only the first may be `]`. */
const member = (char: string) => String.raw`(?:${NAMED_CLASS}|(?:${ESCAPE}|${char})(?:-(?:${ESCAPE}|[^\]]))?)`;
/** Splits an expression so that only the parentheses of groups, and repeat counts, stand alone. */
const TOKEN = new RegExp(
  [
    String.raw`\{(?<min>0|[1-9]\d*)(?:,(?<max>0|[1-9]\d*)?)?\}`,
    String.raw`(?<empty>\(\?[a-zA-Z-]*\)|\\Q\\E|[*+?])`,
    String.raw`(?<quoted>\\Q.*?(?:\\E|$))`,
    String.raw`\[\^?${member(".")}${member("[^\\]]")}*\]?`,
    ESCAPE,
    ".",
  ].join("|"),
  "gsu",
);

/** A compiled expression. */
export class SubscriptionRegex {
  private constructor(private readonly compiled: RE2JS) {}

  /** Returns the compiled expression, or the reason why it is invalid. */
  static compile(expression: string): SubscriptionRegex | { readonly problem: string } {
    if (expression.length > MAX_COMPILE_COST || compileCost(expression) > MAX_COMPILE_COST) return tooLarge();
    try {
      const compiled = RE2JS.compile(expression);
      return compiled.programSize() > MAX_INSTRUCTIONS ? tooLarge() : new SubscriptionRegex(compiled);
    } catch (error) {
      if (error instanceof RE2JSException) return { problem: error.message.slice(0, 200) };
      throw error;
    }
  }

  /** The size of its program. Matching takes at most this many steps, of about 15 ns, for each character. */
  get size(): number {
    return this.compiled.programSize();
  }

  /** Whether the whole name matches. */
  matches(name: string): boolean {
    // `testExact` builds a DFA, which can take megabytes for each expression.
    return this.compiled.matcher(name).matches();
  }
}

/** Estimates the work to compile an expression, in instructions. */
function compileCost(expression: string): number {
  const groupStarts: number[] = [];
  let size = 0;
  // The size before the item that a repeat count would apply to.
  let itemStart = 0;
  for (const { 0: token, groups: { min, max, empty, quoted } = {} } of expression.matchAll(TOKEN)) {
    if (min !== undefined) size += (size - itemStart) * Math.max(0, Number(max ?? min) - 1);
    else if (empty === undefined) itemStart = token === ")" ? groupStarts.pop() ?? 0 : size;
    if (token === "(") groupStarts.push(size);
    size += quoted?.length ?? 1;
    if (!(size <= MAX_COMPILE_COST)) return Infinity;
  }
  const occurrences = (pattern: RegExp) => expression.match(pattern)?.length ?? 0;
  return size + occurrences(/\\p/gi) * UNICODE_CLASS_COST +
    occurrences(/-(\\x\{|\\?[\u0100-\uffff])/g) * UNICODE_RANGE_COST;
}

function tooLarge(): { problem: string } {
  limitReached("the bound on regular expressions");
  return { problem: "the expression is too large" };
}
