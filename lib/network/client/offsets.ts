/** Asks leaders for the start of a log, its end, or the offset at a time. */

import { ErrorCode } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { partitionKey } from "../../partition_state.ts";
import { listOffsetsRequest, listOffsetsResponse } from "../../protocol/messages/list_offsets.ts";
import { keysOf, type Leaders } from "./leaders.ts";

/** The timestamps that select the end and the start of a log. */
export const LATEST = -1;
export const EARLIEST = -2;
/** The start of what tiered storage has left on the broker. */
export const EARLIEST_LOCAL = -4;

/**
 * Returns the offsets for a time in ms since 1970, in the order of `keys`; −1 where all records are older.
 * @throws what {@link Leaders.ask} throws
 */
export async function offsetsAt(
  leaders: Leaders,
  keys: readonly TopicPartition[],
  timestamp: number,
  isolationLevel = 0,
): Promise<number[]> {
  const offsets = new Map<string, number>();
  await findOffsets(leaders, keys, timestamp, (key, offset) => offsets.set(partitionKey(key), offset), isolationLevel);
  return keys.map((key) => offsets.get(partitionKey(key))!);
}

/** Like {@link offsetsAt}, but reports each offset as it is found, also if other partitions fail. */
export async function findOffsets<Key extends TopicPartition>(
  leaders: Leaders,
  keys: readonly Key[],
  timestamp: number,
  onFound: (key: Key, offset: number) => void,
  isolationLevel = 0,
): Promise<void> {
  const { brokers } = leaders;
  await leaders.ask(keys, async (nodeId, led) => {
    const { topics } = await brokers.node(nodeId, listOffsetsRequest, listOffsetsResponse, {
      replicaId: -1,
      isolationLevel,
      timeoutMs: brokers.timeoutMs,
      topics: led.map(({ name, keys }) => (
        { name, partitions: Array.from(keys.keys(), (partitionIndex) => ({ partitionIndex, timestamp })) }
      )),
    });
    return topics.flatMap(({ name, partitions }) =>
      partitions.map(({ partitionIndex, errorCode, offset }) => {
        const key = keysOf(led, name).get(partitionIndex)!;
        if (errorCode === ErrorCode.NONE) onFound(key, offset);
        return { key, errorCode };
      })
    );
  });
}
