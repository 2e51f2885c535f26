/** Estimates how many records lie beyond a limit. An offset counts as a record. */

import type { TopicPartition } from "../../../base/topic_partition.ts";
import type { ClusterClient, TopicMetadata } from "../../../network/client/cluster_client.ts";
import { EARLIEST, LATEST, offsetsAt } from "../../../network/client/offsets.ts";
import { RecordReader } from "../../../network/client/record_reader.ts";
import { partitionsOf } from "../partitions.ts";
import { probePartitions } from "../status.ts";

/** A record that will be too old this soon counts as too old. A producer's clock may also be a little ahead. */
export const SOON_MS = 10_000;
/** A preview that has to read records reads at most this much. */
export const SAMPLE = { records: 200_000, bytes: 64 << 20 };

/** The offsets of a partition. */
export interface Span extends TopicPartition {
  readonly start: number;
  readonly end: number;
}

/** Returns null if the caller may not describe the topic, or a partition has no leader. */
export async function spansOf(client: ClusterClient, topic: TopicMetadata): Promise<Span[] | null> {
  if (topic.partitions.length === 0 || topic.partitions.some(({ leaderId }) => leaderId < 0)) return null;
  const keys = partitionsOf([topic]);
  const starts = await offsetsAt(client.leaders(), keys, EARLIEST);
  const ends = await offsetsAt(client.leaders(), keys, LATEST);
  return keys.map((key, at) => ({ ...key, start: starts[at], end: ends[at] }));
}

export function countAll(spans: readonly Span[]): number {
  return sum(spans.map(({ start, end }) => end - start));
}

/** @param timestamp a time, or another value that ListOffsets takes */
export async function countBefore(client: ClusterClient, spans: readonly Span[], timestamp: number): Promise<number> {
  const kept = await offsetsAt(client.leaders(), spans, timestamp);
  return sum(spans.map(({ start, end }, at) => Math.max(0, (kept[at] < 0 ? end : kept[at]) - start)));
}

/** Resolves to null if the caller may not know the partitions' sizes. */
export async function countBeyond(
  client: ClusterClient,
  spans: readonly Span[],
  limitBytes: number,
): Promise<number | null> {
  const sizes = (await probePartitions(client, spans)).map(({ bytes }) => bytes);
  if (sizes.includes(null)) return null;
  return sum(
    spans.map(({ start, end }, at) => Math.ceil((end - start) * Math.max(0, 1 - limitBytes / sizes[at]!) || 0)),
  );
}

/** Counts former values, records without a key, and tombstones. Resolves to null if the topic is too large to read. */
export async function countCompacted(
  client: ClusterClient,
  spans: readonly Span[],
  { formerValueMs, tombstoneMs }: { readonly formerValueMs: number; readonly tombstoneMs: number },
): Promise<number | null> {
  const reader = new RecordReader(client.leaders(), "read_committed", undefined, 0);
  await reader.assign(spans, "start", "end");
  const soonMs = Date.now() + SOON_MS;
  /** For each key, whether its latest record would go if another followed. */
  const isReplaceable = new Map<string, boolean>();
  const read = { records: 0, bytes: 0 };
  let count = 0;
  while (!reader.isDone) {
    for (const { partition, key, value, timestamp } of await reader.poll()) {
      read.bytes += (key?.length ?? 0) + (value?.length ?? 0);
      if (++read.records > SAMPLE.records || read.bytes > SAMPLE.bytes) return null;
      const ageMs = soonMs - Number(timestamp);
      const goes = key === null ? ageMs > formerValueMs : value === null && ageMs > tombstoneMs;
      if (goes) count++;
      if (key === null) continue;
      const id = `${partition}/${key.toBase64()}`;
      if (isReplaceable.get(id)) count++;
      isReplaceable.set(id, !goes && ageMs > formerValueMs);
    }
  }
  return count;
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
