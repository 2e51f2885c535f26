/** Says what goes when a copy replaces a topic, and counts the records that consumers lose. */

import { CommandFailure } from "../../../base/command_errors.ts";
import { counted } from "../../../base/counted.ts";
import { contains, difference, intersection, type OffsetRange, rangesFrom, union } from "../../../base/offset_range.ts";
import {
  ActiveGroupsError,
  activeGroupsText,
  writingProducerText,
} from "../../../broker/backup/snapshots/active_groups.ts";
import type { Ends } from "../../../broker/backup/snapshots/snapshot_participant.ts";
import type { KeptRecords } from "../../../broker/backup/snapshots/topic_copies.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { LATEST, offsetsAt } from "../../../network/client/offsets.ts";
import { RecordReader } from "../../../network/client/record_reader.ts";
import type { Output } from "../../../operations/table.ts";
import { shortList } from "./plan.ts";
import { SAMPLE, type Span } from "./record_counts.ts";

interface Dropped {
  readonly count: number;
  /** If not, the count is an upper bound. */
  readonly isExact: boolean;
}

type Trial = Output<"TryUndelete">;

/** What a replacement drops, as counted for a preview. */
export interface Drop {
  /** What was counted. The broker refuses the change if there is more, so the count is also the outcome's. */
  readonly endOffsets: Ends;
  /** @param kept what was really kept. A backup may have moved on since the trial. */
  amount(kept?: Trial["kept"]): Dropped & { readonly offlinePartitions: readonly string[] };
  line(kept?: Trial["kept"]): string;
}

/** @throws {CommandFailure} if the broker would refuse the replacement */
export function requireUnused(topic: string, trial: Trial): void {
  if (activeGroupsText(trial)) throw new CommandFailure(new ActiveGroupsError(trial).message);
  if (isWritten(trial)) throw new CommandFailure(writingProducerText(topic));
}

export function isWritten({ replaced }: Trial): boolean {
  return replaced?.extents.some((one) => one?.isWritten) ?? false;
}

/** Resolves to null if the trial has found no topic to replace. */
export async function dropOf(client: ClusterClient, topic: string, { replaced, kept }: Trial): Promise<Drop | null> {
  if (replaced === undefined) return null;
  const spans = replaced.extents.flatMap((one, partition) => one ? { topic, partition, ...one } : []);
  const offline = replaced.extents.flatMap((one, partition) => one ? [] : `${topic}/${partition}`);
  const dropped = await countDropped(client, spans, kept);
  const amount = (actual = kept): Dropped =>
    JSON.stringify(actual) === JSON.stringify(kept) ? dropped : atMostDropped(spans, actual);
  return {
    endOffsets: replaced.extents.map((one) => one?.end ?? null),
    amount: (actual) => ({ ...amount(actual), offlinePartitions: offline }),
    line: (actual) => droppedLine(topic, amount(actual), offline),
  };
}

const NOTHING_KEPT: KeptRecords = { offsets: [], isExact: true, aborted: [] };

/**
 * Offsets that have no record, such as markers, show only when they are read. So this reads those that go. If they are too
 * many, or the caller may not read them, their number is the bound.
 * @param kept by partition
 */
async function countDropped(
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
    const byPartition = new Map(parts.map((part) => [part.span.partition, part]));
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
          const { gone, aborted } = byPartition.get(partition)!;
          const isAborted = aborted.some((one) => one.producerId === producerId && one.firstOffset <= offset);
          if (isAborted || gone.some((range) => contains(range, offset))) count++;
        }
      }
    }
    return { count: count + unstable, isExact: unstable === 0 && parts.every(({ isExact }) => isExact) };
  };
  return (bound <= SAMPLE.records && await read().catch(() => null)) || { count: bound, isExact: false };
}

/** Returns a bound for a topic that can no longer be read. */
function atMostDropped(spans: readonly Span[], kept: readonly KeptRecords[]): Dropped {
  return { count: sizeOf(spans.flatMap((span) => droppedOffsets(span, kept[span.partition]).ranges)), isExact: false };
}

/** `gone` is what the copy lacks. `ranges` adds the offsets that may belong to a transaction which the copy aborts. */
function droppedOffsets({ start, end }: Pick<Span, "start" | "end">, { offsets, isExact, aborted } = NOTHING_KEPT) {
  const all = { firstOffset: start, endOffset: end };
  const gone = difference(intersection([all], all), offsets);
  const mayAbort = intersection(aborted.map(({ firstOffset }) => ({ firstOffset, endOffset: Infinity })), all);
  return { isExact, aborted, gone, ranges: union([...gone, ...mayAbort]) };
}

function droppedLine(topic: string, { count, isExact }: Dropped, offline: readonly string[]): string {
  const unknown = offline.length > 0
    ? `, and an unknown number in what is offline: ${shortList(offline).join(", ")}`
    : "";
  return `This drops ${isExact || count === 0 ? "" : "up to "}${counted(count, "record")} of ${topic}${unknown}.`;
}

function sizeOf(ranges: readonly OffsetRange[]): number {
  return ranges.reduce((sum, { firstOffset, endOffset }) => sum + endOffset - firstOffset, 0);
}
