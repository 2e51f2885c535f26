import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { createDefaultTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { groupParticipant } from "../../../../../lib/cluster/membership/shard_layout.ts";
import { apiVersionsRequest, apiVersionsResponse } from "../../../../../lib/protocol/messages/api_versions.ts";
import {
  writeTxnMarkersRequest,
  writeTxnMarkersResponse,
} from "../../../../../lib/protocol/messages/write_txn_markers.ts";
import { withSimulatedBroker } from "../../../../support/brokers/simulated_broker.ts";
import type { TestBroker } from "../../../../support/brokers/test_broker.ts";
import { TransactionalClient } from "../../../../support/clients/transactional_client.ts";

async function write(
  broker: TestBroker,
  version: number,
  producer: { producerId: number; producerEpoch: number },
  { transactionResult = false, coordinatorEpoch = 1, partitionIndexes = [0], name = "t", transactionVersion = 0 } = {},
): Promise<number[]> {
  const reply = await broker.call(writeTxnMarkersRequest, writeTxnMarkersResponse, version, {
    markers: [{
      ...producer,
      transactionResult,
      coordinatorEpoch,
      transactionVersion,
      topics: [{ name, partitionIndexes }],
    }],
  });
  assert.equal(reply.markers[0].producerId, producer.producerId);
  return reply.markers[0].topics[0].partitions.map(({ errorCode }) => errorCode);
}

Deno.test("WriteTxnMarkers ends a transaction in the partitions named, and in no other", async () => {
  await withSimulatedBroker(async (broker) => {
    for (const version of [0, 1, 2]) {
      const client = new TransactionalClient(broker, `x${version}`, 2);
      await client.init();
      await client.produce("t", 0, ["a"]);
      await client.produce("t", 1, ["b"]);
      assert.deepEqual(await write(broker, version, client.identity, { partitionIndexes: [0, 9] }), [
        ErrorCode.NONE,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
      ]);
      const open = async (index: number) => {
        const log = await broker.broker.partitions.get("t", index)!.log();
        return typeof log === "object" && log.producer(client.identity.producerId)?.transactionFirstOffset !== -1;
      };
      assert.deepEqual([await open(0), await open(1)], [false, true]);
    }
  });
});

Deno.test("WriteTxnMarkers refuses older epochs of the producer and of the coordinator", async () => {
  await withSimulatedBroker(async (broker) => {
    const client = new TransactionalClient(broker, "x", 2);
    await client.init();
    await client.produce("t", 0, ["a"]);
    await client.end(true);
    await client.produce("t", 0, ["b"]);
    const { producerId } = client.identity;
    assert.deepEqual(await write(broker, 1, { producerId, producerEpoch: 0 }), [ErrorCode.INVALID_PRODUCER_EPOCH]);
    assert.deepEqual(await write(broker, 1, client.identity, { coordinatorEpoch: 0 }), [
      ErrorCode.TRANSACTION_COORDINATOR_FENCED,
    ]);
  });
});

for (const place of [{ topic: "t", partition: 0 }, groupParticipant("g")]) {
  const there = { name: place.topic, partitionIndexes: [place.partition], transactionResult: true };
  const begin = async (client: TransactionalClient) => {
    await client.add("t", [0]);
    await client.addOffsets("g");
    assert.deepEqual([await client.produce("t", 0, ["v"]), await client.commitOffset("g", "t", 0, 1)], [0, 0]);
  };

  Deno.test(`${place.topic}: a marker with a higher coordinator epoch fences the old one, across takeovers`, async () => {
    await withSimulatedBroker(async (broker, { pass }) => {
      const client = new TransactionalClient(broker, "x", 1);
      await client.init();
      await begin(client);
      await client.end(true);
      assert.deepEqual(await write(broker, 1, client.identity, { ...there, coordinatorEpoch: 2 }), [ErrorCode.NONE]);
      await begin(client);
      for (const epoch of [2, 3, 4]) {
        assert.deepEqual(await write(broker, 1, client.identity, there), [ErrorCode.TRANSACTION_COORDINATOR_FENCED]);
        if (epoch > 2) await broker.resign(place);
        broker.lead(place, epoch);
        await pass(50);
      }
    });
  });

  Deno.test(`${place.topic}: a repeated marker of transaction version 2 does not end the next transaction`, async () => {
    await withSimulatedBroker(async (broker) => {
      const client = new TransactionalClient(broker, "x", 2);
      const repeat = () => write(broker, 2, client.identity, { ...there, transactionVersion: 2 });
      await client.init();
      await begin(client);
      await client.end(true);
      assert.deepEqual(await repeat(), [ErrorCode.NONE]);
      await begin(client);
      assert.deepEqual(await repeat(), [ErrorCode.INVALID_PRODUCER_EPOCH]);
    });
  });

  Deno.test(`${place.topic}: a transaction stays in PrepareCommit if its marker is rejected`, async () => {
    await withSimulatedBroker(async (broker, { pass }) => {
      const client = new TransactionalClient(broker, "x", 1);
      await client.init();
      await begin(client);
      await write(broker, 1, { ...client.identity, producerEpoch: 9 }, there);
      await Promise.all([client.end(true), pass(2_000)]);
      assert.equal(broker.broker.transactions.of("x").describe("x")?.state, "PrepareCommit");
    });
  });
}

Deno.test("ApiVersions reports transaction.version 2 as supported and finalized", async () => {
  await withSimulatedBroker(async (broker) => {
    const ask = (version: number) =>
      broker.call(apiVersionsRequest, apiVersionsResponse, version, {
        clientSoftwareName: "test",
        clientSoftwareVersion: "1",
      });
    const told = await ask(4);
    assert.deepEqual(told.finalizedFeatures.find(({ name }) => name === "transaction.version"), {
      name: "transaction.version",
      maxVersionLevel: 2,
      minVersionLevel: 2,
    });
    assert.deepEqual(told.supportedFeatures.find(({ name }) => name === "transaction.version"), {
      name: "transaction.version",
      minVersion: 2,
      maxVersion: 2,
    });
    assert.deepEqual((await ask(3)).supportedFeatures, told.supportedFeatures);
  });
});

Deno.test("A marker is synced before its transaction completes, also with relaxed durability", async () => {
  await withSimulatedBroker(async (broker) => {
    const client = new TransactionalClient(broker, "x", 2);
    await client.init();
    await client.produce("t", 0, ["a"]);
    const log = broker.broker.partitions.get("t", 0)!.openLog!;
    assert.equal(log.durableOffset, 0);
    await client.end(false);
    assert.equal(log.durableOffset, 2);
  }, { "unsynced.acks.enable": true, "log.flush.interval.messages": 1000 });
});

Deno.test("EndTxn writes its marker to a topic that was recreated after AddPartitionsToTxn", async () => {
  await withSimulatedBroker(async (broker) => {
    const client = new TransactionalClient(broker, "x", 1);
    await client.init();
    await client.add("t", [0]);
    const { topics, partitions } = broker.broker;
    await topics.delete(topics.get("t")!);
    await createDefaultTopic(broker.broker, "t");
    await client.end(true);
    assert.equal(partitions.get("t", 0)!.openLog?.highWatermark, 1);
  });
});
