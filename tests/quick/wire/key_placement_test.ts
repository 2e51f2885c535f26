/** `kaas produce` sends a key to the partition that has it. */

import assert from "node:assert/strict";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { startCommand } from "../../support/clients/record_commands.ts";

const KEYS = Array.from({ length: 60 }, (_, at) => `c${at}`);
const VALUES = KEYS.map((key) => `${key}:v\n`).join("");
const TOMBSTONES = KEYS.map((key) => `${key}:\n`).join("");

function commandsOf(wire: WireBroker) {
  const kaas = (command: string, input = "") => startCommand(`127.0.0.1:${wire.port}`, command, [input]);
  const placesIn = async (topic: string) =>
    new Set((await kaas(`consume ${topic} -f %k@%p,`).output()).split(",").slice(0, -1));
  return { kaas, placesIn };
}

Deno.test("Keys and tombstones follow the partitioner that the topic's records show", async () => {
  await using wire = await WireBroker.start();
  const { kaas, placesIn } = commandsOf(wire);
  for (const client of ["java", "librdkafka", "sarama"]) {
    for (const topic of [client, `${client}-half`]) await wire.createTopic(topic, {}, 6);
    await kaas(`produce ${client} -f %k:%v --partitioner ${client}`, VALUES).output();
    const places = await placesIn(client);
    await kaas(`produce ${client} -f %k:%v -Z`, TOMBSTONES).output();
    assert.deepEqual(await placesIn(client), places, client);
    await kaas(`produce ${client}-half -f %k:%v --partitioner ${client}`, VALUES.slice(0, 50)).output();
    await kaas(`produce ${client}-half -f %k:%v`, VALUES).output();
    assert.deepEqual(await placesIn(`${client}-half`), places, client);
  }
  await kaas("produce java --json --partitioner sarama", await kaas("consume java --json").output()).output();
  assert.deepEqual(await placesIn("java"), (await placesIn("java-half")).union(await placesIn("sarama")));
});

Deno.test("A tombstone is refused where keys may be elsewhere, and the advice reaches them", async () => {
  await using wire = await WireBroker.start();
  const { kaas, placesIn } = commandsOf(wire);
  for (const [topic, count] of [["grown", 3], ["custom", 4], ["four", 4]]) await wire.createTopic(topic, {}, count);
  for (const topic of ["grown", "four"]) {
    await kaas(`produce ${topic} -f %k:%v --partitioner librdkafka`, VALUES).output();
  }
  const before = await placesIn("grown");
  await kaas("topics alter grown --partitions 4").ended;
  await kaas("produce custom -f %k:%v -p 2", VALUES).output();
  for (const [topic, cause] of [["grown", /when it had 3 partitions/], ["custom", /no single partitioner/]]) {
    const { code, err } = await kaas(`produce ${topic} -f %k:%v -Z`, TOMBSTONES).ended;
    assert.match(err, cause);
    assert.equal(code, 1);
  }
  const lines = await kaas("consume grown --json").output();
  await kaas("produce grown --json", lines.replaceAll('"value":"v"', '"value":null')).output();
  assert.deepEqual(await placesIn("grown"), before);
  await kaas("produce grown -f %k:%v", VALUES).output();
  assert.deepEqual(await placesIn("grown"), before.union(await placesIn("four")));
});

Deno.test("A file is refused as a whole if the topic lacks a partition that a line would keep", async () => {
  await using wire = await WireBroker.start();
  const { kaas } = commandsOf(wire);
  await wire.createTopic("t", {}, 2);
  const file = `${wire.folder}/lines`;
  await Deno.writeTextFile(
    file,
    [0, 2].map((partition) => `{"topic":"t","partition":${partition},"value":"v"}\n`).join(""),
  );
  assert.match((await kaas(`produce t --json ${file}`).ended).err, /has no partition 2.*--partitioner \(0 records/);
});

Deno.test("A compacted topic's refusal of a record without a key names the cause", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", { "cleanup.policy": "compact" });
  assert.match((await commandsOf(wire).kaas("produce t", "v").ended).err, /cannot accept message without key/);
});
