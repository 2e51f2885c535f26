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

Deno.test("InitProducerId returns a new producer ID with epoch 0 in every version, also to concurrent requests", async () => {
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

Deno.test("InitProducerId repeats no producer ID after a restart", async () => {
  await using wire = await WireBroker.start();
  const ids = [];
  for (let start = 0; start < 3; start++) {
    ids.push((await init(wire.client, 4)).producerId, (await init(wire.client, 4)).producerId);
    await wire.restart();
  }
  assert.equal(new Set(ids).size, ids.length, ids.join());
});

Deno.test("InitProducerId with a producer ID and epoch gets a new ID, and with only one of them INVALID_REQUEST", async () => {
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

Deno.test("InitProducerId returns INVALID_REQUEST for an empty transactional ID, in every version", async () => {
  await withWireBroker(async (wire) => {
    for (const version of versions) {
      const { errorCode, producerId } = await init(wire.client, version, { transactionalId: "" });
      assert.deepEqual([errorCode, producerId], [ErrorCode.INVALID_REQUEST, -1]);
    }
  });
});
