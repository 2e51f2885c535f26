/**
 * Throughput with TLS, and what many SCRAM log-ins at once cost a producer that is already in. Both brokers
 * acknowledge from the page cache, or with `--durable` after a sync. The client sends prebuilt batches, so that it
 * takes little of the machine.
 *
 *     deno run -A bench/security/tls_and_logins.ts [--rounds N] [--megabytes N] [--logins N] [--durable] [--without-kafka]
 *       [--only throughput|logins]
 */

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { batchOf, WireClient } from "../../tests/support/brokers/wire_broker.ts";
import { run } from "../../tests/support/processes/command_line.ts";
import { Pki } from "../../tests/support/security/pki.ts";
import { Brokers } from "../support/brokers.ts";
import { Crowd, p99, produceLatencies } from "../support/crowd.ts";
import { connectAsAlice, type Contestant, startSecured } from "../support/secured_brokers.ts";
import { cpuSeconds, findTools, median, output, pause, touchMemory } from "../support/tools.ts";

const CONNECTIONS = 4;
const { values } = parseArgs({
  args: Deno.args,
  options: {
    rounds: { type: "string", default: "3" },
    megabytes: { type: "string", default: "400" },
    logins: { type: "string", default: "1000" },
    only: { type: "string" },
    durable: { type: "boolean" },
    "without-kafka": { type: "boolean" },
  },
});

type Figures = Record<string, number>;

async function throughput({ pid, ports }: Contestant, ca: string, topic: string): Promise<Figures> {
  using stack = new DisposableStack();
  const wires = await Array.fromAsync(
    { length: CONNECTIONS },
    async () => new WireClient(stack.use(await connectAsAlice(ports.SASL_SSL, ca))),
  );
  await wires[0].createTopic(topic, {}, CONNECTIONS);
  await Promise.all(wires.map((wire, partition) => wire.opened(topic, partition)));
  const batch = batchOf(Array(1000).fill("x".repeat(1000)));
  const batches = Math.ceil(Number(values.megabytes) / CONNECTIONS);
  const timed = async (what: string, one: (wire: WireClient, partition: number, index: number) => Promise<unknown>) => {
    const startMs = performance.now();
    const startCpu = cpuSeconds(pid);
    const megabytes = batches * CONNECTIONS;
    await Promise.all(wires.map(async (wire, partition) => {
      for (let index = 0; index < batches; index++) await one(wire, partition, index);
    }));
    return {
      [`TLS ${what}, MB/s`]: megabytes / (performance.now() - startMs) * 1000,
      [`TLS ${what}, CPU s/GB`]: (cpuSeconds(pid) - startCpu) / megabytes * 1000,
    };
  };
  return {
    ...await timed("produce", (wire, partition) => wire.append(topic, batch, { partition })),
    ...await timed("consume", async (wire, partition, index) => {
      const { records } = await wire.fetch(topic, index * 1000, { partition, partitionMaxBytes: batch.length });
      assert.equal(records?.length, batch.length);
    }),
  };
}

/** `bystander` is a broker that runs only on an idle core. Log-ins there show what sharing the machine costs by itself. */
async function logins(
  { ports, pid }: Contestant,
  bystander: Contestant,
  listener: keyof Contestant["ports"],
  ca?: string,
): Promise<Figures> {
  using client = await connectAsAlice(ports[listener], ca);
  const wire = new WireClient(client);
  const topic = crypto.randomUUID();
  await wire.createTopic(topic);
  await wire.opened(topic, 0);
  const crowdAt = (port: number) => Crowd.prepare({ port, count: Number(values.logins), logsIn: true, ca });
  await using crowd = await crowdAt(ports[listener]);
  await using otherCrowd = await crowdAt(bystander.ports[listener]);
  const before = await produceLatencies(wire, topic, 1, pause(2000));
  const startMs = performance.now();
  const startCpu = cpuSeconds(pid);
  const meanwhile = await produceLatencies(wire, topic, 1, crowd.arrive());
  const seconds = (performance.now() - startMs) / 1000;
  const cpu = cpuSeconds(pid) - startCpu;
  const elsewhere = await produceLatencies(wire, topic, 1, otherCrowd.arrive());
  return {
    [`${listener}, ${values.logins} log-ins, s`]: seconds,
    [`${listener}, CPU meanwhile, s`]: cpu,
    [`${listener}, produce p99 before, ms`]: p99(before),
    [`${listener}, produce p99 meanwhile, ms`]: p99(meanwhile),
    [`${listener}, the same with the log-ins at another broker, ms`]: p99(elsewhere),
  };
}

async function main(): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const pki = stack.use(new Pki());
  const brokers = stack.adopt(await Brokers.open(await findTools()), (brokers) => brokers.stop());
  if (values.only !== "logins") await touchMemory(brokers.folder("touch"), 3e6 * Number(values.megabytes));
  const names = values["without-kafka"] ? ["kaas"] : ["kafka", "kaas"];
  const all = await Array.fromAsync(
    names,
    async (name) => ({ ...await startSecured(brokers, pki, name, values.durable), rounds: [] as Figures[] }),
  );
  const bystander = await startSecured(brokers, pki, "bystander");
  await output("chrt", ["--all-tasks", "--idle", "--pid", "0", String(bystander.pid)]);
  for (let round = 0; round <= Number(values.rounds); round++) {
    for (const broker of all) {
      const topic = `round-${round}`;
      const ca = pki.path("ca.crt");
      broker.rounds.push({
        ...values.only !== "logins" && await throughput(broker, ca, topic),
        ...values.only !== "throughput" && {
          ...await logins(broker, bystander, "SASL_PLAINTEXT"),
          ...await logins(broker, bystander, "SASL_SSL", ca),
        },
      });
      await run(["admin", "topics", "delete", topic, "--yes", "--purge", "--bootstrap", `127.0.0.1:${broker.port}`]);
    }
  }
  console.log(`| Median of ${values.rounds} rounds | ${names.join(" | ")} |\n|---|${"---:|".repeat(names.length)}`);
  for (const figure of Object.keys(all[0].rounds[0])) {
    // The first round warms up.
    const cells = all.map(({ rounds }) => Number(median(rounds.slice(1).map((one) => one[figure])).toPrecision(3)));
    console.log(`| ${figure} | ${cells.join(" | ")} |`);
  }
}

await main();
