/** What a developer does with kaas on the first day. Uses real processes and a real client, and runs on every system. */

import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import kafkajs from "kafkajs";
import { denoArguments } from "../../../deploy/build/deno_flags.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import type { TestCluster } from "../../support/brokers/cluster_load.ts";
import { until } from "../../support/processes/broker_process.ts";

const settings = {
  "group.initial.rebalance.delay.ms": "0",
  "log.retention.check.interval.ms": "200",
  "log.cleaner.backoff.ms": "200",
  "delete.topic.retention.ms": "0",
};
const SEGMENT_BYTES = 10_000;

/** A developer's programs: KafkaJS clients, and kaas's commands. */
class Developer implements AsyncDisposable {
  readonly #clients = new AsyncDisposableStack();
  readonly #kafka: kafkajs.Kafka;

  constructor(private readonly cluster: TestCluster) {
    this.#kafka = new kafkajs.Kafka({
      brokers: () => this.#addresses,
      connectionTimeout: 30_000,
      retry: { retries: 200, initialRetryTime: 100, maxRetryTime: 300 },
      logLevel: kafkajs.logLevel.NOTHING,
    });
  }

  producer(config: kafkajs.ProducerConfig = {}): Promise<kafkajs.Producer> {
    const createPartitioner = kafkajs.Partitioners.DefaultPartitioner;
    return this.#connect(this.#kafka.producer({ idempotent: true, createPartitioner, ...config }));
  }

  /** Writes a batch for each value. All have the same key. */
  async write(topic: string, ...values: string[]): Promise<void> {
    const producer = await this.producer();
    for (const value of values) await producer.send({ topic, messages: [{ key: "key", value }] });
    await producer.disconnect();
  }

  /** Joins a group. The returned `values` grow as the consumer reads. */
  async follow(topic: string, groupId: string) {
    const values: string[] = [];
    const consumer = await this.#connect(this.#kafka.consumer({ groupId, maxWaitTimeInMs: 100 }));
    await consumer.subscribe({ topic, fromBeginning: true });
    await consumer.run({ eachMessage: ({ message }) => Promise.resolve(void values.push(String(message.value))) });
    return { values, stop: () => consumer.disconnect() };
  }

  /** Asserts what a group reads, from its committed offset on. */
  async assertReads(topic: string, groupId: string, expected: readonly string[]): Promise<void> {
    const { values, stop } = await this.follow(topic, groupId);
    await until(() => values.includes(expected.at(-1)!), `${groupId} to read ${topic}`).finally(stop);
    assert.deepEqual(values, expected);
  }

  /** Runs `kaas ARGS` as a process, and returns its output. */
  async kaas(...args: string[]): Promise<string> {
    const env = { KAAS_BOOTSTRAP: this.#addresses.join() };
    const command = new Deno.Command(Deno.execPath(), { args: denoArguments(...args), env, stdin: "null" });
    const { success, stdout, stderr } = await command.output();
    const text = new TextDecoder().decode(stdout);
    assert.ok(success, `kaas ${args.join(" ")}: ${text}${new TextDecoder().decode(stderr)}`);
    return text;
  }

  /** Returns the bytes of all segments in the data folder whose path contains `topic`; Infinity if files are changing. */
  bytesOf(topic: string): number {
    const { dataFolder } = this.cluster;
    try {
      return readdirSync(dataFolder, { recursive: true, encoding: "utf8" })
        .filter((path) => path.includes(topic) && path.endsWith(".log"))
        .reduce((sum, path) => sum + statSync(join(dataFolder, path)).size, 0);
    } catch {
      return Infinity;
    }
  }

  /** The addresses of the brokers that are running. */
  get #addresses(): string[] {
    return this.cluster.brokers.filter((broker) => broker.pid() !== 0).map(({ bootstrap }) => bootstrap);
  }

  async #connect<T extends { connect(): Promise<void>; disconnect(): Promise<void> }>(client: T): Promise<T> {
    await client.connect();
    return this.#clients.adopt(client, () => client.disconnect());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#clients.disposeAsync();
  }
}

const steps: Record<string, (developer: Developer, cluster: TestCluster) => Promise<void>> = {
  async "A group reads what was produced, and continues at its committed offset"(developer) {
    await developer.write("orders", "a", "b");
    await developer.assertReads("orders", "billing", ["a", "b"]);
    await developer.write("orders", "c");
    await developer.assertReads("orders", "billing", ["c"]);
  },

  async "A consumer gets the records of a committed transaction, and not those of an aborted one"(developer) {
    const producer = await developer.producer({ transactionalId: "checkout", maxInFlightRequests: 1 });
    for (const ending of ["abort", "commit"] as const) {
      const transaction = await producer.transaction();
      await transaction.send({ topic: "orders", messages: [{ value: ending }] });
      await transaction[ending]();
    }
    await producer.disconnect();
    await developer.assertReads("orders", "billing", ["commit"]);
  },

  async "Retention and compaction free space, also after a consumer has read the files"(developer, cluster) {
    const limits = { clicks: "retention.bytes=1", prices: "cleanup.policy=compact" };
    const values = Array.from({ length: 20 }, (_, i) => String(i).padEnd(SEGMENT_BYTES / 3));
    for (const [topic, limit] of Object.entries(limits)) {
      await cluster.createTopic(topic, 1, { "segment.bytes": String(SEGMENT_BYTES), "min.cleanable.dirty.ratio": "0" });
      await developer.write(topic, ...values);
      await developer.assertReads(topic, topic, values);
      await developer.kaas("topics", "alter", topic, "--config", limit, "--yes");
      await until(() => developer.bytesOf(topic) < 2 * SEGMENT_BYTES, `${topic} to shrink`);
    }
  },

  async "A topic is deleted and recreated under a reader"(developer, cluster) {
    await developer.write("drafts", "old");
    const reader = await developer.follow("drafts", "editors");
    await until(() => reader.values.includes("old"), "the reader");
    await developer.kaas("topics", "delete", "drafts", "--yes");
    await until(() => developer.bytesOf("drafts") === 0, "the space of the deleted topic");
    await developer.write("drafts", "new", "newer");
    await until(() => reader.values.includes("newer"), "the reader to follow").finally(reader.stop);
    assert.deepEqual(await cluster.readAll("drafts", 0), [[0, "new"], [1, "newer"]]);
  },

  async "Records and committed offsets survive a kill and a restart"(developer, { brokers: [broker] }) {
    await developer.write("orders", "d");
    await broker.kill();
    await broker.restart();
    await developer.write("orders", "e");
    await developer.assertReads("orders", "billing", ["d", "e"]);
  },

  async "A second broker takes over when the first stops cleanly"(developer, cluster) {
    const [first] = cluster.brokers;
    const second = await cluster.add();
    await cluster.createTopic("spread", 4);
    await cluster.spread("spread", [first, second]);
    await assertStopsCleanly(first);
    await until(async () => (await cluster.metadata()).brokers.length === 1, "the first broker to be unlisted");
    await developer.write("orders", "f");
    await developer.assertReads("orders", "audit", ["a", "b", "c", "commit", "d", "e", "f"]);
  },

  async "inspect-partition verifies a partition that is being served"(developer, { dataFolder }) {
    const text = await developer.kaas("inspect-partition", join(dataFolder, "orders", "0"), "--verify", "--json");
    assert.equal(JSON.parse(text).verification.logEndOffset, 10);
  },

  async "The console serves its page and the topics"(_, { brokers: [, broker] }) {
    const url = /"console":"(.+?)"/.exec(broker.logs())![1];
    const page = await (await fetch(url)).text();
    const script = await fetch(`${url}/${/<script.*? src="(.+?)"/.exec(page)![1]}`);
    assert.match(await script.text(), /import/);
    const request = { method: "POST", headers: { "content-type": "application/json" }, body: "{}" };
    assert.match(await (await fetch(`${url}/api/topics`, request)).text(), /"orders"/);
  },

  "The last broker stops cleanly": (_, { brokers: [, broker] }) => assertStopsCleanly(broker),
};

async function assertStopsCleanly(broker: TestCluster["brokers"][number]): Promise<void> {
  const { length } = broker.logs();
  assert.equal(await broker.terminate(), 0);
  const lines = broker.logs().slice(length);
  assert.match(lines, /"stopped"/);
  assert.doesNotMatch(lines, /"level":"(warn|error)"/);
}

clusterTest("A first day with kaas", { brokerCount: 1, settings }, async (cluster, test) => {
  for (const [name, step] of Object.entries(steps)) {
    await using developer = new Developer(cluster);
    assert.ok(await test.step(name, () => step(developer, cluster)), "the later steps build on this one");
  }
});
