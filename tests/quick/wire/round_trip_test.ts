/** Records of every kind are exported and loaded again, in each way that the manual shows. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { messages } from "../../../lib/admin/console/server/operations/messages.ts";
import { RegistryClient } from "../../../lib/admin/schemas/client.ts";
import { systemRandom } from "../../../lib/base/clock.ts";
import { RecordReader } from "../../../lib/network/client/record_reader.ts";
import { RecordWriter } from "../../../lib/network/client/record_writer.ts";
import { schemaIdBytes } from "../../../lib/registry/schema_ids.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { clientAt } from "../../support/clients/cluster_content.ts";
import { loadJsonLines } from "../../support/clients/load_lines.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { record } from "../../support/schemas/rest.ts";
import { forEachSeed } from "../../support/seeds.ts";
import { SeededRandom } from "../../support/simulation/seeded_random.ts";

const PARTITIONS = 3;
const PROTO = 'syntax = "proto3"; message Paid { int64 cents = 1; } message Refunded { int64 cents = 1; }';

async function open() {
  const wire = await WireBroker.start();
  const client = clientAt(wire.port);
  return {
    wire,
    client,
    kaas: (command: string, input = "") => startCommand(`127.0.0.1:${wire.port}`, command, [input]),
    async register(subject: string, schema: unknown, schemaType = "AVRO") {
      const input = { schemaType, schema: schemaType === "PROTOBUF" ? schema : JSON.stringify(schema) };
      const path = `/subjects/${subject}/versions`;
      return schemaIdBytes((await RegistryClient.of(client).call("POST", path, input)).id);
    },
    write: (topic: string, records) => new RecordWriter(client.leaders(), systemRandom, topic).write(records),
    /** Returns the records of each partition, in hex. */
    async read(topic: string) {
      const leaders = client.leaders();
      const reader = new RecordReader(leaders, "read_committed");
      await reader.assign(await leaders.partitionsOf(topic), "start", "end");
      const all = reader.ranges.map(() => []);
      while (!reader.isDone) {
        for (const { partition, timestamp, key, value, headers } of await reader.poll()) {
          all[partition].push([
            timestamp,
            key?.toHex(),
            value?.toHex(),
            headers.map((one) => [one.key, one.value?.toHex()]),
          ]);
        }
      }
      return all;
    },
    async [Symbol.asyncDispose]() {
      client.close();
      await wire[Symbol.asyncDispose]();
    },
  };
}

/** @param isRespelled whether to include data that its JSON does not spell exactly */
function randomRecords(random: SeededRandom, ids: Record<string, Uint8Array>, isRespelled: boolean) {
  const below = (count: number) => Math.floor(random.next() * count);
  const pick = (choices) => choices[below(choices.length)];
  const binary = () => Uint8Array.from({ length: below(24) }, () => 2 + below(254));
  const texts = [
    "",
    'é😀\n"\\\0',
    "\ufeff{}",
    '{"base64":"YQ=="}',
    '{"n": 9007199254740993, "m":1.50}',
    "[1e400]",
    "null",
  ];
  const plain = () => pick([() => null, binary, () => pick(texts)])();
  const encoded = () =>
    pick([
      [ids.avro, [2 * below(64), 2, 97]],
      [ids.text, [4, 104, 105]],
      [ids.proto, [0, 8, 1 + below(99)]],
      [ids.proto, [2, 2, 8, 1 + below(99)]],
      [ids.json, Buffer.from(`{"a":${below(99)}}`)],
      ...isRespelled ? [[ids.json, Buffer.from('{"a": 1}')], [ids.proto, [0, 8, 0]], [[], Buffer.from("{\n}\n")]] : [],
    ]).map((part) => Buffer.from(part));
  return Array.from({ length: 30 }, () => {
    const headers = Array.from({ length: below(3) }, () => ({ key: pick(["a", "", "é"]), value: plain() }));
    const [key, value] = ["key", "value"].map((part) => {
      if (below(2) === 0) return plain();
      const [id, data] = encoded();
      if (id.length === 0 || id.equals(ids.proto) || below(4) > 0) return Buffer.concat([id, data]);
      headers.push({ key: `__${part}_schema_id`, value: id });
      return data;
    });
    return { partition: below(PARTITIONS), timestamp: Date.now() - below(1e6), key, value, headers };
  });
}

async function download(client, topic: string): Promise<string> {
  const search = { topic, partition: null, from: "oldest", at: 0, filterIn: "anywhere", filter: "", limit: 5000 };
  let text = "";
  let rest;
  while (rest?.length !== 0) {
    const step = await messages.search.run({ ...search, rest, isDownload: true }, client, {
      home: { registryUrl: null },
    });
    text += step.messages.map(({ line }) => line).join("");
    rest = step.rest;
  }
  return text;
}

Deno.test("An export that is loaded again has the same bytes and partitions, or is refused with the cause", async () => {
  await using cluster = await open();
  const { wire, client, kaas, register, write, read } = cluster;
  const ids = {
    avro: await register("order", record("Order", { id: "long", note: "string" })),
    text: await register("text", "string"),
    proto: await register("event", PROTO, "PROTOBUF"),
    json: await register("any", {}, "JSON"),
  };
  await forEachSeed(4, async (seed) => {
    const topic = `t${seed}`;
    const isRespelled = seed % 2 === 1;
    await wire.createTopic(topic, {}, PARTITIONS);
    await write(topic, randomRecords(new SeededRandom(seed), ids, isRespelled));
    const original = await read(topic);
    const exact = await kaas(`consume ${topic} --json`).output();
    assert.deepEqual((await download(client, topic)).split("\n").sort(), exact.split("\n").sort());
    for (const [at, flags] of ["--json", "--nested", "--json --decode", "--nested --decode"].entries()) {
      const lines = await kaas(`consume ${topic} ${flags}`).output();
      const copy = `${topic}-copy${at}`;
      await wire.createTopic(copy, {}, PARTITIONS);
      const { code, err } = await kaas(`produce ${copy} --json --keep-partitions`, lines).ended;
      if (code === 0) assert.deepEqual(await read(copy), original, flags);
      else assert.ok(isRespelled && at > 0 && /line \d+: the export has changed the spelling/.test(err), err);
    }
    await kaas(`produce ${topic} --json`, exact).output();
    await loadJsonLines(client, topic, exact.split("\n"));
    assert.deepEqual(await read(topic), original.map((records) => [...records, ...records, ...records]));
  });
});

Deno.test("A schema ID that means something else at the target is refused, and the advice gives the right data", async () => {
  await using production = await open();
  await using staging = await open();
  const payment = record("Payment", { customer: "string", cents: "long" });
  await production.register("payments-value", payment);
  await production.kaas("produce payments --schema payments-value", '{"customer":"c42","cents":1999}').output();
  const refusal = async (flags: string, more = "") => {
    const lines = await production.kaas(`consume payments ${flags}`).output();
    const { code, err } = await staging.kaas(`produce payments --json${more}`, lines).ended;
    assert.equal(code, 1);
    return err;
  };
  assert.match(await refusal("--json"), /line 1: the value has schema 1, which does not exist in this cluster/);
  await staging.register("clicks-value", record("Click", { page: "string", millis: "long" }));
  for (const flags of ["--json", "--json --decode"]) assert.match(await refusal(flags), /is another schema/);
  assert.match(await refusal("--json", " --schema clicks-value"), /already encoded/);
  await staging.register("payments-value", payment);
  const decoded = await production.kaas("consume payments --json --decode").output();
  await staging.kaas("produce payments --json --schema payments-value", decoded).output();
  assert.equal(await staging.kaas("consume payments").output(), '{"customer":"c42","cents":1999}\n');
});

Deno.test("Long keys that look like a schema's ID stay bytes, unless the topic has a subject for keys", async () => {
  await using cluster = await open();
  const { wire, kaas, register, write } = cluster;
  const id = await register("t-value", record("Three", { a: "long", b: "long", c: "long" }));
  await wire.createTopic("t");
  // The first key would decode with the schema of the values.
  const keys = [20_000_000n, 1_769_860_800_000n].map((key) => Uint8Array.fromHex(key.toString(16).padStart(16, "0")));
  await write("t", keys.map((key) => ({ key, value: Buffer.concat([id, Uint8Array.of(2, 4, 6)]) })));
  assert.equal(await kaas("consume t -f %K%v").output(), '8{"a":1,"b":2,"c":3}'.repeat(2));
  for (const flags of ["--json", "--nested --decode"]) {
    assert.doesNotMatch(await kaas(`consume t ${flags}`).output(), /keySchema/);
  }
  await register("t-key", "string");
  assert.match((await kaas("consume t --decode").ended).err, /cannot decode the key with schema/);
});

Deno.test("Avro's own JSON is read with --avro-json, and refused without where it shows", async () => {
  await using cluster = await open();
  const { kaas, register } = cluster;
  const amount = ["null", { type: "bytes", logicalType: "decimal", precision: 9, scale: 2 }];
  await register("bill", record("Bill", { amount, digest: "bytes" }));
  const line = '{"amount":{"bytes":"09"},"digest":"7546"}';
  assert.match((await kaas("produce t --schema bill", line).ended).err, /"09" is ambiguous.*--avro-json/);
  await kaas("produce t --schema bill --avro-json", line).output();
  assert.equal(await kaas("consume t").output(), `{"amount":"123.45","digest":"${btoa("7546")}"}\n`);
  const wide = '{"amount":null,"digest":"€"}';
  assert.match((await kaas("produce t --schema bill --avro-json", wide).ended).err, /digest: "€" is not bytes/);
});

Deno.test("produce drops no field, and takes the key and the time of a plain export from its fields", async () => {
  await using cluster = await open();
  const { kaas } = cluster;
  const line = '{"sensor":{"id":9007199254740993},"unit":"C","timestamp":"2026-01-31T12:00:00Z","value":"21.0"}';
  const refusals = [
    ["--json", line, /unknown field "sensor".*--key-field/],
    ["--json", '{"value":"v","headers":[{"key":"a","value":"b","note":1}]}', /"headers" must be/],
    ["--json", '{"value":"\\ud800"}', /half of a surrogate pair/],
    ["--json --keep-partitions", '{"value":"v"}', /no "partition" to keep/],
    ["--key-field Unit", line, /line 1: there is no field "Unit"/],
    ["--time-field at", '{"at":1769860800}', /does not look like ms/],
    ["--time-field at", '{"at":"2026-01-31 12:00"}', /a time with a zone/],
  ];
  for (const [flags, input, message] of refusals) {
    assert.match((await kaas(`produce t ${flags}`, input).ended).err, message);
  }
  await kaas("produce t --yes --key-field sensor.id --time-field timestamp", line).output();
  await kaas("produce t --yes --key-field unit --time-field at", '{"unit":"F","at":1769860800001}').output();
  assert.equal(
    await kaas("consume t -f %k,%T,%v;").output(),
    `9007199254740993,1769860800000,${line};F,1769860800001,{"unit":"F","at":1769860800001};`,
  );
});
