/** What a test starts with, what a reset returns to, and what stays when the test is over. */

import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { WireClient } from "../../support/brokers/wire_broker.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { isFullSize, sized } from "../../support/full_size.ts";
import { startBroker, until } from "../../support/processes/broker_process.ts";
import { spawnTestBroker, startTestBroker } from "../../support/processes/test_broker.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const ORDER = JSON.stringify({ type: "record", name: "Order", fields: [{ name: "cents", type: "int" }] });

function fixtures(files) {
  const folder = temporaryFolder();
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(`${folder.path}/${name}`), { recursive: true });
    writeFileSync(`${folder.path}/${name}`, text);
  }
  return folder;
}

Deno.test("A reset returns to the fixtures, at the same addresses", async () => {
  using folder = fixtures({
    "topics.json": '["empty", {"name": "prices", "partitions": 2, "config": {"cleanup.policy": "compact"}}]',
    "orders.jsonl": '{"key":"a","value":{"cents":5},"partition":2,"timestamp":1000}\r\n\r\n{"value":{"cents":6}}\r\n',
    "schemas/orders-value.avsc": ORDER,
    "schemas/bills-value.proto": 'syntax = "proto3";\nimport "money.proto";\nmessage Bill { Money sum = 1; }',
    "schemas/money.proto": 'syntax = "proto3";\nmessage Money { int32 cents = 1; }',
    "README.md": "notes",
  });
  await using kaas = await startTestBroker({ fixtures: folder.path, topics: ["more"] });
  const state = async () => ({
    topics: JSON.parse(await kaas.admin("topics list --json")).map(({ topic, partitions }) => `${topic} ${partitions}`),
    orders: (await kaas.kaas("consume orders -f %p:%o:%v\\n --decode")).split("\n").sort(),
    lists: await Array.fromAsync(["groups list", "transactions list", "schemas list", "topics deleted"], kaas.admin),
    settings: await kaas.admin("configs describe --all-brokers"),
    subjects: await (await fetch(`${kaas.registryUrl}/subjects`)).json(),
  });
  const first = await state();
  assert.deepEqual(first.topics, ["empty 1", "more 1", "orders 3", "prices 2"]);
  assert.deepEqual(first.orders, ["", '0:0:{"cents":6}', '2:0:{"cents":5}']);
  assert.deepEqual(first.subjects, ["bills-value", "money", "orders-value"]);
  const producerId = async () => JSON.parse(await kaas.admin("transactions list --json"))[0].producerId;
  const epoch = async () => JSON.parse(await kaas.admin("topics describe more --json"))[0].partitions[0].leaderEpoch;
  const use = async () => {
    using client = await RawClient.connect(kaas.port);
    const producer = await transactionalAt(new WireClient(client), "payer");
    await succeeds(() => producer.produce("more", 0, ["open"]));
    return [await producerId(), await epoch()];
  };
  const before = await use();
  await kaas.kaas("produce orders", "x\n");
  await kaas.kaas("schemas register other - --type avro", '"int"');
  await kaas.admin("groups reset-offsets g --topic orders --to-earliest --execute");
  await kaas.admin("topics delete empty --yes");
  await kaas.admin("configs alter --all-brokers --set log.retention.ms=-1");
  await kaas.call("advanceClock", { ms: 1e10 });
  assert.match(await kaas.kaas("consume orders:2 -f %T"), /^1000/, "old fixtures do not expire");
  await kaas.call("addFault", { loseResponse: true });
  await assert.rejects(kaas.call("reset"), /never fired/);
  assert.deepEqual(await state(), first);
  const after = await use();
  assert.ok(after[0] !== before[0] && after[1] > before[1], "a client that lives on is not confused");
  await kaas.call("createTopic", { name: "now", config: { "message.timestamp.type": "LogAppendTime" } });
  await kaas.kaas("produce now", "x\n");
  assert.ok(Number(await kaas.kaas("consume now -f %T")) <= Date.now());
});

Deno.test("A client that lives on sees nothing of a cluster that is not ready yet", async () => {
  using folder = fixtures({ "orders.jsonl": '{"value":"a","partition":2}' });
  await using kaas = await startTestBroker({ brokers: 2, fixtures: folder.path });
  const seen = new Set();
  let isResetting = true;
  const asking = (async () => {
    while (isResetting) {
      using client = await LooseClient.connect(kaas.port).catch(() => null);
      const request = { topics: [{ name: "orders" }], allowAutoTopicCreation: true };
      const reply = await client?.call("Metadata", request, 12).catch(() => null);
      if (reply) seen.add(`${reply.brokers.length} brokers, ${reply.topics[0].partitions.length} partitions`);
    }
  })();
  try {
    for (let round = 0; round < 5; round++) await kaas.call("reset");
    await until(() => seen.size > 0, "an answer");
  } finally {
    isResetting = false;
    await asking;
  }
  assert.deepEqual([...seen], ["2 brokers, 3 partitions"]);
});

Deno.test("A member that has outlived its group is told to join again", async () => {
  await using kaas = await startTestBroker();
  using client = await LooseClient.connect(kaas.port);
  const unchanged = { instanceId: null, rackId: null, rebalanceTimeoutMs: -1, subscribedTopicNames: null };
  const fields = { groupId: "g", memberId: "m", memberEpoch: 3, ...unchanged };
  const APIS = {
    ConsumerGroupHeartbeat: { subscribedTopicRegex: null, serverAssignor: null, topicPartitions: null },
    ShareGroupHeartbeat: {},
    StreamsGroupHeartbeat: { topology: null, activeTasks: null, standbyTasks: null, warmupTasks: null },
  };
  for (const [api, more] of Object.entries(APIS)) {
    const beat = async () => (await client.call(api, { ...fields, ...more })).errorCode;
    await until(async () => await beat() !== ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, "the coordinator");
    assert.equal(await beat(), ErrorCode.UNKNOWN_MEMBER_ID, api);
    await kaas.call("addFault", { api, error: "GROUP_ID_NOT_FOUND" });
    assert.equal(await beat(), ErrorCode.GROUP_ID_NOT_FOUND, api);
  }
});

Deno.test("A fixture's older schema can have any other name", async () => {
  await using source = await startTestBroker();
  const newer = ORDER.replace("}]", '},{"name":"note","type":"string","default":""}]');
  for (const schema of [ORDER, newer]) {
    await source.kaas("schemas register orders-value - --type avro", schema);
    await source.kaas("produce orders --schema orders-value", '{"cents":5}\n');
  }
  using folder = fixtures({
    "orders.jsonl": await source.kaas("consume orders --json"),
    "schemas/orders-value.avsc": await source.kaas("schemas show orders-value"),
    "schemas/orders-v1.avsc": await source.kaas("schemas show --id 1"),
  });
  await using kaas = await startTestBroker({ fixtures: folder.path });
  assert.equal(await kaas.kaas("consume orders"), await source.kaas("consume orders"));
});

Deno.test("What kaas consume --json has printed elsewhere is a fixture, although its schema gets another ID", async () => {
  await using source = await startTestBroker();
  await source.kaas("schemas register first - --type avro", '"int"');
  await source.kaas("schemas register orders-value - --type avro", ORDER);
  await source.kaas("produce orders --schema orders-value -k k -H h=1", '{"cents":5}\n');
  for (const flags of ["--json", "--json --decode"]) {
    const lines = await source.kaas(`consume orders ${flags}`);
    using folder = fixtures({ "orders.jsonl": lines, "schemas/orders-value.avsc": ORDER });
    await using kaas = await startTestBroker({ fixtures: folder.path });
    const read = "consume orders --decode -f %k,%v,%h,%T";
    assert.equal(await kaas.kaas(read), await source.kaas(read));
  }
});

Deno.test("A wrong option, fixture or call gets an error that names it", async () => {
  await using kaas = spawnTestBroker();
  const refuses = (method, params, message) => assert.rejects(kaas.call(method, params), message);
  assert.match((await kaas.send("{")).error, /JSON/);
  assert.deepEqual(await kaas.send('{"id":"x","method":"reset"}', "x"), {
    id: "x",
    error: "the first call must be start",
  });
  await refuses("begin", {}, /unknown method begin, expected one of start/);
  await refuses("start", { broker: 2 }, /unknown option broker, expected { brokers/);
  await refuses("start", { brokers: 0 }, /brokers: must be a positive integer/);
  await refuses("start", { topics: [{ name: "a", partition: 2 }] }, /topics\[0\]: unknown option partition/);
  await refuses("start", { topics: ["a b"] }, /topic a b/);
  await refuses("start", { settings: { "num.partition": 2 } }, /num\.partitions/);
  await refuses("start", { fixtures: "no/such" }, /no\/such/);
  for (
    const [files, message] of [
      [{ "a.csv": "" }, /a\.csv: expected topics.json/],
      [{ "topics.json": "[" }, /topics\.json: /],
      [{ "a.jsonl": '{"value":"1"}\n{"vaule":"2"}' }, /a\.jsonl, line 2: unknown field "vaule"/],
      [{ "a.jsonl": '{"value":"1","partition":1}', "topics.json": '[{"name":"a","partitions":1}]' }, /partition 1/],
      [{ "a.jsonl": '{"value":{"cent":1}}', "schemas/a-value.avsc": ORDER }, /a\.jsonl, line 1: .*does not match/],
      [
        { "a.jsonl": '{"value":"1","valueSchema":{"id":7,"digest":"0"}}' },
        /schema 7, which is not in the folder.*kaas schemas show --id 7.*any other name/,
      ],
      [{ "schemas/a-value.avsc": "{}" }, /a-value\.avsc: /],
    ]
  ) {
    using folder = fixtures(files);
    await refuses("start", { fixtures: folder.path }, message);
  }
  await kaas.call("start", { topics: ["t"] });
  await refuses("start", {}, /started already/);
  await refuses("addFault", { api: "produce", error: "NOT_CONTROLLER" }, /unknown api produce, .*Produce/);
  await refuses("addFault", { api: "Produce", error: "OOPS" }, /OOPS, which is not the name of a Kafka error/);
  await refuses("addFault", { api: "Produce" }, /give error, delayMs, loseResponse or evict/);
  for (const api of ["EndTxn", "JoinGroup", "ElectLeaders"]) {
    await refuses("addFault", { api, topic: "t", delayMs: 1 }, new RegExp(`never match, since ${api} .* topic`));
  }
  await refuses("addFault", { topic: "t*", delayMs: 1 }, /never match, since "t\*" is not .* topic/);
  await refuses("addFault", { broker: 1, delayMs: 1 }, /there is no broker 1/);
  await refuses("leaderOf", { topic: "t", partition: 1 }, /no partition t\/1/);
  await refuses("startBroker", {}, /broker 0 is running/);
  await kaas.call("crashBroker");
  await refuses("stopBroker", {}, /broker 0 is not running/);
  await refuses("createTopic", "u", /no broker is running/);
});

Deno.test("A kept folder outlives the test, and an ordinary broker serves all of it", async () => {
  let kept;
  {
    await using kaas = await startTestBroker({ brokers: 2, topics: [{ name: "t", partitions: 2 }] });
    for (const partition of [0, 1]) await kaas.kaas(`produce t -p ${partition}`, "x\n");
    await kaas.call("advanceClock", { ms: 3_600_000 });
    await kaas.call("crashBroker", { broker: 1 });
    kept = await kaas.call("keep");
    await kaas.call("reset");
  }
  using _ = { [Symbol.dispose]: () => rmSync(kept.dataFolder, { recursive: true }) };
  assert.match(kept.command, new RegExp(`kaas broker --data ${kept.dataFolder} `));
  const broker = await startBroker({ dataFolder: kept.dataFolder });
  const records = await startCommand(broker.bootstrap, "consume t").output().finally(broker.stop);
  assert.equal(records, "x\nx\n");
});

Deno.test("The process ends with a parent that is killed, even if another process holds its input open", async () => {
  const script = `(echo '{"method":"start"}'; exec sleep 600) | "$@" & echo $!; wait`;
  const args = ["-c", script, "sh", Deno.execPath(), ...denoArguments("test-broker")];
  const parent = new Deno.Command("setsid", { args: ["sh", ...args], stdout: "piped" }).spawn();
  using _ = { [Symbol.dispose]: () => Deno.kill(-parent.pid, "SIGKILL") };
  let output = "";
  const ended = parent.stdout.pipeThrough(new TextDecoderStream())
    .pipeTo(new WritableStream({ write: (text) => void (output += text) }));
  await until(() => output.includes("dataFolder"), "the start");
  const { dataFolder } = JSON.parse(output.split("\n")[1]).result;
  parent.kill("SIGKILL");
  await Promise.all([ended, parent.status]);
  assert.equal(existsSync(dataFolder), false);
});

Deno.test(sized("Resets leave memory, descriptors and the folder as they were"), async () => {
  await using kaas = await startTestBroker({ topics: ["a", "b", "c"] });
  const usageAfter = async (resets) => {
    for (let round = 0; round < resets; round++) {
      await kaas.kaas("produce a", "x\n");
      await kaas.admin("groups reset-offsets g --topic a --to-latest --execute");
      await kaas.call("reset");
    }
    const status = await new Deno.Command("sh", {
      args: ["-c", `ls /proc/${kaas.pid}/fd | wc -l; ps -o rss= -p ${kaas.pid}`],
    })
      .output();
    const [descriptors, kibibytes] = new TextDecoder().decode(status.stdout).trim().split(/\s+/).map(Number);
    return { descriptors, kibibytes, files: readdirSync(kaas.dataFolder, { recursive: true }).length };
  };
  const before = await usageAfter(isFullSize ? 200 : 20);
  const after = await usageAfter(isFullSize ? 1000 : 40);
  assert.ok(after.descriptors < before.descriptors + 20 && after.files < before.files + 20);
  if (isFullSize) assert.ok(after.kibibytes < 1.5 * before.kibibytes);
});

Deno.test(sized("Many test brokers work at once"), async () => {
  await Promise.all(Array.from({ length: isFullSize ? 16 : 3 }, async (_, number) => {
    await using kaas = await startTestBroker({ brokers: 2, topics: ["t"] });
    await kaas.call("reset");
    await kaas.kaas("produce t", `${number}\n`);
    await kaas.call("crashBroker", { broker: await kaas.call("leaderOf", { topic: "t" }) });
    assert.equal(await kaas.kaas("consume t"), `${number}\n`);
  }));
});
