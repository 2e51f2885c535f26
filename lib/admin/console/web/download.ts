/** Saves files on the machine of the browser. */

export function save(name: string, parts: BlobPart[]): void {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** Saves CSV (RFC 4180). Any client chooses names and values, so a text that a spreadsheet would run gets a `'` in front. */
export function saveCsv(name: string, rows: (string | number | null | undefined)[][]): void {
  const quoted = (text: string) => `"${text.replace(/^\s*[=+@-](?![\d.]+$)/, "'$&").replaceAll('"', '""')}"`;
  save(
    `${name}.csv`,
    rows.map((row) => `${row.map((cell) => typeof cell === "string" ? quoted(cell) : cell).join()}\r\n`),
  );
}
