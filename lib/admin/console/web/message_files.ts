/** Saves all matches of a search, oldest first, or nothing. */

import type { Message, OffsetRange, Payload, Search } from "../api.ts";
import { CsvFile, save } from "./download.ts";
import { query } from "./server.ts";
import { counted } from "./words.ts";

/** The browser holds the whole file in memory. */
const MAX_LENGTH = 256 << 20;
const STEP_MESSAGES = 5000;

const CSV_TITLES = ["Partition", "Offset", "Time", "Key", "Value", "Headers", "Key format", "Value format"];

function csvRow({ partition, offset, timestamp, key, value, headers }: Message) {
  const plain = (one: Payload | null) => one?.format === "binary" ? one.base64 : one?.text;
  const formatOf = (one: Payload | null) => one?.format === "binary" ? "base64" : one?.format;
  const pairs = headers.map(([name, one]) => [name, one?.format === "binary" ? { base64: one.base64 } : one?.text]);
  const content = [plain(key), plain(value), JSON.stringify(pairs), formatOf(key), formatOf(value)];
  return [partition, offset, new Date(timestamp).toJSON(), ...content];
}

export interface Download {
  readonly search: Search;
  readonly scope: OffsetRange[];
  /** How many offsets after the scope wait for open transactions. */
  readonly heldBack: number;
  readonly format: "JSON" | "CSV";
  readonly signal: AbortSignal;
  onProgress(messages: number): void;
}

/** Returns sentences about what the file lacks or has changed. @throws {Error} */
export async function saveMessages(
  { search, scope, heldBack, format, signal, onProgress }: Download,
): Promise<string[]> {
  const { topic, topicId } = search;
  const lines: string[] = [];
  const csv = new CsvFile();
  let length = csv.add(CSV_TITLES);
  let saved = 0;
  let undecoded = 0;
  let problem: string | undefined;
  for (let rest = scope; rest.length > 0;) {
    const step = await query("search", { ...search, rest, limit: STEP_MESSAGES, isDownload: true }, signal);
    for (const listed of step.messages) {
      const { partition, offset } = listed;
      const message = listed.line === undefined
        ? await query("message", { topic, topicId, partition, offset, isDownload: true }, signal)
        : listed;
      if (format === "JSON") lines.push(message.line!);
      length += format === "JSON" ? message.line!.length : csv.add(csvRow(message));
      if (length > MAX_LENGTH) {
        throw new Error(
          "The matches are larger than 256 MiB, so nothing was saved. Narrow the search, or use kaas consume.",
        );
      }
    }
    undecoded += step.undecoded;
    problem ??= step.problem;
    onProgress(saved += step.messages.length);
    rest = step.rest;
  }
  const notes = undecoded > 0 && search.filter !== ""
    ? [`The file may lack matches, since ${counted(undecoded, "message")} could not be decoded or compared: ${problem}`]
    : [];
  if (heldBack > 0) notes.push(`The file lacks up to ${counted(heldBack, "message")} behind an open transaction.`);
  if (format === "JSON") save(`${topic}.jsonl`, lines);
  const changes = format === "CSV" ? csv.save(topic) : "";
  return changes === "" ? notes : [...notes, `${changes} Download has the exact bytes.`];
}
