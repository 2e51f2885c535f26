/**
 * Reads and writes `assignment.json`. Every move rewrites it twice and changes one of perhaps 100,000 partitions. So the
 * partitions are written in lines, and only the lines that have changed are encoded and parsed:
 *
 *     {"partitions":[
 *     {"topic":"a","partition":0,…},{"topic":"a","partition":1,…},
 *     {"topic":"b","partition":0,…}
 *     ],"controllerEpoch":1,…}
 *
 * That is plain JSON. A file with any other layout is parsed as a whole.
 */

import type { Clock } from "../clock.ts";
import { JsonFile, nullIfDamaged } from "../disk/atomic_replace.ts";
import type { Disk } from "../disk/disk.ts";
import { type Assignment, parseAssignment, parsePartitions, type PartitionAssignment } from "./assignment.ts";

const HEAD = '{"partitions":[\n';
const SEPARATOR = ",\n";
const TAIL = "\n]";
/** A line starts with each topic, and after this many of its partitions. A new topic then changes no other line. */
const PARTITIONS_PER_LINE = 64;

interface Line {
  readonly text: string;
  readonly entries: readonly PartitionAssignment[];
}

/** The file in `DATA/__cluster`. The parts of a process share it. Versions share entries, so none may be modified. */
export class AssignmentFile extends JsonFile<Assignment> {
  /** The lines that were last read or written. */
  #lines: readonly Line[] = [];

  constructor(disk: Disk, folder: string, clock?: Clock) {
    super(disk, `${folder}/assignment.json`, parseAssignment, clock);
  }

  protected override fromText(text: string): Assignment {
    try {
      if (text.startsWith(HEAD)) return this.#fromLines(text);
    } catch {
      // It may have been edited by hand. If it is damaged, parsing the whole fails too.
    }
    return super.fromText(text);
  }

  protected override toText({ partitions, ...rest }: Assignment): string {
    if (partitions.length === 0) return super.toText({ partitions, ...rest });
    const known = new Map(this.#lines.map((line) => [line.entries[0], line]));
    this.#lines = inLines(partitions).map((entries) => {
      const line = known.get(entries[0]);
      const isSame = line?.entries.length === entries.length && entries.every((one, at) => one === line.entries[at]);
      return isSame ? line : { text: JSON.stringify(entries).slice(1, -1), entries };
    });
    return `${HEAD}${this.#lines.map(({ text }) => text).join(SEPARATOR)}${TAIL},${JSON.stringify(rest).slice(1)}`;
  }

  #fromLines(whole: string): Assignment {
    const end = whole.indexOf(TAIL);
    const rest = parseAssignment(JSON.parse(HEAD + whole.slice(end)));
    const known = new Map(this.#lines.map(({ text, entries }) => [text, entries]));
    this.#lines = whole.slice(HEAD.length, end).split(SEPARATOR)
      .map((text) => ({ text, entries: known.get(text) ?? parsePartitions(JSON.parse(`[${text}]`)) }));
    for (const { entries } of this.#lines) for (const entry of entries) rest.partitions.push(entry);
    return rest;
  }
}

/** Reads the assignment on the volume, valid or not. Null if it is missing or damaged. @throws {DiskError} */
export function lastAssignment(disk: Disk, dataFolder: string): Promise<Assignment | null> {
  return new AssignmentFile(disk, `${dataFolder}/__cluster`).read().catch(nullIfDamaged);
}

function inLines(partitions: readonly PartitionAssignment[]): PartitionAssignment[][] {
  const lines: PartitionAssignment[][] = [];
  for (const entry of partitions) {
    if (lines.length === 0 || entry.partition % PARTITIONS_PER_LINE === 0) lines.push([]);
    lines[lines.length - 1].push(entry);
  }
  return lines;
}
