/** kcat command lines for a POSIX shell. Records are untrusted, so no byte of them may act as shell syntax. */

import type { Message, Payload } from "../api.ts";

function quoted(word: string): string {
  return /^[\w.:=/,-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

/** Returns the command that reads one record. */
export function consumeLine(connect: readonly string[], topic: string, { partition, offset }: Message): string {
  return ["kcat", ...connect, "-C", "-t", topic, "-p", `${partition}`, "-o", `${offset}`, "-c", "1"].map(quoted).join(
    " ",
  );
}

/** Returns the command that writes a record again. Null unless all of it is one-line text, with a value. */
export function produceLine(
  connect: readonly string[],
  topic: string,
  { key, value, headers }: Message,
): string | null {
  const isText = (one: Payload | null) => one === null || one.format === "text" || one.format === "JSON";
  if (!value?.text || ![key, value, ...headers.map(([, one]) => one)].every(isText)) return null;
  if (headers.some(([name]) => name.includes("="))) return null;
  const words = [
    ...["kcat", ...connect, "-P", "-t", topic],
    ...key === null ? [] : ["-k", key.text],
    ...headers.flatMap(([name, one]) => ["-H", one === null ? name : `${name}=${one.text}`]),
  ];
  const line = `printf '%s\\n' ${quoted(value.text)} | ${words.map(quoted).join(" ")}`;
  return /\p{Cc}/u.test(line) ? null : line;
}
