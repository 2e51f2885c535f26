/**
 * What idle connections cost: memory, and the latency of active producers. Two equal brokers take turns, and one of them
 * has the idle connections. Each of those has produced and fetched a batch, so its buffers have been used.
 *
 *     deno run -A bench/connections.ts [--listener PLAINTEXT|SASL_PLAINTEXT|SASL_SSL] [--connections N] [--bytes N]
 *       [--rounds N] [--durable]
 */

import { parseArgs } from "node:util";
import { batchOf, WireClient } from "../tests/support/brokers/wire_broker.ts";
import { RawClient } from "../tests/support/clients/raw_client.ts";
import { Pki } from "../tests/support/security/pki.ts";
import { Brokers } from "./support/brokers.ts";
import { Crowd, p99, produceLatencies } from "./support/crowd.ts";
import { connectAsAlice, startSecured } from "./support/secured_brokers.ts";
import { cpuSeconds, median, pause } from "./support/tools.ts";

const PRODUCERS = 8;
const TURN_MS = 500;
const { values } = parseArgs({
  args: Deno.args,
  options: {
    listener: { type: "string", default: "PLAINTEXT" },
    connections: { type: "string", default: "10000" },
    bytes: { type: "string", default: "16000" },
    rounds: { type: "string", default: "12" },
    durable: { type: "boolean" },
  },
});

function residentBytes(pid: number): number {
  return 1024 * Number(/VmRSS:\s*(\d+)/.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]);
}

await using stack = new AsyncDisposableStack();
const pki = stack.use(new Pki());
const brokers = stack.adopt(await Brokers.open({ kafka: "" }), (brokers) => brokers.stop());
const count = Number(values.connections);
const logsIn = values.listener !== "PLAINTEXT";
const ca = values.listener === "SASL_SSL" ? pki.path("ca.crt") : undefined;
const sides = await Promise.all(["without", "with"].map(async (name) => {
  const { pid, ports, port: open } = await startSecured(brokers, pki, name, values.durable);
  const port = logsIn ? ports[values.listener as keyof typeof ports] : open;
  const connect = () => logsIn ? connectAsAlice(port, ca) : RawClient.connect(port);
  const wires = await Array.fromAsync({ length: PRODUCERS }, async () => new WireClient(stack.use(await connect())));
  for (const topic of ["active", "idle"]) await wires[0].createTopic(topic);
  // A warm-up, without which only the crowd's broker would have compiled its code.
  const batch = batchOf(["x"]);
  await Promise.all(wires.map(async (wire) => {
    for (let sent = 0; sent < 1000; sent++) await wire.append("active", batch);
  }));
  return { name, pid, port, wires, turns: [] as number[][], cpuSeconds: 0 };
}));
const work = { topic: "idle", bytes: Number(values.bytes) };
await stack.use(await Crowd.prepare({ port: sides[1].port, count, logsIn, ca, work })).arrive();
for (let round = 0; round < Number(values.rounds); round++) {
  for (const side of sides) {
    const end = pause(TURN_MS);
    const startCpu = cpuSeconds(side.pid);
    side.turns.push((await Promise.all(side.wires.map((wire) => produceLatencies(wire, "active", 2, end)))).flat());
    side.cpuSeconds += cpuSeconds(side.pid) - startCpu;
  }
}
console.log(`| ${values.listener}, ${count} idle connections | p50, ms | p99, ms | CPU per request, µs | Memory, MB |`);
console.log("|---|---:|---:|---:|---:|");
for (const { name, pid, turns, cpuSeconds } of sides) {
  const all = turns.flat();
  const figures = [median(all), p99(all), cpuSeconds / all.length * 1e6, residentBytes(pid) / 1e6];
  console.log(`| ${name} | ${figures.map((figure) => Number(figure.toPrecision(3))).join(" | ")} |`);
}
console.log(
  `\n${((residentBytes(sides[1].pid) - residentBytes(sides[0].pid)) / count / 1000).toFixed(1)} KB per connection`,
);
