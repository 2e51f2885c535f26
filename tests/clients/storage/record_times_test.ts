/** Retention and lookup by time with real clients whose batches have a wrong maximum timestamp, or no timestamps. */

import assert from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { base64 } from "../../support/clients/client_records.ts";
import { clientCommand, type Part } from "../../support/clients/toolchain.ts";
import { until } from "../../support/processes/broker_process.ts";
import { ClientProcess, type Codec } from "../../support/processes/client_process.ts";

const DAY_MS = 86_400_000;

interface Case {
  readonly part: Part;
  readonly codecs: readonly Codec[];
  /** The age of each record in ms; null leaves its time to the client. */
  readonly ages: readonly (number | null)[];
  /** The first offset whose time is within the last day, or -1. The client's records start at 1. */
  readonly firstRecent: number;
}

const cases: readonly Case[] = [
  { part: "sarama-1.43.3", codecs: ["none", "snappy"], ages: [3 * DAY_MS, null, null], firstRecent: 2 },
  { part: "sarama-1.45.0", codecs: ["none", "zstd"], ages: [3 * DAY_MS, null, null], firstRecent: 2 },
  { part: "kafkajs", codecs: ["none", "gzip"], ages: [8 * DAY_MS, null], firstRecent: 2 },
  { part: "kafka-clients-0.9", codecs: ["none", "gzip"], ages: [null, null], firstRecent: -1 },
];

for (const { part, codecs, ages, firstRecent } of cases) {
  Deno.test(
    `${part}: lookups and retention use the records' own timestamps`,
    { ignore: clientCommand(part) === null },
    async (test) => {
      let aheadMs = 0;
      const clock = { ...systemClock, wallMs: () => Date.now() + aheadMs };
      await using wire = await WireBroker.start({ "log.retention.check.interval.ms": 20 }, { clock });
      const startOf = async (topic: string) => (await wire.listOffset(topic, -2)).offset;
      /** Sets the clock and waits for a complete retention pass. */
      const goToDay = async (day: number) => {
        aheadMs = day * DAY_MS;
        await wire.restart();
        for (const topic of codecs) await startOf(topic);
        for (let pass = 0; pass < 3; pass++) {
          const offset = await wire.append("expired", batchOf(["v"], { timestamp: 1 }));
          await until(async () => await startOf("expired") > offset, "a retention pass");
        }
      };
      await wire.createTopic("expired");

      const client = ClientProcess.start(part, `127.0.0.1:${wire.port}`)!;
      try {
        for (const topic of codecs) {
          await wire.createTopic(topic, { "retention.ms": `${7 * DAY_MS}`, "segment.ms": `${30 * DAY_MS}` });
          await wire.append(topic, batchOf(["of another client"], { timestamp: Date.now() - 6 * DAY_MS }));
          const records = ages.map((age) => ({
            key: null,
            value: base64("v"),
            timestamp: age === null ? undefined : Date.now() - age,
          }));
          await client.produce({ topic, records, compression: topic, lingerMs: 20 });
        }
      } finally {
        await client.close();
      }

      await test.step("lookup by time", async () => {
        for (const topic of codecs) {
          assert.equal((await wire.listOffset(topic, Date.now() - DAY_MS)).offset, firstRecent, topic);
        }
      });
      await test.step("newer records are kept when an older record before them expires", async () => {
        await goToDay(2);
        for (const topic of codecs) {
          assert.ok([0, 1].includes(await startOf(topic)), `${topic}: deleted early`);
        }
      });
      await test.step("all records are deleted once they have expired", async () => {
        await goToDay(8);
        for (const topic of codecs) assert.equal(await startOf(topic), 1 + ages.length, topic);
      });
    },
  );
}
