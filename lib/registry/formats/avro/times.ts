/** ISO 8601 text for Avro's dates and timestamps. Nothing is rounded, and no zone is guessed. */

import { parseInstant } from "../../../base/time_text.ts";
import type { AvroType } from "./types.ts";

const TIMESTAMP = /^(local-)?timestamp-(millis|micros|nanos)$/;
const FRACTION_DIGITS: Readonly<Record<string, number>> = { millis: 3, micros: 6, nanos: 9 };
const DATE = /^\d{4}-\d\d-\d\d$/;
const DATE_AND_TIME = /^(\d{4}-\d\d-\d\d[T ]\d\d:\d\d)(?:(:\d\d)(?:\.(\d{1,9}))?)?(Z|[+-]\d\d(?::?\d\d)?)?$/i;
const DAY_MS = 86_400_000;

/** Returns the text that a type takes in place of a number, for messages; null if it is no date or timestamp. */
export function timeFormOf({ kind, json: { logicalType } }: AvroType): string | null {
  if (kind === "int") return logicalType === "date" ? 'a date such as "2026-01-31"' : null;
  const [name, local, unit] = kind === "long" && TIMESTAMP.exec(`${logicalType}`) || [];
  if (name === undefined) return null;
  return `a time in whole ${unit} ${local ? "without" : "with"} a zone, such as "2026-01-31T12:00:00${
    local ? "" : "Z"
  }"`;
}

/** Returns a date or time in the units of its type; null unless the text has the type's {@link timeFormOf}. */
export function unitsOfTime({ kind, json: { logicalType } }: AvroType, text: string): bigint | null {
  if (kind === "int") {
    const timeMs = logicalType === "date" && DATE.test(text) ? parseInstant(`${text}T00:00Z`, 0) : NaN;
    return Number.isNaN(timeMs) ? null : BigInt(timeMs / DAY_MS);
  }
  const [, local, unit] = TIMESTAMP.exec(`${logicalType}`) ?? [];
  const [, minute, second = "", fraction = "", zone] = DATE_AND_TIME.exec(text) ?? [];
  if (unit === undefined || minute === undefined || (local === undefined) === (zone === undefined)) return null;
  const digits = FRACTION_DIGITS[unit];
  const timeMs = parseInstant(`${minute}${second}${zone ?? "Z"}`, 0);
  if (Number.isNaN(timeMs) || /[1-9]/.test(fraction.slice(digits))) return null;
  return BigInt(timeMs / 1000) * 10n ** BigInt(digits) + BigInt(fraction.slice(0, digits).padEnd(digits, "0"));
}
