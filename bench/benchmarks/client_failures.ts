/**
 * What applications see when three brokers restart, or when one crashes or goes silent: how long each client library
 * waits, and whether the topic then has its records once and in order. The failing broker coordinates all groups.
 *
 * All consumers read the topic of a producer with short timeouts, so that a slow producer does not count against them.
 */

import { Command, Option } from "@commander-js/extra-typings";
import { bootstrapOf, Brokers, type ClusterMember, REPLICATED } from "../support/brokers.ts";
import { onlyFlag, roundsFlag } from "../support/flags.ts";
import { buildProbes, documentedSettings, observe, Probe } from "../support/probe.ts";
import { findTools, median, output, pause } from "../support/tools.ts";

/** The library, and its settings. */
const CLIENTS = [
  "Java",
  "librdkafka",
  "franz-go",
  "Sarama",
  "kafka-go",
  "kafka-go RequiredAcks=all",
  "KafkaJS",
  "platformatic",
];
const PAUSE_MS = 5000;
/** The rebalance that follows a rolling restart belongs to it, and begins after this time. */
const QUIET_MS = 30_000;

type Commands = Awaited<ReturnType<typeof buildProbes>>;
type Event = (members: readonly ClusterMember[], cleanup: AsyncDisposableStack) => Promise<void>;

const EVENTS: Record<string, Event> = {
  async restart(members) {
    for (const member of members) {
      await member.restart();
      await pause(PAUSE_MS);
    }
    await pause(QUIET_MS);
  },
  async crash([victim]) {
    victim.kill();
    await pause(PAUSE_MS);
  },
  async silence([victim], cleanup) {
    const rule = ["INPUT", "-i", "lo", "-p", "tcp", "--dport", `${victim.port}`, "-j", "DROP"];
    await output("iptables", ["-I", ...rule]);
    cleanup.defer(async () => void await output("iptables", ["-D", ...rule]));
    Deno.kill(victim.pid, "SIGSTOP");
    cleanup.defer(victim.kill);
    await pause(PAUSE_MS);
  },
};

export const clientFailuresBenchmark = new Command("client-failures")
  .description("Waits and lost records of each client library in a rolling restart, a crash, or a broker's silence")
  .addOption(
    new Option("--event <name>", "silence needs root and iptables").choices(Object.keys(EVENTS)).default("silence"),
  )
  .addOption(onlyFlag(CLIENTS))
  .addOption(roundsFlag(10))
  .option("--set <setting...>", "NAME=VALUE for the brokers", [] as string[])
  .option("--kafka", "measure Apache Kafka with three replicas instead")
  .action(async ({ event, only: clients, rounds, set: settings, kafka }) => {
    const tools = await findTools();
    await using cleanup = new AsyncDisposableStack();
    const programs = cleanup.adopt(await Brokers.open(tools), (brokers) => brokers.stop());
    const commands = await buildProbes(programs.folder("probes"));
    const outcomes: Outcome[][] = [];
    while (outcomes.length < rounds) {
      const brokers = await Brokers.open(tools);
      try {
        const members = kafka
          ? await brokers.kafkaCluster("kafka", 3, "default", [...REPLICATED, ...settings])
          : await brokers.kaasCluster("kaas", 3, settings);
        outcomes.push(await runRound({ members, commands, clients, event: EVENTS[event] }));
        for (const outcome of outcomes.at(-1)!) console.error(JSON.stringify(outcome));
      } finally {
        await brokers.stop();
      }
    }
    console.log(`${event}, ${rounds} rounds. Longest waits in s: median (worst). Records and errors: totals.\n`);
    console.log("| client | write | read | written | lost | failed | stored twice | out of order | consumer errors |");
    console.log("|---|---|---|---|---|---|---|---|---|");
    for (const at of clients.keys()) console.log(rowOf(outcomes.map((round) => round[at])));
  });

async function runRound(
  { members, commands, clients, event }: {
    members: readonly ClusterMember[];
    commands: Commands;
    clients: readonly string[];
    event: Event;
  },
): Promise<Outcome[]> {
  const [victim, ...survivors] = members;
  const bootstrap = bootstrapOf(survivors);
  const names = await output(commands.prepare[0], [bootstrap, `${victim.nodeId}`, `${clients.length + 1}`]);
  const [source, ...topics] = names.trim().split(" ");
  await using cleanup = new AsyncDisposableStack();
  cleanup.use(new Probe([...commands.librdkafka, bootstrap, source, ...documentedSettings("librdkafka")]));
  const probes = clients.map((client, at) => {
    const [library, ...settings] = client.split(" ");
    const command = ["env", `PROBE_SOURCE=${source}`, ...commands[library as keyof Commands]];
    return cleanup.use(new Probe([...command, bootstrap, topics[at], ...settings]));
  });
  await observe(probes, async () => {
    // franz-go refreshes its metadata at most this often, and has just started.
    await pause(PAUSE_MS);
    await event(members, cleanup);
  });
  return await Promise.all(probes.map((probe, at) => outcomeOf(clients[at], probe, bootstrap, topics[at])));
}

type Outcome = Awaited<ReturnType<typeof outcomeOf>>;

/** Compares what a probe has reported with what its topic has. */
async function outcomeOf(client: string, probe: Probe, bootstrap: string, topic: string) {
  const written = [...probe.written];
  // With acks=0, the last of these records may still be on their way.
  await pause(1000);
  const read = ["-C", "-q", "-e", "-X", "fetch.wait.max.ms=10", "-b", bootstrap, "-t", topic, "-f", "%p %s\n"];
  const stored = (await output("kcat", read)).trim().split("\n");
  const distinct = new Set(stored);
  const partitions = [...Map.groupBy(distinct, (record) => record.split(" ")[0]).values()];
  const counts = {
    written: written.length,
    lost: written.filter((record) => !distinct.has(record)).length,
    failed: probe.failures.length,
    repeated: stored.length - distinct.size,
    reordered: partitions.flatMap((records) => records.filter((record, at) => record < records[at - 1])).length,
    errors: probe.errors.length,
  };
  const reasons = [...new Set([...probe.failures, ...probe.errors])].slice(0, 3);
  return { client, longestMs: probe.longestMs, counts, reasons };
}

function rowOf(outcomes: readonly Outcome[]): string {
  const waits = (["write", "read"] as const).map((operation) => {
    const seconds = outcomes.map(({ longestMs }) => longestMs[operation] / 1000);
    return `${median(seconds).toFixed(1)} (${Math.max(...seconds).toFixed(1)})`;
  });
  const totals = outcomes.map(({ counts }) => Object.values(counts))
    .reduce((sums, counts) => sums.map((sum, at) => sum + counts[at]));
  return `| ${[outcomes[0].client, ...waits, ...totals].join(" | ")} |`;
}
