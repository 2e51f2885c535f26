/**
 * kcat command lines. Records are untrusted, and shells disagree about quoting. So a line has only characters that no
 * shell takes for syntax, and a record's value is in base64.
 */

import type { Message, Payload } from "../api.ts";

/** Null if a word has any other character. */
function commandLine(words: readonly string[]): string | null {
  if (!words.every((word) => /^[\w .:=/,+@[\]-]*$/.test(word))) return null;
  return words.map((word) => /^[\w.-][\w.:=/-]*$/.test(word) ? word : `'${word}'`).join(" ");
}

/** Returns the command that reads one record. */
export function consumeLine(connect: readonly string[], topic: string, { partition, offset }: Message): string | null {
  return commandLine(["kcat", ...connect, "-C", "-t", topic, "-p", `${partition}`, "-o", `${offset}`, "-c", "1"]);
}

/** Returns the command that writes a record again. Null unless its key and headers are plain, and its value is one line. */
export function produceLine(
  connect: readonly string[],
  topic: string,
  { key, value, headers }: Message,
): string | null {
  const isText = (one: Payload | null) => one === null || one.format === "text" || one.format === "JSON";
  if (!value?.text || value.text.includes("\n") || ![key, value, ...headers.map(([, one]) => one)].every(isText)) {
    return null;
  }
  if (headers.some(([name]) => name.includes("="))) return null;
  const line = commandLine([
    ...["kcat", ...connect, "-P", "-t", topic],
    ...key === null ? [] : ["-k", key.text],
    ...headers.flatMap(([name, one]) => ["-H", one === null ? name : `${name}=${one.text}`]),
  ]);
  return line && `echo ${value.base64} | base64 -d | ${line}`;
}
