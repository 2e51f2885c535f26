/** Imports a folder that Apache Kafka has written, and compares what a client reads from the two brokers. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { findCoordinatorRequest, findCoordinatorResponse } from "../../../lib/protocol/messages/find_coordinator.ts";
import { offsetFetchRequest, offsetFetchResponse } from "../../../lib/protocol/messages/offset_fetch.ts";
import { WireClient } from "../../support/brokers/wire_broker.ts";
import { kcat } from "../../support/clients/kcat.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { commitOffset, succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { admin } from "../../support/processes/admin.ts";
import { type BrokerProcess, lacksKafka, startBroker, until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";

const settings = {
  "offsets.topic.num.partitions": "2",
  "transaction.state.log.num.partitions": "1",
  "log.cleaner.backoff.ms": "100",
  "log.cleaner.dedupe.buffer.size": "2000000",
  "metadata.log.max.record.bytes.between.snapshots": "2000",
};
const topics = ["plain", "compacted", "paid", "again", "empty"];

async function fill(kafka: BrokerProcess): Promise<void> {
  using client = await RawClient.connect(kafka.port);
  const wire = new WireClient(client);
  const create = async (name: string, configs = {}, partitions = 1) => {
    await wire.createTopic(name, configs, partitions);
    for (let partition = 0; partition < partitions; partition++) {
      await succeeds(async () => (await wire.fetch(name, 0, { partition, version: 13 })).errorCode);
    }
  };
  await create("plain", { "retention.ms": "-1", "message.timestamp.type": "LogAppendTime" }, 2);
  for (const compression of [0, 1, 2, 3, 4] as const) {
    const records = [{ value: `a${compression}`, headers: [{ key: "h", value: "v" }] }, { key: "k", value: "b" }];
    await wire.append("plain", { compression, records }, { partition: compression % 2 });
  }
  await wire.deleteRecords("plain", 3);
  await create("again", { "retention.bytes": "12345" });
  await wire.append("again", { records: [{ value: "deleted" }] });
  await wire.deleteTopic("again");
  for (const name of ["again", "empty", "paid"]) await create(name);
  await wire.append("again", { records: [{ value: "new" }] });

  await create("compacted", { "cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0" });
  const startMs = Date.now() - 600_000;
  for (const [at, key] of [..."abbcbbdbbz"].entries()) {
    await wire.append("compacted", { timestamp: startMs + at * 2000, records: [{ key, value: String(at) }] });
  }
  await until(async () => (await read(kafka, "compacted")).length === 5, "compaction", 90_000);

  for (const keyType of [0, 1]) {
    const request = { key: "x", keyType, coordinatorKeys: [] };
    await succeeds(async () =>
      (await client.call(findCoordinatorRequest, findCoordinatorResponse, 3, request)).errorCode
    );
  }
  const producer = await transactionalAt(wire, "x");
  for (const [at, outcome] of ["committed", "aborted", "open"].entries()) {
    await succeeds(() => producer.produce("paid", 0, [outcome]));
    await succeeds(() => producer.commitOffset("payer", "plain", 0, 4 + at));
    if (outcome !== "open") await succeeds(() => producer.end(outcome === "committed"));
  }
  await commitOffset(wire, "reader", "plain", 5);
}

/** Returns the committed records of a topic. */
async function read({ bootstrap }: BrokerProcess, topic: string): Promise<string[]> {
  const flags = ["-C", "-e", "-q", "-X", "fetch.wait.max.ms=10", "-X", "check.crcs=true", "-f", "%p %o %T %k %h %s\\n"];
  const { success, stdout, stderr } = await kcat(bootstrap, [...flags, "-t", topic]);
  assert.ok(success, stderr);
  return new TextDecoder().decode(stdout).split("\n").filter(Boolean).sort();
}

async function contentOf(broker: BrokerProcess) {
  using client = await RawClient.connect(broker.port);
  const offsets = [];
  for (const groupId of ["payer", "reader"]) {
    const fetch = () => client.call(offsetFetchRequest, offsetFetchResponse, 7, { groupId, topics: null, groups: [] });
    await succeeds(async () => (await fetch()).errorCode);
    offsets.push((await fetch()).topics);
  }
  const described: Record<string, unknown>[] = await admin(["topics", "describe", ...topics], broker);
  return {
    offsets,
    topics: Object.fromEntries(described.map(({ topic, topicId, configs }) => [topic, { topicId, configs }])),
    records: await Promise.all(topics.map((topic) => read(broker, topic))),
  };
}

function listing(folder: string): string[] {
  return ["", ...readdirSync(folder, { recursive: true })].map((name) => {
    const { size, mtime } = Deno.statSync(`${folder}/${name}`);
    return `${name} ${size} ${mtime?.getTime()}`;
  }).sort();
}

Deno.test("A broker refuses a Kafka log directory, but serves the same content after import-kafka", {
  ignore: lacksKafka("the import") || clientCommand("kcat") === null,
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const environment = { JAVA_TOOL_OPTIONS: "-XX:TieredStopAtLevel=1" };
  const kafka = cleanup.adopt(await startBroker({ apacheKafka: true, settings, environment }), (one) => one.stop());
  const source = `${kafka.dataFolder}/data`;
  const dataFolder = `${kafka.dataFolder}/imported`;
  const importIt = () => run(["admin", "import-kafka", source, "--data", dataFolder]);
  await fill(kafka);
  const expected = await contentOf(kafka);
  assert.deepEqual(expected.records.map(({ length }) => length), [7, 5, 1, 1, 0]);
  assert.deepEqual(expected.offsets.map(([{ partitions }]) => partitions[0].committedOffset), [4, 5]);
  assert.match((await importIt()).err, /is running/);
  await admin("configs alter --all-brokers --set log.retention.ms=9999999999 --yes", kafka);
  for (const { configs } of Object.values<{ configs: Record<string, string> }>(expected.topics)) {
    configs["retention.ms"] ??= "9999999999";
  }
  await kafka.terminate();

  const before = listing(source);
  assert.ok(before.some((line) => /\d\.checkpoint /.test(line)), "Kafka has written a metadata snapshot");
  await assert.rejects(startBroker({ dataFolder: source }), /kaas import-kafka/);
  const { code, out, err } = await importIt();
  assert.equal(code, 0, out + err);
  assert.match(out, /5 topics and the offsets of 2 groups[^]*paid-0 was aborted/);
  assert.deepEqual(listing(source), before);

  const kaas = cleanup.adopt(await startBroker({ dataFolder }), (one) => one.stop());
  assert.deepEqual(await contentOf(kaas), expected);
  await kcat(kaas.bootstrap, ["-P", "-t", "paid"], new TextEncoder().encode("later\n"));
  assert.match((await read(kaas, "paid")).join(), /^0 0 .* committed,0 6 [^,]* later$/);
});

Deno.test("An import of Kafka's folders keeps old records, and the ACLs that protect them", {
  ignore: lacksKafka("the import") || clientCommand("kcat") === null,
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const authorizer = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
  };
  const kafka = cleanup.adopt(
    await startBroker({
      apacheKafka: true,
      settings: { ...authorizer, "log.retention.hours": "-1", "log.initial.task.delay.ms": "600000" },
      environment: { JAVA_TOOL_OPTIONS: "-XX:TieredStopAtLevel=1" },
    }),
    (one) => one.stop(),
  );
  const wire = new WireClient(cleanup.use(await RawClient.connect(kafka.port)));
  for (const [name, configs] of Object.entries({ kept: {}, overdue: { "retention.ms": "86400000" } })) {
    await wire.createTopic(name, configs);
    await succeeds(async () => (await wire.fetch(name, 0, { version: 13 })).errorCode);
    await wire.append(name, { timestamp: Date.now() - 30 * 86_400_000, records: [{ value: "old" }] });
  }
  await admin("acls allow alice --read --topic kept", kafka);
  await admin("acls deny bob --write --topic over --prefix --host 10.0.0.1", kafka);
  await admin("acls allow carol --read --topic gone", kafka);
  await until(async () => (await admin("acls list", kafka)).length >= 3, "the ACLs");
  await admin("acls remove carol --yes", kafka);
  await until(async () => (await admin("acls list carol", kafka)).length === 0, "the removal");
  const acls = await admin("acls list", kafka);
  await kafka.terminate();

  const dataFolder = `${kafka.dataFolder}/imported`;
  const { code, out, err } = await run(["import-kafka", `${kafka.dataFolder}/data`, "--data", dataFolder]);
  assert.equal(code, 0, out + err);
  assert.match(out, /alter kept --delete retention.ms[^]*alter overdue --config retention.ms=86400000/);
  await assert.rejects(startBroker({ dataFolder }), /--secure/);
  const kaas = cleanup.adopt(await startBroker({ dataFolder, settings: authorizer }), (one) => one.stop());
  assert.deepEqual(new Set(await admin("acls list", kaas)), new Set(acls));
  for (const { topic, configs } of await admin("topics describe kept overdue", kaas)) {
    assert.equal(configs["retention.ms"], "-1");
    assert.equal((await read(kaas, topic)).length, 1);
  }
});
