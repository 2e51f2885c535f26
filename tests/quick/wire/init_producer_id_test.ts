/** InitProducerId for producers without a transactional id. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { initProducerIdRequest, initProducerIdResponse } from "../../../lib/protocol/messages/init_producer_id.ts";
import type { InputOf } from "../../../lib/protocol/schema.ts";
import { WireBroker, withWireBroker } from "../../support/brokers/wire_broker.ts";
import type { RawClient } from "../../support/clients/raw_client.ts";

const versions = Array.from({ length: initProducerIdRequest.maxVersion + 1 }, (_, version) => version);

function init(client: RawClient, version: number, asked: Partial<InputOf<typeof initProducerIdRequest>> = {}) {
  return client.call(initProducerIdRequest, initProducerIdResponse, version, {
    transactionalId: null,
    transactionTimeoutMs: 60_000,
    ...asked,
  });
}

Deno.test("Every version gives a new id with epoch 0 and no transaction, also when many ask at a time", async () => {
  await withWireBroker(async (wire) => {
    const ids = new Set<number>();
    for (const version of versions) {
      const { producerId, ...rest } = await init(wire.client, version);
      ids.add(producerId);
      assert.deepEqual(rest, {
        throttleTimeMs: 0,
        errorCode: ErrorCode.NONE,
        producerEpoch: 0,
        ongoingTxnProducerId: -1,
        ongoingTxnProducerEpoch: -1,
      });
    }
    const clients = await Promise.all(Array.from({ length: 5 }, () => wire.connect()));
    for (const reply of await Promise.all(clients.map((client) => init(client, 4)))) ids.add(reply.producerId);
    assert.equal(ids.size, versions.length + 5);
    assert.ok([...ids].every((id) => id >= 0));
  });
});

Deno.test("An id that was given before a restart is not given after it", async () => {
  await using wire = await WireBroker.start();
  const ids = [];
  for (let start = 0; start < 3; start++) {
    ids.push((await init(wire.client, 4)).producerId, (await init(wire.client, 4)).producerId);
    await wire.restart();
  }
  assert.equal(new Set(ids).size, ids.length, ids.join());
});

Deno.test("A producer that names its id and epoch gets another id; one that names half of it is refused", async () => {
  await withWireBroker(async (wire) => {
    for (const version of versions.slice(3)) {
      const { producerId } = await init(wire.client, version);
      const again = await init(wire.client, version, { producerId, producerEpoch: 3 });
      assert.deepEqual([again.errorCode, again.producerEpoch], [ErrorCode.NONE, 0]);
      assert.notEqual(again.producerId, producerId);
      for (const half of [{ producerId }, { producerEpoch: 0 }]) {
        const refused = await init(wire.client, version, half);
        assert.deepEqual([refused.errorCode, refused.producerId], [ErrorCode.INVALID_REQUEST, -1]);
      }
    }
  });
});

Deno.test("An empty transactional id is refused in every version", async () => {
  await withWireBroker(async (wire) => {
    for (const version of versions) {
      const { errorCode, producerId } = await init(wire.client, version, { transactionalId: "" });
      assert.deepEqual([errorCode, producerId], [ErrorCode.INVALID_REQUEST, -1]);
    }
  });
});
