import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { groupShardOf } from "../../../../../lib/cluster/membership/shard_layout.ts";
import { offsetFetchRequest, offsetFetchResponse } from "../../../../../lib/protocol/messages/offset_fetch.ts";
import { withSimulatedBroker } from "../../../../support/brokers/simulated_broker.ts";
import type { TestBroker } from "../../../../support/brokers/test_broker.ts";
import { TransactionalClient } from "../../../../support/clients/transactional_client.ts";

async function fetchOffset(broker: TestBroker, requireStable: boolean) {
  const reply = await broker.call(offsetFetchRequest, offsetFetchResponse, 7, {
    groupId: "g",
    topics: [{ name: "t", partitionIndexes: [0] }],
    requireStable,
    groups: [],
  });
  const { errorCode, committedOffset } = reply.topics[0].partitions[0];
  return [errorCode, committedOffset];
}

async function begun(broker: TestBroker, protocol: 1 | 2): Promise<TransactionalClient> {
  const client = new TransactionalClient(broker, "x", protocol);
  assert.equal(await client.init(), ErrorCode.NONE);
  if (protocol === 1) assert.equal(await client.addOffsets("g"), ErrorCode.NONE);
  return client;
}

for (const protocol of [1, 2] as const) {
  Deno.test(`Transaction version ${protocol}: OffsetFetch returns a transaction's offsets only after its commit`, async () => {
    await withSimulatedBroker(async (broker) => {
      const client = await begun(broker, protocol);
      assert.equal(await client.commitOffset("g", "t", 0, 5), ErrorCode.NONE);
      assert.deepEqual(await fetchOffset(broker, false), [ErrorCode.NONE, -1]);
      assert.deepEqual(await fetchOffset(broker, true), [ErrorCode.UNSTABLE_OFFSET_COMMIT, -1]);
      assert.equal(await client.end(true), ErrorCode.NONE);
      assert.deepEqual(await fetchOffset(broker, true), [ErrorCode.NONE, 5]);
      if (protocol === 1) await client.addOffsets("g");
      assert.equal(await client.commitOffset("g", "t", 0, 9), ErrorCode.NONE);
      assert.deepEqual(await fetchOffset(broker, false), [ErrorCode.NONE, 5]);
      assert.equal(await client.end(false), ErrorCode.NONE);
      assert.deepEqual(await fetchOffset(broker, true), [ErrorCode.NONE, 5]);
    });
  });
}

Deno.test("Transaction version 1: TxnOffsetCommit is rejected without AddOffsetsToTxn for its group", async () => {
  await withSimulatedBroker(async (broker) => {
    const client = new TransactionalClient(broker, "x", 1);
    await client.init();
    assert.equal(await client.commitOffset("g", "t", 0, 5, { version: 3 }), ErrorCode.INVALID_TXN_STATE);
    assert.equal(await client.commitOffset("g", "t", 0, 5, { version: 4 }), ErrorCode.TRANSACTION_ABORTABLE);
    assert.equal(await client.commitOffset("", "t", 0, 5), ErrorCode.INVALID_GROUP_ID);
    await client.addOffsets("other");
    assert.equal(await client.commitOffset("g", "t", 0, 5), ErrorCode.TRANSACTION_ABORTABLE);
    assert.equal(await client.commitOffset("other", "t", 0, 5), ErrorCode.NONE);
    assert.equal(await client.commitOffset("other", "nowhere", 0, 5), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    assert.equal(await client.commitOffset("", "t", 0, 1), ErrorCode.INVALID_GROUP_ID);
  });
});

Deno.test("A fenced producer's TxnOffsetCommit is rejected, and its pending offsets are dropped", async () => {
  await withSimulatedBroker(async (broker, { pass }) => {
    const zombie = await begun(broker, 2);
    assert.equal(await zombie.commitOffset("g", "t", 0, 5), ErrorCode.NONE);
    const next = new TransactionalClient(broker, "x", 2);
    assert.equal(await next.init(), ErrorCode.CONCURRENT_TRANSACTIONS);
    await pass(100);
    assert.equal(await next.init(), ErrorCode.NONE);
    assert.equal(await zombie.commitOffset("g", "t", 0, 6), ErrorCode.INVALID_PRODUCER_EPOCH);
    assert.deepEqual(await fetchOffset(broker, true), [ErrorCode.NONE, -1]);
  });
});

Deno.test("TxnOffsetCommit rejects a wrong member ID, generation or instance ID (KIP-447)", async () => {
  await withSimulatedBroker(async (broker, { clock }) => {
    const client = await begun(broker, 2);
    const commit = (member: Parameters<typeof client.commitOffset>[4]) => client.commitOffset("g", "t", 0, 5, member);
    assert.equal(await commit({ generationId: 3, memberId: "m" }), ErrorCode.ILLEGAL_GENERATION);
    const { groups } = broker.broker;
    const joining = groups.of("g").join("g", {
      memberId: "",
      needsKnownId: false,
      knowsSkipAssignment: true,
      protocolType: "consumer",
      metadata: {
        instanceId: "static",
        clientId: "c",
        clientHost: "h",
        sessionTimeoutMs: 10_000,
        rebalanceTimeoutMs: 10_000,
        protocols: [{ name: "range", metadata: new Uint8Array(0) }],
      },
    });
    clock.advance(5_000);
    const { memberId, generationId } = await joining;
    assert.equal(await commit({ generationId, memberId, groupInstanceId: "static" }), ErrorCode.NONE);
    assert.equal(await commit({ generationId: generationId + 1, memberId }), ErrorCode.ILLEGAL_GENERATION);
    assert.equal(await commit({ generationId, memberId: "other" }), ErrorCode.UNKNOWN_MEMBER_ID);
    assert.equal(
      await commit({ generationId, memberId: "other", groupInstanceId: "static" }),
      ErrorCode.FENCED_INSTANCE_ID,
    );
    assert.equal(await commit({}), ErrorCode.NONE, "one that says nothing of its consumer is trusted");
  });
});

Deno.test("TxnOffsetCommit returns UNKNOWN_TOPIC_OR_PARTITION if the topic is deleted during verification", async () => {
  await withSimulatedBroker(async (broker) => {
    const client = await begun(broker, 2);
    const { topics, transactions } = broker.broker;
    const coordinator = transactions.of("x");
    const add = coordinator.add.bind(coordinator);
    coordinator.add = async (...args) => {
      await topics.delete(topics.get("t")!);
      return await add(...args);
    };
    assert.equal(await client.commitOffset("g", "t", 0, 5), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    await client.end(true);
    assert.deepEqual(await fetchOffset(broker, true), [ErrorCode.NONE, -1]);
  });
});

Deno.test("TxnOffsetCommit returns NOT_COORDINATOR if the group moves during verification", async () => {
  await withSimulatedBroker(async (broker) => {
    const client = await begun(broker, 2);
    const { groups, cluster, connections } = broker.broker;
    // Another broker seems to coordinate the transaction.
    cluster.coordinatorOf = () => 1;
    connections.call = async (_nodeId, request, response, version, input) => {
      await groups.resign(groupShardOf("g"));
      return await broker.call(request, response, version, input);
    };
    assert.equal(await client.commitOffset("g", "t", 0, 5), ErrorCode.NOT_COORDINATOR);
  });
});

Deno.test("TxnOffsetCommit before v2 gets COORDINATOR_NOT_AVAILABLE instead of COORDINATOR_LOAD_IN_PROGRESS", async () => {
  await withSimulatedBroker(async (broker) => {
    const client = await begun(broker, 1);
    broker.broker.groups.lead(groupShardOf("g"), 2);
    assert.deepEqual(
      await Promise.all([1, 2].map((version) => client.commitOffset("g", "t", 0, 5, { version }))),
      [ErrorCode.COORDINATOR_NOT_AVAILABLE, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS],
    );
  });
});
