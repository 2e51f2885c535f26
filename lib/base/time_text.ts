/** Times as people write them. Text that may mean more than one instant is no time. */

import { parseDurationMs } from "./units.ts";

const DATE_AND_TIME =
  /^(\d{4}-\d\d-\d\d)(?:(?:t| +)(\d\d?)(:\d\d(?::\d\d(?:[.,]\d+)?)?) *(z|utc|gmt)?(?:([+-]\d\d):?(\d\d)?)?)?$/;
/** The amounts by which places turn their clocks back. */
const CLOCK_CHANGES_MS = [1_800_000, 3_600_000, 7_200_000];

/**
 * Parses `now`, `today`, `yesterday`, `2h ago`, `2026-01-31`, `2026-01-31 9:00 +0100` or `@1769860800000` into ms since
 * 1970. A time without a zone is local. Returns NaN for other text, and for an ambiguous time.
 */
export function parseInstant(text: string, nowMs: number): number {
  // The unit M may mean a month.
  if (/\d\s*M(?![A-Za-z])/.test(text)) return NaN;
  return new Date(timeOf(text.trim().toLowerCase(), nowMs)).getTime();
}

function timeOf(text: string, nowMs: number): number {
  if (text === "now") return nowMs;
  if (text === "today") return new Date(nowMs).setHours(0, 0, 0, 0);
  if (text === "yesterday") return new Date(nowMs).setHours(-24, 0, 0, 0);
  // A number of 9 to 11 digits is more likely in seconds, and one of over 14 in a finer unit.
  if (text.startsWith("@")) return /^@(\d{1,8}|\d{12,14})$/.test(text) ? Number(text.slice(1)) : NaN;
  const [, day, hour, rest, utc, zoneHours, zoneMinutes = "00"] = DATE_AND_TIME.exec(text) ?? [];
  if (day === undefined) return nowMs - parseDurationMs(text.replace(/^-| ago$/g, ""));
  // Date would take 30 February for a day in March.
  if (!new Date(day).toJSON()?.startsWith(day)) return NaN;
  if (hour === undefined) return Date.parse(`${day}T00:00`);
  const iso = `${day}T${hour.padStart(2, "0")}${rest.replace(",", ".")}`;
  if (zoneHours !== undefined) return Date.parse(`${iso}${zoneHours}:${zoneMinutes}`);
  return utc === undefined ? localTimeOf(iso) : Date.parse(`${iso}Z`);
}

/** Returns NaN if the local clock skips this time, or shows it twice. Date would choose an instant. */
function localTimeOf(iso: string): number {
  const timeMs = Date.parse(iso);
  const shows = (ms: number) => ms - new Date(ms).getTimezoneOffset() * 60_000 === Date.parse(`${iso}Z`);
  return shows(timeMs) && !CLOCK_CHANGES_MS.some((ms) => shows(timeMs + ms)) ? timeMs : NaN;
}
