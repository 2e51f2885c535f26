/** `kaas import-kafka --from`, with Apache Kafka as the source. */

import assert from "node:assert/strict";
import { createTopicsRequest, createTopicsResponse } from "../../../lib/protocol/messages/create_topics.ts";
import {
  assertSameTopics,
  clientAt,
  contentOf,
  groupOffsetsAt,
  topicsAt,
} from "../../support/clients/cluster_content.ts";
import { kcat } from "../../support/clients/kcat.ts";
import { allEnded } from "../../support/clients/read_committed.ts";
import { Application, countsOf, GROUPS } from "../../support/clients/streams_application.ts";
import { clientCommand, installedFolder } from "../../support/clients/toolchain.ts";
import { goesOn } from "../../support/clients/written_records.ts";
import { isFullSize, sized } from "../../support/full_size.ts";
import { admin } from "../../support/processes/admin.ts";
import { type BrokerProcess, lacksKafka, startBroker, until } from "../../support/processes/broker_process.ts";
import { ClientProcess, codecs } from "../../support/processes/client_process.ts";
import {
  assertImportFails,
  imported,
  ImportProcess,
  keepDoing,
  tryImport,
} from "../../support/processes/import_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const ignore = lacksKafka("the import") || clientCommand("kcat") === null ||
  clientCommand("kafka-clients-4.4") === null || clientCommand("kafka-streams") === null;

const settings = {
  "offsets.topic.num.partitions": "2",
  "transaction.state.log.num.partitions": "1",
  "log.cleaner.backoff.ms": "500",
  "log.cleaner.dedupe.buffer.size": "2000000",
  "log.retention.hours": "1000",
  "broker.session.timeout.ms": "6000",
  "replica.lag.time.max.ms": "10000",
  "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
  "super.users": "User:ANONYMOUS",
};
const COMPACTING = { "cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0" };

const pause = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

/** The first broker is the controller. */
async function startKafka(cleanup: AsyncDisposableStack, count: number, libs?: string): Promise<BrokerProcess[]> {
  const ports = Array.from({ length: count }, () => freePort());
  const environment = { JAVA_TOOL_OPTIONS: "-XX:TieredStopAtLevel=1", ...libs && { KAFKA_LIBS: libs } };
  const replicated = {
    "default.replication.factor": String(count),
    "offsets.topic.replication.factor": String(count),
    "transaction.state.log.replication.factor": String(count),
  };
  return await Array.fromAsync(ports, async (port, at) => {
    const joining = at > 0 && {
      "process.roles": "broker",
      "node.id": String(at + 1),
      "listeners": `PLAINTEXT://127.0.0.1:${port}`,
      "controller.quorum.voters": `1@127.0.0.1:${ports[0] + 10_000}`,
    };
    const own = { ...settings, ...replicated, ...joining };
    return cleanup.adopt(
      await startBroker({ apacheKafka: true, port, environment, settings: own }),
      (one) => one.stop(),
    );
  });
}

async function startKaas(cleanup: AsyncDisposableStack): Promise<BrokerProcess> {
  const own = { "authorizer.class.name": settings["authorizer.class.name"], "super.users": settings["super.users"] };
  return cleanup.adopt(await startBroker({ settings: own }), (one) => one.stop());
}

function javaClient(cleanup: AsyncDisposableStack, { bootstrap }: BrokerProcess): ClientProcess {
  return cleanup.adopt(ClientProcess.start("kafka-clients-4.4", bootstrap)!, (one) => one.close());
}

/** Creates a topic whose one partition has these replicas. */
async function createOn(
  { port }: BrokerProcess,
  name: string,
  brokerIds: number[],
  own: Record<string, string>,
): Promise<void> {
  using client = clientAt(port);
  const assignments = [{ partitionIndex: 0, brokerIds }];
  const configs = Object.entries(own).map(([name, value]) => ({ name, value }));
  const { topics: [{ errorCode }] } = await client.controller(createTopicsRequest, createTopicsResponse, {
    topics: [{ name, numPartitions: -1, replicationFactor: -1, assignments, configs }],
  });
  assert.equal(errorCode, 0);
}

/** Writes `KEY:VALUE` lines. An empty value is a tombstone. */
async function produceLines({ bootstrap }: BrokerProcess, topic: string, lines: readonly string[]): Promise<void> {
  const input = new TextEncoder().encode(`${lines.join("\n")}\n`);
  const { success, stderr } = await kcat(bootstrap, ["-P", "-t", topic, "-K:", "-Z"], input);
  assert.ok(success, stderr);
}

/** Returns the last value of each key that is not deleted. */
function stateOf(committed: readonly string[]): Map<string, string> {
  const last = new Map(committed.map((line) => line.split(" ")[2].split("=") as [string, string]));
  return new Map([...last].filter(([, value]) => value !== "null"));
}

/** Kills the import at random points while the source is under load, and has `trouble` act on the source meanwhile. */
async function importUnderLoad(
  cleanup: AsyncDisposableStack,
  kafka: BrokerProcess,
  trouble: (follower: ImportProcess) => Promise<void>,
): Promise<BrokerProcess> {
  const kaas = await startKaas(cleanup);
  const client = javaClient(cleanup, kafka);
  const ends = { port: kafka.port, folder: kaas.dataFolder };
  await admin("topics create plain paid --partitions 3", kafka);
  await admin("topics create open --partitions 1", kafka);
  await createOn(kafka, "trimmed", [1], {});
  // Each replica compacts by itself, so only a log with a single replica has the same bytes after a change of leader.
  await createOn(kafka, "cleaned", [1], COMPACTING);
  const compacting = Object.entries(COMPACTING).map(([name, value]) => `--config ${name}=${value}`);
  await admin(`topics create cleaning --partitions 1 ${compacting.join(" ")}`, kafka);
  await admin("acls allow bob --read --topic paid", kafka);
  await admin("quotas alter --user bob --set producer_byte_rate=1000", kafka);
  await until(
    async () => {
      await produceLines(kafka, "cleaned", ["a:1", `${crypto.randomUUID()}:2`, "a:3", "b:4", "b:"]);
      const [{ committed, endOffset }] = await contentOf(kafka.port, "cleaned");
      return committed.length < endOffset - 5;
    },
    "compaction",
    120_000,
  );
  await admin("configs alter --topic cleaned --set min.cleanable.dirty.ratio=1", kafka);
  const held = { topic: "open", generate: { count: 2, prefix: "k" } };
  const holder = javaClient(cleanup, kafka);
  const open = holder.transact({
    transactionalId: "holder",
    transactionTimeoutMs: 900_000,
    transactions: [held, { ...held, hold: true }],
  });
  await open.until(({ event }) => event === "held");
  // The transaction stays open without its producer, and for longer than a client's command may take.
  await holder.close();

  {
    let rounds = 0;
    const writeRound = async (count: number) => {
      const generate = { count: 300, prefix: `k${count}`, valueBytes: 300, partitions: 3 };
      await client.produce({
        topic: "plain",
        generate,
        compression: codecs[count % codecs.length],
        timeoutMs: 120_000,
      });
      const paid = { topic: "paid", generate: { ...generate, count: 6 } };
      const transactions = [paid, { ...paid, end: "abort" as const }, paid];
      await client.transact({ transactionalId: "payer", transactions }).result;
      await produceLines(kafka, "cleaning", [`${count % 5}:${count}`, `${(count + 2) % 7}:`]);
      await produceLines(kafka, "trimmed", ["a:1", "b:2", "c:3"]);
      await admin(`delete-records --topic trimmed --before-offset ${2 * count} --yes`, kafka);
      await client.committed({ groupId: "reader", topic: "plain", commitOffset: count, metadata: "m" });
      rounds++;
    };
    // A round may fail while a broker dies.
    await using _load = keepDoing((count) => Promise.allSettled([writeRound(count), pause(500)]));
    await until(() => rounds >= 2, "two rounds of the load", 100_000);
    for (let kills = 0; kills < (isFullSize ? 20 : 4); kills++) {
      await using follower = new ImportProcess(ends);
      await follower.until("a status", () => true);
      await pause(Math.random() * 2000);
    }
    await using follower = new ImportProcess(ends);
    await trouble(follower);
    // The load above can pause for longer than a cut-over watches the source.
    const writer = client.write({ topic: "plain", partitions: 3, everyMs: 50, idempotent: true });
    await goesOn([writer], "progress");
    await assertImportFails(/is still being written|still commits/, ends);
    await client.stop(writer);
    assert.deepEqual(await topicsAt(kaas.port), []);
  }
  await client.transact({ transactionalId: "payer", transactions: [] }).result;
  for (const partition of [0, 1, 2]) await allEnded(client, "paid", partition);

  await assertImportFails(/open has an open transaction at the source, of the transactional ID holder/, ends);

  // The cut-over is killed too, later each time.
  for (let delayMs = 2500; (await topicsAt(kaas.port)).length === 0; delayMs += Math.random() * 1000) {
    await using cutOver = new ImportProcess(ends, "--force");
    const code = await Promise.race([cutOver.ended, pause(delayMs)]);
    assert.ok(!code, cutOver.err);
  }
  await until(async () => (await tryImport(ends, "--force")).code === 0, "the cut-over to be complete");
  await imported(ends, "--dry-run --force");

  await assertSameTopics({ source: kafka.port, copy: kaas.port }, ["plain", "paid", "trimmed", "cleaned"]);
  assert.ok((await contentOf(kaas.port, "trimmed"))[0].startOffset > 0);
  const [[sourceOpen], [copiedOpen]] = await Promise.all([kafka, kaas].map(({ port }) => contentOf(port, "open")));
  assert.deepEqual(copiedOpen.batches.slice(0, -1), sourceOpen.batches);
  assert.deepEqual(copiedOpen.committed, sourceOpen.committed);
  assert.equal(copiedOpen.committed.length, 2);
  const [[source], [copy]] = await Promise.all([kafka, kaas].map(({ port }) => contentOf(port, "cleaning")));
  assert.deepEqual(stateOf(copy.committed), stateOf(source.committed));
  assert.equal(copy.endOffset, source.endOffset);
  assert.deepEqual(await groupOffsetsAt(kaas.port), await groupOffsetsAt(kafka.port));
  assert.equal((await admin("topics describe plain", kaas))[0].configs["retention.ms"], String(1000 * 3_600_000));
  for (const list of ["acls list", "quotas list"]) assert.deepEqual(await admin(list, kaas), await admin(list, kafka));
  return kaas;
}

Deno.test(
  sized("Three Kafka brokers under load are imported, through a kill and an unclean election"),
  { ignore },
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const [first, second, third] = await startKafka(cleanup, 3);
    using client = clientAt(first.port);
    const becomes = (isWanted: (state: { leaderId: number; isrNodes: number[] }) => boolean) =>
      until(
        async () => {
          const state = (await client.metadata(["unclean"])).topics[0].partitions.at(0);
          return state !== undefined && isWanted(state);
        },
        `${isWanted}`,
        120_000,
      );
    await until(async () => (await client.metadata([])).brokers.length === 3, "three brokers");

    const kaas = await importUnderLoad(cleanup, first, async (follower) => {
      await createOn(first, "unclean", [2, 3], { "unclean.leader.election.enable": "true" });
      await becomes(({ leaderId }) => leaderId === 2);
      await produceLines(first, "unclean", ["k:kept"]);
      await third.kill();
      await becomes(({ isrNodes }) => isrNodes.length === 1);
      await produceLines(first, "unclean", ["k:lost", "k:lost"]);
      const sinceMs = Date.now();
      await follower.until(
        "the records to be copied",
        (one) => one.topics === 7 && one.completeAsOfMs > sinceMs && !one.lag,
      );
      await second.kill();
      await becomes(({ leaderId }) => leaderId < 0);
      await third.restart();
      await becomes(({ leaderId }) => leaderId === 3);
      await produceLines(first, "unclean", ["k:new", "k:new", "k:new"]);
      await until(() => /unclean\/0: the source no longer has the records/.test(follower.err), "the truncation");
    });
    await assertSameTopics({ source: first.port, copy: kaas.port }, ["unclean"]);
    assert.doesNotMatch((await contentOf(kaas.port, "unclean"))[0].committed.join(), /lost/);
  },
);

if (isFullSize) {
  Deno.test(sized("Kafka 3.9 under load is imported"), { ignore }, async () => {
    await using cleanup = new AsyncDisposableStack();
    const [kafka] = await startKafka(cleanup, 1, `${installedFolder("kafka-3.9")}/libs`);
    await importUnderLoad(cleanup, kafka, (follower) => follower.until("a copy", ({ copiedBytes }) => copiedBytes > 0));
  });
}

Deno.test(
  "An exactly-once Streams application moves over with its state, and counts each record once",
  { ignore },
  async () => {
    const half = 20_000;
    await using cleanup = new AsyncDisposableStack();
    const [[kafka], kaas] = await Promise.all([startKafka(cleanup, 1), startKaas(cleanup)]);
    const ends = { port: kafka.port, folder: kaas.dataFolder };
    const stateFolder = cleanup.use(temporaryFolder()).path;
    const feed = (broker: BrokerProcess) =>
      produceLines(broker, "in", Array.from({ length: half }, (_, at) => `k-${at}:v`));
    const keysAt = async ({ port }: BrokerProcess) =>
      (await contentOf(port, "out"))[0].committed.map((line) => line.split(" ")[2].replace(/=\d+$/, ""));
    await admin("topics create in --partitions 2", kafka);
    await admin("topics create out --partitions 1", kafka);
    await feed(kafka);
    cleanup.use(new ImportProcess(ends));

    const before = new Application(kafka.bootstrap, stateFolder, "classic");
    await until(async () => (await keysAt(kafka)).length > 0, "some output", 180_000).finally(() => before.kill());
    await feed(kafka);
    const partial = await imported(ends, "--topics in,out --dry-run");
    assert.match(partial, /counter-counts-changelog \(group counter[^]*Warning: the group counter .* loses its state/);
    // The killed member stays until its session ends.
    await until(async () => (await tryImport(ends)).code === 0, "the cut-over", 180_000);
    assert.ok((await topicsAt(kaas.port)).includes("counter-counts-changelog"));

    await feed(kaas);
    const after = new Application(kaas.bootstrap, stateFolder, "classic");
    await until(async () => (await keysAt(kaas)).length >= 3 * half, "all output", 180_000).finally(() => after.kill());
    assert.deepEqual([...countsOf(await keysAt(kaas)).values()], Array(GROUPS).fill(3 * half / GROUPS));
  },
);
