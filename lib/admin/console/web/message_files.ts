/** Saves all matches of a search, oldest first, or nothing. */

import type { Message, OffsetRange, Payload, Search } from "../api.ts";
import { csvLine, save, saveCsv } from "./download.ts";
import { whole } from "./parts/message.tsx";
import { query } from "./server.ts";

/** The browser holds the whole file in memory. */
const MAX_LENGTH = 256 << 20;
const STEP_MESSAGES = 5000;

/** Binary data is `{ base64 }`. */
function jsonLine(topic: string, { partition, offset, timestamp, key, value, headers }: Message): string {
  const plain = (one: Payload | null) => one && (one.format === "binary" ? { base64: one.base64 } : one.text);
  const content = { key: plain(key), value: plain(value), headers: headers.map(([name, one]) => [name, plain(one)]) };
  return `${JSON.stringify({ topic, partition, offset, timestamp, ...content })}\n`;
}

const CSV_TITLES = ["Partition", "Offset", "Time", "Key", "Value", "Headers", "Key format", "Value format"];

function csvRow({ partition, offset, timestamp, key, value, headers }: Message): string {
  const plain = (one: Payload | null) => one?.format === "binary" ? one.base64 : one?.text;
  const formatOf = (one: Payload | null) => one?.format === "binary" ? "base64" : one?.format;
  const pairs = headers.map(([name, one]) => [name, one?.format === "binary" ? { base64: one.base64 } : one?.text]);
  const content = [plain(key), plain(value), JSON.stringify(pairs), formatOf(key), formatOf(value)];
  return csvLine([partition, offset, new Date(timestamp).toJSON(), ...content]);
}

export interface Download {
  readonly search: Search;
  readonly scope: OffsetRange[];
  readonly format: "JSON" | "CSV";
  readonly signal: AbortSignal;
  onProgress(messages: number): void;
}

/** @throws {Error} */
export async function saveMessages({ search, scope, format, signal, onProgress }: Download): Promise<void> {
  const { topic } = search;
  const lines: string[] = [];
  let length = 0;
  for (let rest = scope; rest.length > 0;) {
    const step = await query("search", { ...search, rest, limit: STEP_MESSAGES, isDownload: true }, signal);
    for (const listed of step.messages) {
      signal.throwIfAborted();
      const message = await whole(topic, listed);
      const line = format === "CSV" ? csvRow(message) : jsonLine(topic, message);
      lines.push(line);
      length += line.length;
      if (length > MAX_LENGTH) {
        throw new Error(
          "The matches are larger than 256 MiB, so nothing was saved. Narrow the search, or use kaas consume.",
        );
      }
    }
    onProgress(lines.length);
    rest = step.rest;
  }
  if (format === "CSV") saveCsv(topic, [csvLine(CSV_TITLES), ...lines]);
  else save(`${topic}.jsonl`, lines);
}
