/** What a partition costs in memory, and the write-backs of more partitions than may have open files. */

import assert from "node:assert/strict";
import { withCluster } from "../../support/brokers/cluster_case.ts";
import { until } from "../../support/processes/broker_process.ts";
import { ask, healthPortOf } from "../../support/processes/health_checks.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { read, settings, troubleTest, untilEachWritten, writeEach } from "../cluster/trouble/support.ts";

Deno.test("A partition with eight producers takes about 8 KB of heap", async () => {
  const program = import.meta.resolve("../../support/brokers/partition_heap.ts");
  const args = ["run", "-A", "--v8-flags=--expose-gc,--no-flush-bytecode", program];
  const { stdout, success } = await new Deno.Command(Deno.execPath(), { args, stderr: "inherit" }).output();
  const bytes = parseInt(new TextDecoder().decode(stdout));
  // The usual figure is 7,600, and single measurements are up to a tenth higher.
  assert.ok(success && bytes > 4000 && bytes <= 9000, `${bytes} bytes`);
});

troubleTest(
  "A broker that is killed while a disk thread writes its partitions back has all acknowledged records",
  isAvailable("prlimit", succeeds("prlimit", "--version")),
  async () => {
    const optionsOf = () => ({ wrapper: ["prlimit", "--nofile=512"], settings });
    await withCluster({ brokerCount: 1, optionsOf }, async (cluster) => {
      const [broker] = cluster.brokers;
      await cluster.createTopic("wide", 300);
      await untilEachWritten(broker, "wide", 300);
      const values: string[] = [];
      await until(
        async () => {
          values.push(`value ${values.length}`.padEnd(1000, "."));
          assert.deepEqual(await writeEach(broker, "wide", 300, values.at(-1)), [0]);
          const metrics = (await ask(healthPortOf(broker), "/metrics"))?.text ?? "";
          return Number(/_count\{.*"write through"\} (\d+)/.exec(metrics)?.[1]) > 100;
        },
        "write-backs",
        120_000,
      );
      await broker.kill();
      await broker.restart();
      const found = Map.groupBy(await read(cluster, "wide"), (value) => value);
      assert.deepEqual(values.filter((value) => found.get(value)?.length !== 300), []);
      assert.doesNotMatch(broker.logs(), /partition stalled|cannot open partition/);
    });
  },
);
