/** The sections of `bench/results.md` on starting, stopping and losing brokers that have many partitions. */

import { createTopicsRequest, createTopicsResponse } from "../../lib/protocol/messages/create_topics.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import { bootstrapOf, type ClusterMember } from "../support/brokers.ts";
import { createTopic } from "../support/create_topic.ts";
import { failoverSeconds, writeToAll, writtenBack } from "../support/many_partitions.ts";
import { moveTo } from "../support/move_to.ts";
import { leadersOf } from "../support/steady_producer.ts";
import { cpuSeconds, output, pause, secondsOf } from "../support/tools.ts";
import { DEFAULTS, KAAS } from "./figures.ts";
import { eachCluster, type Measure, Rows } from "./rows.ts";

const TIMEOUT_MS = 300_000;
/** The controller reads all topics again at this interval. A shorter measurement would count that work by chance. */
const IDLE_SECONDS = 30;
/** Patterns of paths within the data folder. */
const PLACES = {
  "sessions and other files of the cluster": /^(?!\/topic-)/,
  "topics": /^\/topic-\d+(\/\D|$)/,
  "partitions": /^\/topic-\d+\/\d/,
};

export const restart: Measure = async ({ tools, isSmall }) => {
  const rows = new Rows();
  const topics = isSmall ? 5 : 500;
  await output("tests/clients/install", ["confluent"]);
  const python = `${(await output("tests/clients/install", ["--path", "confluent"])).trim()}/bin/python`;
  await eachCluster(tools, [KAAS, DEFAULTS], async (column, [broker]) => {
    const write = () => output(python, ["bench/tools/first_records.py", bootstrapOf([broker]), `${topics}`, "10"]);
    for (let at = 0; at < topics; at += 5) {
      await Promise.all([0, 1, 2, 3, 4].map((next) => createTopic(broker, `topic-${at + next}`, 10)));
    }
    await write();
    broker.kill();
    const seconds = await secondsOf(() => broker.restart().then(write));
    rows.add(column, { name: "Restart after SIGKILL", unit: "s", partitions: 10 * topics }, seconds);
  });
  const note = "One broker with 500 topics. The time runs until librdkafka has written a record to each partition.";
  return { title: "Restart with many partitions", note, figures: rows.all };
};

export const large: Measure = async ({ brokers, isSmall }) => {
  const rows = new Rows();
  const partitions = isSmall ? 1000 : Number(Deno.env.get("KAAS_BENCH_PARTITIONS") ?? 100_000);
  const add = (name: string, unit: string, value: number) => rows.add(KAAS, { name, unit, partitions }, value);
  const members = await brokers.kaasCluster("kaas", 3);
  const topics = Array.from({ length: partitions / 1000 }, (_, at) => `topic-${at}`);
  const eachTopic = (work: (topic: string) => Promise<void>) => secondsOf(() => Array.fromAsync(topics, work));
  const total = (of: (pid: number) => number) => members.reduce((sum, { pid }) => sum + of(pid), 0);
  const idle = async (state: string) => {
    const seconds = isSmall ? 1 : IDLE_SECONDS;
    await pause(seconds * 300);
    const before = total(cpuSeconds);
    await pause(seconds * 1000);
    add(`Idle CPU, ${state}`, "% of a core", 100 * (total(cpuSeconds) - before) / seconds);
    add(`Memory, ${state}`, "MB", total(residentMb));
    const paths = await accessedPaths(members, seconds);
    add(`Idle file operations, ${state}`, "a second", paths.length / seconds);
    for (const [name, pattern] of Object.entries(PLACES)) {
      add(`Of those, on ${name}`, "a second", paths.filter((path) => pattern.test(path)).length / seconds);
    }
  };
  const moves = async (partitions: number) => {
    for (const target of [...members, ...members, ...members]) {
      const seconds = await secondsOf(async () => {
        await moveTo(target, "moved", target.nodeId);
        while ((await leadersOf(target, "moved")).get(0) !== target.nodeId) await pause(5);
        await writeToAll([target], "moved");
      });
      rows.add(KAAS, { name: "One move, to the first record", unit: "ms", partitions }, Math.round(1000 * seconds));
    }
  };
  try {
    await createLedBy(members[2], "moved", 1);
    await moves(1);
    add("Create", "s", await eachTopic((topic) => createTopic(members[0], topic, 1000)));
    add("First record in each", "s", await eachTopic((topic) => writeToAll(members, topic)));
    if (!isSmall) await writtenBack(members[0]);
    await idle("all open");
    await moves(partitions);
    add("Failover of a third", "s", await failoverSeconds(members, topics));
    members.forEach((one) => one.kill());
    const start = () => Promise.all(members.map((one) => one.restart()));
    add(
      "Start, to the first record",
      "s",
      await secondsOf(() => start().then(() => writeToAll(members, topics[0], [0]))),
    );
  } finally {
    members.forEach((one) => one.kill());
  }
  const note = `Three brokers on one machine; CPU, memory and operations are their sum. The failover runs from
SIGSTOP until each lost partition has acknowledged a record. The start follows SIGKILL of all three.
File operations are system calls, which strace counts for ${IDLE_SECONDS} s. strace itself raises that count; see
[what an idle cluster does](../docs/internals/architecture.md#what-an-idle-cluster-does).`;
  return { title: "A large cluster", note, figures: rows.all };
};

function residentMb(pid: number): number {
  return Number(/VmRSS:\s+(\d+)/.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]) * 1024 / 1e6;
}

/** Returns the path, such as `/topic-1/0`, of each system call that strace sees within the data folder. */
async function accessedPaths(members: readonly ClusterMember[], seconds: number): Promise<string[]> {
  const trace = ["strace", "-fqy", "-e", "trace=%file,%desc", ...members.map(({ pid }) => `-p${pid}`)];
  const { code, stderr } = await new Deno.Command("timeout", { args: [`${seconds}`, ...trace] }).output();
  const calls = new TextDecoder().decode(stderr);
  const TIMED_OUT = 124;
  if (code !== TIMED_OUT) throw new Error(`strace failed: ${calls}`);
  const pathInFolder = new RegExp(`^.*${members[0].dataFolder}([^">\\n]*)`, "gm");
  return Array.from(calls.matchAll(pathInFolder), ([, path]) => path);
}

async function createLedBy({ port, nodeId }: ClusterMember, name: string, partitions: number): Promise<void> {
  using client = await RawClient.connect(port);
  const assignments = Array.from({ length: partitions }, (_, at) => ({ partitionIndex: at, brokerIds: [nodeId] }));
  await client.call(createTopicsRequest, createTopicsResponse, 7, {
    topics: [{ name, numPartitions: -1, replicationFactor: -1, assignments, configs: [] }],
    timeoutMs: TIMEOUT_MS,
  });
}
