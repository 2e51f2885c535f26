/**
 * Searches and follows a topic. Work happens only while the browser asks for the next event, so closing the page ends it.
 *
 * A search reads a window of offsets from each partition, and further windows until it has a page or has used its
 * budget. The search returns the ranges that are left. Continuing with those ranges neither repeats nor misses a
 * record.
 */

import { type Clock, sleep } from "../../../../base/clock.ts";
import { CommandFailure } from "../../../../base/command_errors.ts";
import type { Leaders } from "../../../../network/client/leaders.ts";
import { type Position, type ReadRecord, RecordReader } from "../../../../network/client/record_reader.ts";
import type { RecordDecoder } from "../../../schemas/record_decoder.ts";
import type { Message, OffsetRange, Search, SearchEvent, TopicPartition } from "../../api.ts";
import { recordFilter } from "./filter.ts";
import { decodeRecord, messageOf } from "./payloads.ts";

const PAGE = 50;
const BUDGET = { ms: 15_000, bytes: 1 << 30 };
/** Limits for the windows of all partitions together. */
const ROUND = { records: 20_000, bytes: 16 << 20 };
/** The least time between two events. */
const EVENT_MS = 250;
/** A broker may have to open each partition whose offsets are asked for. */
const PARTITIONS_AT_ONCE = 100;
const MAX_OPENED_BYTES = 32 << 20;
const MAX_HEADERS = 1000;
/** How long a search keeps the thread before it lets others run. */
const TURN_MS = 100;

export interface Source {
  readonly leaders: Leaders;
  readonly decoder: RecordDecoder;
}

/** What is left to read of a partition, and the matches so far, in the order of the search. */
interface Scan extends OffsetRange {
  readonly matches: Message[];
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
  for (const { partition, start, end } of ranges) reader.add({ topic, partition, offset: start, endOffset: end });
  return reader;
}

/**
 * Yields records for one time slice, since one response can decompress to gigabytes. The next poll returns the rest, so
 * a waiting search keeps no batch in memory. The time slice starts after the first batch is decompressed.
 */
function* forOneTurn(records: Iterable<ReadRecord>, clock: Clock): Iterable<ReadRecord> {
  let endMs;
  for (const record of records) {
    endMs ??= clock.monotonicMs() + TURN_MS;
    yield record;
    if (clock.monotonicMs() > endMs) return;
  }
}

/** Returns the offsets from a position to the end. Yields in between, so that the search can be cancelled. */
async function* rangesFrom({ leaders }: Source, { topic, partition }: Search, from: Position, meanwhile: SearchEvent) {
  const reader = new RecordReader(leaders, "read_committed");
  const left = partition === null ? await leaders.partitionsOf(topic) : [{ topic, partition }];
  while (left.length > 0) {
    await reader.assign(left.splice(0, PARTITIONS_AT_ONCE), from, "end");
    if (left.length > 0) yield meanwhile;
  }
  return reader.ranges.map(({ partition, offset, endOffset }) => ({ partition, start: offset, end: endOffset }));
}

/** Returns one complete message. @throws {CommandFailure} */
export async function readMessage(
  source: Source,
  { topic, partition, offset }: TopicPartition & { offset: number },
): Promise<Message> {
  const reader = readerOf(source, topic, []);
  await reader.assign([{ topic, partition }], { offset }, { offset: offset + 1 });
  while (!reader.isDone) {
    for (const record of await reader.poll()) {
      if (sizeOf(record) > MAX_OPENED_BYTES || record.headers.length > MAX_HEADERS) {
        throw new CommandFailure("the message is too large; use kaas consume");
      }
      return messageOf(await decodeRecord(record, source.decoder), "whole");
    }
  }
  throw new CommandFailure(`${topic}/${partition} no longer has offset ${offset}`);
}

/** Yields the events of a search. @throws {CommandFailure | KafkaError} */
export function searchEvents(source: Source, search: Search): AsyncGenerator<SearchEvent> {
  return search.from === "live" ? follow(source, search) : findPage(source, search);
}

async function* findPage(source: Source, search: Search): AsyncGenerator<SearchEvent> {
  const { topic, from, at } = search;
  const { clock } = source.leaders;
  const isMatch = recordFilter(search);
  const isBackward = from === "newest";
  const position = from === "offset" ? { offset: at } : from === "time" ? { timeMs: at } : "start";
  const ranges = search.rest ?? (yield* rangesFrom(source, search, position, { messages: [], scanned: 0 }));
  const scans = ranges.map((range): Scan => ({ ...range, matches: [] }));
  const startMs = clock.monotonicMs();
  let scanned = 0;
  let bytes = 0;
  let matches = 0;
  let size = PAGE;
  let reportedMs = startMs;
  while (matches < PAGE && bytes < BUDGET.bytes && clock.monotonicMs() - startMs < BUDGET.ms) {
    const open = scans.filter(({ start, end }) => start < end);
    if (open.length === 0) break;
    size = Math.min(size, Math.ceil(ROUND.records / open.length));
    const reader = readerOf(source, topic, open.map((scan) => takeWindow(scan, size, isBackward)));
    const found = new Map(open.map(({ partition }) => [partition, [] as Message[]]));
    const bytesBefore = bytes;
    while (!reader.isDone) {
      for (const record of forOneTurn(await reader.poll(), clock)) {
        scanned++;
        bytes += sizeOf(record);
        const decoded = await decodeRecord(record, source.decoder);
        if (isMatch(decoded)) found.get(record.partition)!.push(messageOf(decoded, "listed"));
      }
      if (clock.monotonicMs() - reportedMs < EVENT_MS) continue;
      reportedMs = clock.monotonicMs();
      yield { messages: [], scanned };
    }
    for (const scan of open) {
      const own = found.get(scan.partition)!;
      scan.matches.push(...isBackward ? own.reverse() : own);
      matches += own.length;
    }
    size = Math.ceil(size * Math.min(4, ROUND.bytes / (bytes - bytesBefore)));
  }
  const messages = takePage(scans, isBackward);
  const rest = scans.map(({ matches: [next], ...range }) =>
    next === undefined ? range : isBackward ? { ...range, end: next.offset + 1 } : { ...range, start: next.offset }
  );
  yield { messages, scanned, rest: rest.filter(({ start, end }) => start < end) };
}

function takeWindow(scan: Scan, size: number, isBackward: boolean): OffsetRange {
  const { partition, start, end } = scan;
  if (isBackward) return { partition, start: scan.end = Math.max(start, end - size), end };
  return { partition, start, end: scan.start = Math.min(end, start + size) };
}

/** Merges the partitions' matches by time, and keeps the order within each partition. */
function takePage(scans: readonly Scan[], isBackward: boolean): Message[] {
  const page: Message[] = [];
  const rank = ([first]: Message[]) => isBackward ? -first.timestamp : first.timestamp;
  while (page.length < PAGE) {
    const queues = scans.map(({ matches }) => matches).filter(({ length }) => length > 0);
    if (queues.length === 0) break;
    page.push(queues.reduce((best, one) => rank(one) < rank(best) ? one : best).shift()!);
  }
  return page;
}

async function* follow(source: Source, search: Search): AsyncGenerator<SearchEvent> {
  const { clock } = source.leaders;
  const isMatch = recordFilter(search);
  let scanned = 0;
  let skipped = 0;
  async function* fromEnd() {
    const ranges = yield* rangesFrom(source, search, "end", { messages: [], scanned, skipped });
    return readerOf(source, search.topic, ranges.map((one) => ({ ...one, end: Infinity })));
  }
  const progress = ({ ranges }: RecordReader) => ranges.reduce((sum, { offset }) => sum + offset, 0);
  let reader = yield* fromEnd();
  yield { messages: [], scanned, skipped };
  for (;;) {
    const dueMs = clock.monotonicMs() + EVENT_MS;
    const messages: Message[] = [];
    const isFlooded = () => search.filter === "" && messages.length === PAGE;
    while (clock.monotonicMs() < dueMs && !isFlooded()) {
      for (const record of forOneTurn(await reader.poll(), clock)) {
        scanned++;
        const decoded = await decodeRecord(record, source.decoder);
        if (!isMatch(decoded)) continue;
        if (messages.length < PAGE) messages.push(messageOf(decoded, "listed"));
        else skipped++;
      }
    }
    // Without a filter, reading what cannot be shown would only load the brokers.
    if (isFlooded()) {
      await sleep(clock, Math.max(0, dueMs - clock.monotonicMs()));
      const before = progress(reader);
      reader = yield* fromEnd();
      skipped += progress(reader) - before;
    }
    yield { messages: messages.sort((a, b) => a.timestamp - b.timestamp), scanned, skipped };
  }
}
