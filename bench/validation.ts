/**
 * The cost of validating every record: produce throughput and broker CPU by codec and record size, at equal durability.
 *
 *     deno run -A bench/validation.ts [--rounds N] [--only REGEX] [--baseline FILE]
 *
 * The batches are built once, so the client's compression is not measured. `--baseline` adds another kaas executable.
 */
import { parseArgs } from "node:util";
import { produceRequest, produceResponse } from "../lib/protocol/messages/produce.ts";
import { Compression } from "../lib/protocol/records/batch.ts";
import { buildBatch } from "../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../lib/protocol/schema.ts";
import { WireClient } from "../tests/support/brokers/wire_broker.ts";
import { RawClient } from "../tests/support/clients/raw_client.ts";
import { SeededRandom } from "../tests/support/simulation/seeded_random.ts";
import { Brokers, type MeasuredBroker } from "./support/brokers.ts";
import { createTopic } from "./support/create_topic.ts";
import { cpuSeconds, findTools, median, pause, touchMemory } from "./support/tools.ts";

const PARTITIONS = 6;
const BATCH_BYTES = 128 * 1024;
const IN_FLIGHT = 5;
const RUN_MS = 1000;

/** Returns a batch of JSON-like records that compress to between a quarter and a half. */
function sampleBatch(recordBytes: number, compression: Compression): Uint8Array {
  const random = new SeededRandom(1);
  const records = Array.from({ length: Math.round(BATCH_BYTES / recordBytes) }, () => {
    let value = "";
    while (value.length < recordBytes) {
      value += `{"id":"${random.uuid().slice(0, 13)}","status":"${random.pick(["new", "paid", "shipped"])}","total":${
        random.below(10_000)
      }},`;
    }
    return { value: value.slice(0, recordBytes) };
  });
  return buildBatch({ records, compression, timestamp: Date.now() });
}

async function measure({ port, pid }: MeasuredBroker, name: string, records: Uint8Array) {
  using client = await RawClient.connect(port);
  const partitionData = Array.from({ length: PARTITIONS }, (_, index) => ({ index, records }));
  const request = { acks: -1, timeoutMs: 30_000, topicData: [{ name, topicId: ZERO_UUID, partitionData }] };
  const startMs = performance.now();
  const startCpu = cpuSeconds(pid);
  let sent = 0;
  let received = 0;
  do {
    for (; sent - received < IN_FLIGHT && performance.now() - startMs < RUN_MS; sent++) {
      await client.send(produceRequest, 9, request);
    }
    const { body } = await client.receive(produceResponse, 9);
    const failed = body.responses[0].partitionResponses.find(({ errorCode }) => errorCode !== 0);
    if (failed !== undefined) throw new Error(`produce failed with error ${failed.errorCode}`);
  } while (++received < sent);
  const mb = sent * PARTITIONS * BATCH_BYTES / 1e6;
  return { mbPerSecond: 1000 * mb / (performance.now() - startMs), cpuPerGb: 1000 * (cpuSeconds(pid) - startCpu) / mb };
}

/** Returns the cells of one row. The first round is a warm-up. */
async function compare(all: readonly MeasuredBroker[], topic: string, batch: Uint8Array, rounds: number) {
  for (const broker of all) await createTopic(broker, topic, PARTITIONS);
  await pause(2000);
  const runs: Awaited<ReturnType<typeof measure>>[][] = all.map(() => []);
  for (let round = 0; round <= rounds; round++) {
    for (const [index, broker] of all.entries()) {
      const run = await measure(broker, topic, batch);
      if (round > 0) runs[index].push(run);
    }
  }
  // Frees the page cache for the next row.
  for (const { port } of all) {
    using client = await RawClient.connect(port);
    await new WireClient(client).deleteTopic(topic);
  }
  const [kafka, kaas] = runs;
  return [
    ...runs.map((own) =>
      `${median(own.map((run) => run.mbPerSecond)).toFixed(0)} (${median(own.map((run) => run.cpuPerGb)).toFixed(1)})`
    ),
    median(kaas.map((run, round) => run.mbPerSecond / kafka[round].mbPerSecond)).toFixed(2),
  ];
}

const { values } = parseArgs({
  args: Deno.args,
  options: {
    rounds: { type: "string", default: "3" },
    only: { type: "string", default: "" },
    baseline: { type: "string" },
  },
});
const brokers = await Brokers.open(await findTools());
try {
  const all = [
    await brokers.kafka("kafka-fsync", "fsync", ["log.segment.delete.delay.ms=0", "log.initial.task.delay.ms=0"]),
    await brokers.kaas("kaas"),
  ];
  if (values.baseline !== undefined) all.push(await brokers.kaas("baseline", [values.baseline, "broker"]));
  await touchMemory(brokers.folder("memory"));
  const heading = ["MB/s (CPU s per GB)", ...all.map(({ name }) => name), "kaas / kafka"];
  const rows = [heading, heading.map(() => "---")];
  for (const [codec, compression] of Object.entries(Compression)) {
    for (const bytes of new RegExp(values.only).test(codec) ? [1024, 100] : []) {
      const cells = await compare(all, `${codec}-${bytes}`, sampleBatch(bytes, compression), Number(values.rounds));
      rows.push([`${codec}, ${bytes} B`, ...cells]);
    }
  }
  const table = rows.map((cells) => `| ${cells.join(" | ")} |`).join("\n");
  console.log(table);
} finally {
  await brokers.stop();
}
