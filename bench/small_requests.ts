/**
 * CPU and latency of 2,000 single records a second: kaas, Apache Kafka, and servers without any Kafka in them
 * (`floor_server.ts`), which show what the runtime and the disk cost by themselves.
 *
 *     deno run -A bench/small_requests.ts [--rounds N] [--baseline FILE]
 */

import { parseArgs } from "node:util";
import { produceRequest } from "../lib/protocol/messages/produce.ts";
import { ZERO_UUID } from "../lib/protocol/schema.ts";
import { batchOf } from "../tests/support/brokers/wire_broker.ts";
import { RawClient, requestFrame } from "../tests/support/clients/raw_client.ts";
import { Brokers, freePort, type MeasuredBroker } from "./support/brokers.ts";
import { cpuSeconds, findTools, median, output } from "./support/tools.ts";

const RATE = 2000;
const SECONDS = 3;
const RECORD_BYTES = 1000;
const PARTITIONS = 6;

/**
 * Sends each message when it is due, and prints percentiles of the time until as many answers have come. It has one
 * thread and nothing else to do, so it adds less to the p99 than kload. Arguments: port, answer size, messages in hex.
 */
const PLAIN_CLIENT = `
import json, select, socket, sys, time
server = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
server.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
size, messages = int(sys.argv[2]), [bytes.fromhex(one) for one in sys.argv[3:]]
total, sent, received, waits, lags, start = ${RATE * SECONDS}, 0, 0, [], [], time.monotonic()
late = lambda index: time.monotonic() - start - index / ${RATE}
while len(waits) < total:
    while sent < total and late(sent) >= 0:
        lags.append(1000 * late(sent))
        server.sendall(messages[sent % len(messages)])
        sent += 1
    if select.select([server], [], [], max(0, -late(sent)))[0]:
        received += len(server.recv(65536))
        while len(waits) < received // size: waits.append(1000 * late(len(waits)))
percentiles = lambda times: {f"p{at}": sorted(times)[total * at // 100] for at in (50, 99)}
print(json.dumps({"ack_ms": percentiles(waits), "send_lag_ms": percentiles(lags)}))
`;

interface Server {
  readonly name: string;
  readonly pid: number;
  /** Runs the load; resolves to its figures as JSON. */
  load(): Promise<string>;
}

const { values } = parseArgs({
  args: Deno.args,
  options: { rounds: { type: "string", default: "5" }, baseline: { type: "string" } },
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

function plainLoad(port: number, answerBytes: number, messages: readonly Uint8Array[]): Server["load"] {
  const args = [port, answerBytes, ...messages.map((one) => one.toHex())].map(String);
  return () => output("python3", ["-c", PLAIN_CLIENT, ...args]);
}

/** Sends one record in each request to a broker that {@link broker} has prepared. */
async function withPlainClient({ name, pid, port }: MeasuredBroker): Promise<Server> {
  const records = batchOf(["x".repeat(RECORD_BYTES)]);
  const frames = Array.from({ length: PARTITIONS }, (_, index) => {
    const topicData = [{ name: "small", topicId: ZERO_UUID, partitionData: [{ index, records }] }];
    return requestFrame(produceRequest, 9, { acks: -1, timeoutMs: 30_000, topicData }, { correlationId: index });
  });
  using client = await RawClient.connect(port);
  await client.sendBytes(frames[0]);
  const answerBytes = 4 + (await client.receiveFrame())!.length;
  return { name: `${name}, plain client`, pid, load: plainLoad(port, answerBytes, frames) };
}

async function floor(name: string, mode: string): Promise<Server> {
  const port = freePort();
  const args = [
    "run",
    "-A",
    import.meta.resolve("./support/floor_server.ts"),
    brokers.folder(mode),
    `${port}`,
    `${RECORD_BYTES}`,
  ];
  const child = new Deno.Command(Deno.execPath(), { args: [...args, mode], stdout: "piped" }).spawn();
  floors.push(child);
  await child.stdout.getReader().read();
  return { name, pid: child.pid, load: plainLoad(port, 1, [new Uint8Array(RECORD_BYTES)]) };
}

try {
  const kaas = await brokers.kaas("kaas");
  const servers = [
    await broker(await brokers.kafka("kafka-fsync", "fsync")),
    ...values.baseline ? [await broker(await brokers.kaas("baseline", [values.baseline, "broker"]))] : [],
    await broker(kaas),
    await withPlainClient(kaas),
    await floor("floor: write and sync", "sync"),
    await floor("floor: write on the event loop, and sync", "blocking"),
    await floor("floor: answer only", "answer"),
  ].map((server) => ({ ...server, rounds: [] as number[][] }));
  for (let round = 0; round <= Number(values.rounds); round++) {
    for (const { pid, load, rounds } of servers) {
      const before = cpuSeconds(pid);
      const { ack_ms: { p50, p99 }, send_lag_ms: lag } = JSON.parse(await load());
      if (round > 0) rounds.push([1e6 * (cpuSeconds(pid) - before) / (RATE * SECONDS), p50, p99, lag.p99]);
    }
  }
  const table = [
    `Medians of ${values.rounds} rounds.\n`,
    "| server | CPU per record, µs | p50, ms | p99, ms | client's own delay, p99, ms |\n|---|---|---|---|---|",
    ...servers.map(({ name, rounds }) =>
      `| ${name} | ${[0, 1, 2, 3].map((at) => median(rounds.map((round) => round[at])).toPrecision(3)).join(" | ")} |`
    ),
  ].join("\n");
  console.log(table);
} finally {
  for (const child of floors) child.kill();
  await brokers.stop();
}
