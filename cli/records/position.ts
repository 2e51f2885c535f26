/** Positions in a partition as people write them: `start`, `42`, `-10`, `yesterday`, `2 hours ago`, `2026-01-31`. */

import { UsageError } from "../../lib/base/command_errors.ts";
import { parseDurationMs } from "../../lib/base/units.ts";
import type { Position } from "../../lib/network/client/record_reader.ts";

/** Parses the value of `flag`. Days begin at local midnight. @throws {UsageError} */
export function parsePosition(flag: string, given: string, nowMs: number): Position {
  const text = normalized(given);
  if (["start", "beginning", "oldest", "earliest"].includes(text)) return "start";
  if (["end", "newest", "latest"].includes(text)) return "end";
  if (/^\d+$/.test(text)) return { offset: Number(text) };
  if (/^-\d+$/.test(text)) return { last: Number(text.slice(1)) };
  const timeMs = timeOf(text, nowMs);
  if (Number.isSafeInteger(timeMs)) return { timeMs };
  throw new UsageError([
    `${flag}: ${JSON.stringify(given)} is not accepted, expected start, end, 42, -10, yesterday, 2h or 2026-01-31`,
  ]);
}

/** Parses a time, such as `2026-01-31T12:00Z` or `2h ago`, into ms since 1970. @throws {UsageError} */
export function parsePastTime(flag: string, given: string, nowMs: number): number {
  const timeMs = timeOf(normalized(given), nowMs);
  if (timeMs >= 0 && timeMs <= nowMs) return timeMs;
  throw new UsageError([
    `${flag}: ${JSON.stringify(given)} is not accepted, expected a past time, such as 2026-01-31T12:00:00Z or "2h ago"`,
  ]);
}

/** Parses a duration, such as `1h30m`, into ms. @throws {UsageError} */
export function parseInterval(flag: string, given: string): number {
  const ms = parseDurationMs(given);
  if (Number.isSafeInteger(ms) && ms > 0) return ms;
  throw new UsageError([
    `${flag}: ${JSON.stringify(given)} is not accepted, expected a duration, such as 15m, 1h or 1d`,
  ]);
}

/** Lowers the case, except for the unit M, which is refused because it may mean a month. */
function normalized(given: string): string {
  return /\d\s*M(?![A-Za-z])/.test(given) ? given : given.trim().toLowerCase();
}

/** Returns ms since 1970, or NaN. */
function timeOf(text: string, nowMs: number): number {
  if (text === "now") return nowMs;
  if (text === "today") return new Date(nowMs).setHours(0, 0, 0, 0);
  if (text === "yesterday") return new Date(nowMs).setHours(-24, 0, 0, 0);
  if (/^@\d+$/.test(text)) return Number(text.slice(1));
  const [, day, time = "00:00"] = /^(\d{4}-\d\d-\d\d)(?:[t ](.+))?$/.exec(text) ?? [];
  // Date would take 30 February for a day in March.
  if (day !== undefined) {
    return new Date(day).toJSON()?.startsWith(day) ? Date.parse(`${day}T${time.toUpperCase()}`) : NaN;
  }
  return nowMs - parseDurationMs(text.replace(/^-| ago$/g, ""));
}
