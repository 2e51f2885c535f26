/** One rule describes any fault, for any API. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { batchOf, fetchedValues } from "../../support/brokers/wire_broker.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { startTestBroker } from "../../support/processes/test_broker.ts";

const partitions = (more = {}) => [{ partitionIndex: 0, partition: 0, ...more }];
const topics = (more = {}) => ["a", "b"].map((name) => ({ name, topic: name, partitions: partitions(more) }));
const produce = (value = "v") => ({
  acks: -1,
  timeoutMs: 60_000,
  transactionalId: null,
  topicData: ["a", "b"].map((name) => ({ name, partitionData: [{ index: 0, records: batchOf([value]) }] })),
});
const fetch = { replicaId: -1, maxBytes: 1e6, sessionEpoch: -1, topics: topics({ partitionMaxBytes: 1e6 }) };
const commit = { groupId: "g", generationIdOrMemberEpoch: -1, topics: topics({ committedOffset: 1 }) };

/** For each API, a request about the topics `a` and `b` if it can name any, and its version. */
const REQUESTS = {
  Produce: [produce(), 12],
  Fetch: [fetch, 12],
  ListOffsets: [{ replicaId: -1, topics: topics({ timestamp: -1 }) }],
  Metadata: [{ topics: topics() }, 12],
  OffsetCommit: [commit, 9],
  OffsetFetch: [{ groupId: "g", topics: ["a", "b"].map((name) => ({ name, partitionIndexes: [0] })) }, 7],
  DeleteRecords: [{ topics: topics({ offset: 0 }), timeoutMs: 60_000 }],
  CreateTopics: [{ topics: topics(), timeoutMs: 60_000 }],
  DeleteTopics: [{ topicNames: ["a", "b"], timeoutMs: 60_000 }, 5],
  DescribeConfigs: [{ resources: ["a", "b"].map((resourceName) => ({ resourceType: 2, resourceName })) }],
  FindCoordinator: [{ coordinatorKeys: ["g"] }],
  JoinGroup: [{ groupId: "g", sessionTimeoutMs: 60_000 }],
  SyncGroup: [{ groupId: "g" }],
  Heartbeat: [{ groupId: "g" }],
  ConsumerGroupHeartbeat: [{ groupId: "g" }],
  InitProducerId: [{ transactionalId: null }],
  EndTxn: [{ transactionalId: "t" }],
  ListGroups: [{}],
  DescribeCluster: [{}],
};

function codesIn(reply) {
  return Array.from(
    JSON.stringify(reply, (_, one) => typeof one === "bigint" ? 0 : one).matchAll(/"errorCode":(-?\d+)/g),
  )
    .map(([, code]) => Number(code));
}

Deno.test("Faults of kaas test-broker", async (t) => {
  await using kaas = await startTestBroker({ topics: ["a", "b"] });
  const step = (name, run) =>
    t.step(name, async () => {
      await kaas.call("reset");
      using client = await LooseClient.connect(kaas.port);
      await run(client);
    });
  const hits = (reply) => codesIn(reply).filter((code) => code === ErrorCode.POLICY_VIOLATION).length;
  const stored = () => Promise.all(["a", "b"].map((topic) => kaas.kaas(`consume ${topic}`)));

  for (const [api, [fields, version]] of Object.entries(REQUESTS)) {
    await step(`${api} gets the error as often as the rule says, and has no effect`, async (client) => {
      await kaas.call("addFault", { api, times: 2, error: "POLICY_VIOLATION" });
      for (const _ of [1, 2]) assert.ok(hits(await client.call(api, fields, version)) > 0);
      assert.deepEqual([await stored(), JSON.parse(await kaas.admin("groups list --json"))], [["", ""], []]);
      assert.equal(hits(await client.call(api, fields, version)), 0);
    });
    if (!/"a"/.test(JSON.stringify(fields))) continue;
    await step(`${api} gets the error only for the rule's topic`, async (client) => {
      await kaas.call("addFault", { api, topic: "other", error: "NOT_CONTROLLER" });
      await kaas.call("addFault", { api, topic: "b", error: "POLICY_VIOLATION" });
      const codes = codesIn(await client.call(api, fields, version));
      assert.deepEqual(codes.filter((code) => code && code !== ErrorCode.TOPIC_ALREADY_EXISTS), [44]);
      await assert.rejects(kaas.call("checkFaults"), new RegExp(`"other".* never fired. .*: ${api} a`));
    });
  }

  await step("an applied error stores the batch, and reports a failure", async (client) => {
    await kaas.call("addFault", { api: "Produce", topic: "b", times: 1, error: "REQUEST_TIMED_OUT", applied: true });
    assert.deepEqual(codesIn(await client.call("Produce", produce(), 12)), [0, ErrorCode.REQUEST_TIMED_OUT]);
    assert.deepEqual(await stored(), ["v\n", "v\n"]);
  });

  await step("a lost response closes the connection after the effect", async (client) => {
    await kaas.call("addFault", { api: "Produce", topic: "a", times: 1, loseResponse: true });
    await assert.rejects(client.call("Produce", produce(), 12));
    assert.deepEqual(await stored(), ["v\n", "v\n"]);
  });

  await step("a delay holds the response back, which then has its records", async (client) => {
    await client.call("Produce", produce(), 12);
    await kaas.call("addFault", { api: "Fetch", delayMs: 300 });
    const startMs = performance.now();
    const { responses } = await client.call("Fetch", fetch, 12);
    assert.ok(performance.now() - startMs >= 290);
    assert.deepEqual(fetchedValues(responses[0].partitions[0].records), ["v"]);
  });

  await step("an idle fetch session gets the error too", async (client) => {
    const { sessionId } = await client.call("Fetch", { ...fetch, sessionEpoch: 0 }, 12);
    const next = (sessionEpoch) => client.call("Fetch", { ...fetch, sessionId, sessionEpoch, topics: [] }, 12);
    await next(1);
    await kaas.call("addFault", { api: "Fetch", topic: "a", times: 2, error: "POLICY_VIOLATION" });
    assert.deepEqual([hits(await next(2)), hits(await next(3)), hits(await next(4))], [1, 1, 0]);
  });

  await step("each topic of a request can be refused with an error of its own", async (client) => {
    await kaas.call("refuseWrites", { topic: "a" });
    await kaas.call("refuseWrites", { topic: "b", error: "MESSAGE_TOO_LARGE" });
    const expected = [ErrorCode.NOT_ENOUGH_REPLICAS, ErrorCode.MESSAGE_TOO_LARGE];
    assert.deepEqual(codesIn(await client.call("Produce", produce(), 12)), expected);
    await kaas.call("acceptWrites");
    assert.deepEqual(codesIn(await client.call("Produce", produce("w"), 12)), [0, 0]);
    assert.deepEqual(await stored(), ["w\n", "w\n"]);
  });
});

Deno.test("A broker stops, crashes and starts again at its address, and nothing acknowledged is lost", async () => {
  await using kaas = await startTestBroker({ brokers: 3, topics: ["t"] });
  let written = "";
  for (const how of ["crashBroker", "stopBroker"]) {
    for (const broker of [0, 1, 2]) {
      await kaas.call("movePartition", { topic: "t", to: broker });
      await kaas.kaas("produce t", `${how} ${broker}\n`);
      written += `${how} ${broker}\n`;
      await kaas.call(how, { broker });
      await assert.rejects(LooseClient.connect(Number(kaas.brokers[broker].split(":")[1])));
      assert.notEqual(await kaas.call("leaderOf", { topic: "t" }), broker);
      assert.equal(await kaas.kaas("consume t"), written);
      assert.deepEqual(await (await globalThis.fetch(`${kaas.registryUrl}/subjects`)).json(), []);
      await kaas.call("startBroker", { broker });
    }
  }
  for (const broker of [0, 1, 2]) await kaas.call("crashBroker", { broker });
  await kaas.call("startBroker", { broker: 2 });
  await kaas.call("leaderOf", { topic: "t" });
  assert.equal(await kaas.kaas("consume t"), written);
});

Deno.test("A rule for one broker leaves the others alone", async () => {
  await using kaas = await startTestBroker({ brokers: 2 });
  await kaas.call("addFault", { api: "DescribeCluster", broker: 1, error: "BROKER_NOT_AVAILABLE" });
  const codes = await Array.fromAsync(kaas.brokers, async (address) => {
    using client = await LooseClient.connect(Number(address.split(":")[1]));
    return (await client.call("DescribeCluster", {})).errorCode;
  });
  assert.deepEqual(codes, [0, ErrorCode.BROKER_NOT_AVAILABLE]);
});

Deno.test("advanceClock compacts a topic that has only cleanup.policy=compact, each time", async () => {
  await using kaas = await startTestBroker({ topics: [{ name: "t", config: { "cleanup.policy": "compact" } }] });
  const after = async (ms, ...lines) => {
    await kaas.kaas("produce t -f %k=%v\\n --tombstones", lines.map((line) => `${line}\n`).join(""));
    await kaas.call("advanceClock", { ms });
    return (await kaas.kaas("consume t -f %k=%v\\n")).trim().split("\n");
  };
  assert.deepEqual(await after(3_600_000, "a=1", "a=2", "b=1", "b=", "z=1"), ["a=2", "b=", "z=1"]);
  assert.deepEqual(await after(30 * 864e5, "z=2"), ["a=2", "z=2"]);
  assert.deepEqual(await after(2 * 864e5, "a=", "z=3"), ["z=3"], "one advance is enough for a tombstone");
  assert.deepEqual(await after(2 * 864e5, "z="), ["z="], "the last record stays");
});
