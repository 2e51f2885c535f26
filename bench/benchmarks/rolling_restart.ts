/**
 * Three brokers are stopped cleanly and started again, one after the other, while a producer writes at a fixed rate.
 *
 * A record's time counts from when it was due, so a stall counts for all that had to wait behind it. The longest time is
 * the longest stall.
 */

import { Command } from "@commander-js/extra-typings";
import { bootstrapOf, Brokers, type ClusterMember, REPLICATED } from "../support/brokers.ts";
import { createTopic } from "../support/create_topic.ts";
import { numberFlag, roundsFlag, withoutKafkaFlag } from "../support/flags.ts";
import { findTools, median, output, pause, type Tools } from "../support/tools.ts";

/** Time before the first restart, between two of them, and after the last one. */
const PAUSE_MS = 4000;

interface Figures {
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
  /** From the first SIGTERM until the last broker answered again. */
  readonly seconds: number;
}

interface Load {
  readonly rate: number;
  readonly partitions: number;
  readonly replicas: number;
  /** How long records are written. */
  readonly seconds: number;
}

export const rollingRestartBenchmark = new Command("rolling-restart")
  .description("A rolling restart of three brokers under load, beside Kafka with three replicas")
  .addOption(numberFlag("--rate <n>", "records a second", 300))
  .addOption(numberFlag("--partitions <n>", "partitions", 12))
  .addOption(numberFlag("--seconds <n>", "how long records are written in a round", 90))
  .addOption(roundsFlag())
  .addOption(withoutKafkaFlag())
  .action(async ({ rate, partitions, seconds, rounds, withoutKafka }) => {
    const tools = await findTools();
    console.log(`${rate} records/s over ${partitions} partitions, acks=all; medians of ${rounds} rounds; ms.\n`);
    console.log("| cluster | ack p50 | ack p99 | longest stall | restarts took s |\n|---|---|---|---|---|");
    // One cluster at a time: three JVMs and three kaas would disturb each other.
    if (!withoutKafka) {
      await measure("kafka, 3 replicas", 3, (brokers) => brokers.kafkaCluster("kafka", 3, "default", REPLICATED));
    }
    await measure("kaas", 1, async (brokers) => await brokers.kaasCluster("kaas", 3));

    async function measure(
      name: string,
      replicas: number,
      start: (brokers: Brokers) => Promise<readonly ClusterMember[]>,
    ): Promise<void> {
      const brokers = await Brokers.open(tools);
      try {
        const members = await start(brokers);
        const figures: Figures[] = [];
        for (let round = 0; round < rounds; round++) {
          figures.push(await restartAll(tools, members, { rate, partitions, replicas, seconds }));
        }
        const of = (figure: (one: Figures) => number) => median(figures.map(figure)).toPrecision(3);
        const cells = [of(({ p50 }) => p50), of(({ p99 }) => p99), of(({ max }) => max), of(({ seconds }) => seconds)];
        console.log(`| ${name} | ${cells.join(" | ")} |`);
      } finally {
        await brokers.stop();
      }
    }
  });

async function restartAll({ kload }: Tools, members: readonly ClusterMember[], load: Load): Promise<Figures> {
  const topic = `restarts-${crypto.randomUUID().slice(0, 8)}`;
  await createTopic(members[0], topic, load.partitions, load.replicas);
  await pause(PAUSE_MS);
  let ended = false;
  const producing = output(kload, [
    ...["latency", "--brokers", bootstrapOf(members), "--rate", String(load.rate)],
    ...["--topic", topic, "--duration", `${load.seconds}s`, "--timeout", `${load.seconds + 60}s`],
  ], { mayFail: true }).finally(() => ended = true);
  await pause(PAUSE_MS);
  const began = performance.now();
  let took = 0;
  for (const member of members) {
    await member.restart();
    took = (performance.now() - began) / 1000;
    await pause(PAUSE_MS);
  }
  const isShort = ended;
  const { ok, error, ack_ms } = JSON.parse(await producing);
  if (!ok) throw new Error(`records were lost or refused: ${error}`);
  if (isShort) throw new Error(`the load ended before the restarts did; --seconds ${Math.ceil(took) + 15} would do`);
  return { p50: ack_ms.p50, p99: ack_ms.p99, max: ack_ms.max, seconds: took };
}
