/** Numbers, times and settings in words. An unknown value is a dash. */

import type { TopicPartition, TopicSummary } from "../api.ts";

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const timeUnits = [["year", 365 * 864e5], ["day", 864e5], ["hour", 36e5], ["minute", 6e4]] as const;

function orDash(format: (value: number) => string): (value: number | null | undefined) => string {
  return (value) => value === null || value === undefined ? "–" : format(value);
}

export const count = orDash((value) => whole.format(value));
export const perSecond = orDash((value) => `${value < 10 ? Number(value.toFixed(1)) : count(value)}/s`);

export const bytes = orDash((value) => {
  const power = Math.max(0, Math.floor(Math.log2(value) / 10));
  return power === 0 ? `${count(value)} B` : `${short.format(value / 1024 ** power)} ${" KMGTPE"[power]}iB`;
});

export const byteRate = orDash((value) => `${bytes(value)}/s`);

export const duration = orDash((ms) => {
  for (const [unit, size] of timeUnits) {
    if (ms >= 2 * size || ms === size) return counted(Math.round(ms / size), unit);
  }
  return ms >= 1000 ? `${Number((ms / 1000).toFixed(1))} s` : `${Number(ms.toFixed(ms < 10 ? 1 : 0))} ms`;
});

/** A duration that somebody has set, in the largest unit that loses nothing. */
export function exactDuration(ms: number): string {
  const [unit, size] = timeUnits.find(([, size]) => ms >= size && ms % size === 0) ?? [];
  return unit ? counted(ms / size!, unit) : ms % 1000 === 0 ? `${count(ms / 1000)} s` : `${count(ms)} ms`;
}

export const seconds = orDash((value) => value === 0 ? "0 s" : duration(value * 1000));

export function counted(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

const zones = new Intl.DateTimeFormat("en", { timeZoneName: "shortOffset" });

/** Local time with its zone, as `2026-01-31 12:00:00.000 GMT+1`, or as a slice of that time. */
export function dateTime(ms: number, start?: number, end?: number): string {
  const local = localTime(ms);
  return local === "–" ? local : `${local.slice(start, end)} ${zones.formatToParts(ms).at(-1)!.value}`;
}

/** A command up to the end of its line, a flag with its value, and text in quotes are meant to be copied as they are. */
const VERBATIM_OR_TIME = /\bkaas [a-z].*|--[\w-]+[ =]\S+|"[^"]*"|`[^`]*`|(?<=^| )(\d{4}-\d\d-\d\dT[\d:.]+Z)/g;

/** Gives the times in a line of a command in the zone of the tables. */
export function withLocalTimes(text: string): string {
  return text.replace(VERBATIM_OR_TIME, (match, time?: string) => time ? dateTime(Date.parse(time), 0, 19) : match);
}

export const timeZone = zones.resolvedOptions().timeZone;

/** Parses the value of a field for a local time. @throws {Error} */
export function instantOf(local: string): number {
  const ms = Date.parse(local);
  if (ms >= 0) return ms;
  throw new Error("The time must be from 1970 to 9999.");
}

/** As `2026-01-31 12:00:00.000`. */
export function localTime(ms: number): string {
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 6e4).toJSON();
  return ms < 0 || local === null ? "–" : local.replace("T", " ").slice(0, -1);
}

export function timeOfDay(ms: number): string {
  return dateTime(ms, 11, 19);
}

export function sum<T>(items: readonly T[], of: (item: T) => number | null | undefined): number {
  return items.reduce((total, item) => total + (of(item) ?? 0), 0);
}

/** `orders: 0, 1 · payments: 40 partitions` */
export function partitionList(all: readonly TopicPartition[]): string {
  return Array.from(
    Map.groupBy(all, ({ topic }) => topic),
    ([topic, own]) =>
      `${topic}: ${own.length > 12 ? counted(own.length, "partition") : own.map((one) => one.partition).join(", ")}`,
  ).join(" · ") || "–";
}

/** Says how long a topic keeps its records: by the limit that is reached first. */
export function retention({ retention, rates, partitionCount }: TopicSummary): string {
  if (retention === null) return "–";
  const { policy, ms } = retention;
  const isCompacted = policy.includes("compact");
  if (!policy.includes("delete") || (ms < 0 && retention.bytes < 0)) {
    return isCompacted ? "Keeps the latest value of each key" : "Keeps everything";
  }
  const keeps = isCompacted ? "Compacts, and keeps" : "Keeps";
  if (retention.bytes < 0) return `${keeps} ${exactDuration(ms)}`;
  const limit = retention.bytes * partitionCount;
  const fillMs = limit / (rates?.bytesIn ?? 0) * 1000;
  if (fillMs < (ms < 0 ? Infinity : ms)) return `${keeps} about ${duration(fillMs)} at the current rate`;
  return ms < 0 ? `${keeps} ${bytes(limit)}` : `${keeps} ${exactDuration(ms)}, up to ${bytes(limit)}`;
}
