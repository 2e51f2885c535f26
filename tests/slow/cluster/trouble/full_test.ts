/** Brokers on a small ext4 image that fills up. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { withCluster } from "../../../support/brokers/cluster_case.ts";
import type { TestCluster } from "../../../support/brokers/cluster_load.ts";
import { batchOf } from "../../../support/brokers/wire_broker.ts";
import { tryAdmin } from "../../../support/processes/admin.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { run } from "../../../support/processes/command_line.ts";
import { succeeds } from "../../../support/processes/programs.ts";
import { canInjectFaults, InjectedFaults } from "../../../support/volumes/injected_faults.ts";
import { mayMount, mountImage } from "../../../support/volumes/small_volume.ts";
import {
  assertSessionsKept,
  beginTransaction,
  onWire,
  outlastSession,
  read,
  settings,
  troubleTest,
  untilHealth,
  write,
} from "./support.ts";

const MIB = 1024 * 1024;
const canMount = await mayMount();

/** Writes more than 10 MB to a new topic, until it is refused for lack of space. */
async function fill(cluster: TestCluster, topic: string): Promise<void> {
  let taken = 0;
  await untilHealth(cluster.brokers[0], null);
  await cluster.createTopic(topic, 1);
  await until(
    async () => {
      const { errorCode, errorMessage } = await onWire(
        await cluster.leaderOf(topic, 0),
        (wire) => wire.produce(topic, batchOf(["x".repeat(1_000_000)])),
      );
      if (errorCode === ErrorCode.NONE) taken++;
      return taken > 10 && errorCode === ErrorCode.KAFKA_STORAGE_ERROR &&
        /data folder .* is full/.test(errorMessage ?? "");
    },
    "the volume to fill up",
    60_000,
  );
}

/** Takes all free space, as another program would. */
function fillByOthers(file: string): void {
  succeeds("dd", "if=/dev/zero", `of=${file}`, "bs=4096", "oflag=append", "conv=notrunc,fsync");
}

for (const isQuota of [false, true]) {
  const name = isQuota ? "An exhausted disk quota" : "A full volume";
  troubleTest(
    `${name} blocks Produce but not consumers, until DeleteTopics, DeleteRecords or retention frees space`,
    canMount && canInjectFaults,
    async () => {
      using volume = (await mountImage(48 * MIB))!;
      using faults = new InjectedFaults();
      if (isQuota) faults.start("hide capacity", volume.folder);
      await withCluster({
        brokerCount: 1,
        dataFolder: `${volume.folder}/data`,
        settings: { ...settings, "log.dir.ballast.bytes": String(2 * MIB) },
        optionsOf: () => faults,
      }, async (cluster) => {
        const [broker] = cluster.brokers;
        const retryAdmin = (command: string) =>
          until(
            async () => (await tryAdmin(command, broker)).code === 0,
            command,
          );
        await cluster.createTopic("kept", 1);
        const commit = await beginTransaction(broker, "kept", "before");
        await fill(cluster, "first");
        await untilHealth(broker, /is full/);
        await assert.rejects(cluster.createTopic("more", 1), /is full/);
        await outlastSession();
        await commit();
        assert.deepEqual(await read(cluster, "kept", "group"), ["before"]);

        await broker.kill();
        await broker.restart();
        assert.deepEqual(await read(cluster, "kept"), ["before"]);
        assert.deepEqual(await read(cluster, "kept", "group"), [], "the offset was committed");
        await retryAdmin("topics delete first --yes");
        await write(cluster, "kept", "after DeleteTopics");

        await fill(cluster, "second");
        await until(
          () => onWire(broker, (wire) => wire.deleteRecords("second", -1)).then(() => true, () => false),
          "DeleteRecords",
        );
        await write(cluster, "kept", "after DeleteRecords");

        await fill(cluster, "third");
        await retryAdmin("configs alter --topic third --set retention.ms=1 --yes");
        await untilHealth(broker, null);
        await write(cluster, "kept", "after retention");
        assert.equal((await read(cluster, "kept")).length, 4);
        await untilHealth(broker, null);
        assertSessionsKept(cluster);
      });
    },
  );
}

troubleTest(
  "Brokers keep running by releasing their ballast when another program fills the volume",
  canMount,
  async () => {
    using volume = (await mountImage(64 * MIB))!;
    const other = `${volume.folder}/other`;
    await withCluster({ brokerCount: 2, dataFolder: `${volume.folder}/data`, settings }, async (cluster) => {
      const [first, second] = cluster.brokers;
      await cluster.createTopic("orders", 1);
      await write(cluster, "orders", "before");
      for (const broker of cluster.brokers) await broker.kill();
      fillByOthers(other);
      for (const broker of cluster.brokers) await broker.restart();
      assert.deepEqual(await read(cluster, "orders"), ["before"]);

      await Deno.remove(other);
      for (const broker of cluster.brokers) await untilHealth(broker, null);
      fillByOthers(other);
      await outlastSession();
      assert.equal(await first.terminate(), 0);
      assert.deepEqual(await read(cluster, "orders", "group"), ["before"]);
      await untilHealth(second, /is full/);
      await Deno.remove(other);
      await write(cluster, "orders", "after");
      assertSessionsKept(cluster);
    });
  },
);

troubleTest("A broker that cannot start on a full volume starts after kaas free-space", canMount, async () => {
  using volume = (await mountImage(48 * MIB))!;
  const dataFolder = `${volume.folder}/data`;
  await withCluster({ brokerCount: 1, dataFolder, settings }, async (cluster) => {
    const [broker] = cluster.brokers;
    const freeSpace = (...flags: string[]) => run(["admin", "free-space", "--data", dataFolder, ...flags]);
    await cluster.createTopic("kept", 1);
    await write(cluster, "kept", "before");
    await fill(cluster, "large");
    assert.match((await freeSpace()).err, /a broker is running/);
    await broker.kill();
    await Deno.truncate(`${dataFolder}/.ballast@0`);
    fillByOthers(`${volume.folder}/other`);
    await assert.rejects(broker.restart(), /no-space.*kaas free-space --data/);
    assert.match((await freeSpace("--delete-topic", "large", "--yes")).out, /MiB are free.*kept/s);
    await broker.restart();
    await write(cluster, "kept", "after");
    assert.deepEqual(await read(cluster, "kept", "group"), ["before", "after"]);
  });
});
