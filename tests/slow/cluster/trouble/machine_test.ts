/** Brokers on a machine without locks, with few descriptors, a clock that jumps, or signals that come twice. */

import assert from "node:assert/strict";
import { lastAssignment } from "../../../../lib/cluster/membership/assignment_file.ts";
import { replaceFile } from "../../../../lib/volume/disk/atomic_replace.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { withCluster } from "../../../support/brokers/cluster_case.ts";
import { batchOf } from "../../../support/brokers/wire_broker.ts";
import { RawClient } from "../../../support/clients/raw_client.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { clockSetBy, hasMachineClocks } from "../../../support/processes/machine_clock.ts";
import { isAvailable, succeeds } from "../../../support/processes/programs.ts";
import { canInjectFaults, InjectedFaults } from "../../../support/volumes/injected_faults.ts";
import { temporaryFile } from "../../../support/volumes/temporary_folder.ts";
import { assertSessionsKept, beginTransaction, onWire, read, troubleTest, untilEachWritten, write } from "./support.ts";

const hasPrlimit = isAvailable("prlimit", succeeds("prlimit", "--version"));

troubleTest(
  "Without file locks, brokers get distinct node IDs, and a killed broker regains its ID",
  canInjectFaults,
  async () => {
    using faults = new InjectedFaults();
    faults.start("no locks", ".lock");
    await withCluster({ brokerCount: 2, optionsOf: () => faults }, async (cluster) => {
      const [first] = cluster.brokers;
      const nodeIds = () => cluster.brokers.map((broker) => broker.logs().match(/"nodeId":\d+/g)!.at(-1));
      await cluster.createTopic("orders", 1);
      await write(cluster, "orders", "before");
      const before = nodeIds();
      assert.notEqual(before[0], before[1]);
      await first.kill();
      await first.restart();
      assert.deepEqual(await read(cluster, "orders"), ["before"]);
      assert.deepEqual(nodeIds(), before);
    });
  },
);

for (const isKnownAtStart of [true, false]) {
  const name = `With a limit of 256 open files ${isKnownAtStart ? "from the start" : "set at runtime"}`;
  troubleTest(
    `${name}, a broker writes to 300 partitions during a flood of connections`,
    hasPrlimit,
    async () => {
      const wrapper = isKnownAtStart ? ["prlimit", "--nofile=256"] : [];
      const settings = { "unsynced.acks.enable": "true" };
      await withCluster({ brokerCount: 1, optionsOf: () => ({ wrapper, settings }) }, async (cluster) => {
        const [broker] = cluster.brokers;
        // With relaxed durability, a handle can be closed only after a sync that nobody has asked for.
        await cluster.createTopic("wide", 300, isKnownAtStart ? { "flush.messages": "1000" } : {});
        if (isKnownAtStart) await until(() => broker.logs().includes("ulimit -n"), "the warning");
        else assert.ok(succeeds("prlimit", "--nofile=256", `--pid=${broker.pid()}`));
        await untilEachWritten(broker, "wide", 300);
        await onWire(broker, async (wire) => {
          const flood = [];
          for (let i = 0; i < 300; i++) flood.push(await RawClient.connect(broker.port));
          for (let partition = 0; partition < 300; partition++) {
            await wire.append("wide", batchOf(["last"]), { partition });
          }
          for (const client of flood) client.close();
        });
        await cluster.metadata();
        assert.equal((await read(cluster, "wide")).filter((value) => value === "last").length, 300);
        assert.doesNotMatch(broker.logs(), /partition stalled|cannot open partition/);
        assertSessionsKept(cluster);
      });
    },
  );
}

troubleTest(
  "A wall clock that jumps by hours raises no epoch and aborts no transaction",
  hasMachineClocks,
  async () => {
    using file = temporaryFile("clock");
    const setClock = (offset: string) => replaceFile(realDisk, file.path, new TextEncoder().encode(offset));
    await setClock("+0h");
    await withCluster(
      { brokerCount: 1, optionsOf: () => ({ environment: clockSetBy(file.path) }) },
      async (cluster) => {
        await cluster.createTopic("orders", 1);
        await cluster.createTopic("times", 1, { "message.timestamp.type": "LogAppendTime" });
        await write(cluster, "times", "first");
        const commit = await beginTransaction(cluster.brokers[0], "orders", "open");
        const assignment = await lastAssignment(realDisk, cluster.dataFolder);
        for (const hours of ["+1", "-3", "+5"]) {
          await setClock(`${hours}h`);
          await until(async () => {
            const reply = await onWire(cluster.brokers[0], (wire) => wire.produce("times", batchOf(["x"])));
            return Math.round((Number(reply.logAppendTimeMs) - Date.now()) / 3_600_000) === Number(hours);
          }, "the jump");
        }
        await commit();
        assert.deepEqual(await read(cluster, "orders"), ["open"]);
        assert.deepEqual(await lastAssignment(realDisk, cluster.dataFolder), assignment);
        assertSessionsKept(cluster);
      },
    );
  },
);

troubleTest(
  "A second signal aborts a shutdown only if it does not follow the first immediately",
  canInjectFaults,
  async () => {
    using faults = new InjectedFaults();
    await withCluster({ brokerCount: 1, optionsOf: () => faults }, async ({ brokers: [broker], dataFolder }) => {
      faults.start("slow syncs", dataFolder);
      Deno.kill(broker.pid(), "SIGINT");
      assert.equal(await broker.terminate(), 0);

      faults.end();
      await broker.restart();
      faults.start("hang writes", dataFolder);
      Deno.kill(broker.pid(), "SIGINT");
      await until(() => broker.logs().includes("does not respond"), "the shutdown to hang");
      assert.equal(await broker.terminate(), 1);
      assert.doesNotMatch(broker.logs(), /shutdown failed/);
    });
  },
);
