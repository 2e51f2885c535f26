/** Asks brokers for what they have measured. Only kaas has these APIs. */

import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { describeLagRequest, describeLagResponse, MAX_LAG_POSITIONS } from "../../protocol/messages/describe_lag.ts";
import { describeStatusRequest, describeStatusResponse } from "../../protocol/messages/describe_status.ts";
import type { InputOf, ValueOf } from "../../protocol/schema.ts";
import type { CommittedPartitionOffset } from "./groups.ts";
import { existingPartitions } from "./partitions.ts";

/** Rates, moves, data folders and lag of one broker; see `describe_status.ts`. */
export type BrokerStatus = ValueOf<typeof describeStatusResponse>;

/** Returns a broker's status; null if it does not have the API. @throws {CommandFailure} */
export async function brokerStatus(
  client: ClusterClient,
  nodeId: number,
  wanted: InputOf<typeof describeStatusRequest> = {},
): Promise<BrokerStatus | null> {
  if (!await client.serves(nodeId, describeStatusRequest)) return null;
  return await client.node(nodeId, describeStatusRequest, describeStatusResponse, wanted);
}

/** Returns the lag of each offset in seconds, where its leader knows the lag. @throws {CommandFailure} */
export async function secondsBehind<Position extends Omit<CommittedPartitionOffset, "metadata">>(
  client: ClusterClient,
  offsets: readonly Position[],
): Promise<Map<Position, number>> {
  const seconds = new Map<Position, number>();
  await client.leaders().ask(await existingPartitions(client, offsets), async (nodeId, topics) => {
    const led = topics.flatMap(({ keys }) => [...keys.values()]);
    const isServed = await client.serves(nodeId, describeLagRequest);
    for (let from = 0; isServed && from < led.length; from += MAX_LAG_POSITIONS) {
      const positions = led.slice(from, from + MAX_LAG_POSITIONS)
        .map((one) => ({ ...one, offset: Math.min(Number(one.offset), Number.MAX_SAFE_INTEGER) }));
      const { results } = await client.node(nodeId, describeLagRequest, describeLagResponse, { positions });
      for (const [at, { lagMs }] of results.entries()) if (lagMs >= 0) seconds.set(led[from + at], lagMs / 1000);
    }
    return [];
  });
  return seconds;
}
