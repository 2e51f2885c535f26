/**
 * Structured logging: a message plus fields. On a terminal a line reads
 * `2026-01-31T12:04:05.123Z INFO  listening  name=PLAINTEXT port=9092`. Elsewhere it is one JSON object per line, with
 * `time`, `level`, `message` and the fields.
 *
 * Invariants:
 * - One event is one line, whatever its fields contain.
 * - No field shows the secret in a URL.
 * - Logging never throws and never stops the broker. A line that cannot be written is dropped, and the next successful
 *   write reports how many were.
 * - A warning or error with the same message and fields is written at most once a minute. From the second time on it
 *   has the fields `repeated` and `lastTime`. Lower levels tell of events, whose order matters, and are never held back.
 */

import type { Clock } from "../clock.ts";
import { withoutUrlSecrets } from "../url_secrets.ts";
import { RepeatedLines } from "./repeated_lines.ts";

/** Levels from most to least verbose. */
export const logLevels = ["debug", "info", "warn", "error"] as const;
export type LogLevel = (typeof logLevels)[number];
export const logFormats = ["text", "json"] as const;
export type LogFormat = (typeof logFormats)[number];

/** The fields of a log line. An `Error` is written with its causes. */
export type LogFields = Readonly<Record<string, unknown>>;

/** The logging interface used throughout lib/. */
export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  /** Returns whether this level is enabled, so that callers can skip computing expensive fields. */
  writes(level: LogLevel): boolean;
  /** Returns the lowest enabled level, which is shared with all loggers derived by {@link with}. */
  level(): LogLevel;
  /** Sets the level of this logger and of all that share its output. */
  setLevel(level: LogLevel): void;
  /** Returns a logger that adds these fields to every line. */
  with(fields: LogFields): Logger;
  /** Returns a logger that writes every line, whatever the level is set to, and however often it is repeated. */
  unfiltered(): Logger;
  /** Returns the warnings and errors of the last day, oldest first; not those of {@link unfiltered}. */
  recentWarnings(): LoggedWarning[];
}

/** The logger that a process or worker creates. Disposing of it calls {@link flush}. */
export interface RootLogger extends Logger, Disposable {
  /** Writes the counts of the repetitions that were held back. */
  flush(): void;
}

/** The latest line with one message, and how many there were. */
export interface LoggedWarning {
  readonly atMs: number;
  readonly level: LogLevel;
  readonly message: string;
  readonly details: string;
  readonly count: number;
}

const RECENT_MS = 24 * 3_600_000;
const KEPT_WARNINGS = 50;
const KEPT_CHARACTERS = 500;
/** The counter in the name of a temporary file. Each retry of a write has another, although it fails in the same way. */
const TEMPORARY_COUNTER = /-[0-9a-z]+\.tmp\b/g;

export interface LoggerOptions {
  readonly level: LogLevel;
  readonly format: LogFormat;
  readonly clock: Clock;
  /** Writes one line, including its newline. May throw. */
  readonly write: (line: string) => void;
}

/** Creates a logger that passes each line to `options.write`. */
export function createLogger(options: LoggerOptions): RootLogger {
  const repeats = new RepeatedLines(options.clock, (key, { count, lastMs }) => {
    const [level, message, fields] = JSON.parse(key);
    write(sink, level, message, { ...fields, repeated: count, lastTime: new Date(lastMs).toISOString() });
  });
  const sink: Sink = { ...options, least: logLevels.indexOf(options.level), dropped: 0, warnings: new Map(), repeats };
  const flush = () => repeats.flush();
  return { ...loggerOn(sink, {}), flush, [Symbol.dispose]: flush };
}

/** A logger that writes nothing, and so needs no timers for repetitions. */
export const silentLogger: Logger = loggerOn(
  {
    format: "json",
    clock: { wallMs: () => 0 },
    write: () => {},
    least: logLevels.indexOf("error"),
    dropped: 0,
    warnings: new Map(),
    repeats: null,
  },
  {},
);

interface Sink extends Pick<LoggerOptions, "format" | "write"> {
  readonly clock: Pick<Clock, "wallMs">;
  least: number;
  dropped: number;
  /** By message, so that a flood of one warning hides no other. */
  readonly warnings: Map<string, LoggedWarning>;
  /** Null if repetitions are written too. */
  readonly repeats: RepeatedLines | null;
}

function loggerOn(sink: Sink, base: LogFields): Logger {
  const at = (level: LogLevel) => {
    const rank = logLevels.indexOf(level);
    return (message: string, fields?: LogFields) => {
      if (rank >= sink.least) emit(sink, level, message, { ...base, ...fields });
    };
  };
  return {
    debug: at("debug"),
    info: at("info"),
    warn: at("warn"),
    error: at("error"),
    writes: (level) => logLevels.indexOf(level) >= sink.least,
    level: () => logLevels[sink.least],
    setLevel: (level) => void (sink.least = logLevels.indexOf(level)),
    with: (fields) => loggerOn(sink, { ...base, ...fields }),
    recentWarnings: () => [...sink.warnings.values()].filter(({ atMs }) => sink.clock.wallMs() - atMs < RECENT_MS),
    unfiltered: () => loggerOn({ ...sink, least: 0, dropped: 0, warnings: new Map(), repeats: null }, base),
  };
}

function emit(sink: Sink, level: LogLevel, message: string, fields: LogFields): void {
  try {
    if (level === "warn" || level === "error") {
      remember(sink, level, message.slice(0, KEPT_CHARACTERS), fields);
      if (sink.repeats?.count(keyOf(level, message, fields))) return;
    }
    write(sink, level, message, fields);
  } catch {
    sink.dropped++;
  }
}

/** Returns what the repetitions of a line have in common, as JSON from which the line can be written again. */
function keyOf(level: LogLevel, message: string, fields: LogFields): string {
  const plainFields = Object.fromEntries(Object.entries(fields).map(([key, value]) => [key, plain(value)]));
  return JSON.stringify([level, message, plainFields]).replace(TEMPORARY_COUNTER, "-*.tmp");
}

function write(sink: Sink, level: LogLevel, message: string, fields: LogFields): void {
  try {
    if (sink.dropped > 0) {
      sink.write(lineOf(sink, "warn", "log lines were dropped: the output was not writable", { lines: sink.dropped }));
      sink.dropped = 0;
    }
    sink.write(lineOf(sink, level, message, fields));
  } catch {
    sink.dropped++;
  }
}

function remember({ warnings, clock }: Sink, level: LogLevel, message: string, fields: LogFields): void {
  const count = (warnings.get(message)?.count ?? 0) + 1;
  const details = fieldsText(fields).slice(0, KEPT_CHARACTERS);
  warnings.delete(message);
  warnings.set(message, { atMs: Math.round(clock.wallMs()), level, message, details, count });
  if (warnings.size > KEPT_WARNINGS) warnings.delete(warnings.keys().next().value!);
}

function fieldsText(fields: LogFields): string {
  return Object.entries(fields).flatMap(([key, value]) => value === undefined ? [] : `${key}=${fieldText(value)}`).join(
    " ",
  );
}

function lineOf(sink: Sink, level: LogLevel, message: string, fields: LogFields): string {
  const time = new Date(sink.clock.wallMs()).toISOString();
  if (sink.format === "json") {
    const entry: Record<string, unknown> = { time, level, message };
    for (const [key, value] of Object.entries(fields)) {
      if (value !== undefined) entry[key in entry ? `${key}_` : key] = plain(value);
    }
    return `${oneLine(JSON.stringify(entry))}\n`;
  }
  const details = fieldsText(fields);
  return `${time} ${level.toUpperCase().padEnd(5)} ${oneLine(message)}${details && `  ${details}`}\n`;
}

/** Makes a value JSON-safe: errors (with their causes), bigints and cyclic objects become strings. */
function plain(value: unknown): unknown {
  if (typeof value !== "object" || value === null || value instanceof Error) return plainPart(value);
  try {
    return JSON.parse(JSON.stringify(value, (_, part) => plainPart(part)));
  } catch {
    return String(value);
  }
}

function plainPart(part: unknown): unknown {
  if (part instanceof Error) return withoutUrlSecrets(errorText(part));
  if (typeof part === "string") return withoutUrlSecrets(part);
  return typeof part === "bigint" ? part.toString() : part;
}

/** Returns the name and message of an error and of its causes; with `forPeople`, only the messages. */
export function errorText(error: unknown, { forPeople = false } = {}): string {
  const textOf = ({ name, message }: Error) => forPeople ? message : `${name}: ${message}`;
  const parts: string[] = [];
  for (let at = error, depth = 0; at !== undefined && at !== null && depth < 8; depth++) {
    parts.push(at instanceof Error ? textOf(at) : String(at));
    at = at instanceof Error ? at.cause : undefined;
  }
  return parts.join(", caused by ");
}

/** Formats a field: unquoted if possible, else as JSON, so that control characters are escaped. */
function fieldText(value: unknown): string {
  const simple = plain(value);
  if (typeof simple !== "string") return oneLine(JSON.stringify(simple) ?? String(simple));
  return /^[^\s"=\p{C}]+$/u.test(simple) ? simple : oneLine(JSON.stringify(simple));
}

/** Escapes, in JSON style, every character that a log reader might treat as a line break. */
function oneLine(text: string): string {
  return text.replace(/[\p{Cc}\u2028\u2029]/gu, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
