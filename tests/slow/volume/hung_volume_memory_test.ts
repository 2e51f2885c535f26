/** Clients that reconnect and retry while the volume hangs do not fill the memory. */

import assert from "node:assert/strict";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { type Clock } from "../../../lib/base/clock.ts";
import { LAST_REPLIES_MS } from "../../../lib/network/server/connection.ts";
import { produceRequest } from "../../../lib/protocol/messages/produce.ts";
import { HookedDisk } from "../../quick/storage/support.ts";
import { steadyClock } from "../../support/brokers/steady_clock.ts";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc");

/** Shortens the time for which the broker keeps a connection that its client has closed. */
const clock: Clock = {
  ...steadyClock,
  schedule: (ms, fire) => steadyClock.schedule(ms === LAST_REPLIES_MS ? 20 : ms, fire),
};

for (
  const [waitsFor, producer] of [
    ["buffer space", {}],
    ["a sync", {
      producerId: 7,
      producerEpoch: 0,
      baseSequence: 0,
    }],
  ] as const
) {
  Deno.test(`Produce requests that wait for ${waitsFor} are freed when their connection closes`, async () => {
    const disk = new HookedDisk();
    await using wire = await WireBroker.start({}, { disk, clock });
    await wire.createTopic("hangs");
    await wire.append("hangs", batchOf(["before"]));
    // Unknown partitions make the decoded request as large as its frame.
    const batches = [batchOf(["x".repeat(1_000_000)], producer), ...new Array(3000).fill(null)];
    const input = wire.produceInput("hangs", batches, { timeoutMs: 600_000 });
    const bytesAfterRetries = async () => {
      for (let i = 0; i < 100; i++) {
        using client = await RawClient.connect(wire.port);
        await client.send(produceRequest, 9, input);
        await wire.listOffset("hangs", -1);
      }
      for (let i = 0; i < 3; i++) {
        await new Promise((resolve) => setTimeout(resolve, 100));
        collectGarbage();
      }
      const { external, heapUsed } = Deno.memoryUsage();
      return external + heapUsed;
    };
    const letGo = Promise.withResolvers<void>();
    disk.hook = (_, path) => path.includes("/hangs/0/") ? letGo.promise : undefined;
    try {
      const before = await bytesAfterRetries();
      const growth = await bytesAfterRetries() - before;
      assert.ok(growth < 40_000_000, `memory grew by ${growth} bytes`);
    } finally {
      letGo.resolve();
    }
  });
}
