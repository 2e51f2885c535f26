/** Counts the records that consumers lose when a copy replaces a topic. */

import { counted } from "../../../base/counted.ts";
import { contains, difference, intersection, type OffsetRange, rangesFrom, union } from "../../../base/offset_range.ts";
import type { KeptRecords } from "../../../broker/backup/snapshots/topic_copies.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { LATEST, offsetsAt } from "../../../network/client/offsets.ts";
import { RecordReader } from "../../../network/client/record_reader.ts";
import { SAMPLE, type Span } from "./record_counts.ts";

export interface Dropped {
  readonly count: number;
  /** If not, the count is an upper bound. */
  readonly isExact: boolean;
}

const NOTHING_KEPT: KeptRecords = { offsets: [], isExact: true, aborted: [] };

/**
 * Offsets that have no record, such as markers, show only when they are read. So this reads those that go. If they are too
 * many, or the caller may not read them, their number is the bound.
 * @param kept by partition
 */
export async function countDropped(
  client: ClusterClient,
  spans: readonly Span[],
  kept: readonly KeptRecords[],
): Promise<Dropped> {
  const parts = spans.map((span) => ({ span, ...droppedOffsets(span, kept[span.partition]) }));
  const bound = sizeOf(parts.flatMap(({ ranges }) => ranges));
  if (bound === 0) return { count: 0, isExact: true };
  const read = async (): Promise<Dropped | null> => {
    const reader = new RecordReader(client.leaders(), "read_committed", undefined, 0);
    const stableEnds = await offsetsAt(client.leaders(), spans, LATEST, 1);
    let count = 0;
    let bytes = 0;
    // What lies behind an open transaction cannot be read yet.
    const unstable = sizeOf(parts.flatMap(({ ranges }, at) => rangesFrom(ranges, stableEnds[at])));
    for (let round = 0; parts.some(({ ranges }) => round < ranges.length); round++) {
      for (const [at, { span: { topic, partition }, ranges }] of parts.entries()) {
        const { firstOffset: offset, endOffset } = ranges[round] ?? { firstOffset: 0, endOffset: 0 };
        reader.add({ topic, partition, offset, endOffset: Math.min(endOffset, stableEnds[at]) });
      }
      while (!reader.isDone) {
        for (const { partition, offset, producerId, key, value } of await reader.poll()) {
          if ((bytes += (key?.length ?? 0) + (value?.length ?? 0)) > SAMPLE.bytes) return null;
          const { gone, aborted } = parts[partition];
          const isAborted = aborted.some((one) => one.producerId === producerId && one.firstOffset <= offset);
          if (isAborted || gone.some((range) => contains(range, offset))) count++;
        }
      }
    }
    return { count: count + unstable, isExact: unstable === 0 && parts.every(({ isExact }) => isExact) };
  };
  return (bound <= SAMPLE.records && await read().catch(() => null)) || { count: bound, isExact: false };
}

/** Returns a bound for a topic that can no longer be read. Both lists are by partition. */
export function atMostDropped(spans: readonly Pick<Span, "start" | "end">[], kept: readonly KeptRecords[]): Dropped {
  return { count: sizeOf(spans.flatMap((span, at) => droppedOffsets(span, kept[at]).ranges)), isExact: false };
}

/** `gone` is what the copy lacks. `ranges` adds the offsets that may belong to a transaction which the copy aborts. */
function droppedOffsets({ start, end }: Pick<Span, "start" | "end">, { offsets, isExact, aborted } = NOTHING_KEPT) {
  const all = { firstOffset: start, endOffset: end };
  const gone = difference(intersection([all], all), offsets);
  const mayAbort = intersection(aborted.map(({ firstOffset }) => ({ firstOffset, endOffset: Infinity })), all);
  return { isExact, aborted, gone, ranges: union([...gone, ...mayAbort]) };
}

/** @param dropped null if a partition is offline */
export function droppedLine(topic: string, dropped: Dropped | null): string {
  if (dropped === null) return `This drops an unknown number of records of ${topic}.`;
  return `This drops ${dropped.isExact || dropped.count === 0 ? "" : "up to "}${
    counted(dropped.count, "record")
  } of ${topic}.`;
}

function sizeOf(ranges: readonly OffsetRange[]): number {
  return ranges.reduce((sum, { firstOffset, endOffset }) => sum + endOffset - firstOffset, 0);
}
