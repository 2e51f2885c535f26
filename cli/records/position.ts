/**
 * Times and positions as people write them: `start`, `42`, `-10`, `yesterday`, `2 hours ago`, `2026-01-31`. Every command
 * parses its times here. A time without a zone is local, so each parser prints the instant that it understood.
 */

import { UsageError } from "../../lib/base/command_errors.ts";
import { parseDurationMs } from "../../lib/base/units.ts";
import type { Position } from "../../lib/network/client/record_reader.ts";
import type { CommandContext } from "../command_context.ts";

type ErrorOutput = Pick<CommandContext["terminal"], "err">;

/** Parses the value of `flag`. Days begin at local midnight. @throws {UsageError} */
export function parsePosition(terminal: ErrorOutput, flag: string, given: string, nowMs: number): Position {
  const text = normalized(given);
  if (["start", "beginning", "oldest", "earliest"].includes(text)) return "start";
  if (["end", "newest", "latest"].includes(text)) return "end";
  if (/^\d+$/.test(text)) return { offset: Number(text) };
  if (/^-\d+$/.test(text)) return { last: Number(text.slice(1)) };
  const timeMs = timeOf(text, nowMs);
  if (isInstant(timeMs)) return { timeMs: printInstant(terminal, flag, timeMs) };
  throw new UsageError([
    `${flag}: ${JSON.stringify(given)} is not accepted, expected start, end, 42, -10, yesterday, 2h or 2026-01-31`,
  ]);
}

/** Parses a time, such as `2026-01-31T12:00Z` or `2h ago`, into ms since 1970. @throws {UsageError} */
export function parseTime(terminal: ErrorOutput, flag: string, given: string, nowMs: number): number {
  const timeMs = timeOf(normalized(given), nowMs);
  if (isInstant(timeMs) && timeMs >= 0) return printInstant(terminal, flag, timeMs);
  throw new UsageError([
    `${flag}: ${JSON.stringify(given)} is not accepted, expected 2026-01-31T12:00:00Z or "2h ago"`,
  ]);
}

/** Like {@link parseTime}, but refuses the future. @throws {UsageError} */
export function parsePastTime(terminal: ErrorOutput, flag: string, given: string, nowMs: number): number {
  const timeMs = parseTime(terminal, flag, given, nowMs);
  if (timeMs <= nowMs) return timeMs;
  throw new UsageError([`${flag}: ${JSON.stringify(given)} is not accepted, expected a past time`]);
}

/** Prints the instant that a flag means, and returns it. Uses stderr, so that results stay fit for scripts. */
export function printInstant(terminal: ErrorOutput, flag: string, timeMs: number): number {
  terminal.err(`${flag} means ${new Date(timeMs).toISOString()}\n`);
  return timeMs;
}

function isInstant(timeMs: number): boolean {
  return new Date(timeMs).getTime() === timeMs;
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
