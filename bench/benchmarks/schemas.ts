/**
 * The schema registry with 100,000 versions: what it adds to a start, and a lookup by ID beside a bare `Deno.serve`, which
 * runs on the Deno of this script.
 */

import { Command } from "@commander-js/extra-typings";
import { MemoryPool } from "../../lib/base/memory_budget.ts";
import { SCHEMA_SHARDS } from "../../lib/cluster/membership/shard_layout.ts";
import { guidOf, hashOf } from "../../lib/registry/contracts.ts";
import { SchemaStore } from "../../lib/registry/store.ts";
import { Journal } from "../../lib/storage/journal/journal.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import { until } from "../../tests/support/processes/broker_process.ts";
import { registryOwnerIn } from "../../tests/support/schemas/registrations.ts";
import { record } from "../../tests/support/schemas/rest.ts";
import { soleOwner } from "../../tests/support/volumes/no_session.ts";
import { answers, freePort, kaasCommand, spawnKaas } from "../support/brokers.ts";
import { baselineFlag } from "../support/flags.ts";
import { cpuSeconds, median, pause } from "../support/tools.ts";

const SUBJECTS = 1000;
const VERSIONS = 100_000;
const STARTS = 9;
const LOOKUPS = 20_000;
const CLIENTS = 8;
/** The IDs that the consumers of a cluster use at a time. */
const KNOWN_IDS = 1000;

/** Much faster than registering, since the subjects share their syncs. */
async function fill(dataFolder: string): Promise<void> {
  await Deno.mkdir(`${dataFolder}/${SCHEMA_SHARDS}`);
  const journal = await Journal.open({
    ...soleOwner,
    disk: realDisk,
    folder: `${dataFolder}/${SCHEMA_SHARDS}/0`,
    epoch: 0,
  });
  const store = new SchemaStore(journal, new MemoryPool(2 ** 40));
  for (let version = 1; version <= VERSIONS / SUBJECTS; version++) {
    await Promise.all(Array.from({ length: SUBJECTS }, (_, at) => {
      const id = (version - 1) * SUBJECTS + at + 1;
      const text = JSON.stringify(
        record(`Order${at}`, { id: "long", city: "string", [`note${version}`]: ["null", "string"] }),
      );
      const content = { schemaType: "AVRO", schema: text } as const;
      const schema = {
        context: ".",
        id,
        guid: guidOf(content, ""),
        textHash: hashOf(text),
        contractHash: "",
        uses: [],
        versions: [],
      };
      return store.add(
        { subject: `orders${at}-value`, version, schema, createdMs: Date.now(), isDeleted: false },
        content,
        [],
      );
    }));
  }
  await journal.close();
}

async function start(command: readonly string[], dataFolder: string, ...settings: string[]) {
  const port = freePort();
  const beginMs = performance.now();
  const { pid, stop } = spawnKaas(command, { port, dataFolder, settings });
  await answers(port, 1);
  return { pid, startMs: performance.now() - beginMs, [Symbol.asyncDispose]: stop };
}

function residentMiB(pid: number): number {
  return Number(/VmRSS:\s*(\d+)/.exec(Deno.readTextFileSync(`/proc/${pid}/status`))![1]) / 1024;
}

async function measureStarts(cases: readonly (readonly [name: string, command: string[], dataFolder: string])[]) {
  const samples = cases.map((): number[][] => []);
  for (let run = 0; run < STARTS; run++) {
    for (const [at, [, command, dataFolder]] of cases.entries()) {
      await using broker = await start(command, dataFolder);
      await pause(200);
      samples[at].push([broker.startMs, 1000 * cpuSeconds(broker.pid), residentMiB(broker.pid)]);
    }
  }
  console.log("| start | ms | CPU ms | MiB |\n|---|---|---|---|");
  for (const [at, [name]] of cases.entries()) {
    console.log(
      `| ${name} | ${
        [0, 1, 2].map((column) => median(samples[at].map((one) => one[column])).toFixed(1)).join(" | ")
      } |`,
    );
  }
}

async function lookUp(port: number, ids = VERSIONS): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}/schemas/ids/${1 + Math.floor(Math.random() * ids)}`);
  if (!response.ok) throw new Error(await response.text());
  return await response.text();
}

function served(port: number): Promise<void> {
  return until(() => lookUp(port).then(Boolean, () => false), "a lookup");
}

async function measureLookups(name: string, port: number, pids: readonly number[], ids = VERSIONS): Promise<void> {
  const timed = async (count: number) => {
    const times: number[] = [];
    while (times.length < count) {
      const beginMs = performance.now();
      await lookUp(port, ids);
      times.push(performance.now() - beginMs);
    }
    return times;
  };
  const load = () => Promise.all(Array.from({ length: CLIENTS }, () => timed(LOOKUPS / CLIENTS)));
  const cpu = () => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  await served(port);
  await load();
  const before = cpu();
  await load();
  const cpuUs = 1e6 * (cpu() - before) / LOOKUPS;
  console.log(`| ${name} | ${(1000 * median(await timed(LOOKUPS / 10))).toFixed(0)} | ${cpuUs.toFixed(0)} |`);
}

export const schemasBenchmark = new Command("schemas")
  .description("With 100,000 schema versions: the start, and a lookup by ID beside a bare HTTP server")
  .addOption(baselineFlag())
  .action(({ baseline }) => measure(baseline));

async function measure(baseline: string | undefined): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const folder = stack.adopt(await Deno.makeTempDir(), (path) => Deno.remove(path, { recursive: true }));
  const full = `${folder}/full`;
  await (await start(kaasCommand(), full))[Symbol.asyncDispose]();
  await fill(full);
  await measureStarts([
    ...baseline ? [["baseline", [baseline, "broker"] as string[], `${folder}/baseline`] as const] : [],
    ["no schemas", kaasCommand(), `${folder}/empty`],
    ["100,000 versions", kaasCommand(), full],
  ]);

  const ports = [freePort(), freePort()];
  const pids = await Array.fromAsync(
    ports,
    async (port, nodeId) =>
      stack.use(await start(kaasCommand(), full, `node.id=${nodeId}`, `registry.listen=127.0.0.1:${port}`)).pid,
  );
  // Shards move to the second broker meanwhile.
  await pause(3000);
  const owner = registryOwnerIn(await Deno.readTextFile(`${full}/__cluster/assignment.json`));
  const beginMs = performance.now();
  const body = await lookUp(ports[owner]);
  console.log(
    `\nThe first lookup takes ${Math.round(performance.now() - beginMs)} ms, and the owner ${
      Math.round(residentMiB(pids[owner]))
    } MiB.\n`,
  );
  console.log(`| lookup by ID | µs for one client | CPU µs with ${CLIENTS} clients |\n|---|---|---|`);
  const handlers = {
    "Deno.serve": "() => new Response(body)",
    // What the runtime takes for the defences against web pages and unread responses.
    "Deno.serve, with headers and completion": `async ({ method, url, headers }, { completed }) => {
    completed.then(() => {});
    headers.get("origin");
    return new Response(body, { headers: { "content-type": "application/json", "x-content-type-options": "nosniff" } });
  }`,
  };
  const programs = Object.entries(handlers).map((
    [name, handler],
  ) => [name, `Deno.serve({ hostname, port, onListen() {} }, ${handler})`]);
  const imported = (path: string) => `(await import("${import.meta.resolve(`../../lib/base/${path}`)}"))`;
  // The least that any answer costs behind the bound on connections.
  programs.push([
    "kaas's HTTP server, with a fixed answer",
    `${imported("observability/http_server.ts")}.serveHttp({
      hostname, port, clock: ${imported("clock.ts")}.systemClock, maxConnections: () => 100,
      answer: async () => ({ status: 200, headers: { "content-type": "application/json" }, text: body }),
    })`,
  ]);
  for (const [name, program] of programs) {
    const port = freePort();
    const server = `const [body] = Deno.args, hostname = "127.0.0.1", port = ${port}; ${program}`;
    await using bare = new Deno.Command(Deno.execPath(), { args: ["eval", server, body] }).spawn();
    await measureLookups(name, port, [bare.pid]);
  }
  for (const [kind, ids] of [["a known ID", KNOWN_IDS], ["mostly new IDs", VERSIONS]] as const) {
    await measureLookups(`the owner, ${kind}`, ports[owner], [pids[owner]], ids);
    await measureLookups(`another broker, ${kind}`, ports[1 - owner], pids, ids);
  }
}
