/**
 * `deno task bench results [SECTION…] [--small | --render]`: measures the published figures, on an idle machine. Each
 * section is saved when it ends. `--small` only tries the sections out, and saves nothing; `--render` measures nothing.
 */

import { cpus, totalmem } from "node:os";
import { parseArgs } from "node:util";
import { version } from "../../lib/base/version.ts";
import { readSource } from "../../tests/support/source/source_files.ts";
import { withBrokers } from "../support/brokers.ts";
import { findTools } from "../support/tools.ts";
import { keyed, keyedNfs, keyedRate } from "./keyed.ts";
import { busyFailover, large, restart } from "./many_partitions.ts";
import { nodes } from "./nodes.ts";
import { labelOf, resultFiles, type Results } from "./page.ts";
import type { Measure } from "./rows.ts";
import { failover, local, nfs, queues, start, sync } from "./sections.ts";

/** In the order of the page. */
const sections: Record<string, Measure> = {
  local,
  keyed,
  "keyed-rate": keyedRate,
  queues,
  nfs,
  "keyed-nfs": keyedNfs,
  failover,
  "busy-failover": busyFailover,
  nodes,
  sync,
  start,
  restart,
  large,
};
/** Measured only when named. */
const OPTIONAL = ["large"];

const FIGURES = "bench/results/figures.json";

export async function measureResults(args: string[]): Promise<void> {
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: { small: { type: "boolean", default: false }, render: { type: "boolean" } },
  });
  const all = Object.keys(sections);
  if (positionals.some((name) => !all.includes(name))) throw new Error(`the sections are ${all.join(", ")}`);
  if (values.render) return save({});
  const tools = await findTools();
  for (const name of positionals.length > 0 ? positionals : all.filter((name) => !OPTIONAL.includes(name))) {
    const startMs = performance.now();
    const section = await withBrokers(tools, (brokers) => sections[name]({ tools, brokers, isSmall: values.small }));
    if (!values.small) save({ [name]: { ...section, measured: circumstances() } });
    for (const figure of section.figures) console.log(labelOf(figure), figure.unit, JSON.stringify(figure.rounds));
    console.log(`${name} took ${Math.round((performance.now() - startMs) / 1000)} s`);
  }
}

function save(fresh: Results): void {
  const merged: Results = { ...JSON.parse(readSource(FIGURES)), ...fresh };
  const results = Object.fromEntries(
    Object.keys(sections).filter((name) => name in merged).map((name) => [name, merged[name]]),
  );
  const json = JSON.stringify(results, null, 2).replace(/\[[\d\s.,]+\]/g, (numbers) => numbers.replace(/\s/g, ""));
  for (const [path, text] of resultFiles(results).set(FIGURES, `${json}\n`)) Deno.writeTextFileSync(path, text);
}

function circumstances(): string {
  const kafka = /<kafka.version>(.*?)</.exec(readSource("bench/tools/pom.xml"))![1];
  return `${new Date().toJSON().slice(0, 10)}; ${cpus().length} cores of ${cpus()[0].model}, ${
    Math.round(totalmem() / 2 ** 30)
  } GiB; ` +
    `kaas ${version} on Deno ${Deno.version.deno}; Apache Kafka ${kafka}`;
}
