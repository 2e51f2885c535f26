/** Saves files on the machine of the browser. */

import { counted } from "./words.ts";

export function save(name: string, parts: BlobPart[]): void {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

type Cell = string | number | null | undefined;

/**
 * A file of CSV (RFC 4180). Any client chooses names and values, so what a spreadsheet would run gets a `'` in front. A
 * spreadsheet that expects another separator also begins cells inside the quotes.
 */
export class CsvFile {
  readonly #lines: string[] = [];
  #changed = 0;

  /** Returns the length of the row's line. */
  add(row: readonly Cell[]): number {
    const cells = row.map((cell) => typeof cell === "string" ? `"${this.#guarded(cell).replaceAll('"', '""')}"` : cell);
    this.#lines.push(`${cells.join()}\r\n`);
    return this.#lines.at(-1)!.length;
  }

  /** Returns a sentence about the values that were changed, or "". */
  save(name: string): string {
    // Excel takes a file for UTF-8 only if it has a byte order mark.
    save(`${name}.csv`, ["\ufeff", ...this.#lines]);
    if (this.#changed === 0) return "";
    return `The CSV has a ' added in ${counted(this.#changed, "value")}, so that a spreadsheet runs no formula.`;
  }

  #guarded(text: string): string {
    const guarded = /^[+-][\d.]+$/.test(text) ? text : text.replace(/(?<=^|[;\t\r\n])[ "]*[=+@-]/g, "'$&");
    if (guarded !== text) this.#changed++;
    return guarded;
  }
}
