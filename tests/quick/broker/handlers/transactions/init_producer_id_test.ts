import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import {
  initProducerIdRequest,
  initProducerIdResponse,
} from "../../../../../lib/protocol/messages/init_producer_id.ts";
import type { InputOf } from "../../../../../lib/protocol/schema.ts";
import { withSimulatedBroker } from "../../../../support/brokers/simulated_broker.ts";
import type { TestBroker } from "../../../../support/brokers/test_broker.ts";
import { TransactionalClient } from "../../../../support/clients/transactional_client.ts";

function ask(broker: TestBroker, version: number, fields: Partial<InputOf<typeof initProducerIdRequest>>) {
  return broker.call(initProducerIdRequest, initProducerIdResponse, version, {
    transactionalId: null,
    transactionTimeoutMs: 60_000,
    ...fields,
  });
}

Deno.test("InitProducerId without a transactional ID always returns a new producer ID with epoch 0", async () => {
  await withSimulatedBroker(async (broker) => {
    const seen = new Set<number>();
    for (let version = 0; version <= 6; version++) {
      const own = version >= 3 ? { producerId: [...seen][0], producerEpoch: 0 } : {};
      const { errorCode, producerId, producerEpoch } = await ask(broker, version, own);
      assert.deepEqual([errorCode, producerEpoch], [ErrorCode.NONE, 0]);
      assert.ok(!seen.has(producerId));
      seen.add(producerId);
    }
  });
});

Deno.test("InitProducerId of one transactional id gives the same producer id with a raised epoch", async () => {
  await withSimulatedBroker(async (broker) => {
    const first = await ask(broker, 5, { transactionalId: "x" });
    const second = await ask(broker, 0, { transactionalId: "x" });
    assert.deepEqual([first.producerEpoch, second.producerEpoch], [0, 1]);
    assert.equal(second.producerId, first.producerId);
  });
});

Deno.test("InitProducerId rejects invalid fields, an excessive timeout and two-phase commit", async () => {
  await withSimulatedBroker(async (broker) => {
    const code = async (version: number, fields: Parameters<typeof ask>[2]) =>
      (await ask(broker, version, fields)).errorCode;
    assert.equal(await code(4, { transactionalId: "" }), ErrorCode.INVALID_REQUEST);
    assert.equal(await code(4, { transactionalId: "x", producerId: 5 }), ErrorCode.INVALID_REQUEST);
    assert.equal(await code(4, { transactionalId: "x", producerEpoch: 5 }), ErrorCode.INVALID_REQUEST);
    assert.equal(
      await code(4, { transactionalId: "x", transactionTimeoutMs: 900_001 }),
      ErrorCode.INVALID_TRANSACTION_TIMEOUT,
    );
    assert.equal(
      await code(6, { transactionalId: "x", enable2Pc: true }),
      ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    );
    assert.equal(await code(6, { transactionalId: "x", keepPreparedTxn: true }), ErrorCode.UNSUPPORTED_VERSION);
  });
});

Deno.test("A fenced producer's InitProducerId gets PRODUCER_FENCED, or INVALID_PRODUCER_EPOCH before v4", async () => {
  await withSimulatedBroker(async (broker) => {
    const zombie = new TransactionalClient(broker, "x", 2);
    await zombie.init();
    await new TransactionalClient(broker, "x", 2).init();
    for (const [version, code] of [[3, ErrorCode.INVALID_PRODUCER_EPOCH], [4, ErrorCode.PRODUCER_FENCED]] as const) {
      assert.equal(await zombie.init({ again: true, version }), code);
    }
  });
});

Deno.test("InitProducerId bumps the current epoch, and returns the same new epoch to a retry", async () => {
  await withSimulatedBroker(async (broker) => {
    const client = new TransactionalClient(broker, "x", 2);
    await client.init();
    const own = client.identity;
    assert.equal(await client.init({ again: true }), ErrorCode.NONE);
    assert.equal(client.identity.producerEpoch, 1);
    client.identity = own;
    assert.equal(await client.init({ again: true }), ErrorCode.NONE);
    assert.equal(client.identity.producerEpoch, 1);
  });
});
