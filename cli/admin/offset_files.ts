/** Reads the files of `--from-file`, which give an offset for each of some partitions, and name none twice. */

import { UsageError } from "../../lib/base/command_errors.ts";
import { parseInputJson } from "../../lib/base/input_json.ts";
import { errorText } from "../../lib/base/observability/logger.ts";
import type { TopicPartition } from "../../lib/base/topic_partition.ts";
import { LATEST } from "../../lib/network/client/offsets.ts";
import { LARGE_FILE_MIB } from "../../lib/volume/disk/input_file.ts";
import type { CommandContext } from "../command_context.ts";

export interface PartitionOffset extends TopicPartition {
  readonly offset: number;
}

type Files = Pick<CommandContext, "readTextFile">;

interface Row {
  readonly cells: readonly string[];
  readonly line: number;
}

const COLUMNS = [/topic/i, /partition/i, /offset/i];
const MAX_PARTITION = 2 ** 31 - 1;

/** Reads rows of `TOPIC,PARTITION,OFFSET`, also as spreadsheets save them. @throws {UsageError} */
export async function readOffsetFile(context: Files, path: string): Promise<PartitionOffset[]> {
  const rows = await rowsOf(path, await textOf(context, path));
  const hasNumber = ({ cells }: Row): boolean => cells.some((cell) => /^-?\d+$/.test(cell));
  // A row that begins like those with numbers is no title, however it goes on.
  const topics = new Set(rows.filter(hasNumber).map(({ cells }) => cells[0]));
  const first = rows.findIndex((row) =>
    hasNumber(row) || (topics.has(row.cells[0]) && row.cells.length > 1 && row.cells.filter(isColumnName).length < 2)
  );
  if (first < 0) throw refusal(path, "holds no offsets, expected lines such as orders,0,42");
  const header = rows.slice(0, first).findLast(({ cells }) => cells.filter(isColumnName).length > 1);
  const columns = header ? columnsOf(path, header) : [0, 1, 2];
  const width = header?.cells.length ?? COLUMNS.length;
  const offsets = rows.slice(first).map(({ cells, line }) => {
    const [topic = "", partition, offset] = columns.map((at) => cells[at]);
    const one = { topic, partition: wholeNumber(partition), offset: wholeNumber(offset) };
    if (cells.length <= width && isValid(one, 0)) return one;
    throw refusal(`${path}:${line}`, "expected TOPIC,PARTITION,OFFSET with plain digits, such as orders,0,42");
  });
  return withoutRepeats(offsets, (at) => `${path}:${rows[first + at].line}`);
}

/** Reads the JSON of `kafka-delete-records`, in which offset -1 is the end of a partition. @throws {UsageError} */
export async function readCutFile(context: Files, path: string): Promise<PartitionOffset[]> {
  const text = await textOf(context, path);
  const form = `expected {"partitions": [{"topic": "orders", "partition": 0, "offset": 1000}], "version": 1}`;
  let partitions: unknown;
  try {
    partitions = Object(parseInputJson(text)).partitions;
  } catch (error) {
    throw refusal(path, `${errorText(error, { forPeople: true })}; ${form}`);
  }
  if (!Array.isArray(partitions) || partitions.length === 0) throw refusal(path, form);
  const placeOf = (at: number) => `${path}: entry ${at + 1}`;
  const cuts = partitions.map((entry, at): PartitionOffset => {
    const { topic, partition, offset } = Object(entry);
    if (isValid({ topic, partition, offset }, LATEST)) return { topic, partition, offset };
    throw refusal(placeOf(at), form);
  });
  return withoutRepeats(cuts, placeOf);
}

function textOf({ readTextFile }: Files, path: string): Promise<string> {
  return readTextFile(path, LARGE_FILE_MIB).catch((error) => {
    throw refusal(`cannot read ${path}`, errorText(error, { forPeople: true }));
  });
}

/** Returns the rows that hold anything, without the empty cells at their ends. */
async function rowsOf(path: string, text: string): Promise<Row[]> {
  const { parse } = await import("csv-parse/sync");
  const rows: Row[] = [];
  try {
    // No topic name or number contains a separator, so all of them can count at once.
    parse(text, {
      delimiter: [",", ";", "\t", "|"],
      record_delimiter: ["\r\n", "\n", "\r"],
      comment: "#",
      comment_no_infix: true,
      trim: true,
      skip_records_with_empty_values: true,
      skip_empty_lines: true,
      relax_column_count: true,
      relax_quotes: true,
      on_record(record: string[], { lines }): null {
        const cells = record.slice(0, record.findLastIndex(Boolean) + 1).map((cell) => cell.trim());
        const isSpaced = cells.length === 1 && /^\S+ +(\d+|partition|offset) +\S+$/i.test(cells[0]);
        rows.push({ cells: isSpaced ? cells[0].split(/ +/) : cells, line: lines });
        return null;
      },
    });
  } catch (error) {
    throw refusal(path, errorText(error, { forPeople: true }));
  }
  return rows;
}

function isColumnName(cell: string): boolean {
  return COLUMNS.some((name) => name.test(cell));
}

function columnsOf(path: string, { cells, line }: Row): number[] {
  return COLUMNS.map((name) => {
    const found = cells.filter((cell) => name.test(cell));
    if (found.length === 1) return cells.indexOf(found[0]);
    throw refusal(`${path}:${line}`, `the header has ${found.length} columns for the ${name.source}, expected one`);
  });
}

function wholeNumber(cell = ""): number {
  return /^\d+$/.test(cell) ? Number(cell) : NaN;
}

function isValid({ topic, partition, offset }: PartitionOffset, minOffset: number): boolean {
  return typeof topic === "string" && /^\S+$/.test(topic) && Number.isInteger(partition) && partition >= 0 &&
    partition <= MAX_PARTITION && Number.isSafeInteger(offset) && offset >= minOffset;
}

function withoutRepeats(offsets: PartitionOffset[], placeOf: (at: number) => string): PartitionOffset[] {
  const seen = new Set<string>();
  for (const [at, { topic, partition }] of offsets.entries()) {
    const key = `${topic}/${partition}`;
    if (seen.has(key)) throw refusal(placeOf(at), `${key} is named twice`);
    seen.add(key);
  }
  return offsets;
}

function refusal(where: string, problem: string): UsageError {
  return new UsageError([`--from-file: ${where}: ${problem}`]);
}
