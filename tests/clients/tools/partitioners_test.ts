/** Tombstones from `kaas produce` reach the keys that librdkafka has placed. */

import assert from "node:assert/strict";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { kcat } from "../../support/clients/kcat.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";

const KEYS = Array.from({ length: 100 }, (_, at) => `${"é".repeat(at % 5)}${at}`);

Deno.test("kaas produce follows librdkafka's default, and its partitioners for Java and Sarama", {
  ignore: clientCommand("kcat") === null,
}, async () => {
  await using wire = await WireBroker.start();
  const bootstrap = `127.0.0.1:${wire.port}`;
  const lines = (value: string) => new TextEncoder().encode(KEYS.map((key) => `${key}:${value}\n`).join(""));
  for (const name of ["consistent_random", "murmur2_random", "fnv1a_random"]) {
    await wire.createTopic(name, {}, 7);
    await kcat(bootstrap, ["-P", "-t", name, "-K:", "-X", `partitioner=${name}`], lines("v"));
    await startCommand(bootstrap, `produce ${name} -f %k:%v -Z`, [lines("")]).output();
    const places = (await startCommand(bootstrap, `consume ${name} -f %k@%p\\n`).output()).trim().split("\n");
    assert.deepEqual([places.length, new Set(places).size], [2 * KEYS.length, KEYS.length], name);
  }
});
