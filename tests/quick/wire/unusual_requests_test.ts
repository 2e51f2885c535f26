/** Requests with empty lists, unknown names and empty logs are answered as Kafka answers them. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { describeConfigsRequest, describeConfigsResponse } from "../../../lib/protocol/messages/describe_configs.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { tryAdmin } from "../../support/processes/admin.ts";

Deno.test("DescribeConfigs with an empty list of names describes all settings", async () => {
  await using wire = await WireBroker.start({ "node.id": 1 });
  await wire.createTopic("t");
  for (const [resourceType, resourceName] of [[2, "t"], [4, "1"], [8, "1"]] as const) {
    const { results } = await wire.client.call(describeConfigsRequest, describeConfigsResponse, 4, {
      resources: [[], null].map((configurationKeys) => ({ resourceType, resourceName, configurationKeys })),
    });
    assert.ok(results[0].configs.length > 0);
    assert.deepEqual(results[0], results[1]);
  }
});

Deno.test("kaas admin configs alter refuses --delete for an unknown setting, and changes nothing", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  for (const [resource, name] of [["--topic t", "retention.ms"], ["--all-brokers", "log.retention.ms"]]) {
    const { code, err } = await tryAdmin(`configs alter ${resource} --delete no.such --set ${name}=123456`, wire);
    assert.equal(code, 2);
    assert.match(err, /has no setting no\.such/);
    assert.doesNotMatch((await tryAdmin(`configs describe ${resource}`, wire)).out, /123456/);
  }
  assert.equal((await tryAdmin("configs alter --all-brokers --delete log.dirs", wire)).code, 0, "a read-only setting");
});

Deno.test("Fetch waits if only some of its partitions are unknown, and returns at once if all are", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  for (const [version, unknown] of [[12, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION], [13, ErrorCode.UNKNOWN_TOPIC_ID]]) {
    const input = wire.fetchInput("t", { 0: 0, 9: 0 }, { maxWaitMs: 200 });
    const topics = [...input.topics, ...wire.fetchInput("nowhere", { 0: 0 }).topics];
    const startMs = performance.now();
    const { responses } = await wire.client.call(fetchRequest, fetchResponse, version, { ...input, topics });
    assert.ok(performance.now() - startMs >= 190);
    const codes = responses.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode));
    assert.deepEqual(codes, [ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, unknown]);
    assert.equal((await wire.fetch("nowhere", 0, { version, maxWaitMs: 20_000 })).errorCode, unknown);
    assert.ok(performance.now() - startMs < 20_000);
  }
});

Deno.test("ListOffsets v0 names each offset once", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  const offsets = async () => (await wire.listOffset("t", -1, { version: 0 })).oldStyleOffsets;
  assert.deepEqual(await offsets(), [0]);
  await wire.append("t", batchOf([..."abcde"]));
  assert.deepEqual(await offsets(), [5, 0]);
  await wire.deleteRecords("t", 5);
  assert.deepEqual(await offsets(), [5]);
});
