/** Implements `kaas perf`: writes single records and batches, or keyed records at a fixed rate, and reads them back. */

import { planTopicDeletion } from "../../lib/admin/operations/changes/topics.ts";
import { brokerStatus } from "../../lib/admin/operations/status.ts";
import { settleAll } from "../../lib/base/async/settle_all.ts";
import { sleep, systemRandom } from "../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../lib/base/command_errors.ts";
import { sizeText, table } from "../../lib/base/text_table.ts";
import { requireSuccess } from "../../lib/network/client/broker_refusal.ts";
import { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import { RecordReader } from "../../lib/network/client/record_reader.ts";
import { RecordWriter } from "../../lib/network/client/record_writer.ts";
import { createTopicsRequest, createTopicsResponse } from "../../lib/protocol/messages/create_topics.ts";
import { type ConnectedOptions, printResult, withCluster } from "../admin/cluster_options.ts";
import { linesText } from "../admin/perform.ts";
import type { CommandContext } from "../command_context.ts";

export interface PerfOptions extends ConnectedOptions {
  /** In seconds. */
  readonly duration: number;
  readonly recordSize: number;
  readonly maxSize: number;
  readonly partitions: number;
  /** Keyed records per second. */
  readonly rate?: number;
}

const KEYED_PRODUCERS = 8;
const LINGER_MS = 5;
const BATCH_BYTES = 256 * 1024;
const MAX_RECORD_BYTES = 64 * 2 ** 20;
/** Frees the space if the command is killed before it deletes its topic. */
const TOPIC_SETTINGS = [
  { name: "cleanup.policy", value: "delete" },
  { name: "retention.ms", value: "86400000" },
  { name: "max.message.bytes", value: String(2 * MAX_RECORD_BYTES) },
];

export async function perf(context: CommandContext, options: PerfOptions): Promise<void> {
  if (options.recordSize > MAX_RECORD_BYTES) throw new UsageError(["--record-size: expected 64MiB at most"]);
  await withCluster(context, options, async (client) => {
    const name = `kaas-perf-${crypto.randomUUID().slice(0, 8)}`;
    const { timeoutMs } = client;
    const stopping = new AbortController();
    void context.nextStopSignal().then((signal) => stopping.abort(new CommandFailure(`stopped by ${signal}`)));
    const topics = [{
      name,
      numPartitions: options.partitions,
      replicationFactor: -1,
      assignments: [],
      configs: TOPIC_SETTINGS,
    }];
    requireSuccess(
      `topic ${name}`,
      (await client.controller(createTopicsRequest, createTopicsResponse, { topics, timeoutMs })).topics[0],
    );
    try {
      if (context.terminal.errIsTerminal) context.terminal.err(`Measuring with the temporary topic ${name}…\n`);
      printResult(context, options, await measure(client, name, options, stopping.signal), perfText);
    } finally {
      const plan = await planTopicDeletion(client, { topics: [name], purges: true });
      const { failures = [] } = await plan.run(() => {});
      if (failures.length > 0) context.terminal.err(linesText(failures));
    }
  });
}

async function measure(client: ClusterClient, topic: string, options: PerfOptions, signal: AbortSignal) {
  const { recordSize, maxSize, duration, rate } = options;
  const leaders = client.leaders();
  const keys = await leaders.partitionsOf(topic);
  const writers = Array.from(
    { length: rate === undefined ? keys.length : KEYED_PRODUCERS },
    () => new RecordWriter(leaders, systemRandom, topic),
  );
  const values = Array.from(
    { length: Math.ceil(BATCH_BYTES / Math.max(recordSize, 64)) },
    () => new Uint8Array(recordSize).map(() => Math.random() * 256),
  );
  const written = () => writers.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
  const writing = (count: number) =>
    writers.map((writer, partition) => {
      const records = values.slice(0, count).map((value) => ({ partition, value }));
      return async () => (await writer.write(records)).length;
    });

  const resultOf = (test: string, records: number, seconds: number, times: number[]) => {
    const recordsPerSecond = records / seconds;
    times.sort((a, b) => a - b);
    const [medianMs, p99Ms] = [0.5, 0.99].map((quantile) => times[Math.floor(quantile * times.length)]);
    return { test, records, recordsPerSecond, bytesPerSecond: recordsPerSecond * recordSize, medianMs, p99Ms };
  };
  /** Repeats the steps side by side. Each returns its number of records. */
  const timed = async (test: string, steps: (() => Promise<number>)[], isDone: (seconds: number) => boolean) => {
    const startMs = performance.now();
    const seconds = () => (performance.now() - startMs) / 1000;
    const times: number[] = [];
    let records = 0;
    await settleAll(steps.map(async (step) => {
      do {
        signal.throwIfAborted();
        const beforeMs = performance.now();
        const count = await step();
        times.push(performance.now() - beforeMs);
        records += count;
      } while (!isDone(seconds()));
    }));
    return resultOf(test, records, seconds(), times);
  };
  const upTo = (bytes: number) => (seconds: number) => seconds >= duration || written() * recordSize >= bytes;

  /** Latency counts from when a record was due, so a stall also counts for the records behind it. */
  const keyed = async (rate: number) => {
    const total = Math.ceil(Math.min(rate * duration, maxSize / recordSize));
    const startMs = performance.now();
    const elapsedMs = () => performance.now() - startMs;
    const times: number[] = [];
    let next = 0;
    await settleAll(writers.map(async (writer) => {
      while (next < total) {
        await sleep(leaders.clock, LINGER_MS);
        signal.throwIfAborted();
        const due = Math.min(total, next + values.length, Math.ceil(elapsedMs() * rate / 1000));
        const numbers = Array.from({ length: due - next }, () => next++);
        if (numbers.length === 0) continue;
        await writer.write(numbers.map((number, at) => ({ key: String(number), value: values[at] })));
        for (const number of numbers) times.push(elapsedMs() - number * 1000 / rate);
      }
    }));
    return resultOf("write with keys", total, elapsedMs() / 1000, times);
  };

  // The first write opens a partition, and gets the producer its ID.
  await settleAll(writers.map((writer, at) => {
    const own = keys.filter(({ partition }) => partition % writers.length === at % keys.length);
    return writer.write(own.map(({ partition }) => ({ partition, value: values[0] })));
  }));
  const tests = rate !== undefined ? [await keyed(rate)] : [
    await timed("write one at a time", writing(1).slice(0, 1), upTo(maxSize / 2)),
    await timed("write in batches", writing(values.length), upTo(maxSize)),
  ];
  const reader = new RecordReader(leaders, "read_uncommitted");
  await reader.assign(keys, "start", "end");
  const read = await timed("read", [async () => [...await reader.poll()].length], () => reader.isDone);
  if (read.records !== written()) throw new CommandFailure(`wrote ${written()} records, but read ${read.records}`);
  const syncs = await Array.fromAsync(
    await client.nodeIds(),
    async (nodeId) =>
      ((await brokerStatus(client, nodeId))?.folders ?? []).filter(({ syncMedianMs }) => syncMedianMs >= 0)
        .map(({ path, syncMedianMs: medianMs, syncP99Ms: p99Ms }) => ({ nodeId, path, medianMs, p99Ms })),
  );
  return { tests: [...tests, read], syncs: syncs.flat() };
}

function perfText({ tests, syncs }: Awaited<ReturnType<typeof measure>>): string {
  const times = (one: { medianMs: number; p99Ms: number }) =>
    [one.medianMs, one.p99Ms].map((ms) => `${ms.toFixed(1)} ms`);
  return table(
    ["TEST", "#RECORDS/S", "#THROUGHPUT", "#MEDIAN", "#P99"],
    [
      ...tests.map((
        one,
      ) => [one.test, Math.round(one.recordsPerSecond), `${sizeText(one.bytesPerSecond)}/s`, ...times(one)]),
      ...syncs.map((one) => [`sync of ${one.path} by broker ${one.nodeId}`, null, null, ...times(one)]),
    ],
  );
}
