/** A Spring test with a cached context sends a record, and waits for the service's output. The cases take turns. */

import { Command } from "@commander-js/extra-typings";
import project from "../../deno.json" with { type: "json" };
import { MavenArtifact } from "../../tests/support/processes/maven_artifact.ts";
import { KAFKA_TOOLS, requireTools } from "../../tests/support/processes/required_tools.ts";
import { roundsFlag } from "../support/flags.ts";
import { median } from "../support/tools.ts";

/** The classes in `bench/tools/spring/`. Each run is a new JVM with 100 cycles. */
const CASES = {
  EmbeddedKafkaTest: "`@EmbeddedKafka`, which removes no records",
  KaasClientsTest: "`@EmbeddedKaas`, with the same clients",
  KaasCallsTest: "`@EmbeddedKaas`, with `produce` and `records`",
};

function summary(values: readonly number[]): string {
  const [middle, least, most] = [median(values), Math.min(...values), Math.max(...values)].map((one) => one.toFixed(1));
  return `${middle} (${least}–${most})`;
}

export const springTestsBenchmark = new Command("spring-tests")
  .description("a Spring test with a cached context, beside EmbeddedKafka")
  .addOption(roundsFlag())
  .action(async ({ rounds }) => {
    requireTools("bench", KAFKA_TOOLS);
    using artifact = new MavenArtifact();
    await artifact.build();
    const maven = artifact.project("bench/tools/spring");
    const rows = Object.entries(CASES).map(([test, name]) => ({
      test,
      name,
      cyclesMs: [] as number[],
      classSeconds: [] as number[],
    }));
    for (let round = 0; round < rounds; round++) {
      for (const { test, cyclesMs, classSeconds } of rows) {
        const log = await maven(`test -Dtest=${test} -Dkaas.version=${project.version}`);
        cyclesMs.push(median(Array.from(log.matchAll(/^cycle (\S+)/gm), ([, ms]) => Number(ms))));
        classSeconds.push(Number(/Time elapsed: (\S+) s/.exec(log)![1]));
      }
    }
    console.log("| Case | Median cycle, ms | The class with its start, s |\n|---|---:|---:|");
    for (const row of rows) console.log(`| ${row.name} | ${summary(row.cyclesMs)} | ${summary(row.classSeconds)} |`);
  });
