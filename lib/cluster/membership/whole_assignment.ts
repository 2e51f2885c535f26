/**
 * Reads and writes `assignment.json`. A new version often changes few of perhaps 100,000 partitions. So the
 * partitions are written in lines, and only the lines that have changed are encoded and parsed:
 *
 *     {"partitions":[
 *     {"topic":"a","partition":0,…},{"topic":"a","partition":1,…},
 *     {"topic":"b","partition":0,…}
 *     ],"controllerEpoch":1,…}
 *
 * That is plain JSON. A file with any other layout is parsed as a whole.
 */

import { Buffer } from "node:buffer";
import type { Disk } from "../../volume/disk/disk.ts";
import { withChecksum, withoutChecksum } from "../../volume/disk/json_checksum.ts";
import { type Content, JsonFile } from "../../volume/disk/json_file.ts";
import { entryPath } from "../../volume/layout.ts";
import { type Assignment, parseAssignment, parsePartitions, type PartitionAssignment } from "./assignment.ts";
import { indexOf, type PartitionIndex } from "./partition_index.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true });

const HEAD = encoder.encode('{"partitions":[\n');
const SEPARATOR = encoder.encode(",\n");
const [COMMA, NEWLINE] = SEPARATOR;
/** A line starts with each topic, and after this many of its partitions. A new topic then changes no other line. */
const PARTITIONS_PER_LINE = 64;

interface Line {
  /** Without the separator. */
  readonly bytes: Uint8Array;
  readonly entries: readonly PartitionAssignment[];
}

/** The file in `DATA/__cluster`. Versions share entries, so none may be modified. */
export class WholeAssignmentFile extends JsonFile<Assignment> {
  /** The lines that were last read or written. */
  #lines: readonly Line[] = [];
  /** The index of `#lines`. Each index is derived from the last. */
  #index: PartitionIndex | undefined;

  constructor(disk: Disk, folder: string) {
    super(disk, entryPath(folder, "assignment.json"), parseAssignment, { isCompact: true });
  }

  protected override decode(bytes: Uint8Array): Content<Assignment> {
    const checked = hasAt(bytes, 0, HEAD) ? withoutChecksum(bytes) : null;
    try {
      if (checked !== null) return { kind: "present", value: this.#fromLines(checked) };
    } catch {
      // The full parse tells what is wrong.
    }
    return super.decode(bytes);
  }

  protected override encode({ partitions, ...rest }: Assignment): Uint8Array {
    if (partitions.length === 0) return super.encode({ partitions, ...rest });
    const known = new Map(this.#lines.map((line) => [line.entries[0], line]));
    const lines: Line[] = [];
    for (let at = 0; at < partitions.length; at += lines[lines.length - 1].entries.length) {
      const line = known.get(partitions[at]);
      const isSame = line?.entries.every((entry, offset) => entry === partitions[at + offset]) &&
        startsLine(partitions[at + line.entries.length]);
      lines.push(isSame ? line! : encodeLine(partitions, at));
    }
    this.#remember(lines, partitions);
    const body = lines.flatMap(({ bytes }) => [SEPARATOR, bytes]).slice(1);
    return withChecksum([HEAD, ...body, encoder.encode(`\n],${JSON.stringify(rest).slice(1, -1)}`)]);
  }

  #fromLines(content: Uint8Array): Assignment {
    const numbers = new Map(this.#lines.map(({ entries }, number) => [entries[0], number]));
    const lines: Line[] = [];
    let end = HEAD.length - SEPARATOR.length;
    // Comparing with the line that is likely to come next is much faster than searching for the end of the line.
    let expected = 0;
    do {
      const start = end + SEPARATOR.length;
      let line = knownLine(content, start, this.#lines[expected]);
      if (line !== null) expected++;
      else {
        line = decodeLine(content, start);
        const { topic, partition } = line.entries[0];
        const replaced = this.#index?.get(topic, partition);
        if (replaced && numbers.has(replaced)) expected = numbers.get(replaced)! + 1;
      }
      lines.push(line);
      end = start + line.bytes.length;
    } while (content[end] === COMMA);
    const assignment = parseAssignment(JSON.parse(decoder.decode(HEAD) + decoder.decode(content.subarray(end)) + "}"));
    if (assignment.partitions.length > 0) throw new Error("partitions follow the last line");
    const partitions = entriesOf(lines);
    this.#remember(lines, partitions);
    return { ...assignment, partitions };
  }

  #remember(lines: readonly Line[], partitions: readonly PartitionAssignment[]): void {
    this.#lines = lines;
    this.#index = indexOf(partitions, this.#index);
  }
}

/** Returns whether a line ends before `entry`, which is undefined after the last. */
function startsLine(entry: PartitionAssignment | undefined): boolean {
  return entry === undefined || entry.partition % PARTITIONS_PER_LINE === 0;
}

/** Like `flatMap`, which takes ten times as long. */
function entriesOf(lines: readonly Line[]): PartitionAssignment[] {
  const all = new Array<PartitionAssignment>(lines.reduce((count, { entries }) => count + entries.length, 0));
  let at = 0;
  for (const { entries } of lines) for (const entry of entries) all[at++] = entry;
  return all;
}

function encodeLine(partitions: readonly PartitionAssignment[], start: number): Line {
  let end = start + 1;
  while (!startsLine(partitions[end])) end++;
  const entries = partitions.slice(start, end);
  return { bytes: encoder.encode(JSON.stringify(entries).slice(1, -1)), entries };
}

function decodeLine(content: Uint8Array, start: number): Line {
  const end = content.indexOf(NEWLINE, start);
  const bytes = content.subarray(start, content[end - 1] === COMMA ? end - 1 : end);
  return { bytes, entries: parsePartitions(JSON.parse(`[${decoder.decode(bytes)}]`)) };
}

/** Returns the line at `start` if it equals `line`. The result does not keep the earlier file in memory. */
function knownLine(content: Uint8Array, start: number, line: Line | undefined): Line | null {
  if (line === undefined || !hasAt(content, start, line.bytes)) return null;
  const end = start + line.bytes.length;
  const endsThere = content[content[end] === COMMA ? end + 1 : end] === NEWLINE;
  return endsThere ? { bytes: content.subarray(start, end), entries: line.entries } : null;
}

function hasAt(content: Uint8Array, start: number, wanted: Uint8Array): boolean {
  return Buffer.compare(content.subarray(start, start + wanted.length), wanted) === 0;
}
