/**
 * CPU and latency of 2,000 single records a second: kaas, Apache Kafka, and servers without any Kafka in them
 * (`floor_server.ts`), which show what the runtime and the disk cost by themselves.
 *
 *     deno run -A bench/small_requests.ts [--rounds N] [--baseline FILE] [--write]
 */

import { parseArgs } from "node:util";
import { Brokers, freePort, type MeasuredBroker } from "./support/brokers.ts";
import { putResults } from "./support/results.ts";
import { cpuSeconds, findTools, median, output } from "./support/tools.ts";

const RATE = 2000;
const SECONDS = 3;
const RECORD_BYTES = 1000;

/** Sends a message when it is due, as kload does, and prints percentiles of the time until as many answers have come. */
const FLOOR_CLIENT = `
import json, select, socket, sys, time
server = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
total, sent, waits, start = ${RATE * SECONDS}, 0, [], time.monotonic()
late = lambda index: time.monotonic() - start - index / ${RATE}
while len(waits) < total:
    while sent < total and late(sent) >= 0:
        server.sendall(bytes(${RECORD_BYTES}))
        sent += 1
    if select.select([server], [], [], max(0, -late(sent)))[0]:
        for _ in server.recv(65536): waits.append(1000 * late(len(waits)))
waits.sort()
print(json.dumps({"ack_ms": {"p50": waits[total // 2], "p99": waits[total * 99 // 100]}}))
`;

interface Server {
  readonly name: string;
  readonly pid: number;
  /** Runs the load; resolves to its figures as JSON. */
  load(): Promise<string>;
}

const { values } = parseArgs({
  args: Deno.args,
  options: { rounds: { type: "string", default: "5" }, baseline: { type: "string" }, write: { type: "boolean" } },
});
const tools = await findTools();
const brokers = await Brokers.open(tools);
const floors: Deno.ChildProcess[] = [];

async function broker({ name, pid, port }: MeasuredBroker): Promise<Server> {
  const target = ["--brokers", `127.0.0.1:${port}`, "--topic", "small", "--keep", "--size", String(RECORD_BYTES)];
  // Creates the topic, and lets the compilers do their work.
  await output(tools.kload, ["latency", ...target, `--rate=${RATE}`, "--duration=20s"]);
  const load = () => output(tools.kload, ["latency", ...target, `--rate=${RATE}`, `--duration=${SECONDS}s`]);
  return { name, pid, load };
}

async function floor(name: string, mode: string): Promise<Server> {
  const port = String(freePort());
  const args = [
    "run",
    "-A",
    import.meta.resolve("./support/floor_server.ts"),
    brokers.folder(mode),
    port,
    `${RECORD_BYTES}`,
  ];
  const child = new Deno.Command(Deno.execPath(), { args: [...args, mode], stdout: "piped" }).spawn();
  floors.push(child);
  await child.stdout.getReader().read();
  return { name, pid: child.pid, load: () => output("python3", ["-c", FLOOR_CLIENT, port]) };
}

try {
  const servers = [
    await broker(await brokers.kafka("kafka-fsync", "fsync")),
    ...values.baseline ? [await broker(await brokers.kaas("baseline", [values.baseline, "broker"]))] : [],
    await broker(await brokers.kaas("kaas")),
    await floor("floor: write and sync", "sync"),
    await floor("floor: write on the event loop, and sync", "blocking"),
    await floor("floor: answer only", "answer"),
  ].map((server) => ({ ...server, rounds: [] as number[][] }));
  for (let round = 0; round <= Number(values.rounds); round++) {
    for (const { pid, load, rounds } of servers) {
      const before = cpuSeconds(pid);
      const { p50, p99 } = JSON.parse(await load()).ack_ms;
      if (round > 0) rounds.push([1e6 * (cpuSeconds(pid) - before) / (RATE * SECONDS), p50, p99]);
    }
  }
  const table = [
    `Medians of ${values.rounds} rounds.\n`,
    "| server | CPU per record, µs | p50, ms | p99, ms |\n|---|---|---|---|",
    ...servers.map(({ name, rounds }) =>
      `| ${name} | ${[0, 1, 2].map((at) => median(rounds.map((round) => round[at])).toPrecision(3)).join(" | ")} |`
    ),
  ].join("\n");
  console.log(table);
  if (values.write) await putResults("small requests", table);
} finally {
  for (const child of floors) child.kill();
  await brokers.stop();
}
