/** Some bytes that unpack to many: what one client has done to them is nothing to the others. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { apiVersionsRequest, apiVersionsResponse } from "../../../lib/protocol/messages/api_versions.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { listOffsetsRequest, listOffsetsResponse } from "../../../lib/protocol/messages/list_offsets.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { Compression } from "../../../lib/protocol/records/batch.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { fetchOf } from "../../support/brokers/wire_broker.ts";
import { createTopic } from "../../support/clients/create_topic.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { startBroker, until } from "../../support/processes/broker_process.ts";

const UNPACKED_BYTES = 100 * 1024 * 1024;
const timestamp = Date.now();
const records = buildBatch({
  timestamp,
  compression: Compression.gzip,
  records: [{ key: "k", value: new Uint8Array(UNPACKED_BYTES) }, { key: "l" }],
});

async function produce(client: RawClient, name: string, timeoutMs = 30_000) {
  const { responses } = await client.call(produceRequest, produceResponse, 9, {
    acks: -1,
    timeoutMs,
    topicData: [{ name, topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }],
  });
  return responses[0].partitionResponses[0];
}

async function offsetAt(client: RawClient, name: string, timestamp: number) {
  const partition = { partitionIndex: 0, currentLeaderEpoch: -1, timestamp, maxNumOffsets: 1 };
  const { topics } = await client.call(listOffsetsRequest, listOffsetsResponse, 5, {
    replicaId: -1,
    isolationLevel: 0,
    topics: [{ name, partitions: [partition] }],
    timeoutMs: 0,
  });
  return topics[0].partitions[0];
}

async function fetchAsBefore(client: RawClient, name: string, offset: number) {
  const { responses } = await client.call(fetchRequest, fetchResponse, 3, fetchOf(name, offset, 3));
  return responses[0].partitions[0];
}

/** Asks for little again and again until `work` is done; resolves with how often that was answered meanwhile. */
async function answersDuring(port: number, work: Promise<unknown>): Promise<number> {
  const client = await RawClient.connect(port);
  let isDone = false;
  void work.finally(() => isDone = true);
  let answers = 0;
  for (; !isDone; answers++) {
    const software = { clientSoftwareName: "", clientSoftwareVersion: "" };
    await client.call(apiVersionsRequest, apiVersionsResponse, 0, software);
  }
  client.close();
  return answers;
}

Deno.test("The broker serves other clients while it decompresses a large batch", async () => {
  assert.ok(records.length < UNPACKED_BYTES / 500);
  const broker = await startBroker();
  const client = await RawClient.connect(broker.port);
  try {
    await createTopic(client, "compacted", 1, { "cleanup.policy": "compact" });
    await createTopic(client, "recompressed", 1, { "compression.type": "lz4" });
    await createTopic(client, "plain", 1, {});
    assert.equal((await produce(client, "plain")).errorCode, ErrorCode.NONE);
    const cases: Record<string, () => Promise<{ readonly errorCode: number }>> = {
      "keys are looked for": () => produce(client, "compacted"),
      "another codec is used": () => produce(client, "recompressed"),
      "a time is looked for": () => offsetAt(client, "plain", timestamp),
      "the newest record is looked for": () => offsetAt(client, "recompressed", timestamp),
      "an old format is made": () => fetchAsBefore(client, "plain", 1),
    };
    const hurried = await produce(client, "compacted", 1);
    assert.equal(hurried.errorCode, ErrorCode.NONE, "as in Kafka, the timeout does not count the validation");
    for (const [what, run] of Object.entries(cases)) {
      const work = run();
      const answers = await answersDuring(broker.port, work);
      assert.equal((await work).errorCode, ErrorCode.NONE, what);
      assert.ok(answers >= 50, `${what}: ${answers} answers`);
    }
  } finally {
    client.close();
    await broker.stop();
  }
});

Deno.test("An uncompressed batch above the bound is refused, and the log names the bound", async () => {
  const limit = "524288000";
  const broker = await startBroker({
    settings: { "message.max.bytes": limit, "socket.request.max.bytes": limit },
  });
  const client = await RawClient.connect(broker.port);
  try {
    await createTopic(client, "large", 1);
    const records = buildBatch({ timestamp, records: [{ value: new Uint8Array(129 * 1024 * 1024) }] });
    const { responses } = await client.call(produceRequest, produceResponse, 9, {
      acks: -1,
      timeoutMs: 30_000,
      topicData: [{ name: "large", topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }],
    });
    assert.equal(responses[0].partitionResponses[0].errorCode, ErrorCode.MESSAGE_TOO_LARGE);
    await until(() => /has reached a limit.*the bound on batches/.test(broker.logs()), "the line in the log");
  } finally {
    client.close();
    await broker.stop();
  }
});
