/**
 * Searches a topic, in steps of about a second. The server keeps nothing between steps: each returns the ranges that are
 * left, and continuing with those neither repeats nor misses a record. So a search ends when its page stops asking.
 *
 * A step reads a window of offsets from each partition, and merges the matches by time. A match is returned only once no
 * other partition can still have one that comes before it.
 */

import { type Clock, systemClock } from "../../../../base/clock.ts";
import { CommandFailure } from "../../../../base/command_errors.ts";
import type { ClusterClient } from "../../../../network/client/cluster_client.ts";
import type { ReadRecord, RecordReader } from "../../../../network/client/record_reader.ts";
import { ByteSink } from "../../../../protocol/records/byte_sink.ts";
import type { DecodedRecord } from "../../../records/content.ts";
import { addJsonLine } from "../../../records/json_lines.ts";
import { Selection } from "../../../records/selection.ts";
import type { RecordDecoder } from "../../../schemas/record_decoder.ts";
import type { Input, Message, OffsetRange, Search, SearchStep } from "../../api.ts";
import { criteriaOf } from "./criteria.ts";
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
  readonly client: ClusterClient;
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

function readerOf(selection: Selection, topic: string, ranges: readonly OffsetRange[]): RecordReader {
  const reader = selection.reader(Math.min(1 << 20, Math.ceil(ROUND.bytes / ranges.length)));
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
export async function readMessage(source: Source, wanted: Input<"message">): Promise<Message> {
  const { topic, partition, offset, isDownload } = wanted;
  const criteria = { topics: [wanted], from: { offset }, until: { offset: offset + 1 } };
  const selection = new Selection(source.client, source.decoder, criteria);
  const reader = readerOf(selection, topic, []);
  await selection.assign(reader, [{ topic, partition }]);
  while (!reader.isDone) {
    for (const record of await reader.poll()) {
      if (sizeOf(record) > MAX_OPENED_BYTES || record.headers.length > MAX_HEADERS) {
        throw new CommandFailure("the message is too large; use kaas consume");
      }
      const decoded = (await selection.judge(record)).decoded!;
      if (!isDownload) return messageOf(decoded, "whole");
      refuseOutage(decoded);
      return await downloaded(source, record, decoded);
    }
  }
  throw new CommandFailure(`${topic}/${partition} no longer has offset ${offset}`);
}

/** Returns all that a search covers, and how many offsets after that wait for open transactions. */
async function scopeOf(selection: Selection, { topic, partition, from, after }: Search) {
  const keys = partition === null ? await selection.leaders.partitionsOf(topic) : [{ topic, partition }];
  // Live goes on where it was, and has all of a partition that was added since.
  const formerEnds = after && from === "live"
    ? new Map(after.map(({ partition, end }) => [partition, end]))
    : undefined;
  const left = keys.map((key) => ({ ...key, offset: formerEnds && (formerEnds.get(key.partition) ?? 0) }));
  const reader = selection.reader();
  while (left.length > 0) await selection.assign(reader, left.splice(0, PARTITIONS_AT_ONCE));
  return {
    scope: reader.ranges.map(({ partition, offset, endOffset: end }) => ({
      partition,
      start: Math.min(offset, end),
      end,
    })),
    heldBack: reader.ranges.reduce((sum, { heldBack = 0 }) => sum + heldBack, 0),
  };
}

/** @throws {CommandFailure | KafkaError} */
export async function searchStep(source: Source, search: Search): Promise<SearchStep> {
  const { topic, from, limit, isDownload } = search;
  const clock = systemClock;
  const { nowMs = clock.wallMs() } = search;
  const selection = new Selection(source.client, source.decoder, { ...criteriaOf(search, nowMs), topics: [search] });
  const isBackward = !isDownload && (from === "newest" || from === "live");
  const begun = search.rest ? null : await scopeOf(selection, search);
  const scans = (search.rest ?? begun!.scope).map((range): Scan => ({ ...range, pending: [] }));
  const step: SearchStep = { messages: [], searched: 0, undecoded: 0, rest: [], nowMs, ...begun };
  const endMs = clock.monotonicMs() + STEP_MS;
  let wholeBytes = isDownload ? WHOLE_BYTES : Infinity;
  let size = FIRST_WINDOW;
  do {
    const open = scans.filter(({ start, end, pending }) => start < end && pending.length === 0);
    if (open.length === 0) break;
    size = Math.min(size, Math.ceil(ROUND.records / open.length));
    const reader = readerOf(selection, topic, open.map((scan) => takeWindow(scan, size, isBackward)));
    const windows = new Map(open.map(({ partition }) => [partition, [] as Seen[]]));
    let bytes = 0;
    while (!reader.isDone) {
      for (const record of forOneTurn(await reader.poll(), clock)) {
        const { verdict, decoded } = await selection.judge(record);
        if (isDownload && decoded) refuseOutage(decoded);
        const isFound = verdict === true && decoded !== undefined;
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
        windows.get(record.partition)!.push({ timestamp: Number(record.timestamp), match, problem });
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
