import assert from "node:assert/strict";
import { withWireBroker } from "../../support/brokers/wire_broker.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";

Deno.test("DescribeQuorum gives the voter both of the times that kafka-metadata-quorum shows", () =>
  withWireBroker(async (wire) => {
    const topics = [{ topicName: "__cluster_metadata", partitions: [{}] }];
    const response = await new LooseClient(wire.client).call("DescribeQuorum", { topics });
    const [{ lastFetchTimestamp, lastCaughtUpTimestamp }] = response.topics[0].partitions[0].currentVoters;
    assert.ok(lastCaughtUpTimestamp > 0);
    assert.equal(lastFetchTimestamp, lastCaughtUpTimestamp);
  }));
