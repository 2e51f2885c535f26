/** Makes a topic for a benchmark. */

import { createTopicsRequest, createTopicsResponse } from "../../lib/protocol/messages/create_topics.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import type { MeasuredBroker } from "./brokers.ts";

/** @throws {Error} when the broker refuses */
export async function createTopic(
  { port }: Pick<MeasuredBroker, "port">,
  name: string,
  numPartitions: number,
  replicationFactor = 1,
): Promise<void> {
  using client = await RawClient.connect(port);
  const { topics } = await client.call(createTopicsRequest, createTopicsResponse, 5, {
    topics: [{ name, numPartitions, replicationFactor, assignments: [], configs: [] }],
    timeoutMs: 60_000,
  });
  if (topics[0].errorCode !== 0) throw new Error(`${name}: ${topics[0].errorMessage}`);
}
