/** Times as people write them. Text that may mean more than one instant is no time. */

import { parseDurationMs } from "./units.ts";

const DATE_AND_TIME =
  /^(\d{4}-\d\d-\d\d)(?:(?:t| +)(\d\d?)(:\d\d(?::\d\d(?:[.,]\d+)?)?) *(z|utc|gmt)?(?:([+-])(\d\d?):?(\d\d)?)?)?$/;
const DAY_MS = 86_400_000;

/**
 * Parses `now`, `today`, `yesterday`, `2h ago`, `2026-01-31`, `2026-01-31 9:00 +0100` or `@1769860800000` into ms since
 * 1970. Returns NaN for other text, and for an ambiguous time.
 * @param timeZone that of a time without one. Default: the local zone
 */
export function parseInstant(text: string, nowMs: number, timeZone?: string): number {
  // The unit M may mean a month.
  if (/\d\s*M(?![A-Za-z])/.test(text)) return NaN;
  return new Date(timeOf(text.trim().toLowerCase(), nowMs, timeZone)).getTime();
}

function timeOf(text: string, nowMs: number, timeZone: string | undefined): number {
  if (text === "now") return nowMs;
  if (text === "today" || text === "yesterday") {
    const days = Math.floor((nowMs + offsetAt(nowMs, timeZone)) / DAY_MS) - (text === "today" ? 0 : 1);
    return startOfDay(days * DAY_MS, timeZone);
  }
  // A number of 9 to 11 digits is more likely in seconds, and one of over 14 in a finer unit.
  if (text.startsWith("@")) return /^@(\d{1,8}|\d{12,14})$/.test(text) ? Number(text.slice(1)) : NaN;
  const [, day, hour, rest, utc, sign, zoneHours, zoneMinutes = "00"] = DATE_AND_TIME.exec(text) ?? [];
  if (day === undefined) return nowMs - parseDurationMs(text.replace(/^-| ago$/g, ""));
  // Date would take 30 February for a day in March.
  if (!new Date(day).toJSON()?.startsWith(day)) return NaN;
  if (hour === undefined) return startOfDay(Date.parse(day), timeZone);
  const iso = `${day}T${hour.padStart(2, "0")}${rest.replace(",", ".")}`;
  if (zoneHours !== undefined) return Date.parse(`${iso}${sign}${zoneHours.padStart(2, "0")}:${zoneMinutes}`);
  const shownMs = Date.parse(`${iso}Z`);
  if (utc !== undefined || Number.isNaN(shownMs)) return shownMs;
  const instants = instantsShowing(shownMs, timeZone);
  return instants.length === 1 ? instants[0] : NaN;
}

/** Returns when a zone's clocks show a time: never if they skip it, and twice if they are turned back. */
function instantsShowing(shownMs: number, timeZone: string | undefined): number[] {
  const candidates = new Set([-DAY_MS, DAY_MS].map((ms) => shownMs - offsetAt(shownMs + ms, timeZone)));
  return [...candidates].filter((ms) => ms + offsetAt(ms, timeZone) === shownMs);
}

/** Some zones skip midnight. */
function startOfDay(shownMs: number, timeZone: string | undefined): number {
  return instantsShowing(shownMs, timeZone)[0] ?? shownMs - offsetAt(shownMs - DAY_MS, timeZone);
}

/** Returns how far a zone's clocks are ahead of UTC, in ms. */
function offsetAt(timeMs: number, timeZone: string | undefined): number {
  const name = new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "longOffset" }).format(timeMs);
  const [, sign = "+", hours = 0, minutes = 0] = /GMT([+-])(\d\d):(\d\d)/.exec(name) ?? [];
  return Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes)) * 60_000;
}
