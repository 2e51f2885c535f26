/** Asks leaders for the start of a log, its end, or the offset at a time. */

import { listOffsetsRequest, listOffsetsResponse } from "../protocol/messages/list_offsets.ts";
import { keysOf, type Leaders, nameOf, type PartitionKey } from "./leaders.ts";

/** The timestamps that select the end and the start of a log. */
export const LATEST = -1;
export const EARLIEST = -2;

/**
 * Returns the offsets for a time in ms since 1970, in the order of `keys`; −1 where all records are older.
 * @throws what {@link Leaders.ask} throws
 */
export async function offsetsAt(
  leaders: Leaders,
  keys: readonly PartitionKey[],
  timestamp: number,
  isolationLevel = 0,
): Promise<number[]> {
  const { brokers } = leaders;
  const offsets = new Map<string, number>();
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
        offsets.set(nameOf(key), offset);
        return { key, errorCode };
      })
    );
  });
  return keys.map((key) => offsets.get(nameOf(key))!);
}
