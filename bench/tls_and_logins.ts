/**
 * Throughput with TLS, and what many SCRAM log-ins at once cost a producer that is already in. Both brokers
 * acknowledge from the page cache, or with `--durable` after a sync. The client sends prebuilt batches, so that it
 * takes little of the machine.
 *
 *     deno run -A bench/tls_and_logins.ts [--rounds N] [--megabytes N] [--logins N] [--durable] [--without-kafka]
 */

import assert from "node:assert/strict";
import { parseArgs } from "node:util";
import { scramLogIn } from "../lib/sasl/client.ts";
import { type SaltedPassword, saltPassword } from "../lib/sasl/scram.ts";
import { batchOf, WireClient } from "../tests/support/brokers/wire_broker.ts";
import { RawClient } from "../tests/support/clients/raw_client.ts";
import { Pki } from "../tests/support/security/pki.ts";
import { handshake, step } from "../tests/support/security/sasl_steps.ts";
import { PASSWORD } from "../tests/support/security/secured_broker.ts";
import { run } from "../tests/unit/cli/support.ts";
import { Brokers, freePort, kaasCommand, type MeasuredBroker } from "./brokers.ts";
import { cpuSeconds, findTools, median, output, pause, touchMemory } from "./tools.ts";

const CONNECTIONS = 4;
const { values } = parseArgs({
  args: Deno.args,
  options: {
    rounds: { type: "string", default: "3" },
    megabytes: { type: "string", default: "400" },
    logins: { type: "string", default: "1000" },
    durable: { type: "boolean" },
    "without-kafka": { type: "boolean" },
    /** Makes this process the clients that log in, at this port. */
    storm: { type: "string" },
    ca: { type: "string" },
  },
});

/** Hashed once, since real clients do that on their own machines. */
let salted: Promise<SaltedPassword> | undefined;

async function connect(port: number, ca?: string): Promise<RawClient> {
  const tcp = await RawClient.connect(port);
  const client = ca ? await tcp.startTls([Deno.readTextFileSync(ca)]) : tcp;
  await handshake(client, "SCRAM-SHA-512");
  const hash = (salt: Uint8Array) => salted ??= saltPassword("SCRAM-SHA-512", PASSWORD, salt);
  await scramLogIn("SCRAM-SHA-512", "alice", async (message) => (await step(client, message)).text, hash);
  return client;
}

type Contestant = MeasuredBroker & { readonly ports: { readonly SASL_SSL: number; readonly SASL_PLAINTEXT: number } };
type Figures = Record<string, number>;

async function start(brokers: Brokers, pki: Pki, name: string): Promise<Contestant> {
  const ports = { SASL_SSL: freePort(), SASL_PLAINTEXT: freePort() };
  const own = Object.entries(ports).map(([listener, port]) => `${listener}://127.0.0.1:${port}`);
  const settings = [
    ...["ssl.keystore.type=PEM", `ssl.keystore.location=${pki.path("broker.pem")}`, "socket.listen.backlog.size=4096"],
    ...["sasl.enabled.mechanisms=SCRAM-SHA-512", `log.flush.interval.messages=${values.durable ? 1 : 2n ** 63n - 1n}`],
    ...Object.keys(ports).map((listener) =>
      `listener.name.${listener.toLowerCase()}.scram-sha-512.sasl.jaas.config=` +
      "org.apache.kafka.common.security.scram.ScramLoginModule required;"
    ),
  ];
  const port = freePort();
  const served = `PLAINTEXT://127.0.0.1:${port},${own}`;
  const listeners = [`listeners=${served},CONTROLLER://127.0.0.1:${port + 10_000}`, `advertised.listeners=${served}`];
  const map = `listener.security.protocol.map=CONTROLLER:PLAINTEXT,${served.replace(/(\w+):[^,]+/g, "$1:$1")}`;
  const broker = name === "kaas"
    ? await brokers.kaas(
      name,
      [...kaasCommand(), ...own.flatMap((one) => ["--listen", one.replace("://", "=")])],
      settings,
    )
    : await brokers.kafka(name, "default", [...settings, ...listeners, map], port);
  const password = ["--password-file", pki.write("password", PASSWORD)];
  assert.equal(
    (await run(["admin", "users", "create", "alice", ...password, "--bootstrap", `127.0.0.1:${broker.port}`])).err,
    "",
  );
  await pause(500);
  return { ...broker, ports };
}

async function throughput({ pid, ports }: Contestant, ca: string, topic: string): Promise<Figures> {
  using stack = new DisposableStack();
  const wires = await Array.fromAsync(
    { length: CONNECTIONS },
    async () => new WireClient(stack.use(await connect(ports.SASL_SSL, ca))),
  );
  await wires[0].createTopic(topic, {}, CONNECTIONS);
  await Promise.all(wires.map((wire, partition) => wire.opened(topic, partition)));
  const batch = batchOf(Array(1000).fill("x".repeat(1000)));
  const batches = Math.ceil(Number(values.megabytes) / CONNECTIONS);
  const timed = async (what: string, one: (wire: WireClient, partition: number, index: number) => Promise<unknown>) => {
    const [startMs, startCpu, megabytes] = [performance.now(), cpuSeconds(pid), batches * CONNECTIONS];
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

async function logins(listener: string, port: number, topic: string, ca?: string): Promise<Figures> {
  using client = await connect(port, ca);
  const wire = new WireClient(client);
  const samples: { atMs: number; ms: number }[] = [];
  const args = ["run", "-A", import.meta.filename!, "--storm", String(port), "--logins", values.logins];
  const beganMs = Date.now();
  let isOver = false;
  const storm = pause(1000).then(() => output("nice", ["-n19", Deno.execPath(), ...args, ...ca ? ["--ca", ca] : []]))
    .finally(() => isOver = true);
  // It may reject before it is awaited.
  storm.catch(() => {});
  while (!isOver) {
    const startMs = performance.now();
    await wire.append(topic, batchOf(["x"]));
    samples.push({ atMs: Date.now(), ms: performance.now() - startMs });
    await pause(1);
  }
  const p99 = (fromMs: number, toMs: number) => {
    const sorted = samples.filter(({ atMs, ms }) => atMs >= fromMs && atMs - ms <= toMs).map(({ ms }) => ms).sort((
      a,
      b,
    ) => a - b);
    return sorted[Math.floor(sorted.length * 0.99)];
  };
  const [fromMs, toMs] = JSON.parse(await storm);
  return {
    [`${listener}, ${values.logins} log-ins, s`]: (toMs - fromMs) / 1000,
    [`${listener}, produce p99 before, ms`]: p99(beganMs, beganMs + 1000),
    [`${listener}, produce p99 meanwhile, ms`]: p99(fromMs, toMs),
  };
}

async function main(): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const pki = stack.use(new Pki());
  const brokers = stack.adopt(await Brokers.open(await findTools()), (brokers) => brokers.stop());
  await touchMemory(brokers.folder("touch"), 3e6 * Number(values.megabytes));
  const names = values["without-kafka"] ? ["kaas"] : ["kafka", "kaas"];
  const all = await Array.fromAsync(
    names,
    async (name) => ({ ...await start(brokers, pki, name), rounds: [] as Figures[] }),
  );
  for (let round = 0; round <= Number(values.rounds); round++) {
    for (const broker of all) {
      const [topic, ca] = [`round-${round}`, pki.path("ca.crt")];
      salted = undefined;
      broker.rounds.push({
        ...await throughput(broker, ca, topic),
        ...await logins("SASL_PLAINTEXT", broker.ports.SASL_PLAINTEXT, topic),
        ...await logins("SASL_SSL", broker.ports.SASL_SSL, topic, ca),
      });
      await run(["admin", "topics", "delete", topic, "--yes", "--bootstrap", `127.0.0.1:${broker.port}`]);
    }
  }
  console.log(`| Median of ${values.rounds} rounds | ${names.join(" | ")} |\n|---|${"---:|".repeat(names.length)}`);
  for (const figure of Object.keys(all[0].rounds[0])) {
    // The first round warms up.
    const cells = all.map(({ rounds }) => Number(median(rounds.slice(1).map((one) => one[figure])).toPrecision(3)));
    console.log(`| ${figure} | ${cells.join(" | ")} |`);
  }
}

if (values.storm === undefined) await main();
else {
  const fromMs = Date.now();
  await Promise.all(Array.from({ length: Number(values.logins) }, () => connect(Number(values.storm), values.ca)));
  console.log(JSON.stringify([fromMs, Date.now()]));
  // Deno 2.9.6 can crash while it tears down a runtime that was busy a moment ago.
  Deno.exit();
}
