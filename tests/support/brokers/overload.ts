/** A load that exceeds the memory of a small container. */

import assert from "node:assert/strict";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { RawClient, requestFrame } from "../clients/raw_client.ts";
import { batchOf, WireClient } from "./wire_broker.ts";

const CLIENTS = 24;

/** Sends 576 MB at once to a new topic `t` of a single broker, and fetches from it. @throws if a request fails */
export async function overload({ port, host }: { port: number; host?: string }): Promise<void> {
  using admin = await RawClient.connect(port, { hostname: host });
  const wire = new WireClient(admin);
  await wire.createTopic("t", {}, CLIENTS);
  const records = batchOf(["x".repeat(1_000_000)]);
  const partitionData = Array.from({ length: CLIENTS }, (_, index) => ({ index, records }));
  const topicData = [{ name: "t", topicId: ZERO_UUID, partitionData }];
  const produce = { transactionalId: null, acks: -1, timeoutMs: 120_000, topicData };
  const frame = requestFrame(produceRequest, 9, produce, { correlationId: 0 });
  await Promise.all(partitionData.map(async ({ index: partition }) => {
    using client = await RawClient.connect(port, { hostname: host });
    await client.sendBytes(frame);
    await client.receive(produceResponse, 9);
    await wire.fetch("t", 0, { client, partition, partitionMaxBytes: 16_000_000 });
  }));
  assert.equal((await wire.fetch("t", 0)).highWatermark, CLIENTS);
}
