/** Kafka's tools for topics, settings and files, in their less usual ways of use. */

import assert from "node:assert/strict";
import { type KafkaTool, runTool, tool } from "../../support/clients/kafka_tools.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import {
  brokerIsKaas,
  type BrokerProcess,
  brokersAreOwned,
  startBroker,
  until,
} from "../../support/processes/broker_process.ts";
import { temporaryFile, temporaryFolder } from "../../support/volumes/temporary_folder.ts";

let broker: BrokerProcess;
const ignore = !(brokerIsKaas && brokersAreOwned) || clientCommand("kafka-tools") === null;

if (!ignore) {
  Deno.test.beforeAll(async () => {
    broker = await startBroker({ settings: { "num.partitions": "3" } });
  });
  Deno.test.afterAll(() => broker.stop());
}

function test(name: string, fn: () => Promise<void>): void {
  Deno.test({ name, fn, ignore });
}

function at(name: KafkaTool, args: string[], input?: string): Promise<string> {
  return tool(name, ["--bootstrap-server", broker.bootstrap, ...args], input);
}

/** What a tool that has to fail prints. */
async function failure(name: KafkaTool, args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runTool(name, ["--bootstrap-server", broker.bootstrap, ...args]);
  assert.notEqual(code, 0, stdout);
  return stdout + stderr;
}

const topics = (...args: string[]) => at("kafka-topics", args);
const configs = (...args: string[]) => at("kafka-configs", args);

test("kafka-topics defaults to num.partitions, and accepts --replica-assignment", async () => {
  await topics("--create", "--topic", "by-default");
  assert.match(await topics("--describe", "--topic", "by-default"), /PartitionCount: 3/);
  await topics("--create", "--topic", "by-hand", "--replica-assignment", "0,0");
  assert.match(await topics("--describe", "--topic", "by-hand"), /PartitionCount: 2/);
  await topics("--alter", "--topic", "by-hand", "--partitions", "3", "--replica-assignment", "0,0,0");
  assert.match(await topics("--describe", "--topic", "by-hand"), /PartitionCount: 3/);
  assert.match(
    await failure("kafka-topics", ["--create", "--topic", "x", "--replica-assignment", "0:1"]),
    /there is no broker 1/,
  );
});

test("kafka-topics honours --if-exists and --if-not-exists, and rejects colliding names", async () => {
  await topics("--create", "--topic", "a.b");
  await topics("--create", "--topic", "a.b", "--if-not-exists", "--partitions", "7");
  assert.match(await topics("--describe", "--topic", "a.b"), /PartitionCount: 3/);
  assert.match(await failure("kafka-topics", ["--create", "--topic", "a_b"]), /collides with an existing topic/);
  await topics("--delete", "--topic", "not-there", "--if-exists");
  await topics("--alter", "--topic", "not-there", "--if-exists", "--partitions", "7");
  assert.match(await failure("kafka-topics", ["--delete", "--topic", "not-there"]), /does not exist/);
  await topics("--delete", "--topic", "a.b");
  await topics("--create", "--topic", "a_b");
});

test("kafka-topics cannot create an internal topic, and its list and describe filters work", async () => {
  assert.match(await failure("kafka-topics", ["--create", "--topic", "__consumer_offsets"]), /internal topic/);
  await topics("--create", "--topic", "without-overrides");
  await topics("--create", "--topic", "with-overrides", "--config", "retention.ms=60000");
  const names = async (...args: string[]) => (await topics("--list", ...args)).trimEnd().split("\n");
  assert.ok((await names()).includes("__consumer_offsets"));
  const shown = await names("--exclude-internal");
  assert.ok(shown.includes("with-overrides") && !shown.includes("__consumer_offsets"));
  for (const trouble of ["under-replicated", "unavailable", "under-min-isr"]) {
    assert.equal(await topics("--describe", `--${trouble}-partitions`), "");
  }
  const overridden = await topics("--describe", "--topics-with-overrides");
  assert.match(overridden, /Topic: with-overrides\s.*Configs: retention\.ms=60000/);
  assert.doesNotMatch(overridden, /Topic: without-overrides/);
  const [, id] = /with-overrides\s+TopicId: (\S+)/.exec(overridden)!;
  assert.match(await topics("--describe", "--topic-id", id), /Topic: with-overrides/);
});

test("kafka-configs alters one broker and all brokers, and shows where a value comes from", async () => {
  const all = ["--entity-type", "brokers", "--entity-default"];
  const one = ["--entity-type", "brokers", "--entity-name", "0"];
  await configs("--alter", ...all, "--add-config", "log.retention.ms=700000");
  await configs("--alter", ...one, "--add-config", "log.retention.ms=800000");
  assert.match(await configs("--describe", ...all), /log\.retention\.ms=700000/);
  assert.match(
    await configs("--describe", ...one),
    /log\.retention\.ms=800000 .*DYNAMIC_BROKER_CONFIG:log\.retention\.ms=800000, DYNAMIC_DEFAULT_BROKER_CONFIG:log\.retention\.ms=700000/,
  );
  assert.match(
    await failure("kafka-configs", ["--alter", ...all, "--add-config", "broker.session.timeout.ms=1"]),
    /altered/,
  );
  await configs("--alter", ...one, "--delete-config", "log.retention.ms");
  await configs("--alter", ...all, "--delete-config", "log.retention.ms");
  assert.doesNotMatch(await configs("--describe", ...one), /log\.retention\.ms/);
});

test("kafka-configs takes settings from a file, and knows compression levels with their ranges", async () => {
  await topics("--create", "--topic", "from-file");
  const entity = ["--entity-type", "topics", "--entity-name", "from-file"];
  using file = temporaryFile("topic.properties");
  await Deno.writeTextFile(file.path, "compression.type=gzip\ncompression.gzip.level=9\n");
  await configs("--alter", ...entity, "--add-config-file", file.path);
  assert.match(await configs("--describe", ...entity), /compression\.gzip\.level=9/);
  for (const wrong of ["compression.gzip.level=10", "compression.zstd.level=23", "compression.lz4.level=0"]) {
    const printed = await failure("kafka-configs", ["--alter", ...entity, "--add-config", wrong]);
    assert.match(printed, /InvalidConfiguration|ConfigException|Invalid value/, wrong);
  }
});

test("kafka-configs changes how much a broker logs, until it is started again", async () => {
  const logger = ["--entity-type", "broker-loggers", "--entity-name", "0"];
  assert.match(await configs("--describe", ...logger), /root=INFO/);
  await configs("--alter", ...logger, "--add-config", "root=DEBUG");
  assert.match(await configs("--describe", ...logger), /root=DEBUG/);
  await until(() => /"level":"debug"/.test(broker.logs()), "a line for the curious");
  await configs("--alter", ...logger, "--add-config", "root=INFO");
  assert.match(await configs("--describe", ...logger), /root=INFO/);
  assert.match(
    await failure("kafka-configs", ["--alter", ...logger, "--add-config", "kafka=INFO"]),
    /Invalid broker logger/,
  );
});

test("kafka-configs lists groups and client metrics, and alters the settings of a group", async () => {
  assert.equal((await configs("--describe", "--entity-type", "groups")).trim(), "");
  assert.equal((await configs("--describe", "--entity-type", "client-metrics")).trim(), "");
  const group = ["--entity-type", "groups", "--entity-name", "g"];
  await configs("--alter", ...group, "--add-config", "consumer.session.timeout.ms=50000");
  assert.match(await configs("--describe", ...group), /DYNAMIC_GROUP_CONFIG:consumer\.session\.timeout\.ms=50000/);
});

test("kafka-get-offsets accepts --time -1 to -6, and prints no tiered offset for a local topic", async () => {
  await topics("--create", "--topic", "times", "--partitions", "1");
  await at("kafka-console-producer", ["--topic", "times"], "a\nb\nc\n");
  const offset = async (time: string) => (await at("kafka-get-offsets", ["--topic", "times", "--time", time])).trim();
  for (const [time, expected] of [["-1", "3"], ["-2", "0"], ["-4", "0"], ["earliest-local", "0"]]) {
    assert.equal(await offset(time), `times:0:${expected}`, time);
  }
  assert.match(await offset("-3"), /^times:0:[012]$/);
  for (const time of ["-5", "-6"]) assert.match(await offset(time), /^(times:0:)?$/);
  assert.equal((await at("kafka-get-offsets", ["--topic-partitions", "times:0-1"])).trim(), "times:0:3");
});

test("kafka-delete-records deletes to the high watermark, and reports OFFSET_OUT_OF_RANGE beyond it", async () => {
  await topics("--create", "--topic", "shrinking", "--partitions", "1");
  await at("kafka-console-producer", ["--topic", "shrinking"], "a\nb\nc\n");
  using file = temporaryFile("offsets.json");
  const remove = async (offset: number) => {
    await Deno.writeTextFile(
      file.path,
      JSON.stringify({ version: 1, partitions: [{ topic: "shrinking", partition: 0, offset }] }),
    );
    return await at("kafka-delete-records", ["--offset-json-file", file.path]);
  };
  assert.match(await remove(100), /partition: shrinking-0\s+error: .*OffsetOutOfRange/);
  assert.match(await remove(-1), /partition: shrinking-0\s+low_watermark: 3/);
});

test("kafka-log-dirs accepts only existing brokers, and kafka-cluster lists the broker as unfenced", async () => {
  const printed = await at("kafka-log-dirs", ["--describe", "--broker-list", "0"]);
  const { brokers } = JSON.parse(printed.trim().split("\n").at(-1)!);
  assert.equal(brokers[0].logDirs[0].logDir, broker.dataFolder);
  assert.match(await failure("kafka-log-dirs", ["--describe", "--broker-list", "5"]), /do not exist.*5/);
  const endpoints = await tool("kafka-cluster", [
    ...["list-endpoints", "--include-fenced-brokers", "--bootstrap-server", broker.bootstrap],
  ]);
  assert.match(endpoints, /unfenced/);
});

test("kafka-dump-log reads the indexes of a segment once their names are Kafka's", async () => {
  await topics("--create", "--topic", "rolled", "--partitions", "1", "--config", "segment.bytes=1048576");
  await at("kafka-producer-perf-test", [
    ...["--topic", "rolled", "--num-records", "8000", "--record-size", "200", "--throughput", "-1"],
  ]);
  const folder = `${broker.dataFolder}/rolled/0`;
  using copies = temporaryFolder();
  // Kafka's names have no leader epoch in front.
  for (const { name } of Deno.readDirSync(folder)) {
    const [, kafkas] = /^\d+-(\d{20}\.(?:log|index|timeindex))$/.exec(name) ?? [];
    if (kafkas !== undefined) await Deno.copyFile(`${folder}/${name}`, `${copies.path}/${kafkas}`);
  }
  const stem = `${copies.path}/${"0".repeat(20)}`;
  const dump = (...args: string[]) => tool("kafka-dump-log", ["--files", ...args]);
  assert.match(await dump(`${stem}.index`, "--index-sanity-check"), /passed sanity check/);
  assert.match(await dump(`${stem}.timeindex`, "--index-sanity-check"), /passed sanity check/);
  // Entries are held against the log: a wrong one would be listed.
  for (const index of [`${stem}.index`, `${stem}.timeindex`]) {
    assert.doesNotMatch(await dump(index), /mismatch|non-monoton|out of order|Found/i);
  }
  assert.match(await dump(`${stem}.index`), /offset: \d+ position: \d+/);
  assert.match(await dump(`${stem}.timeindex`), /timestamp: \d{13} offset: \d+/);
});
