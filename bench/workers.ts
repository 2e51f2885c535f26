/**
 * What workers cost: CPU per GB and throughput with 1, 2 and 4 of them, or with `--idle` their start, memory and polling.
 *
 *     deno run -A bench/workers.ts [--rounds N] [--megabytes N] [--idle]
 *
 * In the first loads, every broker gets the same requests. A real client sizes its own batches. The floor is
 * a server without any Kafka in it, with as many threads; see `threaded_floor.ts`.
 */

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { fetchRequest, fetchResponse } from "../lib/protocol/messages/fetch.ts";
import { metadataRequest, metadataResponse } from "../lib/protocol/messages/metadata.ts";
import { produceRequest, produceResponse } from "../lib/protocol/messages/produce.ts";
import { ZERO_UUID } from "../lib/protocol/schema.ts";
import { batchOf, WireClient } from "../tests/support/brokers/wire_broker.ts";
import { RawClient } from "../tests/support/clients/raw_client.ts";
import { Brokers, type MeasuredBroker } from "./support/brokers.ts";
import { createTopic } from "./support/create_topic.ts";
import { startThreadedFloor, type ThreadedFloor } from "./support/threaded_floor.ts";
import { cpuSeconds, findTools, median, output, pause, touchMemory } from "./support/tools.ts";

const PARTITIONS = 8;
const RECORDS = 500;
const IDLE_MS = 4000;
const FLOOR = "floor: write and sync 500 KB";

const { values } = parseArgs({
  args: Deno.args,
  options: {
    rounds: { type: "string", default: "3" },
    megabytes: { type: "string", default: "400" },
    idle: { type: "boolean", default: false },
  },
});
const megabytes = Number(values.megabytes);
const records = batchOf(new Array(RECORDS).fill("x".repeat(1000)));
const tools = await findTools();

async function metadata({ port }: MeasuredBroker) {
  using client = await RawClient.connect(port);
  const all = { topics: null, allowAutoTopicCreation: false, includeTopicAuthorizedOperations: false };
  return await client.call(metadataRequest, metadataResponse, 12, all);
}

async function start(brokers: Brokers, workers: number): Promise<MeasuredBroker> {
  const broker = await brokers.kaas(`workers-${workers}`, undefined, [`num.workers=${workers}`, "worker.port.step=1"]);
  while ((await metadata(broker)).brokers.length < workers) await pause(20);
  return broker;
}

/** Each worker compiles its own code, which takes thousands of requests. */
async function warmUp({ port }: MeasuredBroker, workers: number): Promise<void> {
  const small = ["--batch-bytes=5000", "--fetch-partition-bytes=5000", `--partitions=${workers}`];
  await output(tools.kload, ["consume", `--brokers=127.0.0.1:${port}`, `--records=${10_000 * workers}`, ...small]);
}

/** Calls `request` for each batch of each partition. A partition has its own connection. */
async function eachBatch(
  broker: MeasuredBroker,
  topic: string,
  request: (client: RawClient, partition: number, offset: number) => Promise<void>,
) {
  const { brokers, topics } = await metadata(broker);
  await Promise.all(topics.find(({ name }) => name === topic)!.partitions.map(async ({ partitionIndex, leaderId }) => {
    using client = await RawClient.connect(brokers.find(({ nodeId }) => nodeId === leaderId)!.port);
    for (let offset = 0; offset < 1000 * megabytes / PARTITIONS; offset += RECORDS) {
      await request(client, partitionIndex, offset);
    }
  }));
}

const loads: Record<string, (broker: MeasuredBroker, topic: string) => Promise<unknown>> = {
  "produce, 500 KB batches": (broker, name) =>
    eachBatch(broker, name, async (client, index) => {
      const topicData = [{ name, topicId: ZERO_UUID, partitionData: [{ index, records }] }];
      const { responses } = await client.call(produceRequest, produceResponse, 9, {
        acks: -1,
        timeoutMs: 30_000,
        topicData,
      });
      assert.equal(responses[0].partitionResponses[0].errorCode, 0);
    }),
  "fetch, 500 KB batches": (broker, topic) =>
    eachBatch(broker, topic, async (client, partition, fetchOffset) => {
      const { responses } = await client.call(fetchRequest, fetchResponse, 12, {
        maxWaitMs: 0,
        minBytes: 0,
        forgottenTopicsData: [],
        topics: [{
          topic,
          topicId: ZERO_UUID,
          partitions: [{ partition, fetchOffset, partitionMaxBytes: records.length }],
        }],
      });
      assert.equal(responses[0].partitions[0].records?.length, records.length);
    }),
  "produce, franz-go": ({ port }, topic) =>
    output(tools.kload, [
      "produce",
      `--brokers=127.0.0.1:${port}`,
      `--topic=${topic}`,
      `--records=${1000 * megabytes}`,
    ]),
};

async function loadRows(): Promise<string[][]> {
  const runs: { load: string; at: number; cpu: number; speed: number }[] = [];
  const brokers = await Brokers.open(tools);
  const floors: ThreadedFloor[] = [];
  try {
    for (const threads of [1, 2, 4]) {
      floors.push(await startThreadedFloor(brokers.folder("floor"), threads, records.length));
    }
    const all = [await start(brokers, 1), await start(brokers, 2), await start(brokers, 4)];
    for (const [at, broker] of all.entries()) await warmUp(broker, 2 ** at);
    await touchMemory(brokers.folder("memory"), 4e6 * megabytes);
    // The first round is a warm-up, and each round starts with another broker.
    for (let round = 0; round <= Number(values.rounds); round++) {
      for (const at of all.map((_, at) => (at + round) % all.length)) {
        const broker = all[at];
        const topic = `t${round}`;
        await createTopic(broker, topic, PARTITIONS);
        const measure = async (load: string, pid: number, run: () => Promise<unknown>) => {
          const startMs = performance.now();
          const startCpu = cpuSeconds(pid);
          await run();
          const cpu = 1000 * (cpuSeconds(pid) - startCpu) / megabytes;
          if (round > 0) runs.push({ load, at, cpu, speed: 1000 * megabytes / (performance.now() - startMs) });
        };
        await measure(
          FLOOR,
          floors[at].pid,
          () => floors[at].load(PARTITIONS, 1000 * megabytes / PARTITIONS / RECORDS),
        );
        for (const [load, run] of Object.entries(loads)) await measure(load, broker.pid, () => run(broker, topic));
        using client = await RawClient.connect(broker.port);
        await new WireClient(client).deleteTopic(topic);
      }
    }
  } finally {
    for (const floor of floors) floor[Symbol.dispose]();
    await brokers.stop();
  }
  const cell = (load: string, at: number) => {
    const own = runs.filter((run) => run.load === load && run.at === at);
    return `${median(own.map(({ cpu }) => cpu)).toFixed(2)} (${median(own.map(({ speed }) => speed)).toFixed(0)})`;
  };
  return [
    ["CPU s per GB (MB/s)", "1 worker", "2 workers", "4 workers"],
    ...[...Object.keys(loads), FLOOR].map((load) => [load, ...[0, 1, 2].map((at) => cell(load, at))]),
  ];
}

async function idleRows(): Promise<string[][]> {
  const rows = [["Workers", "CPU s to start", "Memory, MB", "Idle, % of a core"]];
  for (const workers of [1, 2, 4, 16]) {
    const brokers = await Brokers.open(tools);
    try {
      const { pid } = await start(brokers, workers);
      await pause(IDLE_MS);
      const startCpu = cpuSeconds(pid);
      await pause(IDLE_MS);
      const percent = 1e5 * (cpuSeconds(pid) - startCpu) / IDLE_MS;
      const kib = Number(/VmRSS:\s*(\d+)/.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]);
      rows.push([`${workers}`, startCpu.toFixed(1), (kib * 1024 / 1e6).toFixed(0), percent.toFixed(1)]);
    } finally {
      await brokers.stop();
    }
  }
  return rows;
}

const [heading, ...rows] = await (values.idle ? idleRows() : loadRows());
const table = [heading, heading.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
console.log(table);
