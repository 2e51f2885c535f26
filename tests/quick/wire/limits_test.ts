/** What a client sees when its memory runs out, and what the log says when a limit acts. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import type { MemoryPool } from "../../../lib/base/memory_budget.ts";
import type { Broker } from "../../../lib/broker/handlers/shared/served_broker.ts";
import type { Instruments } from "../../../lib/broker/instruments.ts";
import { deleteGroupsRequest } from "../../../lib/protocol/messages/delete_groups.ts";
import { offsetFetchRequest, offsetFetchResponse } from "../../../lib/protocol/messages/offset_fetch.ts";
import { Compression } from "../../../lib/protocol/records/batch.ts";
import { steadyClock } from "../../support/brokers/steady_clock.ts";
import { batchOf, WireBroker, WireClient } from "../../support/brokers/wire_broker.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { Queue, Sharer } from "../../support/groups/share_client.ts";
import { JOINING_THREAD, topologyOf } from "../../support/groups/streams_group_world.ts";
import { until } from "../../support/processes/broker_process.ts";
import { loggedLines } from "../network/server/toy_broker.ts";

const CLIENT = "127.0.0.1";

/** Lets the client and a neighbor hold all that they may, or the client so many bytes. */
function fill(pool: MemoryPool, bytes = Math.ceil(pool.roomFor(CLIENT))): Disposable {
  const stack = new DisposableStack();
  const hold = (client: string, bytes: number) => {
    pool.charge(client, bytes);
    stack.defer(() => pool.charge(client, -bytes));
  };
  hold(CLIENT, bytes);
  hold("neighbor", Math.ceil(pool.roomFor("neighbor")));
  return stack;
}

Deno.test("When a client reaches a memory limit or a quota", async (t) => {
  let broker!: Broker;
  const instruments: Instruments = {
    coordinatorClock: steadyClock,
    wrap: (handler) => handler,
    attach: (internals) => broker = internals.broker,
  };
  const { logged, logger } = loggedLines();
  const threadModule = new URL("../../support/processes/thread.ts", import.meta.url).href;
  await using wire = await WireBroker.start(
    { "offset.metadata.max.bytes": 30_000 },
    { instruments, logger, threadModule },
  );
  const { responses, requests, decompression } = broker.memory;
  const client = new LooseClient(wire.client);
  const isReported = (setting: string) => logged.some((line) => line.setting === setting && line.client === CLIENT);
  const topicId = await wire.createTopic("t", {}, 3);
  await wire.append("t", batchOf(["a"]));
  await new Queue(() => wire.client).begin();

  /** Resolves to the outcome of a request that has to wait until the unread responses are gone. */
  async function afterWaiting<T>(request: () => Promise<T>): Promise<T> {
    using _ = fill(responses);
    const outcome = request();
    const { shortages } = responses;
    await until(() => responses.shortages > shortages, "the wait");
    await client.call("Metadata", { topics: null });
    assert.equal(await Promise.race([outcome, "waiting"]), "waiting");
    return outcome;
  }

  await t.step("small requests succeed, and a Fetch that is cut short is logged", async () => {
    using _responses = fill(responses);
    using _requests = fill(requests);
    await client.call("Metadata", { topics: null });
    await wire.append("t", batchOf(["b"]));
    assert.ok(!isReported("client.memory.max.bytes"));
    assert.ok((await wire.fetch("t", 0)).records!.length > 0);
    assert.ok(isReported("client.memory.max.bytes"));
  });
  await t.step("a large response waits for memory, and later requests of its connection wait too", async () => {
    const partitions = [0, 1, 2].map((partitionIndex) => ({ partitionIndex, committedMetadata: "x".repeat(30_000) }));
    const commit = () => client.call("OffsetCommit", { groupId: "q2", topics: [{ name: "t", partitions }] }, 8);
    await until(async () => (await commit()).topics[0].partitions[0].errorCode === 0, "the commit");
    const other = await wire.connect();
    const { body } = await afterWaiting(async () => {
      await other.send(offsetFetchRequest, 7, { groupId: "q2", topics: null, groups: [] });
      await other.send(deleteGroupsRequest, 2, { groupsNames: ["q2"] });
      return await other.receive(offsetFetchResponse, 7);
    });
    assert.equal(body.topics[0].partitions.length, 3);
    assert.notEqual(await other.receiveFrame(), null);
  });
  await t.step("a ShareFetch waits for memory before it locks records", async () => {
    const member = new Sharer(await wire.connect(), topicId);
    assert.equal(await afterWaiting(() => member.take({ maxWaitMs: 60_000 })), "0-1#1");
  });
  await t.step("Produce gets REQUEST_TIMED_OUT if the decompression queue is full, and a retry succeeds", async () => {
    using _ = fill(decompression);
    const batch = batchOf(["x".repeat(20_000_000)], { compression: Compression.gzip });
    const clients = [wire.client, await wire.connect()];
    await until(async () => {
      const replies = await Promise.all(clients.map((client) => wire.produce("t", batch, { client })));
      return replies.some(({ errorCode }) => errorCode === ErrorCode.REQUEST_TIMED_OUT);
    }, "two batches at once");
    for (const client of clients) assert.equal((await wire.produce("t", batch, { client })).errorCode, 0);
  });
  await t.step("ListOffsets by time and Fetch v3 get retriable errors if the decompression queue is full", async () => {
    await wire.createTopic("packed");
    await wire.append("packed", batchOf(["x".repeat(20_000_000)], { compression: Compression.gzip }));
    using _ = fill(decompression);
    const clients = [wire, new WireClient(await wire.connect())];
    const cases = [
      [ErrorCode.LEADER_NOT_AVAILABLE, (one: WireClient) => one.listOffset("packed", 1)],
      [ErrorCode.NOT_LEADER_OR_FOLLOWER, (one: WireClient) => one.fetch("packed", 0, { version: 3 })],
    ] as const;
    for (const [refusal, ask] of cases) {
      const codeFor = async (one: WireClient) => (await ask(one)).errorCode;
      await until(async () => (await Promise.all(clients.map(codeFor))).includes(refusal), "two requests at once");
      for (const one of clients) assert.equal(await codeFor(one), ErrorCode.NONE);
    }
  });
  await t.step("exceeding the topology size limit or producer_byte_rate is logged", async () => {
    const topology = topologyOf(...new Array(1001).fill({}));
    await client.call("StreamsGroupHeartbeat", { ...JOINING_THREAD, groupId: "s", topology });
    assert.ok(isReported("the bound on topologies"));
    const entity = [{ entityType: "client-id", entityName: null }];
    await client.call("AlterClientQuotas", {
      entries: [{ entity, ops: [{ key: "producer_byte_rate", value: 1000 }] }],
    });
    for (const bytes of [1, 20_000]) {
      await wire.append("t", batchOf(["x".repeat(bytes)]));
      assert.equal(isReported("producer_byte_rate"), bytes > 1);
    }
  });
  await until(() => responses.usedBytes === 0, "the release");
});
