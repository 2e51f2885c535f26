/** Measures the published figures, on an idle machine. Each section is saved when it ends. */

import { cpus, totalmem } from "node:os";
import { Argument, Command } from "@commander-js/extra-typings";
import { version } from "../../lib/base/version.ts";
import { readSource } from "../../tests/support/source/source_files.ts";
import type { Results, Section } from "../results/figures.ts";
import { keyed } from "../results/keyed.ts";
import { busyFailover, fullFailover, smallFailover } from "../results/lost_broker.ts";
import { labelOf, resultFiles } from "../results/page.ts";
import { producerPerf } from "../results/producer_perf.ts";
import { inThreeRounds, type Measure } from "../results/rows.ts";
import { local, queues, replicated, start, sync } from "../results/sections.ts";
import { goTests, springTests } from "../results/test_cycles.ts";
import { withBrokers } from "../support/brokers.ts";
import { findTools } from "../support/tools.ts";

/** In the order of the page. The sections without `inThreeRounds` have rounds of their own. */
const sections: Record<string, Measure> = {
  "producer-perf": producerPerf,
  local,
  replicated,
  keyed,
  sync,
  queues,
  "small-failover": inThreeRounds(smallFailover),
  "busy-failover": inThreeRounds(busyFailover),
  "full-failover": inThreeRounds(fullFailover),
  start,
  "go-tests": goTests,
  "spring-tests": springTests,
};

const FIGURES = "bench/results/figures.json";

export const resultsBenchmark = new Command("results")
  .description("The published figures and their chart, in about an hour")
  .addArgument(new Argument("[section...]", "by default all").choices(Object.keys(sections)))
  .option("--small", "only try the sections out, and save nothing", false)
  .option("--render", "write the page from the saved figures, and measure nothing")
  .action(async (named, { small, render }) => {
    if (render) return save({});
    const tools = await findTools();
    for (const name of named.length > 0 ? named : Object.keys(sections)) {
      const startMs = performance.now();
      const section = await withBrokers(tools, (brokers) => sections[name]({ tools, brokers, isSmall: small }));
      if (!small) save({ [name]: { ...section, measured: circumstances(section) } });
      for (const figure of section.figures) console.log(labelOf(figure), figure.unit, JSON.stringify(figure.rounds));
      console.log(`${name} took ${Math.round((performance.now() - startMs) / 1000)} s`);
    }
  });

function save(fresh: Results): void {
  const merged: Results = { ...JSON.parse(readSource(FIGURES)), ...fresh };
  const results = Object.fromEntries(
    Object.keys(sections).filter((name) => name in merged).map((name) => [name, merged[name]]),
  );
  const json = JSON.stringify(results, null, 2).replace(/\[[\d\s.,]+\]/g, (numbers) => numbers.replace(/\s/g, ""));
  Deno.writeTextFileSync(FIGURES, `${json}\n`);
  for (const [path, text] of resultFiles(results, readSource("README.md"))) Deno.writeTextFileSync(path, text);
}

function circumstances({ figures }: Section): string {
  const kafka = /<kafka.version>(.*?)</.exec(readSource("bench/tools/pom.xml"))![1];
  const hasKafka = Object.keys(figures[0].rounds).some((column) => column.startsWith("Kafka"));
  return [
    new Date().toJSON().slice(0, 10),
    `${cpus().length} cores of ${cpus()[0].model}, ${Math.round(totalmem() / 2 ** 30)} GiB`,
    `kaas ${version} on Deno ${Deno.version.deno}`,
    ...hasKafka ? [`Apache Kafka ${kafka}`] : [],
  ].join("; ");
}
