/** Java's properties format, in which Kafka keeps `server.properties` and `meta.properties`. */

/** A value, and the line on which its entry begins, from 1. */
export interface Property {
  readonly value: string;
  readonly line: number;
}

const commentOrBlank = /^\s*([#!]|$)/;
const escapes: Readonly<Record<string, string>> = { t: "\t", n: "\n", r: "\r", f: "\f" };

/** Distinguishes properties from YAML by the first entry: `name=value` or `name value`, but not `name: value`. */
export function isProperties(text: string): boolean {
  return /^\s*\w[\w.-]*(\s*=|\s+[^\s:])/.test(linesOf(text).find((line) => !commentOrBlank.test(line)) ?? "");
}

/** Returns the entries by name. As in Java, the last entry of a name counts. Never throws. */
export function parseProperties(text: string): Map<string, Property> {
  const properties = new Map<string, Property>();
  const lines = linesOf(text);
  for (let at = 0; at < lines.length; at++) {
    if (commentOrBlank.test(lines[at])) continue;
    const line = at + 1;
    let entry = "";
    while (/(?<!\\)(\\\\)*\\$/.test(lines[at] ?? "")) entry += lines[at++].trimStart().slice(0, -1);
    entry += (lines[at] ?? "").trimStart();
    const [, name, value] = /^((?:\\.|[^\\\s=:])*)\s*[=:]?\s*(.*)$/s.exec(entry)!;
    properties.set(unescaped(name), { value: unescaped(value).trim(), line });
  }
  return properties;
}

function linesOf(text: string): string[] {
  return text.split(/\r\n?|\n/);
}

function unescaped(text: string): string {
  return text.replace(
    /\\(?:u([0-9a-fA-F]{4})|(.))/gs,
    (_, code, letter) => code ? String.fromCharCode(parseInt(code, 16)) : escapes[letter] ?? letter,
  );
}
