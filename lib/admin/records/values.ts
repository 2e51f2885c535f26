/** The values that filters compare. Numbers keep all their digits, and times have the unit of their type. */

import { parseInstant } from "../../base/time_text.ts";
import { numberText, parseJson } from "../../registry/formats/json_text.ts";
import { decimalOf } from "../../registry/formats/numbers.ts";

/** Text with at most 15 digits in a row, around a point, has numbers that a double tells apart. */
const MANY_DIGITS = /[\d.]{16}/;
const STRING_OR_NON_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"?|NaN|-?Infinity/g;
const ZONED_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/;
const LOCAL_TIME = /^\d{4}-\d\d-\d\d([T ]+[\d:.,]+)?$/i;
const NANOS_PER_UNIT: Readonly<Record<string, bigint>> = {
  date: 86_400_000_000_000n,
  millis: 1_000_000n,
  micros: 1000n,
  nanos: 1n,
};

/** A number that a double would round. */
export class LongNumber {
  constructor(readonly text: string) {}

  toJSON(): unknown {
    return parseJson(this.text.replace(/(?<=^-?)0+(?=\d)/, ""));
  }
}

/** An instant, a date and time without a zone, or a time of day. */
type TimeKind = "instant" | "local" | "clock";

/** A time. Beside a number, it is the number that it is stored as. */
export class Time {
  static readonly EXAMPLES: Readonly<Record<TimeKind, string>> = {
    instant: 'one such as "2026-01-31 12:00 +0100" or "2h ago"',
    local: 'one without a zone, such as "2026-01-31" or "2026-01-31 12:00"',
    clock: 'a time of day, such as "12:00"',
  };

  /** @param type one of Avro's logical types */
  constructor(private readonly type: string, readonly number: number | LongNumber) {}

  /** Returns a value as a time if it is one, as is ISO text with a zone, which Protobuf's timestamps are too. */
  static of(value: unknown): Time | null {
    if (value instanceof Time) return value;
    return typeof value === "string" && ZONED_TIME.test(value) ? Time.written(value, "instant", utcTimeOf) : null;
  }

  /** Returns null unless the text is a time of this kind. @param instantOf returns ms since 1970, or NaN */
  static written(text: string, kind: TimeKind, instantOf: (text: string) => number): Time | null {
    const local = kind === "clock" ? `1970-01-01 ${text}` : text;
    const timeMs = kind === "instant" ? instantOf(text) : LOCAL_TIME.test(local) ? utcTimeOf(local) : NaN;
    if (Number.isNaN(timeMs)) return null;
    const belowMs = /:\d\d[.,]\d{3}(\d{1,6})/.exec(text)?.[1] ?? "";
    const nanos = BigInt(timeMs) * NANOS_PER_UNIT.millis + BigInt(belowMs.padEnd(6, "0"));
    const type = { instant: "timestamp", local: "local-timestamp", clock: "time" }[kind];
    return new Time(`${type}-nanos`, new LongNumber(`${nanos}`));
  }

  get kind(): TimeKind {
    return this.type.startsWith("timestamp") ? "instant" : this.type.startsWith("time-") ? "clock" : "local";
  }

  get nanos(): bigint {
    const { number, type } = this;
    return BigInt(number instanceof LongNumber ? number.text : number) * NANOS_PER_UNIT[type.split("-").at(-1)!];
  }

  toJSON(): unknown {
    return this.number instanceof LongNumber ? this.number.toJSON() : this.number;
  }
}

function utcTimeOf(text: string): number {
  // A time with a zone needs none of the slow work for local times.
  return parseInstant(LOCAL_TIME.test(text) ? `${text}${text.includes(":") ? "" : " 00:00"}Z` : text, 0);
}

export function isNumber(value: unknown): boolean {
  return typeof value === "number" || value instanceof LongNumber || value instanceof Time;
}

/** Returns NaN for text that is no number. Zero stays a plain number, which counts as false. */
export function numberOf(text: string): number | LongNumber {
  return MANY_DIGITS.test(text) && decimalOf(text)?.digits ? new LongNumber(text) : Number(text || NaN);
}

export function negated(text: string): number | LongNumber {
  return numberOf(text.startsWith("-") ? text.slice(1) : `-${text}`);
}

/** Returns the sign of the difference of two numbers as they are written, or NaN. */
export function compareNumbers(a: string, b: string): number {
  const x = Number(a || NaN);
  const y = Number(b || NaN);
  if (x !== y) return Math.sign(x - y);
  // The same double: only their last digits can differ.
  const first = decimalOf(a);
  const second = decimalOf(b);
  if (first === null || second === null || x === 0) return 0;
  const bySize = first.digits.length + first.exponent - second.digits.length - second.exponent;
  return Math.sign(x) * Math.sign(bySize || (first.digits < second.digits ? -1 : Number(first.digits > second.digits)));
}

/** Parses JSON, also with the `NaN` and `Infinity` that Python writes, and with the times of a schema. @throws {Error} */
export function parseValues(given: string): unknown {
  const text = /NaN|Infinity/.test(given)
    ? given.replace(STRING_OR_NON_NUMBER, (token) => token.startsWith('"') ? token : `"${token}"`)
    : given;
  if (!MANY_DIGITS.test(text) && !text.includes('"$time"')) return JSON.parse(text);
  return JSON.parse(text, (_: string, value: unknown, context?: { source: string }) => {
    if (typeof value === "number") return numberOf(context!.source);
    const [type, number] = Array.isArray(Object(value).$time) ? Object(value).$time : [];
    const isTime = typeof type === "string" && Object.hasOwn(NANOS_PER_UNIT, type.split("-").at(-1)!) &&
      /^-?\d+$/.test(number instanceof LongNumber ? number.text : numberText(number));
    return isTime ? new Time(type, number) : value;
  });
}
