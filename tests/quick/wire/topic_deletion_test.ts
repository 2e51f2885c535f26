/** Topics that are deleted under load: what clients in the middle of it are told. */

import assert from "node:assert/strict";
import { ErrorCode, errorName } from "../../../lib/base/errors.ts";
import { createLogger } from "../../../lib/base/observability/logger.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { batchOf, withWireBroker } from "../../support/brokers/wire_broker.ts";
import { until } from "../../support/processes/broker_process.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";
import { HookedDisk } from "../storage/support.ts";

/** Not leader: the topic of that name is there again, and its leader has not heard of it yet. */
const expected: readonly ErrorCode[] = [
  ErrorCode.NONE,
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
];

Deno.test("Deleting a topic under load gives its producers only retriable errors, and affects no other topic", async () => {
  const lines: string[] = [];
  const logger = createLogger({
    level: "warn",
    format: "json",
    clock: new SimulatedClock(),
    write: (line) => lines.push(line),
  });
  await withWireBroker(
    async (wire) => {
      await wire.createTopic("stays");
      let isWriting = true;
      const produceUntilStopped = async (topic: string): Promise<Set<ErrorCode>> => {
        const client = await wire.connect();
        const told = new Set<ErrorCode>();
        while (isWriting) {
          const records = buildBatch({ timestamp: Date.now(), records: [{ value: "x".repeat(500) }] });
          told.add((await wire.produce(topic, records, { client, version: 9 })).errorCode as ErrorCode);
        }
        return told;
      };
      const other = produceUntilStopped("stays");
      const writers = [0, 1, 2, 3].map(() => produceUntilStopped("goes"));
      try {
        for (let life = 0; life < 5; life++) {
          await wire.createTopic("goes", { "segment.bytes": "5000" });
          for (let i = 0; i < 50; i++) {
            const records = buildBatch({ timestamp: Date.now(), records: [{ value: "y" }] });
            assert.equal((await wire.produce("goes", records, { version: 9 })).errorCode, ErrorCode.NONE);
          }
          await wire.deleteTopic("goes");
        }
      } finally {
        isWriting = false;
        await Promise.allSettled([other, ...writers]);
      }
      for (const told of await Promise.all(writers)) {
        for (const errorCode of told) assert.ok(expected.includes(errorCode), errorName(errorCode));
      }
      assert.deepEqual([...await other], [ErrorCode.NONE]);
      assert.deepEqual(lines.filter((line) => !JSON.parse(line).audit), []);
    },
    {},
    { logger },
  );
});

Deno.test("Produce returns UNKNOWN_TOPIC_OR_PARTITION if the topic is deleted while its log opens", async () => {
  const disk = new HookedDisk();
  await withWireBroker(
    async (wire) => {
      await wire.createTopic("t");
      const opening = Promise.withResolvers<void>();
      const letGo = Promise.withResolvers<void>();
      disk.hook = (_, path) => {
        if (!path.endsWith(".log") || !path.includes("/t/0/")) return;
        opening.resolve();
        return letGo.promise;
      };
      const produced = wire.produce("t", batchOf(["a"]), { client: await wire.connect() });
      await opening.promise;
      const deleted = wire.deleteTopic("t");
      const client = await wire.connect();
      // An unknown leader epoch is refused without waiting for the log.
      const probe = () => wire.fetch("t", 0, { client, currentLeaderEpoch: 9 });
      const isGone = async () => (await probe()).errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
      await until(isGone, "the deletion to begin").finally(letGo.resolve);
      await deleted;
      assert.equal((await produced).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    },
    {},
    { disk },
  );
});
