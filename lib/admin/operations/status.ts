/** Asks brokers for what they have measured. Only kaas has these APIs. */

import { finishesWithin, systemClock } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { errorName } from "../../base/errors.ts";
import type { Int64 } from "../../base/int64.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { BrokerRefusal } from "../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { EARLIEST, LATEST, offsetsAt } from "../../network/client/offsets.ts";
import type { Input, Output } from "../../operations/table.ts";
import { partitionKey } from "../../partition_state.ts";
import { MAX_LAG_POSITIONS } from "../../protocol/messages/describe_lag.ts";
import { call, isKaas } from "./call.ts";

const TIMEOUT_MS = 5000;

/** Rates, moves, data folders and lag of one broker. */
export type BrokerStatus = Output<"DescribeStatus">;

/** Returns a broker's status; null for Apache Kafka. @throws {CommandFailure} */
export async function brokerStatus(
  client: ClusterClient,
  nodeId: number,
  wanted: Input<"DescribeStatus"> = {},
): Promise<BrokerStatus | null> {
  if (!await isKaas(client, nodeId)) return null;
  return await call(client, "DescribeStatus", wanted, { subject: `broker ${nodeId}`, to: nodeId });
}

/** Returns the answer, or null if the broker or its coordinator cannot be reached in time. @throws {BrokerRefusal} */
export async function nullIfUnreachable<T>(asking: Promise<T>): Promise<T | null> {
  try {
    return await finishesWithin(systemClock, TIMEOUT_MS, asking) ? await asking : null;
  } catch (error) {
    if (error instanceof CommandFailure || error instanceof BrokerRefusal && isAway(error.code)) return null;
    throw error;
  }
}

function isAway(code: number): boolean {
  return errorName(code).includes("COORDINATOR");
}

/** What a partition's leader knows of it, and of an offset in it. Unknown values are null. */
export interface PartitionUsage extends TopicPartition {
  readonly logStartOffset: number | null;
  readonly logEndOffset: number | null;
  /** On the volume. Known only to a caller who may describe the cluster. */
  readonly bytes: number | null;
  readonly bytesInPerSecond: number | null;
  readonly bytesOutPerSecond: number | null;
  readonly lag: number | null;
  /** For how long the first record from the offset on has waited. */
  readonly lagSeconds: number | null;
}

type Position = TopicPartition & { readonly offset?: Int64 };
type Probed = Output<"DescribeLag">[number];

/**
 * Asks the leaders about partitions, which opens none of them. It does not wait for a missing leader, so that a listing
 * works during an outage.
 * @param isUsageOnly whether sizes and rates are enough. Those of idle partitions are much faster to find than offsets
 * @throws {BrokerRefusal | CommandFailure}
 */
export async function probePartitions(
  client: ClusterClient,
  positions: readonly Position[],
  isUsageOnly: boolean = false,
): Promise<PartitionUsage[]> {
  const names = [...new Set(positions.map(({ topic }) => topic))];
  const leaders = new Map<string, number>();
  for (const { name, partitions } of (await client.metadata(names)).topics) {
    for (const one of partitions) {
      leaders.set(partitionKey({ topic: name!, partition: one.partitionIndex }), one.leaderId);
    }
  }
  const byLeader = Map.groupBy(positions, (one) => leaders.get(partitionKey(one)) ?? -1);
  byLeader.delete(-1);
  const results = new Map<Position, Probed>();
  await Promise.all(Array.from(byLeader, ([nodeId, led]) => probeLeader(client, nodeId, led, isUsageOnly, results)));
  return positions.map((position) => {
    const known = (field: keyof Probed): number | null => nullIfUnknown(results.get(position)?.[field] ?? -1);
    const lagMs = known("lagMs");
    return {
      topic: position.topic,
      partition: position.partition,
      logStartOffset: known("logStartOffset"),
      logEndOffset: known("highWatermark"),
      bytes: known("sizeBytes"),
      bytesInPerSecond: known("bytesInPerSecond"),
      bytesOutPerSecond: known("bytesOutPerSecond"),
      lag: known("lag"),
      lagSeconds: lagMs && lagMs / 1000,
    };
  });
}

/** A leader answers with what it could read in a few seconds, so this asks for the rest while that gets smaller. */
async function probeLeader(
  client: ClusterClient,
  nodeId: number,
  led: readonly Position[],
  isUsageOnly: boolean,
  results: Map<Position, Probed>,
): Promise<void> {
  const isIncomplete = ({ highWatermark, lag, lagMs, sizeBytes }: Probed): boolean =>
    isUsageOnly ? sizeBytes < 0 : lag < 0 ? highWatermark < 0 : lagMs < 0;
  for (let from = 0; from < led.length; from += MAX_LAG_POSITIONS) {
    let left = led.slice(from, from + MAX_LAG_POSITIONS);
    for (let before = Infinity; left.length > 0 && left.length < before;) {
      // An offset beyond the end costs the leader no read.
      const positions = left.map(({ topic, partition, offset = Infinity }) => (
        { topic, partition, offset: Math.min(Number(offset), Number.MAX_SAFE_INTEGER) }
      ));
      const reply = await nullIfUnreachable(
        call(client, "DescribeLag", { positions, isUsageOnly }, { subject: `broker ${nodeId}`, to: nodeId }),
      );
      if (reply === null) return;
      left.forEach((position, at) => results.set(position, reply[at]));
      before = left.length;
      left = left.filter((position) => isIncomplete(results.get(position)!));
    }
  }
}

/** Fills in the offsets that a probe has left unknown, such as all those of a Kafka broker. @throws {BrokerRefusal} */
export async function withOffsets<Usage extends PartitionUsage>(
  client: ClusterClient,
  all: readonly Usage[],
  isWanted: (usage: Usage) => boolean,
): Promise<Usage[]> {
  const unknown = all.filter((one) => one.logEndOffset === null && isWanted(one));
  const starts = await offsetsAt(client.leaders(), unknown, EARLIEST);
  const ends = await offsetsAt(client.leaders(), unknown, LATEST);
  const found = new Map(unknown.map((one, at) => [one, { logStartOffset: starts[at], logEndOffset: ends[at] }]));
  return all.map((one) => ({ ...one, ...found.get(one) }));
}

/** Turns the protocol's -1 for "unknown" into null. */
export function nullIfUnknown(value: number): number | null {
  return value < 0 ? null : value;
}
