/** Saves files on the machine of the browser. */

export function save(name: string, parts: BlobPart[]): void {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

type Cell = string | number | null | undefined;

/**
 * Formats a row of CSV (RFC 4180). Any client chooses names and values, so what a spreadsheet would run gets a `'` in
 * front. A spreadsheet that expects another separator also begins cells inside the quotes.
 */
export function csvLine(row: readonly Cell[]): string {
  const guarded = (text: string) =>
    /^[+-][\d.]+$/.test(text) ? text : text.replace(/(?<=^|[;\t\r\n])[ "]*[=+@-]/g, "'$&");
  return `${
    row.map((cell) => typeof cell === "string" ? `"${guarded(cell).replaceAll('"', '""')}"` : cell).join()
  }\r\n`;
}

/** Excel takes a file for UTF-8 only if it has a byte order mark. */
export function saveCsv(name: string, lines: readonly string[]): void {
  save(`${name}.csv`, ["\ufeff", ...lines]);
}
