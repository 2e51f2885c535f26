/** Brokers with more hung file operations than the runtime has threads. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { workerId } from "../../../../lib/cluster/membership/worker_ids.ts";
import { logFileName } from "../../../../lib/partition_state.ts";
import { withCluster } from "../../../support/brokers/cluster_case.ts";
import { Load } from "../../../support/brokers/cluster_load.ts";
import { tryAdmin } from "../../../support/processes/admin.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { canInjectFaults, InjectedFaults } from "../../../support/volumes/injected_faults.ts";
import { hasSillyVolumes, sillyVolume } from "../../../support/volumes/silly_volume.ts";
import {
  assertSessionsKept,
  onWire,
  outlastSession,
  read,
  settings,
  troubleTest,
  untilEachWritten,
  untilHealth,
  write,
  writeEach,
} from "./support.ts";

const SICK = 48;

troubleTest(
  "Hung partitions block no others, lose nothing, and do not keep a broker from stopping",
  canInjectFaults,
  async () => {
    using faults = new InjectedFaults();
    await withCluster({ brokerCount: 1, settings, optionsOf: () => faults }, async (cluster) => {
      const [broker] = cluster.brokers;
      await cluster.createTopic("sick", SICK + 1);
      await cluster.createTopic("healthy", 1);
      await untilEachWritten(broker, "sick", SICK);
      const sick = new Load(cluster, "sick", SICK);
      const healthy = new Load(cluster, "healthy", 0);
      await sick.progress(5);

      faults.start("hang writes", "/sick/");
      // More bytes than the write backlog at which producers start to wait.
      const hung = [1, 2].map(() => writeEach(broker, "sick", SICK, "x".repeat(900_000)));
      // A partition may hang in its segment, and in the copy of its pointer.
      await untilHealth(broker, /does not respond.*and (4[89]|[5-9]\d) more/);
      assert.deepEqual(await writeEach(broker, "sick", SICK), [ErrorCode.KAFKA_STORAGE_ERROR]);
      await healthy.progress(20);
      await cluster.createTopic("new", 1);
      await write(cluster, "new", "meanwhile");
      assert.deepEqual(await read(cluster, "new", "group"), ["meanwhile"]);

      faults.end();
      assert.ok((await Promise.all(hung)).some((codes) => String(codes) === "0"));
      await untilHealth(broker, null);
      await sick.progress(5);
      assertSessionsKept(cluster);

      faults.start("hang writes", cluster.dataFolder);
      assert.equal(await broker.terminate(), 1);
      assert.match(broker.logs(), /shutdown failed.*does not respond/);
      faults.end();
      await broker.restart();
      for (const load of [sick, healthy]) await load.verify();
    });
  },
);

troubleTest(
  "An unreachable file server for the second data folder does not affect the first",
  hasSillyVolumes,
  async () => {
    const volume = await sillyVolume();
    try {
      await withCluster({ brokerCount: 1, settings, otherFolders: [volume.folder] }, async (cluster) => {
        const [broker] = cluster.brokers;
        await cluster.createTopic("spread", 2 * SICK);
        await untilEachWritten(broker, "spread", 2 * SICK);
        await outlastSession();
        volume.hang();
        const hung = writeEach(broker, "spread", 2 * SICK);
        try {
          // Each partition hangs in up to three operations, and the write-ahead log hangs too. Two files are named.
          await untilHealth(broker, /does not respond.*and (4[7-9]|[5-9]\d|\d{3}) more/);
          await cluster.createTopic("new", 2);
          await write(cluster, "new", "meanwhile");
          assert.deepEqual(await read(cluster, "new", "group"), ["meanwhile"]);
        } finally {
          volume.goOn();
        }
        assert.deepEqual(await hung, [ErrorCode.NONE]);
        assertSessionsKept(cluster);
      });
    } finally {
      await volume.unmount();
    }
  },
);

troubleTest(
  "Two brokers lose nothing on a volume that is slow, and then read-only for a while",
  canInjectFaults,
  async () => {
    using faults = new InjectedFaults();
    await withCluster({ brokerCount: 2, settings, optionsOf: () => faults }, async (cluster) => {
      await cluster.createTopic("orders", 2);
      await cluster.spread("orders", cluster.brokers);
      const loads = [0, 1].map((partition) => new Load(cluster, "orders", partition));
      faults.start("slow syncs", cluster.dataFolder);
      await Promise.all(loads.map((load) => load.progress(10)));
      assertSessionsKept(cluster);
      faults.start("read-only", cluster.dataFolder);
      for (const broker of cluster.brokers) await untilHealth(broker, /no session/);
      faults.end();
      for (const load of loads) await load.progress(5, 60_000);
      for (const load of loads) await load.verify();
    });
  },
);

troubleTest(
  "Other partitions keep working while a hung close blocks their disk thread",
  canInjectFaults && hasSillyVolumes,
  async () => {
    using faults = new InjectedFaults();
    const volume = await sillyVolume();
    const options = { brokerCount: 1, settings, dataFolder: `${volume.folder}/data`, optionsOf: () => faults };
    await withCluster(options, async (cluster) => {
      const [broker] = cluster.brokers;
      for (const topic of ["sick", "healthy"]) {
        await cluster.createTopic(topic, 1);
        await write(cluster, topic, "before");
      }
      faults.start("hang closes", "/sick/");
      const hung = writeEach(broker, "sick", 1);
      await untilHealth(broker, /does not respond.*sick/);
      await write(cluster, "healthy", "meanwhile");
      faults.end();
      await hung;
      await write(cluster, "healthy", "after");
      assert.deepEqual(await read(cluster, "healthy"), ["before", "meanwhile", "after"]);
      assertSessionsKept(cluster);
    }).finally(volume.unmount);
  },
);

troubleTest("Hung partitions on a second worker do not block its other partitions", canInjectFaults, async () => {
  using faults = new InjectedFaults();
  const optionsOf = () => ({ environment: faults.environment, workers: 2 });
  const own = { "node.id": "0", "broker.session.timeout.ms": "20000" };
  await withCluster({ brokerCount: 1, settings: own, optionsOf }, async (cluster) => {
    const [broker] = cluster.brokers;
    const worker = { ...broker, port: broker.port + 100 };
    await until(async () => (await cluster.metadata()).brokers.length === 2, "both workers");
    await cluster.createTopic("sick", SICK, {}, workerId(0, 1));
    await cluster.createTopic("healthy", 1, {}, workerId(0, 1));
    await untilEachWritten(worker, "sick", SICK);
    faults.start("hang writes", "/sick/");
    const hung = writeEach(worker, "sick", SICK);
    const healthy = new Load(cluster, "healthy", 0);
    await healthy.progress(10, 90_000);
    await healthy.verify();
    faults.end();
    await hung;
  });
});

troubleTest("A file that hangs during compaction does not stop that of other partitions", canInjectFaults, async () => {
  using faults = new InjectedFaults();
  const own = { ...settings, "log.cleaner.backoff.ms": "100" };
  await withCluster({ brokerCount: 1, settings: own, optionsOf: () => faults }, async (cluster) => {
    const [broker] = cluster.brokers;
    const compact = async (topic: string) => {
      const { code, err } = await tryAdmin(`topics alter ${topic} --config cleanup.policy=compact --yes`, broker);
      assert.equal(code, 0, err);
    };
    const untilCompacted = (topic: string) =>
      until(async () => (await cluster.readAll(topic, 0))[0][1] !== "old", `the compaction of ${topic}`, 60_000);
    for (const topic of ["sick", "healthy"]) {
      await cluster.createTopic(topic, 1, { "segment.ms": "1", "min.cleanable.dirty.ratio": "0" });
      for (const [at, value] of ["old", "new", "active"].entries()) {
        const batch = { records: [{ key: "k", value }], timestamp: Date.now() + 1000 * (at - 3) };
        await onWire(broker, (wire) => wire.append(topic, batch));
      }
    }

    faults.start("hang", `/sick/0/${logFileName(0, 0)}`);
    await compact("sick");
    await untilHealth(broker, /does not respond.*sick/);
    await compact("healthy");
    await untilCompacted("healthy");

    faults.end();
    await untilHealth(broker, null);
    await untilCompacted("sick");
    assert.deepEqual(await read(cluster, "sick"), ["new", "active"]);
    assertSessionsKept(cluster);
  });
});
