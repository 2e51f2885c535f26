/** The values that filters compare. Numbers keep all their digits, and times have the unit of their type. */

import { parseInstant } from "../../base/time_text.ts";
import { parseDurationMs } from "../../base/units.ts";
import { numberText, parseJson } from "../../registry/formats/json_text.ts";
import { decimalOf } from "../../registry/formats/numbers.ts";

/** JSON without these has only numbers that a double prints as they are written. */
const UNUSUAL_NUMBER = /[\d.]{16}|\.\d*0\b|\.0{6}|\de[+-]?\d+\s*[,\]}]/i;
const STRING_OR_NON_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"?|NaN|-?Infinity/g;
const ZONED_TIME = /^\d{4}-\d\d-\d\d[T ][\d:.,]+ ?(Z|UTC|[+-][\d:]+)$/i;
const LOCAL_TIME = /^\d{4}-\d\d-\d\d([T ]+[\d:.,]+)?$/i;
const NANOS_PER_UNIT: Readonly<Record<string, bigint>> = {
  date: 86_400_000_000_000n,
  millis: 1_000_000n,
  micros: 1000n,
  nanos: 1n,
};

/** A number that a double would round, or print in another way, such as `100.10`. */
export class WrittenNumber {
  constructor(readonly text: string) {}

  toJSON(): unknown {
    return parseJson(this.text.replace(/(?<=^-?)0+(?=\d)/, ""));
  }
}

/** A field of bytes in data with a schema. */
export class Bytes {
  /** @param text in base64, as the field is shown */
  constructor(readonly text: string) {}

  toJSON(): string {
    return this.text;
  }
}

/** An instant, a date and time without a zone, a time of day, or a length of time. */
type TimeKind = "instant" | "local" | "clock" | "duration";

/** Returns ms since 1970 for a time that a person has written, or NaN. */
export type TimeParser = (text: string) => number;

export class Time {
  static readonly EXAMPLES: Readonly<Record<TimeKind, string>> = {
    instant: 'one such as "2026-01-31 12:00 +0100" or "2h ago"',
    local: 'one without a zone, such as "2026-01-31" or "2026-01-31 12:00"',
    clock: 'a time of day, such as "12:00"',
    duration: 'a duration, such as "1.5s" or "2h30m"',
  };

  /** @param isNumber whether `text` is the number that the time is stored as, which it then is beside a number */
  private constructor(
    readonly kind: TimeKind,
    readonly nanos: bigint,
    readonly text: string,
    readonly isNumber = false,
  ) {}

  /** Returns null unless `type` is one of Avro's logical types for times, and `count` is an integer. */
  static stored(type: string, count: string): Time | null {
    const unit = type.split("-").at(-1)!;
    if (!Object.hasOwn(NANOS_PER_UNIT, unit) || !/^-?\d+$/.test(count)) return null;
    const kind = type.startsWith("timestamp") ? "instant" : type.startsWith("time-") ? "clock" : "local";
    return new Time(kind, BigInt(count) * NANOS_PER_UNIT[unit], count, true);
  }

  /** Returns a value as a time if it is one, as is ISO text. */
  static of(value: unknown): Time | null {
    if (typeof value !== "string") return value instanceof Time ? value : null;
    return Time.written(value, ZONED_TIME.test(value) ? "instant" : "local", utcTimeOf);
  }

  /** Returns null unless the text is a time of this kind. */
  static written(text: string, kind: TimeKind, instantOf: TimeParser): Time | null {
    if (kind === "duration") {
      // The parser rounds to ms, so it gets a million times the duration.
      const nanos = parseDurationMs(text.replace(/^-/, "").replace(/[\d.]+/g, (count) => (+count * 1e6).toFixed(3)));
      return Number.isFinite(nanos) ? new Time(kind, BigInt(text.startsWith("-") ? -nanos : nanos), text) : null;
    }
    const local = kind === "clock" ? `1970-01-01 ${text}` : text;
    const timeMs = kind === "instant" ? instantOf(text) : LOCAL_TIME.test(local) ? utcTimeOf(local) : NaN;
    if (Number.isNaN(timeMs)) return null;
    const belowMs = /:\d\d[.,]\d{3}(\d{1,6})/.exec(text)?.[1] ?? "";
    return new Time(kind, BigInt(timeMs) * NANOS_PER_UNIT.millis + BigInt(belowMs.padEnd(6, "0")), text);
  }

  toJSON(): unknown {
    return this.isNumber ? parseJson(this.text) : this.text;
  }
}

function utcTimeOf(text: string): number {
  // A time with a zone needs none of the slow work for local times.
  return parseInstant(LOCAL_TIME.test(text) ? `${text}${text.includes(":") ? "" : " 00:00"}Z` : text, 0);
}

export function isNumber(value: unknown): boolean {
  return typeof value === "number" || value instanceof WrittenNumber || (value instanceof Time && value.isNumber);
}

/** Returns whether text is nothing but a number. `0042` and `42e2` may well be names. */
export function isPlainNumber(text: string): boolean {
  return /^(-?(0|[1-9]\d*)(\.\d+)?|NaN|-?Infinity)$/.test(text);
}

/** Returns NaN for text that is no number. */
export function numberOf(text: string): number | WrittenNumber {
  const number = Number(text || NaN);
  return `${number}` === text || Number.isNaN(number) ? number : new WrittenNumber(text);
}

export function negated(text: string): number | WrittenNumber {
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

/**
 * Parses JSON, also with the `NaN` and `Infinity` that Python writes.
 * @param isTyped whether it is a schema's typed form, which marks times and bytes
 * @throws {Error}
 */
export function parseValues(given: string, isTyped = false): unknown {
  const text = /NaN|Infinity/.test(given)
    ? given.replace(STRING_OR_NON_NUMBER, (token) => token.startsWith('"') ? token : `"${token}"`)
    : given;
  if (!UNUSUAL_NUMBER.test(text) && !(isTyped && text.includes('{"$'))) return JSON.parse(text);
  return JSON.parse(text, (_: string, value: unknown, context?: { source: string }) => {
    if (typeof value === "number") return numberOf(context!.source);
    if (!isTyped) return value;
    const { $bytes, $time } = Object(value);
    if (typeof $bytes === "string") return $bytes && new Bytes($bytes);
    if (!Array.isArray($time)) return value;
    const [type, time] = $time;
    if (typeof time === "string") {
      return Time.written(time, type === "Duration" ? "duration" : "instant", utcTimeOf) ?? time;
    }
    return Time.stored(`${type}`, time instanceof WrittenNumber ? time.text : numberText(time)) ?? value;
  });
}
