/**
 * Consumers that read a topic of 1 GB from its start, from the page cache and from the disk. The floor is a server
 * that replays responses from memory (`replay_server.ts`); it shows how fast these clients can be.
 *
 *     deno run -A bench/consumers.ts [--rounds N] [--baseline FILE]
 */

import { parseArgs } from "node:util";
import { Brokers, freePort, type MeasuredBroker } from "./support/brokers.ts";
import { startReplayServer } from "./support/replay_server.ts";
import { cpuSeconds, dropPages, findTools, median, output } from "./support/tools.ts";

const TOPIC = "backlog";
const MEGABYTES = 1000;
const loads = [
  { name: "1 consumer", copies: 1, flags: [], isCold: false },
  { name: "3 consumers", copies: 1, flags: ["--consumers=3"], isCold: false },
  { name: "5 groups", copies: 5, flags: ["--mode=group"], isCold: false },
  { name: "1 consumer, cold", copies: 1, flags: [], isCold: true },
];

const { values } = parseArgs({
  args: Deno.args,
  options: { rounds: { type: "string", default: "5" }, baseline: { type: "string" } },
});
const tools = await findTools();
const brokers = await Brokers.open(tools);

function kload({ port }: MeasuredBroker, ...args: string[]): Promise<string> {
  return output(tools.kload, [...args, `--brokers=127.0.0.1:${port}`, `--topic=${TOPIC}`]);
}

/** CPU time of the child processes that have ended. */
function clientSeconds(): number {
  const fields = Deno.readTextFileSync("/proc/self/stat").split(") ")[1].split(" ");
  return (Number(fields[13]) + Number(fields[14])) / 100;
}

/** Returns MB/s, and the CPU seconds per GB of the broker and of its clients. */
async function measure(broker: MeasuredBroker, { copies, flags, isCold }: typeof loads[number]): Promise<number[]> {
  if (isCold) await dropPages(broker.dataFolder, TOPIC);
  const clocks = () => [performance.now() / 1000, cpuSeconds(broker.pid), clientSeconds()];
  const before = clocks();
  await Promise.all(Array.from({ length: copies }, () => kload(broker, "consume", ...flags)));
  const [wall, ...cpu] = clocks().map((now, at) => (now - before[at]) / (copies * MEGABYTES / 1000));
  return [1000 / wall, ...cpu];
}

/** Returns the MB/s at which the disk gives the topic's segments to one `dd` each. */
async function measureDisk({ dataFolder }: MeasuredBroker): Promise<number> {
  const paths = await dropPages(dataFolder, TOPIC);
  const startMs = performance.now();
  await Promise.all(paths.map((path) => output("dd", [`if=${path}`, "of=/dev/null", "bs=1M", "status=none"])));
  return 1000 * MEGABYTES / (performance.now() - startMs);
}

try {
  const settings = ["group.initial.rebalance.delay.ms=0"];
  const port = freePort();
  const behind = await brokers.kaas("floor", undefined, [
    ...settings,
    `advertised.listeners=PLAINTEXT://127.0.0.1:${port}`,
    "max.incremental.fetch.session.cache.slots=0",
  ]);
  using _floor = startReplayServer(port, behind.port);
  const all = [
    await brokers.kafka("kafka", "default"),
    ...values.baseline ? [await brokers.kaas("baseline", [values.baseline, "broker"], settings)] : [],
    { ...behind, port, pid: Deno.pid },
    await brokers.kaas("kaas", undefined, settings),
  ];
  for (const broker of all) await kload(broker, "produce", "--keep", `--records=${1000 * MEGABYTES}`, "--size=1000");
  await output("sync", []);
  const lines = [
    `Medians of ${values.rounds} rounds.\n`,
    "| load | broker | MB/s | broker, CPU s/GB | clients, CPU s/GB | MB/s / Kafka's |\n|---|---|---|---|---|---|",
  ];
  const disk: number[] = [];
  for (const load of loads) {
    const measured = all.filter(({ name }) => name !== "floor" || !load.isCold);
    const rounds: number[][][] = [];
    for (let round = 0; round <= Number(values.rounds); round++) {
      const runs = [];
      for (const broker of measured) runs.push(await measure(broker, load));
      if (round > 0) rounds.push(runs.map((run, _, [kafka]) => [...run, run[0] / kafka[0]]));
      if (round > 0 && load.isCold) disk.push(await measureDisk(all.at(-1)!));
    }
    measured.forEach(({ name }, index) => {
      const cells = [0, 2, 2, 2].map((digits, at) => median(rounds.map((runs) => runs[index][at])).toFixed(digits));
      lines.push(`| ${load.name} | ${name} | ${cells.join(" | ")} |`);
    });
  }
  lines.push(`| dd, cold | | ${median(disk).toFixed(0)} | | | |`);
  console.log(lines.join("\n"));
} finally {
  await brokers.stop();
}
