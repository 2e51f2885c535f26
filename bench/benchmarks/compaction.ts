/**
 * How fast kaas and Apache Kafka compact the same records, and what that costs producers meanwhile.
 *
 * Each topic is filled while it is not compacted yet; then its `cleanup.policy` changes, and the time runs until the
 * broker's own checkpoint says that every sealed segment is compacted. Both look every 100 ms for work.
 *
 * What retention costs producers is measured with a topic of many small segments that must leave bit by bit.
 */

import { Command } from "@commander-js/extra-typings";
import { createTopicsRequest, createTopicsResponse } from "../../lib/protocol/messages/create_topics.ts";
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from "../../lib/protocol/messages/incremental_alter_configs.ts";
import { produceRequest, produceResponse } from "../../lib/protocol/messages/produce.ts";
import { Compression } from "../../lib/protocol/records/batch.ts";
import { buildBatch } from "../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../lib/protocol/schema.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import { Brokers, type MeasuredBroker, UNSYNCED } from "../support/brokers.ts";
import { numberFlag, onlyFlag, roundsFlag, withoutKafkaFlag } from "../support/flags.ts";
import { cpuSeconds, findTools, median, output, pause, type Tools } from "../support/tools.ts";
import { warmUp } from "../support/warm_up.ts";

const BATCH_RECORDS = 100;
const VALUE_BYTES = 200;
const BATCHES_ON_THE_WAY = 50;
const CODECS = ["none", "lz4", "zstd"] as const;
const RATE = 1000;
const LATENCY_SECONDS = 8;
/** Rounds that do not count: after the warm-up of produce, brokers still have to compile compaction and retention. */
const WARM_UP_ROUNDS = 3;
/**
 * How often one looks whether a pass has ended, in ms. It takes a CPU 0.25 ms: done often beside producers, on two cores, it
 * would be a good part of what they are seen to wait for.
 */
const LOOK_EVERY_MS = { forSpeed: 10, besideProducers: 200 };
/** Segments that retention removes, and in how many steps. */
const SMALL_SEGMENT_BYTES = 1 << 20;
const RETENTION_STEPS = 25;

interface Passed {
  readonly seconds: number;
  readonly cpuSeconds: number;
  /** Bytes of the sealed segments before and after. */
  readonly before: number;
  readonly after: number;
}

export const compactionBenchmark = new Command("compaction")
  .description("Throughput and CPU of compaction, and its effect on producers, beside Kafka")
  .addOption(numberFlag("--records <n>", "records in a topic", 1_000_000))
  .addOption(numberFlag("--keys <n>", "distinct keys", 100_000))
  .addOption(numberFlag("--segment-mb <n>", "size of a segment in MiB", 4))
  .addOption(roundsFlag())
  .addOption(onlyFlag(["speed", "latency"]))
  .option("--synced", "acknowledge after a sync, not from the page cache")
  .addOption(withoutKafkaFlag())
  .action(async (flags) => {
    const { records, keys, rounds } = flags;
    const segmentBytes = flags.segmentMb * 2 ** 20;
    const tools = await findTools();
    const brokers = await Brokers.open(tools);
    try {
      const settings = ["log.cleaner.backoff.ms=100", "log.retention.check.interval.ms=100"];
      const measured = [await brokers.kaas("kaas", undefined, flags.synced ? settings : [...settings, ...UNSYNCED])];
      if (!flags.withoutKafka) {
        measured.unshift(await brokers.kafka("kafka", flags.synced ? "fsync" : "default", settings));
      }
      console.log(`${records} records of ${VALUE_BYTES} bytes over ${keys} keys; medians of ${rounds} rounds.\n`);
      if (flags.only.includes("speed")) await measureSpeed(measured, { records, keys, rounds, segmentBytes });
      if (flags.only.includes("latency")) {
        await measureLatency(measured, { records: records * 2, keys, rounds, segmentBytes }, tools);
      }
    } finally {
      await brokers.stop();
    }
  });

interface Extent {
  readonly records: number;
  readonly keys: number;
  readonly rounds: number;
  readonly segmentBytes: number;
}

async function measureSpeed(
  measured: readonly MeasuredBroker[],
  { records, keys, rounds, segmentBytes }: Extent,
): Promise<void> {
  console.log(
    "| codec | broker | dirty MB/s | seconds | CPU s | MB before | MB after |\n|---|---|---|---|---|---|---|",
  );
  for (const codec of CODECS) {
    const figures = new Map<string, Passed[]>(measured.map(({ name }) => [name, []]));
    const pass = async (broker: MeasuredBroker) => {
      const topic = `${codec}-${crypto.randomUUID()}`;
      await fill(broker, topic, { records, keys, codec, segmentBytes });
      return await compact(broker, topic, LOOK_EVERY_MS.forSpeed);
    };
    for (const broker of measured) {
      await warmUp({ members: [broker], unit: "s", round: async () => (await pass(broker)).seconds });
    }
    for (let round = 0; round < rounds; round++) {
      for (const broker of measured) figures.get(broker.name)!.push(await pass(broker));
    }
    for (const [name, passes] of figures) console.log(`| ${codec} | ${name} | ${cellsOf(passes)} |`);
  }
}

/** With nothing, compaction and retention at work, in turn; the topics are large enough to keep these busy. */
async function measureLatency(
  measured: readonly MeasuredBroker[],
  { records, keys, rounds, segmentBytes }: Extent,
  tools: Tools,
): Promise<void> {
  console.log(`\nAcknowledgements at ${RATE} records/s, ms:\n\n| broker | meanwhile | p50 | p99 |\n|---|---|---|---|`);
  for (const broker of measured) {
    const figures = { nothing: [] as Latency[], compaction: [] as Latency[], retention: [] as Latency[] };
    await warmUp({ members: [broker], unit: "ms", round: async () => (await latency(tools, broker, 3)).p50 });
    for (let round = 0; round < WARM_UP_ROUNDS + rounds; round++) {
      const topic = `meanwhile-${round}`;
      await fill(broker, topic, { records, keys, codec: "lz4", segmentBytes });
      await settle();
      figures.nothing.push(await latency(tools, broker, LATENCY_SECONDS));
      const compacting = compact(broker, topic, LOOK_EVERY_MS.besideProducers);
      figures.compaction.push(await latency(tools, broker, LATENCY_SECONDS));
      await compacting;
      const old = `old-${round}`;
      await fill(broker, old, { records, keys, codec: "lz4", segmentBytes: SMALL_SEGMENT_BYTES });
      await settle();
      const retaining = retain(broker, old);
      figures.retention.push(await latency(tools, broker, LATENCY_SECONDS));
      await retaining;
    }
    for (const [what, found] of Object.entries(figures)) {
      const counted = found.slice(WARM_UP_ROUNDS);
      const of = (figure: keyof Latency) => median(counted.map((one) => one[figure])).toPrecision(3);
      console.log(`| ${broker.name} | ${what} | ${of("p50")} | ${of("p99")} |`);
    }
  }
}

function cellsOf(passes: readonly Passed[]): string {
  const of = (figure: (passed: Passed) => number) => median(passes.map(figure)).toPrecision(3);
  return [
    of(({ before, seconds }) => before / 1e6 / seconds),
    of(({ seconds }) => seconds),
    of(({ cpuSeconds }) => cpuSeconds),
    of(({ before }) => before / 1e6),
    of(({ after }) => after / 1e6),
  ].join(" | ");
}

interface Latency {
  readonly p50: number;
  readonly p99: number;
}

/** Has the system write what filling left in its memory, so that this is not measured. */
async function settle(): Promise<void> {
  await output("sync", []);
  await pause(1500);
}

async function latency({ kload }: Tools, { port }: MeasuredBroker, seconds: number): Promise<Latency> {
  const load = ["--rate", String(RATE), "--duration", `${seconds}s`];
  const result = await output(kload, ["latency", "--brokers", `127.0.0.1:${port}`, ...load]);
  return JSON.parse(result).ack_ms;
}

interface Content {
  readonly records: number;
  readonly keys: number;
  readonly codec: typeof CODECS[number];
}

/** Makes a topic and fills it, in the same way for each broker. */
async function fill(
  { port }: MeasuredBroker,
  name: string,
  { segmentBytes, ...content }: Content & { readonly segmentBytes: number },
): Promise<void> {
  const client = await RawClient.connect(port);
  try {
    const configs = [
      { name: "cleanup.policy", value: "delete" },
      { name: "segment.bytes", value: String(segmentBytes) },
      { name: "min.cleanable.dirty.ratio", value: "0.01" },
    ];
    const topic = { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs };
    const made = await client.call(createTopicsRequest, createTopicsResponse, 4, {
      topics: [topic],
      timeoutMs: 30_000,
    });
    if (made.topics[0].errorCode !== 0) throw new Error(`${name}: error ${made.topics[0].errorCode}`);
    const [first, ...others] = batchesOf(content);
    // A topic that was just made may not be known everywhere in Kafka: that is asked again.
    for (let tries = 1;; tries++) {
      const errorCode = await produce(client, name, [first]);
      if (errorCode === 0) break;
      if (tries === 100) throw new Error(`produce to ${name}: error ${errorCode}`);
      await pause(50);
    }
    for (let at = 0; at < others.length; at += BATCHES_ON_THE_WAY) {
      const errorCode = await produce(client, name, others.slice(at, at + BATCHES_ON_THE_WAY));
      if (errorCode !== 0) throw new Error(`produce to ${name}: error ${errorCode}`);
    }
  } finally {
    client.connection.close();
  }
}

/** Sends batches one behind the other; the first error, or 0. */
async function produce(client: RawClient, name: string, batches: readonly Uint8Array[]): Promise<number> {
  for (const records of batches) {
    const topicData = [{ name, topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }];
    await client.send(produceRequest, 8, { acks: 1, timeoutMs: 30_000, topicData });
  }
  let found = 0;
  for (const _ of batches) {
    const { body } = await client.receive(produceResponse, 8);
    found ||= body.responses[0].partitionResponses[0].errorCode;
  }
  return found;
}

/** What was last made: to make it takes longer than to send it. */
let lastMade: { readonly name: string; readonly batches: readonly Uint8Array[] } | null = null;

/** Batches of records whose keys come by chance, always the same. */
function batchesOf({ records, keys, codec }: Content): readonly Uint8Array[] {
  const name = `${records} ${keys} ${codec}`;
  if (lastMade?.name === name) return lastMade.batches;
  const random = randomNumbers(7);
  const words = Array.from({ length: 64 }, () => random().toString(36).slice(2, 12).padEnd(10, "-"));
  const batches = Array.from({ length: Math.ceil(records / BATCH_RECORDS) }, () =>
    buildBatch({
      compression: Compression[codec],
      timestamp: Date.now(),
      records: Array.from({ length: BATCH_RECORDS }, () => {
        let value = "";
        while (value.length < VALUE_BYTES) value += words[Math.floor(random() * words.length)];
        return { key: `key-${Math.floor(random() * keys)}`, value: value.slice(0, VALUE_BYTES) };
      }),
    }));
  lastMade = { name, batches };
  return batches;
}

/** Has the topic compacted and waits for it. */
async function compact(broker: MeasuredBroker, topic: string, lookEveryMs: number): Promise<Passed> {
  const { bases, bytes: before } = segmentsOf(broker, topic);
  const end = bases.at(-1)!;
  if (end === 0) throw new Error(`${topic}: all records are in one segment, which is not compacted: take smaller ones`);
  const cpuBefore = cpuSeconds(broker.pid);
  const began = performance.now();
  await configure(broker, topic, "cleanup.policy", "compact");
  while (cleanedUpTo(broker, topic) < end) await pause(lookEveryMs);
  const seconds = (performance.now() - began) / 1000;
  const cpu = cpuSeconds(broker.pid) - cpuBefore;
  await pause(1500); // Kafka removes the old files later
  return { seconds, cpuSeconds: cpu, before, after: segmentsOf(broker, topic).bytes };
}

/** Lets a topic shrink to almost nothing, evenly over the time of a measurement. */
async function retain(broker: MeasuredBroker, topic: string): Promise<void> {
  const { bytes } = segmentsOf(broker, topic);
  for (let step = 1; step <= RETENTION_STEPS; step++) {
    const left = Math.floor(bytes * (1 - step / RETENTION_STEPS));
    await configure(broker, topic, "retention.bytes", String(left));
    await pause(LATENCY_SECONDS * 1000 / RETENTION_STEPS);
  }
}

async function configure({ port }: MeasuredBroker, topic: string, name: string, value: string): Promise<void> {
  const client = await RawClient.connect(port);
  try {
    const resource = { resourceType: 2, resourceName: topic, configs: [{ name, configOperation: 0, value }] };
    const reply = await client.call(incrementalAlterConfigsRequest, incrementalAlterConfigsResponse, 0, {
      resources: [resource],
      validateOnly: false,
    });
    if (reply.responses[0].errorCode !== 0) throw new Error(`alter ${topic}: error ${reply.responses[0].errorCode}`);
  } finally {
    client.connection.close();
  }
}

/** Base offsets of all segments, and the bytes of all but the last one. */
function segmentsOf({ dataFolder, name }: MeasuredBroker, topic: string): { bases: number[]; bytes: number } {
  const folder = name === "kaas" ? `${dataFolder}/${topic}/0` : `${dataFolder}/${topic}-0`;
  const found = [...Deno.readDirSync(folder)].flatMap((entry) => {
    const match = /^(?:[0-9a-f]{8}-)?([0-9]{20})\.log$/.exec(entry.name);
    return match === null ? [] : [{ base: Number(match[1]), size: Deno.statSync(`${folder}/${entry.name}`).size }];
  }).sort((a, b) => a.base - b.base);
  return { bases: found.map(({ base }) => base), bytes: found.slice(0, -1).reduce((sum, { size }) => sum + size, 0) };
}

/** How far a broker's checkpoint says that it has compacted. */
function cleanedUpTo({ dataFolder, name }: MeasuredBroker, topic: string): number {
  try {
    if (name === "kaas") {
      return JSON.parse(Deno.readTextFileSync(`${dataFolder}/${topic}/0/cleaner-checkpoint.json`)).cleanedUpTo;
    }
    const lines = Deno.readTextFileSync(`${dataFolder}/cleaner-offset-checkpoint`).split("\n");
    return Number(lines.find((line) => line.startsWith(`${topic} 0 `))?.split(" ")[2] ?? -1);
  } catch {
    return -1; // not written yet
  }
}

function randomNumbers(seed: number): () => number {
  let state = seed;
  return () => {
    state = (state + 0x6d2b79f5) | 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}
