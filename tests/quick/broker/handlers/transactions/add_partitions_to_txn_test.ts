import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
} from "../../../../../lib/protocol/messages/add_partitions_to_txn.ts";
import { withSimulatedBroker } from "../../../../support/brokers/simulated_broker.ts";
import type { TestBroker } from "../../../../support/brokers/test_broker.ts";
import { TransactionalClient } from "../../../../support/clients/transactional_client.ts";

/** Asks as a broker does, for one transaction; gives the codes of its partitions. */
async function batched(
  broker: TestBroker,
  version: number,
  client: TransactionalClient,
  verifyOnly: boolean,
  partitions: number[],
) {
  const reply = await broker.call(addPartitionsToTxnRequest, addPartitionsToTxnResponse, version, {
    transactions: [{
      transactionalId: client.transactionalId,
      ...client.identity,
      verifyOnly,
      topics: [{ name: "t", partitions }],
    }],
    v3AndBelowTransactionalId: "",
    v3AndBelowProducerId: 0,
    v3AndBelowProducerEpoch: 0,
    v3AndBelowTopics: [],
  });
  assert.equal(reply.errorCode, ErrorCode.NONE);
  const [{ transactionalId, topicResults }] = reply.resultsByTransaction;
  assert.equal(transactionalId, client.transactionalId);
  return topicResults[0].resultsByPartition.map(({ partitionErrorCode }) => partitionErrorCode);
}

Deno.test("AddPartitionsToTxn adds no partition if one of them is unknown", async () => {
  await withSimulatedBroker(async (broker) => {
    const client = new TransactionalClient(broker, "x", 1);
    await client.init();
    assert.deepEqual(await client.add("t", [0, 7]), [
      ErrorCode.OPERATION_NOT_ATTEMPTED,
      ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    ]);
    assert.deepEqual(await client.add("nowhere", [0]), [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]);
    assert.equal(await client.produce("t", 0, ["a"]), ErrorCode.TRANSACTION_ABORTABLE);
    assert.deepEqual(await client.add("t", [0, 2]), [ErrorCode.NONE, ErrorCode.NONE]);
    assert.equal(await client.produce("t", 0, ["a"]), ErrorCode.NONE);
  });
});

Deno.test("AddPartitionsToTxn rejects an unknown or empty transactional ID, and a wrong producer ID", async () => {
  await withSimulatedBroker(async (broker) => {
    const client = new TransactionalClient(broker, "x", 1);
    assert.deepEqual(await client.add("t", [0]), [ErrorCode.INVALID_PRODUCER_ID_MAPPING]);
    await client.init();
    client.identity = { ...client.identity, producerId: 5 };
    assert.deepEqual(await client.add("t", [0]), [ErrorCode.INVALID_PRODUCER_ID_MAPPING]);
    assert.deepEqual(await new TransactionalClient(broker, "", 1).add("t", [0]), [ErrorCode.INVALID_REQUEST]);
  });
});

Deno.test("AddPartitionsToTxn with VerifyOnly returns TRANSACTION_ABORTABLE for partitions not yet added", async () => {
  await withSimulatedBroker(async (broker) => {
    const client = new TransactionalClient(broker, "x", 1);
    await client.init();
    assert.deepEqual(await batched(broker, 5, client, true, [0]), [ErrorCode.TRANSACTION_ABORTABLE]);
    assert.deepEqual(await batched(broker, 4, client, false, [0, 1]), [ErrorCode.NONE, ErrorCode.NONE]);
    assert.deepEqual(await batched(broker, 5, client, true, [0, 2]), [ErrorCode.NONE, ErrorCode.TRANSACTION_ABORTABLE]);
    assert.deepEqual(await batched(broker, 4, client, true, [2, 1]), [ErrorCode.TRANSACTION_ABORTABLE, ErrorCode.NONE]);
  });
});

Deno.test("A first transactional batch that skips sequence 0 or a rejected batch gets OUT_OF_ORDER_SEQUENCE_NUMBER", async () => {
  await withSimulatedBroker(async (broker) => {
    const client = new TransactionalClient(broker, "x", 1);
    await client.init();
    const send = (partition: number, sequence: number, version: number) => {
      client.sequences.set(`t/${partition}`, sequence);
      return client.produce("t", partition, ["v"], version);
    };
    const inOrder = [ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode.NONE];
    assert.deepEqual([await send(0, 1, 12), await send(0, 0, 12)], inOrder);
    assert.equal(await send(1, 7, 11), ErrorCode.TRANSACTION_ABORTABLE);
    await client.add("t", [1]);
    assert.deepEqual([await send(1, 8, 11), await send(1, 7, 11)], inOrder);
  });
});
