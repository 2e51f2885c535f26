/** Quotas of clients on the wire: what is answered, and what comes of it. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
} from "../../../lib/protocol/messages/alter_client_quotas.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { buildBatch, recordsOf } from "../../../lib/protocol/records/record.ts";
import { type WireBroker, withWireBroker } from "../../support/brokers/wire_broker.ts";
import { until } from "../../support/processes/broker_process.ts";
import { handshake, isServed } from "../../support/security/sasl_steps.ts";

/** Two windows of half the burst each: a quota of r lets 1 × r through at once. */
const settings = { "quota.window.num": 2, "quota.window.size.seconds": 1 };

async function limit(wire: WireBroker, key: string, value: number): Promise<void> {
  const entries = [{ entity: [{ entityType: "user", entityName: null }], ops: [{ key, value, remove: false }] }];
  const reply = await wire.client.call(alterClientQuotasRequest, alterClientQuotasResponse, 1, {
    entries,
    validateOnly: false,
  });
  assert.equal(reply.entries[0].errorCode, ErrorCode.NONE);
}

const batchOf = (bytes: number) => buildBatch({ timestamp: Date.now(), records: [{ value: "x".repeat(bytes) }] });

Deno.test("Produce over producer_byte_rate is appended, and gets a throttle time", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    await limit(wire, "producer_byte_rate", 20_000);
    const replies = [];
    // The last batch is more than the bucket holds, however long the others took.
    for (const [version, bytes] of [[12, 10_000], [9, 10_000], [3, 25_000]]) {
      const input = wire.produceInput("t", { 0: batchOf(bytes) });
      replies.push(await wire.client.call(produceRequest, produceResponse, version, input));
    }
    assert.deepEqual(replies.map(({ responses }) => responses[0].partitionResponses[0].baseOffset), [0, 1, 2]);
    assert.equal(replies[0].throttleTimeMs, 0);
    assert.ok(replies[2].throttleTimeMs > 0, `${replies[2].throttleTimeMs}`);
  }, settings);
});

Deno.test("Fetch over consumer_byte_rate gets empty responses with a throttle time, and later all records", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    for (let i = 0; i < 6; i++) await wire.append("t", batchOf(10_000));
    await limit(wire, "consumer_byte_rate", 30_000);
    let offset = 0;
    let empty = 0;
    while (offset < 6) {
      const reply = await wire.client.call(fetchRequest, fetchResponse, 12, wire.fetchInput("t", { 0: offset }));
      assert.equal(reply.errorCode, ErrorCode.NONE);
      if (reply.throttleTimeMs > 0) {
        assert.deepEqual([reply.responses, reply.sessionId], [[], 0]);
        empty++;
        continue;
      }
      const records = recordsOf(reply.responses[0].partitions[0].records!.slice());
      assert.ok(Array.isArray(records));
      offset += records.length;
    }
    assert.ok(empty > 0);
  }, settings);
});

Deno.test("A throttled Fetch keeps an existing fetch session, and creates no new one", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    await wire.append("t", batchOf(10_000));
    const open = { ...wire.fetchInput("t", { 0: 0 }), sessionEpoch: 0 };
    const call = (input: typeof open, client = wire.client) => client.call(fetchRequest, fetchResponse, 12, input);
    const first = await call(open);
    assert.notEqual(first.sessionId, 0);
    await limit(wire, "consumer_byte_rate", 3400);
    const go = (sessionEpoch: number) => call({ ...open, sessionId: first.sessionId, sessionEpoch });
    assert.equal((await go(1)).responses.length, 1); // the bucket was full
    const [withheld, refused] = await Promise.all([go(2), call(open, await wire.connect())]);
    assert.ok(withheld.throttleTimeMs > 0 && refused.throttleTimeMs > 0);
    assert.deepEqual([withheld.sessionId, withheld.responses], [first.sessionId, []]);
    assert.deepEqual([refused.sessionId, refused.responses], [0, []]);
    const next = await go(3);
    assert.deepEqual([next.errorCode, next.responses.length], [ErrorCode.NONE, 1]);
  }, { ...settings, "quota.window.size.seconds": 3 });
});

Deno.test("Metadata gets a throttle time when its client exceeds request_percentage", async () => {
  await withWireBroker(async (wire) => {
    await limit(wire, "request_percentage", 0.0001);
    await wire.client.call(metadataRequest, metadataResponse, 12, {
      topics: null,
      includeTopicAuthorizedOperations: false,
    });
    const reply = await wire.client.call(metadataRequest, metadataResponse, 12, {
      topics: null,
      includeTopicAuthorizedOperations: false,
    });
    assert.ok(reply.throttleTimeMs > 0);
  }, settings);
});

Deno.test("An exhausted quota of anonymous clients does not throttle SaslHandshake", async () => {
  await withWireBroker(async (wire) => {
    await limit(wire, "request_percentage", 0.000001);
    const request = { topics: null, includeTopicAuthorizedOperations: false };
    assert.ok((await wire.client.call(metadataRequest, metadataResponse, 12, request)).throttleTimeMs > 600_000);
    using other = await wire.connect();
    await handshake(other, "PLAIN");
    let isMuted = true;
    void isServed(other).then(() => isMuted = false);
    await until(() => !isMuted, "the next request");
  }, { "quota.window.num": 2, "quota.window.size.seconds": 1000 });
});

Deno.test("Quotas last over a restart", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    await limit(wire, "producer_byte_rate", 1000);
    await wire.restart();
    const input = wire.produceInput("t", { 0: batchOf(2000) });
    assert.ok((await wire.client.call(produceRequest, produceResponse, 12, input)).throttleTimeMs > 0);
  }, settings);
});
