/** Plain text for people: tables, sizes and times. Each column is as wide as its widest cell. */

import type { Int64 } from "./int64.ts";

/** Escapes, as JSON does, the characters that would control a terminal or reorder its text, except those in `kept`. */
export function printable(text: string, kept = ""): string {
  return text.replace(
    /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu,
    (one) => kept.includes(one) ? one : `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** A column's title and alignment. */
export interface Column {
  readonly title: string;
  readonly align: "left" | "right";
}

/** Formats a header line and one line per row, without trailing spaces. */
export function textTable(columns: readonly Column[], rows: readonly (readonly string[])[]): string {
  const lines = [columns.map((column) => column.title), ...rows.map((row) => row.map((cell) => printable(cell)))];
  const widths = columns.map((_, at) => lines.reduce((width, line) => Math.max(width, line[at].length), 0));
  return lines.map((line) => {
    const cells = line.map((cell, at) =>
      columns[at].align === "right" ? cell.padStart(widths[at]) : cell.padEnd(widths[at])
    );
    return `${cells.join("  ").trimEnd()}\n`;
  }).join("");
}

/** Formats a table. A title that starts with `#` marks a numeric, right-aligned column. */
export function table(titles: readonly string[], rows: readonly (readonly (string | Int64 | null)[])[]): string {
  const columns: Column[] = titles.map((title) =>
    title.startsWith("#") ? { title: title.slice(1), align: "right" } : { title, align: "left" }
  );
  return textTable(columns, rows.map((row) => row.map((cell) => cell === null ? "-" : String(cell))));
}

/** Like {@link table}, as lines. */
export function tableLines(...content: Parameters<typeof table>): string[] {
  return table(...content).trimEnd().split("\n");
}

/** Formats a size: `512 B`, `1.5 KiB`, `20 MiB`. */
export function sizeText(bytes: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let value = bytes;
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${unit === 0 || value >= 100 ? Math.round(value) : Number(value.toFixed(1))} ${units[unit]}`;
}

/** Formats a duration in the largest unit that is exact: `7 milliseconds`, `90 minutes`, `30 days`. */
export function durationText(ms: number): string {
  const units: [unit: string, ms: number][] = [
    ["day", 86_400_000],
    ["hour", 3_600_000],
    ["minute", 60_000],
    ["second", 1000],
  ];
  const [unit, unitMs] = units.find(([, unitMs]) => ms >= unitMs && ms % unitMs === 0) ?? ["millisecond", 1];
  return new Intl.NumberFormat("en", { style: "unit", unit, unitDisplay: "long" }).format(ms / unitMs);
}

/** Formats ms since 1970 in UTC, to the second: `2026-01-31T12:00:00Z`. */
export function timeText(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+/, "");
}
