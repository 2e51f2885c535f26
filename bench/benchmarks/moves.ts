/**
 * How long a partition cannot be written to while it moves, how long a drain takes, and what idle partitions cost. kaas is
 * measured alone: what moves in Apache Kafka is a copy.
 *
 * The longest time between two acknowledgements around a move counts, with the record's own time in it. Each move adds
 * a segment. With a short log, the records are deleted after every five moves.
 */

import { Command } from "@commander-js/extra-typings";
import { denoArguments } from "../../deploy/build/deno_flags.ts";
import { deleteRecordsRequest, deleteRecordsResponse } from "../../lib/protocol/messages/delete_records.ts";
import { produceRequest, produceResponse } from "../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../lib/protocol/schema.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import { bootstrapOf, Brokers, type ClusterMember, kaasCommand } from "../support/brokers.ts";
import { createTopic } from "../support/create_topic.ts";
import { baselineFlag, numberFlag, onlyFlag } from "../support/flags.ts";
import { moveTo } from "../support/move_to.ts";
import { leadersOf, SteadyProducer } from "../support/steady_producer.ts";
import { cpuSeconds, findTools, output, pause, type Tools } from "../support/tools.ts";

type Measurement = (members: readonly ClusterMember[], tools: Tools, moves: number) => Promise<string>;

const SHORT = "short";
const MOVES_PER_DELETION = 5;

const measurements: Readonly<Record<string, { readonly brokers: number; readonly run: Measurement }>> = {
  "one idle partition": { brokers: 3, run: (members, _, moves) => movePartition(members, moves) },
  "one partition under load": { brokers: 3, run: underLoad("loaded") },
  "one partition under load, short log": { brokers: 3, run: underLoad(SHORT) },
  "one partition among 10,000": { brokers: 3, run: amongMany },
  "one partition of 64 MB": { brokers: 2, run: (members, _, moves) => movePartition(members, moves, "big", 64) },
  "one partition of 512 MB": { brokers: 2, run: (members, _, moves) => movePartition(members, moves, "huge", 512) },
  "1,000 used partitions, drained": { brokers: 3, run: (members) => drain(members, 1000) },
  "3 × 3,000 partitions, idle": { brokers: 3, run: (members) => idle(members, 9000) },
};

export const movesBenchmark = new Command("moves")
  .description("Write downtime during a move, time to drain a broker, cost of idle partitions")
  .addOption(numberFlag("--moves <n>", "moves of a partition", 100))
  .addOption(onlyFlag(Object.keys(measurements)))
  .addOption(baselineFlag())
  .action(async (flags) => {
    const tools = await findTools();
    const commands = { kaas: kaasCommand(), ...flags.baseline && { baseline: [flags.baseline, "broker"] } };
    console.log("| what | broker | figures |\n|---|---|---|");
    for (const name of flags.only) {
      const { brokers: count, run } = measurements[name];
      for (const [broker, command] of Object.entries(commands)) {
        const brokers = await Brokers.open(tools);
        try {
          const members = await brokers.kaasCluster(broker, count, [], command);
          console.log(`| ${name} | ${broker} | ${await run(members, tools, flags.moves)} |`);
        } finally {
          await brokers.stop();
        }
      }
    }
  });

function underLoad(topic: string): Measurement {
  return async (members, { kload }, moves) => {
    await createTopic(members[0], topic, 1);
    const load = ["--topic", topic, "--rate", "2000", "--duration", "600s", "--timeout", "700s"];
    const bootstrap = bootstrapOf(members);
    const child = new Deno.Command(kload, { args: ["latency", "--brokers", bootstrap, ...load], stdout: "null" })
      .spawn();
    try {
      return await movePartition(members, moves, topic);
    } finally {
      child.kill("SIGTERM");
      await child.status;
    }
  };
}

async function amongMany(members: readonly ClusterMember[], _: Tools, moves: number): Promise<string> {
  for (let at = 0; at < 100; at++) await createTopic(members[0], `other-${at}`, 100);
  return await movePartition(members, moves);
}

async function deleteRecords({ port }: ClusterMember, name: string): Promise<void> {
  using client = await RawClient.connect(port);
  const topics = [{ name, partitions: [{ partitionIndex: 0, offset: -1 }] }];
  await client.call(deleteRecordsRequest, deleteRecordsResponse, 0, { topics, timeoutMs: 5000 });
}

/** Moves a partition round the brokers while the producer writes. */
async function movePartition(
  members: readonly ClusterMember[],
  moves: number,
  topic = "moved",
  fillMb = 0,
): Promise<string> {
  if (topic !== "loaded" && topic !== SHORT) await createTopic(members[0], topic, 1);
  const producer = new SteadyProducer(members, topic, 0);
  if (fillMb > 0) await producer.fill(fillMb);
  const running = producer.run();
  await producer.acknowledges(50);
  const quiet = producer.longestGap(performance.now() - 1000, performance.now());
  const gaps: number[] = [];
  for (let move = 0; move < moves; move++) {
    if (topic === SHORT && move % MOVES_PER_DELETION === 0) {
      await deleteRecords(producer.leader, topic);
      await producer.acknowledges(10);
    }
    const from = performance.now();
    const target = members.find(({ nodeId }) => nodeId !== producer.leaderId)!;
    await moveTo(members[0], topic, target.nodeId);
    while (producer.leaderId !== target.nodeId) await pause(2);
    await producer.acknowledges(10);
    gaps.push(producer.longestGap(from, performance.now()));
  }
  producer.stop();
  await running;
  gaps.sort((a, b) => a - b);
  const at = (share: number) => gaps[Math.min(gaps.length - 1, Math.floor(share * gaps.length))].toFixed(1);
  return `not writable for p50 ${at(0.5)} ms, p99 ${at(0.99)} ms, at most ${gaps.at(-1)!.toFixed(1)} ms ` +
    `(longest gap without a move: ${quiet.toFixed(1)} ms; ${moves} moves)`;
}

async function drain(members: readonly ClusterMember[], partitions: number): Promise<string> {
  await createTopic(members[0], "many", partitions);
  const leaders = await leadersOf(members[0], "many");
  for (const member of members) await touch(member, "many", [...leaders].filter(([, id]) => id === member.nodeId));
  const [first, second] = members;
  const led = [...leaders.values()].filter((id) => id === second.nodeId).length;
  const args = ["admin", "drain", String(second.nodeId), "--data", first.dataFolder, "--timeout", "300"];
  const began = performance.now();
  await output(Deno.execPath(), denoArguments(...args));
  const seconds = (performance.now() - began) / 1000;
  return `${led} of them moved in ${seconds.toFixed(1)} s: ${(led / seconds).toFixed(0)} a second`;
}

async function idle(members: readonly ClusterMember[], partitions: number): Promise<string> {
  await createTopic(members[0], "idle", partitions);
  await pause(5000);
  const before = members.map(({ pid }) => cpuSeconds(pid));
  const began = performance.now();
  await pause(20_000);
  const seconds = (performance.now() - began) / 1000;
  const shares = members.map(({ pid }, at) => (cpuSeconds(pid) - before[at]) / seconds * 100);
  return `${shares.map((share) => share.toFixed(1)).join(", ")} % of a core`;
}

/** One record to each of a broker's partitions. */
async function touch({ port }: ClusterMember, name: string, led: readonly [partition: number, leader: number][]) {
  using client = await RawClient.connect(port);
  for (const [index] of led) {
    const records = buildBatch({ timestamp: Date.now(), records: [{ value: "x" }] });
    for (;;) {
      const reply = await client.call(produceRequest, produceResponse, 9, {
        acks: -1,
        timeoutMs: 5000,
        topicData: [{ name, topicId: ZERO_UUID, partitionData: [{ index, records }] }],
      });
      if (reply.responses[0].partitionResponses[0].errorCode === 0) break;
      await pause(5);
    }
  }
}
