/** Which Produce requests have their commit expedited. `wal_overlap_test.ts` shows what that does. */

import assert from "node:assert/strict";
import { mock } from "node:test";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { PartitionLog } from "../../../lib/storage/partition_log.ts";
import { batchOf, withWireBroker } from "../../support/brokers/wire_broker.ts";
import { until } from "../../support/processes/broker_process.ts";
import { HookedDisk } from "../storage/support.ts";

const REQUESTS = 7;

for (const [batchBytes, expected] of [[16_000, [5]], [1000, []]] as const) {
  Deno.test(`Of ${REQUESTS} unanswered requests of ${batchBytes} bytes, [${expected}] are expedited`, () => {
    const disk = new HookedDisk();
    return withWireBroker(
      async (wire) => {
        await wire.createTopic("t");
        await wire.produce("t", batchOf(["opens the log"]));
        const appends = mock.method(PartitionLog.prototype, "append").mock;
        const expedited: number[] = [];
        mock.method(PartitionLog.prototype, "expedite", () => void expedited.push(appends.callCount()));
        using _ = { [Symbol.dispose]: () => mock.restoreAll() };
        const syncs = Promise.withResolvers<void>();
        disk.hook = (operation) => operation === "sync" ? syncs.promise : undefined;

        const request = wire.produceInput("t", { 0: batchOf(["x".repeat(batchBytes)]) });
        for (let count = 0; count < REQUESTS; count++) await wire.client.send(produceRequest, 9, request);
        await until(() => appends.callCount() === REQUESTS, "the appends").finally(syncs.resolve);
        for (let count = 0; count < REQUESTS; count++) await wire.client.receive(produceResponse, 9);
        assert.deepEqual(expedited, expected);
      },
      {},
      { disk },
    );
  });
}
