/** What thousands of partitions cost at their first use, in a stop, in a crash and under load. */

import { Command } from "@commander-js/extra-typings";
import {
  bootstrapOf,
  type Brokers,
  endProcess,
  kaasCommand,
  type MeasuredBroker,
  withBrokers,
} from "../support/brokers.ts";
import { createTopic } from "../support/create_topic.ts";
import { baselineFlag, numberFlag, onlyFlag, roundsFlag, withoutKafkaFlag } from "../support/flags.ts";
import { failoverSeconds, writeToAll, writtenBack } from "../support/many_partitions.ts";
import { cpuSeconds, findTools, kload, median, pause, secondsOf, slowSyncs, type Tools } from "../support/tools.ts";
import { warmUp } from "../support/warm_up.ts";

interface Run {
  readonly tools: Tools;
  readonly brokers: Brokers;
  /** Starts a broker of the kaas that is measured. */
  readonly command: string[];
  readonly largePartitions: number;
}

/** By name. Less is better. */
type Figures = Record<string, number>;

/** These loads also run against Apache Kafka, with its defaults. */
const loads: Readonly<Record<string, string>> = {
  keyed: "latency --topic t --partitions 4000 --rate 10000 --producers 8 --linger 5ms",
  "end to end": "e2e --partitions 1000 --rate 3000 --linger 5ms",
};

const events: Readonly<Record<string, (run: Run) => Promise<Figures>>> = {
  handover: (run) => loseBusyBroker(run, "SIGTERM"),
  crash: (run) => loseBusyBroker(run, "SIGKILL"),
  "lone stop": stopLoneBroker,
  "large failover": failOverThird,
};

export const partitionsBenchmark = new Command("partitions")
  .description("First use, handover, crash, stop and latency with thousands of partitions")
  .addOption(onlyFlag(Object.keys({ ...events, ...loads })))
  .addOption(numberFlag("--large <n>", "partitions of the large failover, a multiple of 1,000", 100_000))
  .addOption(roundsFlag())
  .addOption(baselineFlag())
  .addOption(withoutKafkaFlag())
  .action(async (flags) => {
    const tools = await findTools();
    const commands: Record<string, string[]> = {
      kaas: kaasCommand(),
      ...flags.baseline && { baseline: [flags.baseline, "broker"] },
    };
    const measure = async (name: string, side: string, brokers: Brokers) => {
      const command = commands[side];
      if (name in events) return await events[name]({ tools, brokers, command, largePartitions: flags.large });
      const broker = side === "Kafka" ? await brokers.kafka(side, "default") : await brokers.kaas(side, command);
      return await latencyOf(tools, broker, loads[name]);
    };
    console.log("| case | figure | broker | rounds | kaas ÷ this, by medians |\n|---|---|---|---|---|");
    for (const name of flags.only) {
      const sides = [...Object.keys(commands), ...name in loads && !flags.withoutKafka ? ["Kafka"] : []];
      const results = new Map(sides.map((side) => [side, [] as Figures[]]));
      for (let round = 0; round < flags.rounds; round++) {
        for (const [side, rounds] of results) {
          rounds.push(await withBrokers(tools, (brokers) => measure(name, side, brokers)));
          console.error(`${name}, ${side}: ${JSON.stringify(rounds.at(-1))}`);
        }
      }
      print(name, results);
    }
  });

function print(name: string, results: ReadonlyMap<string, readonly Figures[]>): void {
  for (const figure of Object.keys(results.get("kaas")![0])) {
    const valuesOf = (side: string) => results.get(side)!.map((figures) => Number(figures[figure].toPrecision(3)));
    for (const side of results.keys()) {
      const ratio = median(valuesOf("kaas")) / median(valuesOf(side));
      console.log(`| ${name} | ${figure} | ${side} | ${valuesOf(side).join(", ")} | ${ratio.toFixed(2)} |`);
    }
  }
}

/** Two brokers lead 1,000 busy partitions each, and every sync takes 5 ms longer. */
async function loseBusyBroker({ tools, brokers, command }: Run, signal: "SIGTERM" | "SIGKILL"): Promise<Figures> {
  const slowed = [...await slowSyncs(brokers.folder("library"), 5), ...command];
  const [survivor, victim] = await brokers.kaasCluster("kaas", 2, [], slowed);
  const longestWaitMs = async (seconds: number) => {
    const load = `latency --topic t --partitions 2000 --rate 2000 --linger 5ms --duration ${seconds}s`;
    return (await kload(tools, bootstrapOf([survivor]), load)).ack_ms.max;
  };
  const lose = async () => {
    await pause(10_000);
    if (signal === "SIGKILL") victim.kill();
    return await secondsOf(() => endProcess(victim.pid));
  };
  await pause(3000);
  const firstWaitMs = await longestWaitMs(6);
  const [waitMs, exitSeconds] = await Promise.all([longestWaitMs(signal === "SIGTERM" ? 32 : 20), lose()]);
  survivor.kill();
  return {
    "first records: longest wait, ms": firstWaitMs,
    "longest wait, ms": waitMs,
    ...signal === "SIGTERM" && { "exit, s": exitSeconds },
  };
}

async function stopLoneBroker({ brokers, command }: Run): Promise<Figures> {
  const [broker] = await brokers.kaasCluster("kaas", 1, [], command);
  await createTopic(broker, "t", 4000);
  const firstSeconds = await secondsOf(() => writeToAll([broker], "t"));
  await writeToAll([broker], "t");
  return { "a record in each, s": firstSeconds, "exit, s": await secondsOf(() => endProcess(broker.pid)) };
}

async function failOverThird({ brokers, command, largePartitions }: Run): Promise<Figures> {
  const members = await brokers.kaasCluster("kaas", 3, [], command);
  const topics = Array.from({ length: largePartitions / 1000 }, (_, at) => `topic-${at}`);
  try {
    for (const topic of topics) await createTopic(members[0], topic, 1000);
    for (const topic of topics) await writeToAll(members, topic);
    await writtenBack(members[0]);
    return { "until each has a record, s": await failoverSeconds(members, topics) };
  } finally {
    members.forEach((member) => member.kill());
  }
}

async function latencyOf(tools: Tools, broker: MeasuredBroker, load: string): Promise<Figures> {
  const run = (seconds: number) => kload(tools, bootstrapOf([broker]), `${load} --duration ${seconds}s`);
  const p50Of = ({ ack_ms, e2e_ms }: Awaited<ReturnType<typeof run>>): number => (e2e_ms ?? ack_ms).p50;
  await warmUp({ members: [broker], unit: "ms", round: () => run(3).then(p50Of) });
  const cpuBefore = cpuSeconds(broker.pid);
  const figures = { "p50, ms": p50Of(await run(20)), "CPU, s": cpuSeconds(broker.pid) - cpuBefore };
  Deno.kill(broker.pid, "SIGKILL");
  return figures;
}
