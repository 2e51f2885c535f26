/** The share consumers of Java, franz-go and librdkafka, and Kafka's tools for share groups, on two brokers. */

import assert from "node:assert/strict";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { tool } from "../../support/clients/kafka_tools.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { until } from "../../support/processes/broker_process.ts";
import { ClientProcess, type Running } from "../../support/processes/client_process.ts";

const parts = ["kafka-clients-4.4", "franz-go", "confluent"] as const;
const ignore = [...parts, "kafka-tools" as const].some((part) => clientCommand(part) === null);
const settings = {
  "group.share.min.heartbeat.interval.ms": "500",
  "group.share.heartbeat.interval.ms": "500",
  "errors.deadletterqueue.auto.create.topics.enable": "true",
};
const TIMEOUT_MS = 120_000;

/** Returns the deliveries of each key, in order. */
function deliveriesOf({ events }: Running<unknown>) {
  const all = events.flatMap((one) =>
    one.event === "shared" ? one.records.map(([key, count]) => ({ key, count, isConfirmed: one.isConfirmed })) : []
  );
  return Map.groupBy(all, ({ key }) => key);
}

clusterTest("Share consumers accept, release and reject through a kill and a stop of brokers", {
  brokerCount: 2,
  settings,
  ignore,
}, async (cluster) => {
  await using stack = new AsyncDisposableStack();
  const bootstrap = cluster.brokers.map((broker) => broker.bootstrap).join();
  const run = (name: Parameters<typeof tool>[0], args: string) =>
    tool(name, ["--bootstrap-server", bootstrap, ...args.split(" ")]);
  await cluster.createTopic("jobs", 2);
  await cluster.spread("jobs", cluster.brokers);
  for (const part of parts) {
    const deadLetters = `errors.deadletterqueue.topic.name=dlq.${part},errors.deadletterqueue.copy.record.enable=true`;
    await run("kafka-configs", `--alter --group ${part} --add-config share.auto.offset.reset=earliest,${deadLetters}`);
  }
  const clients = parts.map((part) => stack.adopt(ClientProcess.start(part, bootstrap)!, (client) => client.close()));
  const members = clients.map((client) => client.share({ groupId: client.part, topic: "jobs" }));
  let total = 0;
  const produce = (prefix: string, count: number) => {
    total += count;
    return clients[1].produce({
      topic: "jobs",
      generate: { prefix, count, partitions: 2 },
      idempotent: true,
      compression: "lz4",
    });
  };
  const waitFor = (holds: () => boolean | Promise<boolean>, what: string) =>
    Promise.race([until(holds, what, TIMEOUT_MS), ...members.map(({ result }) => result)]);
  const drained = async () => {
    await waitFor(() => members.every((member) => deliveriesOf(member).size === total), "all deliveries");
    const lags = async () => (await run("kafka-share-groups", "--describe --all-groups")).match(/ jobs +\d +\d+ +0\b/g);
    await waitFor(async () => (await lags())?.length === 2 * parts.length, "no lag");
  };

  await Promise.all([produce("ACCEPT-first", 200), produce("RELEASE", 2), produce("REJECT", 2)]);
  await drained();
  for (const [at, part] of parts.entries()) {
    await waitFor(() => deliveriesOf(members[at]).get("RELEASE-0")!.at(-1)!.count === 5, `the last attempt of ${part}`);
    const letters = new Set((await cluster.readAll(`dlq.${part}`, 0)).map(([, value]) => value));
    assert.deepEqual(letters, new Set(["RELEASE-0", "RELEASE-1", "REJECT-0", "REJECT-1"]), part);
  }
  for (const [at, end] of (["kill", "terminate"] as const).entries()) {
    await produce(`ACCEPT-${end}`, 1000);
    await cluster.brokers[at][end]();
    await cluster.brokers[at].restart();
  }
  await drained();
  assert.match(await run("kafka-share-groups", "--describe --members --group franz-go"), /jobs:0,1/);
  for (const [at, member] of members.entries()) {
    await clients[at].stop(member);
    const returned = deliveriesOf(member).entries()
      .filter(([key, all]) => !key.startsWith("RELEASE") && all.slice(0, -1).some(({ isConfirmed }) => isConfirmed));
    assert.deepEqual([...returned], [], parts[at]);
  }

  const [group] = parts;
  const rewind = () =>
    run("kafka-share-groups", `--reset-offsets --group ${group} --topic jobs --to-earliest --execute`);
  await rewind();
  assert.match(
    await run("kafka-console-share-consumer", `--group ${group} --topic jobs --max-messages 3`),
    /^([A-Z]+-.*\n){3}$/,
  );
  await rewind();
  const measured = await run(
    "kafka-share-consumer-perf-test",
    `--group ${group} --topic jobs --num-records ${total} --timeout 60000`,
  );
  assert.match(measured, new RegExp(` ${total},`));
  assert.match(await run("kafka-share-groups", `--delete-offsets --group ${group} --topic jobs`), /jobs +Successful/);
  assert.match(await run("kafka-share-groups", `--delete --group ${group}`), /successful/);
  assert.deepEqual((await run("kafka-share-groups", "--list")).trim().split("\n").sort(), ["confluent", "franz-go"]);
});

// Apache Kafka 4.4.0 gives the same outcomes. If a newer client does not stall, update docs/reference/compatibility.md.
clusterTest("Java's share consumer stalls unless its renewal is answered last, and its successor gets the records", {
  brokerCount: 2,
  settings,
  ignore,
}, async (cluster) => {
  await using stack = new AsyncDisposableStack();
  const [{ bootstrap }] = cluster.brokers;
  const client = stack.adopt(ClientProcess.start("kafka-clients-4.4", bootstrap)!, (one) => one.close());
  await cluster.createTopic("jobs", 2);
  await cluster.spread("jobs", cluster.brokers);
  const change = "--alter --group workers --add-config share.auto.offset.reset=earliest";
  await tool("kafka-configs", ["--bootstrap-server", bootstrap, ...change.split(" ")]);
  assert.deepEqual(await client.start("renewals", { groupId: "workers", topic: "jobs" }).result, {
    outcomes: ["renewal answered earlier: stalls", "renewal answered last: goes on"],
  });
});
