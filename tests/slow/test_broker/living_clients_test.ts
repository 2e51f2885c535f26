/** Clients live on from one test to the next, and the broker knows how far they are. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { WireClient } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { commitOffset, succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { spawnTestBroker, startCluster } from "../../support/processes/test_broker.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { connect, join, send, startService, values } from "./support.ts";

const SOON = { timeoutMs: 100 };
const TOPICS = ["orders", "invoices"];

Deno.test("Clients that live on", async (t) => {
  await using process = spawnTestBroker();
  const step = (name, options, run) =>
    t.step(name, async () => {
      await using kaas = await startCluster(process, { topics: TOPICS, ...options });
      await run(kaas);
    });

  await step("a service at latest sees each test's records and no others, without joining again", {}, async (kaas) => {
    await using service = await startService(kaas, async (order, bill) => {
      if (order === "slow") await new Promise((resolve) => setTimeout(resolve, 300));
      await bill(order);
    });
    for (let test = 0; test < 5; test++) {
      await send(kaas, "orders", `${test}`);
      await kaas.call("waitUntilIdle");
      assert.deepEqual(await values(kaas, "invoices"), [`${test}`]);
      await send(kaas, "orders", "slow");
      await kaas.call("clear");
    }
    assert.equal(service.joins(), 1);
  });

  await step("a service at latest reads each record once after a reset", {}, async (kaas) => {
    await using _ = await startService(kaas, (order, bill) => bill(order));
    for (const orders of [["a"], ["b", "c"], ["d"]]) {
      await send(kaas, "orders", ...orders);
      await kaas.call("waitUntilIdle");
      assert.deepEqual(await values(kaas, "invoices"), orders);
      await kaas.call("reset");
    }
  });

  await step("a consumer without a group begins again after a reset", {}, async (kaas) => {
    const fetchAt = async (client, fetchOffset) => {
      const topics = [{ topic: "orders", partitions: [{ partition: 0, fetchOffset, currentLeaderEpoch: -1 }] }];
      return (await client.call("Fetch", { replicaId: -1, sessionEpoch: -1, topics }, 11)).responses[0].partitions[0]
        .errorCode;
    };
    const latest = async (client) => {
      const topics = [{ name: "orders", partitions: [{ timestamp: -1, currentLeaderEpoch: -1 }] }];
      return (await client.call("ListOffsets", { replicaId: -1, topics })).topics[0].partitions[0].offset;
    };
    using before = await connect(kaas);
    await send(kaas, "orders", "old");
    await fetchAt(before, 1);
    await kaas.call("reset");
    await send(kaas, "orders", "new");
    using fresh = await connect(kaas);
    assert.equal(await fetchAt(fresh, await latest(fresh)), ErrorCode.NONE);
    using after = await connect(kaas);
    assert.equal(await fetchAt(after, 1), ErrorCode.OFFSET_OUT_OF_RANGE);
    assert.deepEqual([await latest(after), await fetchAt(after, 1), await latest(after)], [0, ErrorCode.NONE, 1]);
  });

  await step("a consumer that is behind goes on with the next test's records, also in a session", {}, async (kaas) => {
    using member = await join(kaas, "g", "orders");
    const { sessionId } = await member.fetch(0, { sessionEpoch: 0 });
    await send(kaas, "orders", "old");
    await member.commit(1);
    await kaas.call("clear");
    await send(kaas, "orders", "new");
    const expected = { sessionId, errorCode: 0, values: ["new"] };
    assert.deepEqual(await member.fetch(0, { sessionId, sessionEpoch: 1, topics: [] }), expected);
    assert.deepEqual((await member.fetch(0)).values, ["new"]);
  });

  using folder = temporaryFolder();
  writeFileSync(`${folder.path}/prices.jsonl`, '{"key":"a","value":"1"}');
  const compacted = { name: "prices", config: { "cleanup.policy": "compact" } };
  const options = { brokers: 2, topics: [compacted, "orders"], fixtures: folder.path };
  await step("clear undoes all that a test has done, except its topics", options, async (kaas) => {
    await kaas.call("createTopic", { name: "own", partitions: 3 });
    await kaas.call("produce", { topic: "prices", records: [{ key: "b", value: "2" }] });
    await kaas.admin("groups reset-offsets left --topic prices --to-latest --execute");
    await kaas.admin("topics delete orders --yes");
    await kaas.call("advanceClock", { ms: 1e9 });
    await kaas.call("crashBroker", { broker: 1 });
    await kaas.call("clear");
    assert.deepEqual(await values(kaas, "prices"), ["1"]);
    assert.equal(await kaas.kaas("consume prices"), "1\n");
    const topics = JSON.parse(await kaas.admin("topics list --json"));
    assert.deepEqual(topics.map(({ topic, partitions }) => `${topic} ${partitions}`), [
      "orders 1",
      "own 3",
      "prices 1",
    ]);
    assert.deepEqual(JSON.parse(await kaas.admin("groups list --json")), []);
    await assert.rejects(kaas.call("startBroker", { broker: 1 }), /is running/);
    await send(kaas, "orders", "x");
    assert.ok((await kaas.call("records", { topic: "orders" }))[0].timestamp <= Date.now());
  });

  await step("the first member of a streams group gets its tasks at once", {}, async (kaas) => {
    using client = await connect(kaas);
    const topology = { subtopologies: [{ subtopologyId: "0", sourceTopics: ["orders"] }] };
    const tasks = { activeTasks: [], standbyTasks: [], warmupTasks: [] };
    const member = { groupId: "g", memberId: "m", rebalanceTimeoutMs: 60_000, processId: "p", topology, ...tasks };
    const { activeTasks } = await client.call("StreamsGroupHeartbeat", member, 0);
    assert.deepEqual(activeTasks, [{ subtopologyId: "0", partitions: [0] }]);
  });

  await step("clear lets a connected producer end its transaction", {}, async (kaas) => {
    using client = await RawClient.connect(kaas.port);
    const producer = await transactionalAt(new WireClient(client), "payer");
    await succeeds(() => producer.produce("orders", 0, ["a"]));
    const clearing = kaas.call("clear");
    await new Promise((resolve) => setTimeout(resolve, 500));
    assert.equal(await producer.end("commit"), ErrorCode.NONE);
    await clearing;
    assert.deepEqual(await values(kaas, "orders"), []);
  });

  await step("an open transaction is waited for, hidden, and aborted by clear", {}, async (kaas) => {
    using member = await join(kaas, "g", "orders");
    using client = await RawClient.connect(kaas.port);
    const producer = await transactionalAt(new WireClient(client), "payer");
    await succeeds(() => producer.produce("orders", 0, ["a"]));
    await assert.rejects(kaas.call("waitUntilIdle", SOON), /the transaction of payer is open, in orders/);
    await assert.rejects(values(kaas, "orders", { count: 1, ...SOON }), /orders has 0, and an open transaction/);
    await succeeds(() => producer.end("commit"));
    await assert.rejects(
      kaas.call("waitUntilIdle", SOON),
      /g has committed nothing in orders\/0, which ends at 2; member/,
    );
    await member.commit(1);
    await kaas.call("waitUntilIdle");
    await succeeds(() => producer.produce("invoices", 0, ["open"]));
    await kaas.call("clear");
    await send(kaas, "invoices", "next");
    assert.deepEqual(await values(kaas, "invoices"), ["next"]);
  });

  await step("an assignment counts once the member has found its position", {}, async (kaas) => {
    const wait = (more) => kaas.call("waitForAssignment", { ...SOON, ...more });
    await send(kaas, "orders", "before");
    await assert.rejects(wait(), /no member has joined a group/);
    using member = await join(kaas, "g", "orders");
    await assert.rejects(wait({ group: "h" }), /no member has joined group h; group g reads orders/);
    await assert.rejects(wait({ members: 2 }), /only 1 of 2 members/);
    await assert.rejects(wait(), /member of group g has not begun to fetch orders\/0/);
    let isAssigned = false;
    const waiting = wait({ topic: "orders", timeoutMs: 60_000 }).finally(() => isAssigned = true);
    const polling = (async () => {
      while (!isAssigned) await member.fetch(1, { maxWaitMs: 50 });
    })();
    const partitions = [{ topic: "orders", partition: 0 }];
    assert.deepEqual(await waiting, [{ group: "g", member: member.memberId, clientId: "member", partitions }]);
    await polling;
    // It has begun behind that record, and so has nothing to commit.
    await kaas.call("waitUntilIdle");
  });

  await step("advanceClock ends only the sessions of members that have gone", {}, async (kaas) => {
    using alive = await join(kaas, "g", "orders", "alive");
    (await join(kaas, "g", "orders", "dead"))[Symbol.dispose]();
    await assert.rejects(kaas.call("waitForAssignment", SOON), /dead of group g has closed its connection/);
    await kaas.call("advanceClock", { ms: 1000 });
    await assert.rejects(kaas.call("evict", { group: "g" }), /one of the members .*client ID alive.*client ID dead/);
    await kaas.call("advanceClock", { ms: 3_600_000 });
    assert.equal(await alive.beat(), ErrorCode.NONE);
    assert.equal(await kaas.call("evict", { group: "g" }), alive.memberId);
    assert.equal(await alive.beat(), ErrorCode.UNKNOWN_MEMBER_ID);
    await send(kaas, "orders", "x");
    await assert.rejects(kaas.call("waitUntilIdle", SOON), /members of group g have not joined again/);
  });

  await step("a member that reconnects after a refused commit outlasts clear", {}, async (kaas) => {
    const member = await join(kaas, "g", "orders");
    await kaas.call("addFault", { api: "OffsetCommit", error: "COORDINATOR_NOT_AVAILABLE" });
    await member.commit(0);
    member[Symbol.dispose]();
    const clearing = kaas.call("clear");
    await new Promise((resolve) => setTimeout(resolve, 300));
    using again = await connect(kaas);
    member.client.raw = again.raw;
    assert.equal(await member.beat(), ErrorCode.NONE);
    await clearing;
    assert.equal(await member.beat(), ErrorCode.NONE);
  });

  await step(
    "a member that was cut off fetches without waiting, and outlasts clear between two attempts",
    {},
    async (kaas) => {
      using member = await join(kaas, "g", "orders");
      await kaas.call("addFault", { api: "OffsetCommit", loseResponse: true, times: 1 });
      await assert.rejects(member.commit(0));
      using fetcher = await connect(kaas, "member");
      const topics = [{ topic: "orders", partitions: [{ partition: 0, fetchOffset: 0, currentLeaderEpoch: -1 }] }];
      await fetcher.call("Fetch", { replicaId: -1, sessionEpoch: -1, minBytes: 1, maxWaitMs: 3600_000, topics }, 11);
      const beatOnce = async () => {
        using client = await connect(kaas, "member");
        const same = { instanceId: null, rackId: null, subscribedTopicRegex: null, serverAssignor: null };
        const who = { groupId: "g", memberId: member.memberId, memberEpoch: member.epoch, rebalanceTimeoutMs: -1 };
        const request = { ...same, ...who, subscribedTopicNames: null, topicPartitions: null };
        return (await client.call("ConsumerGroupHeartbeat", request)).errorCode;
      };
      assert.equal(await beatOnce(), ErrorCode.NONE);
      const clearing = kaas.call("clear");
      await new Promise((resolve) => setTimeout(resolve, 300));
      assert.equal(await beatOnce(), ErrorCode.NONE);
      using back = await connect(kaas, "member");
      const commit = { groupId: "g", memberId: member.memberId, generationIdOrMemberEpoch: member.epoch, topics: [] };
      await back.call("OffsetCommit", commit, 9);
      await clearing;
      assert.equal(await beatOnce(), ErrorCode.NONE);
    },
  );

  await step("a topic keeps its ID through a reset, but not through a deletion", {}, async (kaas) => {
    const idOf = async () => JSON.parse(await kaas.admin("topics describe own --json"))[0].topicId;
    const created = () => kaas.call("createTopic", "own").then(idOf);
    const first = await created();
    await kaas.call("reset");
    assert.equal(await created(), first);
    await kaas.admin("topics delete own --yes");
    assert.notEqual(await created(), first);
  });

  await step("advanceClock still expires the offsets of a group without members", {}, async (kaas) => {
    using client = await RawClient.connect(kaas.port);
    await commitOffset(new WireClient(client), "g", "orders", 0);
    await kaas.call("advanceClock", { ms: 8 * 864e5 });
    await succeeds(async () => JSON.parse(await kaas.admin("groups list --json")).length);
  });

  await step("a schema keeps its ID through clear, and no other gets it after a reset", {}, async (kaas) => {
    const register = async (subject, schema) => {
      const request = {
        method: "POST",
        headers: { "content-type": "application/json" },
        body: JSON.stringify({ schema }),
      };
      return (await (await fetch(`${kaas.registryUrl}/subjects/${subject}/versions`, request)).json()).id;
    };
    const order = JSON.stringify({ type: "record", name: "Order", fields: [{ name: "id", type: "int" }] });
    const ids = [await register("orders-value", order), await register(":.other:a", '"int"')];
    await kaas.call("clear");
    assert.equal(await register("orders-value", order), ids[0]);
    await assert.rejects(send(kaas, "orders", { id: 7 }, { cents: 7 }), /records\[1\]: .*does not match/);
    await send(kaas, "orders", { id: 7 }, { base64: "AAAAAAk=" });
    const [first, second] = await kaas.call("records", { topic: "orders" });
    assert.deepEqual([first.value, first.valueBytes, second.valueBytes], ['{"id":7}', "AAAAAAEO", "AAAAAAk="]);
    for (const schema of ['"long"', '"string"']) {
      await kaas.call("reset");
      await kaas.call("reset");
      const later = [await register("refunds-value", schema), await register(":.other:a", schema)];
      assert.ok(later[0] > ids[0] && later[1] > ids[1]);
      ids.splice(0, 2, ...later);
    }
  });

  await step("produce and records need no client", { topics: [{ name: "t", partitions: 2 }] }, async (kaas) => {
    const waiting = kaas.call("records", { topic: "t", count: 2 });
    await kaas.call("addFault", { api: "Produce", error: "NOT_ENOUGH_REPLICAS" });
    const records = [
      { key: "é", value: null, headers: { h: "1" }, partition: 1, timestamp: 17e11 },
      { value: { a: 1 } },
    ];
    await kaas.call("produce", { topic: "t", records });
    const [plain, full] = await waiting;
    const bytes = { keyBytes: "w6k=", valueBytes: null };
    assert.deepEqual([plain.value, full], ['{"a":1}', { ...records[0], offset: 0, ...bytes }]);
    await assert.rejects(kaas.call("checkFaults"), /never fired, since no Produce request came/);
    await assert.rejects(values(kaas, "tt"), /there is no topic tt, only t/);
    await assert.rejects(kaas.call("produce", { topic: "t", records: [{ vaule: "" }] }), /records\[0\]: unknown field/);
    await send(kaas, "new", { id: JSON.rawJSON("9007199254740993"), price: JSON.rawJSON("1.50") }, 7, false);
    assert.deepEqual(await values(kaas, "new"), ['{"id":9007199254740993,"price":1.50}', "7", "false"]);
  });

  await step("the clusters of one process are separate", {}, async (kaas) => {
    await using other = await startCluster(process, { topics: TOPICS });
    await send(kaas, "orders", "own");
    await other.call("crashBroker");
    await other.call("reset");
    assert.deepEqual([await values(kaas, "orders"), await values(other, "orders")], [["own"], []]);
    await other.call("stop");
    await assert.rejects(connect(other));
    await assert.rejects(Deno.stat(other.dataFolder));
  });
});
