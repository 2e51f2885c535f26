import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import type { Broker } from "../../../../lib/broker/handlers/shared/served_broker.ts";
import { verifyOrAddPartitions } from "../../../../lib/broker/shards/transaction_verification.ts";
import { groupParticipant } from "../../../../lib/cluster/membership/shard_layout.ts";
import { withSimulatedBroker } from "../../../support/brokers/simulated_broker.ts";
import type { TestBroker } from "../../../support/brokers/test_broker.ts";
import { TransactionalClient } from "../../../support/clients/transactional_client.ts";

const participants = [{ topic: "t", partition: 0 }, { topic: "t", partition: 1 }];

/** The broker as another one sees it, whose coordinators are all on `coordinator`; `during` runs while it is asked. */
function elsewhere(
  coordinator: TestBroker,
  during: (broker: Broker) => unknown = () => {},
  isGone = false,
): Broker {
  const { broker } = coordinator;
  const other: Broker = {
    ...broker,
    nodeId: 9,
    connections: {
      async call(_nodeId, request, response, version, input) {
        const reply = isGone ? null : await coordinator.call(request, response, version, input);
        await during(other);
        return reply as never;
      },
    },
  };
  return other;
}

Deno.test("verifyOrAddPartitions adds or verifies partitions at a transaction coordinator on another broker", async () => {
  await withSimulatedBroker(async (coordinator) => {
    const client = new TransactionalClient(coordinator, "x", 2);
    await client.init();
    const other = elsewhere(coordinator);
    const asked = await verifyOrAddPartitions(other, "x", client.identity, participants, false);
    assert.deepEqual(participants.map((participant) => asked.refusalOf(participant)), [
      ErrorCode.TRANSACTION_ABORTABLE,
      ErrorCode.TRANSACTION_ABORTABLE,
    ]);
    const joined = await verifyOrAddPartitions(other, "x", client.identity, [participants[0]], true);
    assert.equal(joined.refusalOf(participants[0]), ErrorCode.NONE);
    const again = await verifyOrAddPartitions(other, "x", client.identity, participants, false);
    assert.deepEqual(participants.map((participant) => again.refusalOf(participant)), [
      ErrorCode.NONE,
      ErrorCode.TRANSACTION_ABORTABLE,
    ]);
    const stranger = { ...client.identity, producerEpoch: 5 };
    assert.equal(
      (await verifyOrAddPartitions(other, "x", stranger, participants, true)).refusalOf(participants[0]),
      ErrorCode.PRODUCER_FENCED,
    );
  });
});

Deno.test("A verified partition gets CONCURRENT_TRANSACTIONS if a marker arrives before the append", async () => {
  await withSimulatedBroker(async (coordinator) => {
    const client = new TransactionalClient(coordinator, "x", 2);
    await client.init();
    const { producerId } = client.identity;
    const other = elsewhere(
      coordinator,
      ({ verificationGuards }) => verificationGuards.trip(participants[0], producerId),
    );
    const admission = await verifyOrAddPartitions(other, "x", client.identity, participants, true);
    assert.deepEqual(participants.map((participant) => admission.refusalOf(participant)), [
      ErrorCode.CONCURRENT_TRANSACTIONS,
      ErrorCode.NONE,
    ]);
    other.verificationGuards.trip(participants[1], producerId);
    assert.equal(admission.refusalOf(participants[1]), ErrorCode.CONCURRENT_TRANSACTIONS);
    admission.release();
  });
});

Deno.test("A partition gets CONCURRENT_TRANSACTIONS if its leadership moves away and back during verification", async () => {
  for (const participant of [participants[0], groupParticipant("g")]) {
    await withSimulatedBroker(async (coordinator) => {
      const client = new TransactionalClient(coordinator, "x", 2);
      await client.init();
      const other = elsewhere(coordinator, async () => {
        await coordinator.resign(participant);
        coordinator.lead(participant, 5);
      });
      const admission = await verifyOrAddPartitions(other, "x", client.identity, [participant], true);
      assert.equal(admission.refusalOf(participant), ErrorCode.CONCURRENT_TRANSACTIONS);
      admission.release();
    });
  }
});

Deno.test("Transaction verification returns COORDINATOR_NOT_AVAILABLE if the coordinator does not respond", async () => {
  await withSimulatedBroker(async (coordinator) => {
    const other = elsewhere(coordinator, () => {}, true);
    const admission = await verifyOrAddPartitions(other, "x", { producerId: 1, producerEpoch: 0 }, participants, true);
    assert.equal(admission.refusalOf(participants[0]), ErrorCode.COORDINATOR_NOT_AVAILABLE);
  });
});

Deno.test("Verification skips the coordinator for a partition in which the transaction is already open", async () => {
  await withSimulatedBroker(async (coordinator) => {
    const client = new TransactionalClient(coordinator, "x", 2);
    await client.init();
    await client.produce("t", 0, ["a"]);
    const other = elsewhere(coordinator, () => assert.fail("the coordinator is asked"));
    const admission = verifyOrAddPartitions(other, "x", client.identity, [participants[0]], false);
    assert.ok(!(admission instanceof Promise));
    assert.equal(admission.refusalOf(participants[0]), ErrorCode.NONE);
    await client.end(true);
    assert.equal(admission.refusalOf(participants[0]), ErrorCode.INVALID_PRODUCER_EPOCH);
  });
});
