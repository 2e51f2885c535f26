/**
 * How filters select from values, compare them and search in them. An answer is true or false only if that is certain,
 * because an erasure acts on it. Otherwise it is a {@link Doubt}. No reason of a doubt quotes a record.
 */

import { Buffer } from "node:buffer";
import { CommandFailure } from "../../base/command_errors.ts";
import { exactJson } from "../../base/int64.ts";
import { parseDurationMs } from "../../base/units.ts";
import { Content, unescaped } from "./content.ts";
import { Bytes, compareNumbers, isNumber, isPlainNumber, Time, type TimeParser } from "./values.ts";

/** Why it is not known whether a record matches. */
export class Doubt {
  constructor(readonly reason: string) {}
}

export type Verdict = boolean | Doubt;

/** The values of a header that a record has more than once. A condition holds if it does for one of them. */
export class Repeated extends Array<unknown> {}

/** Text that a person has put in quotes. */
export class Quoted {
  constructor(readonly text: string, private readonly timeOf: TimeParser) {}

  /** Returns it as a time if the other side is one. @throws {CommandFailure} if it cannot be compared with that side */
  beside(other: unknown, isOrdering: boolean): string | Time {
    const { text } = this;
    const kind = Time.of(other)?.kind;
    const time = kind && Time.written(text, kind, this.timeOf);
    if (time) return time;
    const refusal = (what: string): CommandFailure =>
      new CommandFailure(`invalid expression: ${JSON.stringify(text)} is compared with ${what}`);
    // A field without a type may have a word, such as "never", in place of a time.
    if (kind && (isOrdering || other instanceof Time || /\d\W/.test(text))) {
      throw refusal(`a time; write ${Time.EXAMPLES[kind]}`);
    }
    if (isOrdering && isNumber(other) && !isPlainNumber(text)) throw refusal("a number");
    return text;
  }
}

const LIKE_A_TIME = /^\d{4}-\d\d-\d\d|^\d\d?[-./]\d\d?[-./]\d{4}| ago$/;
/** The first bytes of gzip, zstd and LZ4. */
const COMPRESSED = /^(1f8b08|28b52ffd|04224d18)/;

/** These are cached, since an expression may refer to the same large object many times. */
const texts = new WeakMap<object, string>();
const leaves = new WeakMap<object, unknown[]>();

export function some<Item>(items: readonly Item[], test: (item: Item) => Verdict): Verdict {
  let doubt: Verdict = false;
  for (const item of items) {
    const verdict = test(item);
    if (verdict === true) return true;
    doubt ||= verdict;
  }
  return doubt;
}

/** Returns a value as it is shown. */
export function textOf(value: unknown): string {
  if (typeof value !== "object" || value === null) return String(value);
  if (value instanceof Content) return value.plainText;
  if (!isCompound(value)) return (value as { text: string }).text;
  return texts.get(value) ?? texts.set(value, exactJson(value)).get(value)!;
}

/** Returns whether a value is an object or array of JSON. */
export function isCompound(value: unknown): value is Record<string, unknown> {
  return Array.isArray(value) || (value instanceof Object && Object.getPrototypeOf(value) === Object.prototype);
}

/** Returns all names and scalars in an object or array, at any depth. */
function leavesOf(root: object): unknown[] {
  if (leaves.has(root)) return leaves.get(root)!;
  const all: unknown[] = [root];
  for (const part of all) {
    if (Array.isArray(part)) part.forEach((item) => all.push(item));
    else if (isCompound(part)) Object.entries(part).forEach((entry) => all.push(...entry));
  }
  return leaves.set(root, all.filter((part) => !isCompound(part))).get(root)!;
}

function contentOf(value: unknown): Content | null {
  if (value instanceof Bytes) return new Content(Buffer.from(value.text, "base64"));
  return value instanceof Content ? value : null;
}

/** Returns what is in the envelope of Kafka Connect, or in a Protobuf `Any` of an unknown type. */
function wrappedIn(value: unknown): unknown {
  if (!isCompound(value) || Object.keys(value).length !== 2) return undefined;
  return "schema" in value ? value.payload : "@type" in value && value.value instanceof Bytes ? value.value : undefined;
}

/** Returns undefined for what is missing. Looks into text and bytes that hold JSON, and into envelopes. */
export function member(owner: unknown, name: string): unknown {
  if (owner instanceof Doubt) return owner;
  if (owner instanceof Repeated) return new Doubt("a header is repeated");
  const content = typeof owner === "string" ? new Content(Buffer.from(owner)) : contentOf(owner);
  if (content?.json) return member(content.json.value, name);
  if (content?.obstacle) return new Doubt(content.obstacle);
  if (typeof owner !== "string" && !isCompound(owner)) return undefined;
  return Object.hasOwn(Object(owner), name) ? Object(owner)[name] : member(wrappedIn(owner), name);
}

/** Returns what bytes stand for: their JSON or their text. They stay a {@link Content} if they are neither. */
function meant(value: unknown): unknown {
  const content = contentOf(value);
  if (content === null) return wrappedIn(value) ?? value;
  if (content.json) return meant(content.json.value);
  return content.problem !== undefined || content.isBinary ? content : content.text;
}

/** Returns both sides as they are meant. */
function sidesOf(a: unknown, b: unknown, isOrdering: boolean): unknown[] {
  const sides = [meant(a), meant(b)];
  return sides.map((side, at) => side instanceof Quoted ? side.beside(sides[1 - at], isOrdering) : side);
}

/** Applies a test to each pair of values, of which repeated headers have several. */
function somePair(a: unknown, b: unknown, test: (a: unknown, b: unknown) => Verdict): Verdict {
  const each = (side: unknown): readonly unknown[] => side instanceof Repeated ? side : [side];
  return some(each(a), (x) => some(each(b), (y) => test(x, y)));
}

/** Returns whether `accepts` holds for the sign of the difference. */
export function isOrdered(left: unknown, right: unknown, accepts: (sign: number) => boolean): Verdict {
  return somePair(left, right, (a, b) => {
    const [x, y] = sidesOf(a, b, true);
    const sign = x === null || y === null ? (x === y ? 0 : NaN) : order(x, y);
    return sign instanceof Doubt ? sign : accepts(sign);
  });
}

/** Compares as times if both sides are, as numbers if one side is, and otherwise as text. */
function order(x: unknown, y: unknown): number | Doubt {
  const first = Time.of(x);
  const second = Time.of(y);
  if (first && first.kind === second?.kind) return Math.sign(Number(first.nanos - second.nanos));
  const opaque = [x, y].find((side) => side instanceof Content || isCompound(side));
  if (opaque) return new Doubt(contentOf(opaque)?.obstacle ?? "an object or array has no order");
  const both = [textOf(x), textOf(y)];
  if (!(first && second) && (isNumber(x) || isNumber(y))) {
    const areNumbers = [x, y].every((side, at) => isNumber(side) || isPlainNumber(both[at]));
    return areNumbers ? compareNumbers(both[0], both[1]) : new Doubt("a number is compared with something else");
  }
  const areTimes = both.some((text) => LIKE_A_TIME.test(text)) || both.every((text) => parseDurationMs(text) >= 0);
  if (first || second || areTimes) return new Doubt("a time is not understood");
  return both[0] < both[1] ? -1 : Number(both[0] > both[1]);
}

export function isEqual(left: unknown, right: unknown): Verdict {
  return somePair(left, right, (a, b) => {
    if (a !== null && b !== null && textOf(a) === textOf(b)) return true;
    const asInteger = equalsAsInteger(a, b) ?? equalsAsInteger(b, a);
    if (asInteger !== null) return asInteger;
    const [x, y] = sidesOf(a, b, false);
    if (x === null || y === null) return x === y;
    if (textOf(x) === textOf(y)) return true;
    return x instanceof Content || isCompound(x) ? mayHide(x, y) : equalsOtherwise(x, y);
  });
}

/** Reads bytes as Java's serializers write integers. Returns null if that does not decide the comparison. */
function equalsAsInteger(value: unknown, other: unknown): Verdict | null {
  const content = contentOf(value);
  if (!content || content.decoded || ![2, 4, 8].includes(content.bytes.length)) return null;
  const integer = BigInt.asIntN(8 * content.bytes.length, BigInt(`0x${content.bytes.toString("hex")}`));
  if (`${integer}` === textOf(other)) return content.isBinary || new Doubt("bytes may be text or a number");
  return content.isBinary && content.problem === undefined && /^-?\d+$/.test(textOf(other)) ? false : null;
}

/** Compares a scalar with something that is shown differently. Text equals a number only if it spells that number. */
function equalsOtherwise(x: unknown, y: unknown): Verdict {
  if (y instanceof Content || isCompound(y)) return mayHide(y, x);
  const first = Time.of(x);
  const second = Time.of(y);
  if (!isNumber(x) && !isNumber(y) && !(first && second)) return false;
  const sign = order(x, y);
  if (sign instanceof Doubt) return Boolean(first ?? second) && sign;
  const isCertain = Boolean(first && second) || (isNumber(x) && isNumber(y));
  return sign === 0 && (isCertain || new Doubt("text spells the number in another way"));
}

/** Binary data or an object does not equal a scalar, but the record may be the one that is meant. */
function mayHide(whole: object, other: unknown): Verdict {
  if (whole instanceof Content) {
    const isByteForByte = whole.problem === undefined && /\p{Cc}/u.test(textOf(other));
    return !isByteForByte && new Doubt(whole.obstacle!);
  }
  return !isCompound(other) && leavesOf(whole).some((leaf) => textOf(leaf) === textOf(other)) &&
    new Doubt("an object or array has what it is compared with; select that part, or use contains");
}

/** Searches a value as it is shown, and what its strings and bytes hold. @param has tests one text for `sought` */
export function contains(value: unknown, sought: string, has: (text: string) => boolean): Verdict {
  // Any few letters occur in base64 by chance.
  const skipsBase64 = /^[a-z\d+/]{0,7}$/i.test(sought);
  function isIn(part: unknown): Verdict {
    if (part instanceof Bytes) return (!skipsBase64 && has(part.text)) || isIn(contentOf(part));
    if (isCompound(part)) return (!skipsBase64 && has(textOf(part))) || some(leavesOf(part), isIn);
    if (!(part instanceof Content)) {
      const text = textOf(part);
      // Text may have JSON in it, as a line of a log does.
      const hasEscapes = text.includes("\\") && /":|\["|^"/.test(text);
      return has(text) || (hasEscapes && (has(unescaped(text)) || has(unescaped(unescaped(text)))));
    }
    if ((!(part.decoded && skipsBase64) && has(part.plainText)) || equalsAsInteger(part, sought) === true) return true;
    if (part.decoded || part.text.includes("\\")) {
      const verdict = part.json ? isIn(part.json.value) : part.decoded ? new Doubt(part.obstacle!) : isIn(part.text);
      if (verdict !== false) return verdict;
    }
    if (part.problem !== undefined) return new Doubt(part.problem);
    return COMPRESSED.test(part.bytes.toString("hex", 0, 4)) && new Doubt("the data is compressed");
  }
  return value !== null && isIn(value);
}
