/** The sections of `bench/results.md` that compare the test broker with kfake and with EmbeddedKafka. */

import { version } from "../../lib/base/version.ts";
import { MavenArtifact } from "../../tests/support/processes/maven_artifact.ts";
import { bundledKaas } from "../support/bundled_kaas.ts";
import { median, output } from "../support/tools.ts";
import { KAAS } from "./figures.ts";
import { type Measure, Rows } from "./rows.ts";

const ROUNDS = 3;

/** The classes in `bench/tools/spring/`, by column. */
const SPRING_CLASSES = {
  "`@EmbeddedKaas`": "KaasClientsTest",
  "With `produce` and `records`": "KaasCallsTest",
  "`@EmbeddedKafka`": "EmbeddedKafkaTest",
};

export const goTests: Measure = async ({ isSmall }) => {
  const rows = new Rows();
  using bundled = await bundledKaas();
  const { folder, args } = bundled;
  const kaas = [Deno.execPath(), ...args].map((word) => `'${word}'`).join(" ");
  Deno.writeTextFileSync(`${folder}/kaas`, `#!/bin/sh\nexec ${kaas} "$@"\n`, { mode: 0o755 });
  const goTest = [`PATH=${folder}:${Deno.env.get("PATH")}`, "go", "test", "-count=1", "-parallel=8", "-v", "."];
  // Round 0 fills the code cache of Deno.
  for (let round = isSmall ? ROUNDS : 0; round <= ROUNDS; round++) {
    const log = await output("env", goTest, { cwd: "bench/tools/go_tests" });
    if (round === 0) continue;
    for (const [, name, fakeMs, kaasMs] of log.matchAll(/^(.+): kfake (\S+) kaas (\S+)$/gm)) {
      rows.add(KAAS, { name, unit: "ms" }, Number(kaasMs));
      rows.add("kfake", { name, unit: "ms" }, Number(fakeMs));
    }
  }
  const note =
    `Each of 40 tests starts a cluster, writes ten records, reads them in a group, and commits. The figure is the suite's time
divided by 40. For kaas, the first row includes the start of its process. kfake, from franz-go, imitates Kafka in the test's memory.`;
  return { title: "Tests in Go", note, figures: rows.all };
};

export const springTests: Measure = async ({ isSmall }) => {
  const rows = new Rows();
  using artifact = new MavenArtifact();
  await artifact.build();
  const maven = artifact.project("bench/tools/spring");
  for (let round = 0; round < (isSmall ? 1 : ROUNDS); round++) {
    for (const [column, test] of Object.entries(SPRING_CLASSES)) {
      const log = await maven(`test -Dtest=${test} -Dkaas.version=${version}`);
      const cyclesMs = Array.from(log.matchAll(/^cycle (\S+)/gm), ([, ms]) => Number(ms));
      rows.add(column, { name: "One test, median", unit: "ms" }, median(cyclesMs));
      rows.add(column, { name: "The class with its start", unit: "s" }, Number(/Time elapsed: (\S+) s/.exec(log)![1]));
    }
  }
  const note =
    `A class of 100 tests with a cached context, in a new JVM for each round. Each test sends a record and waits for the service's
output, with Kafka's clients or with the test broker's own calls. kaas also clears the cluster after each test, while
\`@EmbeddedKafka\` removes no records.`;
  return { title: "Tests in Spring", note, figures: rows.all };
};
