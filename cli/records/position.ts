/**
 * Times and positions as people write them: `start`, `42`, `-10`, `yesterday`, `2 hours ago`, `2026-01-31`. Every command
 * parses its times here. A time without a zone is local, so each parser prints the instant that it understood.
 */

import { UsageError } from "../../lib/base/command_errors.ts";
import { parseInstant } from "../../lib/base/time_text.ts";
import { parseDurationMs } from "../../lib/base/units.ts";
import type { Position } from "../../lib/network/client/record_reader.ts";
import type { CommandContext } from "../command_context.ts";

type ErrorOutput = Pick<CommandContext["terminal"], "err">;

/** Parses the value of `flag`. Days begin at local midnight. @throws {UsageError} */
export function parsePosition(terminal: ErrorOutput, flag: string, given: string, nowMs: number): Position {
  const text = given.trim().toLowerCase();
  if (["start", "beginning", "oldest", "earliest"].includes(text)) return "start";
  if (["end", "newest", "latest"].includes(text)) return "end";
  if (/^\d+$/.test(text)) return { offset: Number(text) };
  if (/^-\d+$/.test(text)) return { last: Number(text.slice(1)) };
  const timeMs = parseInstant(given, nowMs);
  if (!Number.isNaN(timeMs)) return { timeMs: printInstant(terminal, flag, timeMs) };
  const expected = expectedFor(given, "start, end, 42, -10, yesterday, 2h or 2026-01-31");
  throw new UsageError([`${flag}: ${JSON.stringify(given)} is not accepted, expected ${expected}`]);
}

/** Parses a time, such as `2026-01-31T12:00Z` or `2h ago`, into ms since 1970. @throws {UsageError} */
export function parseTime(terminal: ErrorOutput, flag: string, given: string, nowMs: number): number {
  const timeMs = parseInstant(given, nowMs);
  if (timeMs >= 0) return printInstant(terminal, flag, timeMs);
  const expected = expectedFor(given, '2026-01-31T12:00:00Z or "2h ago"');
  throw new UsageError([`${flag}: ${JSON.stringify(given)} is not accepted, expected ${expected}`]);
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

/** Says what to write in place of a time that was refused. */
function expectedFor(given: string, usual: string): string {
  if (/^@?\d{9,}$/.test(given.trim())) return "@ and ms since 1970, such as @1769860800000; for seconds, append 000";
  return /\d:\d\d/.test(given) ? "a date and a time that exists once, or has a zone: 2026-01-31 12:00 +01:00" : usual;
}

/** Parses a duration, such as `1h30m`, into ms. @throws {UsageError} */
export function parseInterval(flag: string, given: string): number {
  const ms = parseDurationMs(given);
  if (Number.isSafeInteger(ms) && ms > 0) return ms;
  throw new UsageError([
    `${flag}: ${JSON.stringify(given)} is not accepted, expected a duration, such as 15m, 1h or 1d`,
  ]);
}
