/**
 * Searches a topic, in steps of about a second. The server keeps nothing between steps: each returns the ranges that are
 * left, and continuing with those neither repeats nor misses a record. So a search ends when its page stops asking.
 *
 * A step reads a window of offsets from each partition, and merges the matches by time. A match is returned only once no
 * other partition can still have one that comes before it.
 */

import type { Clock } from "../../../../base/clock.ts";
import { CommandFailure } from "../../../../base/command_errors.ts";
import { parseInstant } from "../../../../base/time_text.ts";
import type { Leaders } from "../../../../network/client/leaders.ts";
import { EARLIEST, LATEST, offsetsAt } from "../../../../network/client/offsets.ts";
import { type ReadRecord, RecordReader } from "../../../../network/client/record_reader.ts";
import { ByteSink } from "../../../../protocol/records/byte_sink.ts";
import { type DecodedRecord, decodeRecord } from "../../../records/content.ts";
import { expressionFilter, type RecordFilter, textFilter } from "../../../records/filter.ts";
import { addJsonLine } from "../../../records/json_lines.ts";
import type { RecordDecoder } from "../../../schemas/record_decoder.ts";
import type { Message, OffsetRange, Search, SearchStep, TopicPartition } from "../../api.ts";
import { messageOf } from "./payloads.ts";

const STEP_MS = 1000;
const FIRST_WINDOW = 50;
/** Limits for the windows of all partitions together. */
const ROUND = { records: 20_000, bytes: 16 << 20 };
/** How much of its matches a step of a download keeps whole. The page fetches the others one by one. */
const WHOLE_BYTES = 2 << 20;
/** A broker may have to open each partition whose offsets are asked for. */
const PARTITIONS_AT_ONCE = 100;
const MAX_OPENED_BYTES = 32 << 20;
const MAX_HEADERS = 1000;
/** How long a search keeps the thread before it lets others run. */
const TURN_MS = 100;

export interface Source {
  readonly leaders: Leaders;
  readonly decoder: RecordDecoder;
  /** Adds the names of its schemas to a record of a download. */
  mark(record: ReadRecord): ReadRecord | Promise<ReadRecord>;
}

/** What a step has made of a record. */
interface Seen {
  readonly timestamp: number;
  readonly match: Message | null;
  readonly problem: string | undefined;
}

/** What is left to read of a partition. */
interface Scan extends OffsetRange {
  /** The records from the first match that is not yet returned. The next in the order of the search is the last. */
  pending: Seen[];
  /** The time of the record that was read last. */
  reachedMs?: number | undefined;
}

function sizeOf({ key, value, headers }: ReadRecord): number {
  return headers.reduce(
    (sum, one) => sum + one.key.length + (one.value?.length ?? 0),
    (key?.length ?? 0) + (value?.length ?? 0),
  );
}

function readerOf({ leaders }: Source, topic: string, ranges: readonly OffsetRange[]): RecordReader {
  const partitionBytes = Math.min(1 << 20, Math.ceil(ROUND.bytes / ranges.length));
  const reader = new RecordReader(leaders, "read_committed", partitionBytes, MAX_HEADERS + 1);
  reader.awaitsHealing = false;
  for (const { partition, start, end } of ranges) reader.add({ topic, partition, offset: start, endOffset: end });
  return reader;
}

/**
 * Yields records for one time slice, since one response can decompress to gigabytes. The next poll returns the rest,
 * and other calls run meanwhile. The time slice starts after the first batch is decompressed.
 */
function* forOneTurn(records: Iterable<ReadRecord>, clock: Clock): Iterable<ReadRecord> {
  let endMs;
  for (const record of records) {
    endMs ??= clock.monotonicMs() + TURN_MS;
    yield record;
    if (clock.monotonicMs() > endMs) return;
  }
}

/** A download must not depend on whether the registry happened to answer. @throws {CommandFailure} */
function refuseOutage({ key, value }: DecodedRecord): void {
  const failed = [value, key].find((content) => content?.isOutage);
  if (failed) throw new CommandFailure(`The schema registry has failed, so nothing was saved: ${failed.problem}`);
}

async function downloaded(source: Source, record: ReadRecord, decoded: DecodedRecord): Promise<Message> {
  const out = new ByteSink();
  addJsonLine(await source.mark(record), out);
  return { ...messageOf(decoded, "whole"), line: new TextDecoder().decode(out.written()) };
}

/** Returns one complete message. @throws {CommandFailure} */
export async function readMessage(
  source: Source,
  { topic, partition, offset, isDownload }: TopicPartition & { offset: number } & Pick<Search, "isDownload">,
): Promise<Message> {
  const reader = readerOf(source, topic, []);
  await reader.assign([{ topic, partition }], { offset }, { offset: offset + 1 });
  while (!reader.isDone) {
    for (const record of await reader.poll()) {
      if (sizeOf(record) > MAX_OPENED_BYTES || record.headers.length > MAX_HEADERS) {
        throw new CommandFailure("the message is too large; use kaas consume");
      }
      const decoded = await decodeRecord(record, source.decoder);
      if (!isDownload) return messageOf(decoded, "whole");
      refuseOutage(decoded);
      return await downloaded(source, record, decoded);
    }
  }
  throw new CommandFailure(`${topic}/${partition} no longer has offset ${offset}`);
}

/** Returns all that a search covers, and how many offsets after that wait for open transactions. */
async function scopeOf({ leaders }: Source, { topic, partition, from, at, after }: Search) {
  const left = partition === null ? await leaders.partitionsOf(topic) : [{ topic, partition }];
  const formerEnds = new Map(after?.map(({ partition, end }) => [partition, end]));
  const scope: OffsetRange[] = [];
  let heldBack = 0;
  while (left.length > 0) {
    const keys = left.splice(0, PARTITIONS_AT_ONCE);
    const starts = await offsetsAt(leaders, keys, EARLIEST);
    const ends = await offsetsAt(leaders, keys, LATEST, 1);
    const logEnds = await offsetsAt(leaders, keys, LATEST);
    const times = from === "time" ? await offsetsAt(leaders, keys, Math.max(0, at), 1) : [];
    keys.forEach(({ partition }, index) => {
      const end = ends[index];
      const live = after ? formerEnds.get(partition) ?? 0 : end;
      const wanted = { newest: 0, oldest: 0, offset: at, time: times[index] < 0 ? end : times[index], live }[from];
      scope.push({ partition, start: Math.min(end, Math.max(starts[index], wanted)), end });
      heldBack += logEnds[index] - end;
    });
  }
  return { scope, heldBack };
}

export function filterOf(
  { filter, filterIn, timeZone }: Pick<Search, "filter" | "filterIn" | "timeZone">,
  nowMs: number,
): RecordFilter {
  if (filter === "") return () => true;
  if (filterIn !== "expression") return textFilter(filter, filterIn);
  return expressionFilter(filter, (text) => parseInstant(text, nowMs, timeZone));
}

/** @throws {CommandFailure | KafkaError} */
export async function searchStep(source: Source, search: Search): Promise<SearchStep> {
  const { topic, from, limit, isDownload } = search;
  const { clock } = source.leaders;
  const { nowMs = clock.wallMs() } = search;
  const filter = filterOf(search, nowMs);
  const isBackward = !isDownload && (from === "newest" || from === "live");
  const begun = search.rest ? null : await scopeOf(source, search);
  const scans = (search.rest ?? begun!.scope).map((range): Scan => ({ ...range, pending: [] }));
  const step: SearchStep = { messages: [], searched: 0, undecoded: 0, rest: [], nowMs, ...begun };
  const endMs = clock.monotonicMs() + STEP_MS;
  let wholeBytes = isDownload ? WHOLE_BYTES : Infinity;
  let size = FIRST_WINDOW;
  do {
    const open = scans.filter(({ start, end, pending }) => start < end && pending.length === 0);
    if (open.length === 0) break;
    size = Math.min(size, Math.ceil(ROUND.records / open.length));
    const reader = readerOf(source, topic, open.map((scan) => takeWindow(scan, size, isBackward)));
    const windows = new Map(open.map(({ partition }) => [partition, [] as Seen[]]));
    let bytes = 0;
    while (!reader.isDone) {
      for (const record of forOneTurn(await reader.poll(), clock)) {
        const decoded = await decodeRecord(record, source.decoder);
        if (isDownload) refuseOutage(decoded);
        const verdict = filter(decoded);
        const isFound = verdict === true;
        const recordBytes = sizeOf(record);
        bytes += recordBytes;
        if (isFound) wholeBytes -= recordBytes;
        const isWhole = isDownload && wholeBytes > 0 && record.headers.length <= MAX_HEADERS;
        const match = !isFound
          ? null
          : isWhole
          ? await downloaded(source, record, decoded)
          : messageOf(decoded, "listed");
        const problem = typeof verdict === "boolean" ? undefined : verdict.reason;
        windows.get(record.partition)!.push({ timestamp: decoded.timestamp, match, problem });
      }
    }
    for (const scan of open) {
      const window = windows.get(scan.partition)!;
      scan.pending = isBackward ? window : window.reverse();
      scan.reachedMs = scan.pending.at(0)?.timestamp ?? scan.reachedMs;
      passMisses(scan, step);
    }
    takeMatches(scans, step, limit, isBackward);
    size = Math.ceil(size * Math.min(4, Math.min(ROUND.bytes, isDownload ? WHOLE_BYTES / 4 : Infinity) / bytes));
  } while (step.messages.length < limit && wholeBytes > 0 && clock.monotonicMs() < endMs);
  step.rest = scans.map(({ partition, start, end, pending }) => {
    const next = pending.at(-1)?.match?.offset;
    if (next === undefined) return { partition, start, end };
    return isBackward ? { partition, start, end: next + 1 } : { partition, start: next, end };
  }).filter(({ start, end }) => start < end);
  return step;
}

function takeWindow(scan: Scan, size: number, isBackward: boolean): OffsetRange {
  const { partition, start, end } = scan;
  if (isBackward) return { partition, start: scan.end = Math.max(start, end - size), end };
  return { partition, start, end: scan.start = Math.min(end, start + size) };
}

/** Counts a partition's next record as searched. */
function pass({ pending }: Scan, step: SearchStep): void {
  const { match, problem } = pending.pop()!;
  step.searched++;
  if (match !== null) step.messages.push(match);
  if (problem === undefined) return;
  step.undecoded++;
  step.problem ??= problem;
}

function passMisses(scan: Scan, step: SearchStep): void {
  while (scan.pending.at(-1)?.match === null) pass(scan, step);
}

/** Takes matches in the order of time, until a partition that must be read further is the next. */
function takeMatches(scans: readonly Scan[], step: SearchStep, limit: number, isBackward: boolean): void {
  const rank = ({ pending, reachedMs }: Scan) => {
    const timeMs = pending.at(-1)?.timestamp ?? reachedMs;
    // Among equal times, a match goes first.
    return timeMs === undefined ? -Infinity : (isBackward ? -timeMs : timeMs) + (pending.length > 0 ? 0 : 0.5);
  };
  while (step.messages.length < limit) {
    let next: Scan | undefined;
    for (const scan of scans) {
      if ((scan.pending.length > 0 || scan.start < scan.end) && (!next || rank(scan) < rank(next))) next = scan;
    }
    if (!next?.pending.length) return;
    pass(next, step);
    passMisses(next, step);
  }
}
