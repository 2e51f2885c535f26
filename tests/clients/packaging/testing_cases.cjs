// What kaas/testing promises beyond its examples. Run by node:test, in a project that has the package installed.

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const { once } = require("node:events");
const { existsSync } = require("node:fs");
const { connect } = require("node:net");
const process = require("node:process");
const { test } = require("node:test");
const { setTimeout: pause } = require("node:timers/promises");
const { startKaas } = require("kaas/testing");
const { Kafka } = require("kafkajs");

const messages = [{ value: "a" }];
const dial = (address) => connect(Number(address.split(":")[1]), "127.0.0.1");

async function client(t, kaas, kind, options) {
  const made = new Kafka({ brokers: kaas.brokers, logLevel: 0 })[kind](options);
  await made.connect();
  t.after(() => made.disconnect());
  return made;
}

test("clusters run side by side, and leave nothing behind", async (t) => {
  const abort = new AbortController();
  const [a, b] = await Promise.all([startKaas({ topics: ["a"] }), startKaas({ signal: abort.signal })]);
  await b.createTopic("b");
  for (const [kaas, own] of [[a, "a"], [b, "b"]]) {
    assert.deepEqual((await (await client(t, kaas, "admin")).listTopics()).sort(), ["__consumer_offsets", own]);
  }
  await assert.rejects(a.movePartition("a"), /brokers: 2/);
  await assert.rejects(a.createTopic("a"), /exists/);
  await assert.rejects(a.refuseWrites({ error: "NO" }), /not the name of a Kafka error/);
  await assert.rejects(a.refuseWrites("a"), /expected { topic, error }/);
  await assert.rejects(a.createTopic({ name: "c", numPartitions: 3 }), /unknown option numPartitions/);
  await assert.rejects(a.advanceClock(-1), /at least 0/);
  abort.abort();
  await assert.rejects(b.acceptWrites(), /stopped/);
  for (const kaas of [a, b]) {
    await kaas.stop();
    assert.ok(!existsSync(kaas.dataFolder));
  }
});

test("a fault that never fired makes clear, reset and stop reject once, after their work", async () => {
  const kaas = await startKaas({ topics: ["a"] });
  for (const end of [kaas.checkFaults, kaas.clear, kaas.reset, kaas.stop]) {
    await kaas.addFault({ api: "Produce", topic: "a", partition: 0, clientId: "app", nth: 2, loseResponse: true });
    await assert.rejects(end(), /never fired/);
    await end();
  }
  assert.ok(!existsSync(kaas.dataFolder));
});

test("records come back as they were produced, and a wait blocks no other call", async (t) => {
  const kaas = await startKaas({ topics: [{ name: "a", partitions: 2 }] });
  t.after(kaas.stop);
  await assert.rejects(kaas.records("a", { count: 1, timeoutMs: 1 }), /kaas: /);
  const waiting = kaas.records("a", { count: 2 });
  const common = { key: "k", partition: 1, timestamp: Date.now(), headers: { trace: "7" } };
  await kaas.produce("a", [{ ...common, value: { n: 1 } }, { key: Buffer.from([0, 255]), value: null, partition: 0 }]);
  const [first, second] = await waiting;
  assert.deepEqual([first.keyBytes, first.value, first.valueBytes], [Buffer.from([0, 255]), null, null]);
  const value = '{"n":1}';
  assert.deepEqual(second, { ...common, offset: 0, value, keyBytes: Buffer.from("k"), valueBytes: Buffer.from(value) });
});

test("a consumer on latest lives through clear and reset", { timeout: 180_000 }, async (t) => {
  const kaas = await startKaas({ topics: ["a"] });
  const consumer = await client(t, kaas, "consumer", { groupId: "g" });
  t.after(kaas.stop);
  const read = [];
  await consumer.subscribe({ topic: "a" });
  await consumer.run({ eachMessage: ({ message }) => void read.push(`${message.value}`) });
  const [{ group, clientId, partitions }] = await kaas.waitForAssignment({ topic: "a" });
  assert.deepEqual([group, clientId, partitions], ["g", "kafkajs", [{ topic: "a", partition: 0 }]]);
  for (const [round, between] of [kaas.clear, kaas.reset, kaas.reset, kaas.clear, kaas.checkFaults].entries()) {
    assert.deepEqual(await kaas.records("a"), []);
    await kaas.produce("a", [{ value: `${round}` }]);
    await kaas.waitUntilIdle();
    assert.deepEqual(new Set(read.splice(0)), new Set([`${round}`]));
    await between();
  }
});

test("a cluster has a schema registry", async (t) => {
  const kaas = await startKaas({ brokers: 2 });
  t.after(() => kaas.stop());
  const schemas = { AVRO: '"int"', JSON: "{}", PROTOBUF: "message A {}" };
  for (const [at, [schemaType, schema]] of Object.entries(schemas).entries()) {
    const request = {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ schemaType, schema }),
    };
    const response = await fetch(`${kaas.registryUrl}/subjects/${schemaType}/versions`, request);
    assert.equal((await response.json()).id, at + 1);
  }
});

test("a misspelled setting is reported", async () => {
  await assert.rejects(startKaas({ settings: { "num.partition": 2 } }), /num\.partitions/);
});

test("brokers end with a test that forgets them or is killed", async () => {
  for (const end of ["", "process.kill(process.pid, 9)"]) {
    const script = `require("kaas/testing").startKaas().then((k) => { fs.writeSync(1, k.dataFolder); ${end} })`;
    const folder = String(spawnSync(process.execPath, ["-e", script]).stdout);
    assert.match(folder, /kaas-/);
    while (existsSync(folder)) await pause(20);
  }
});

test("faults and the clock", async (t) => {
  const config = { "message.timestamp.type": "LogAppendTime" };
  const settings = { "default.replication.factor": 3 };
  const kaas = await startKaas({
    settings,
    brokers: 3,
    topics: [{ name: "a", config }, { name: "b", partitions: 2 }, "c"],
  });
  const admin = await client(t, kaas, "admin");
  const endOf = async (topic) => (await admin.fetchTopicOffsets(topic))[0].high;

  for (const topic of ["a", "c"]) assert.equal(await kaas.movePartition(topic, 0, 2), 2);
  const leadersOf = async (topic) =>
    (await admin.fetchTopicMetadata({ topics: [topic] })).topics[0].partitions.map(({ leader }) => leader);
  assert.deepEqual([await leadersOf("a"), await leadersOf("c")], [[2], [2]]);
  assert.equal((await leadersOf("b")).length, 2);

  // One request with a refused topic and another one.
  const producer = await client(t, kaas, "producer");
  await kaas.refuseWrites({ topic: "c", error: "MESSAGE_TOO_LARGE" });
  const topicMessages = [{ topic: "a", messages }, { topic: "c", messages }];
  await assert.rejects(producer.sendBatch({ topicMessages }), { type: "MESSAGE_TOO_LARGE" });
  assert.deepEqual([await endOf("a"), await endOf("c")], ["1", "0"]);
  await kaas.acceptWrites();

  const transactional = await client(t, kaas, "producer", { transactionalId: "t", transactionTimeout: 600_000 });
  const transaction = await transactional.transaction();
  await transaction.send({ topic: "c", messages });
  const beforeMs = Date.now();
  await kaas.advanceClock(3600_000);
  await assert.rejects(transaction.commit(), { type: "INVALID_PRODUCER_EPOCH" });
  const [{ logAppendTime }] = await producer.send({ topic: "a", messages });
  assert.ok(logAppendTime >= beforeMs + 3600_000);

  const socket = dial(kaas.brokers[1]);
  socket.write(Uint8Array.of(0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255)); // ApiVersions
  await once(socket, "data");
  await Promise.all([once(socket, "close"), kaas.dropConnections()]);
  assert.match(kaas.logs(), /nodeId=2/);
  assert.doesNotMatch(kaas.logs(), /ERROR/);
  t.after(kaas.stop);
});
