/** A broker whose serving thread is busy keeps its leases, and one whose serving thread is stuck loses them. */

import assert from "node:assert/strict";
import { parseLease } from "../../../lib/cluster/lease/lease.ts";
import { JsonFile } from "../../../lib/volume/disk/json_file.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { withCluster } from "../../support/brokers/cluster_case.ts";
import { Load, longSessions, type TestCluster } from "../../support/brokers/cluster_load.ts";
import { brokerIsKaas, brokersAreOwned, kaasCommand, until } from "../../support/processes/broker_process.ts";
import { hasSillyVolumes, sillyVolume } from "../../support/volumes/silly_volume.ts";

/** An executable cannot preload a module. */
const ignore = !brokersAreOwned || !brokerIsKaas || Deno.env.has("KAAS_TEST_COMMAND");
const preload = `--preload=${import.meta.resolve("../../support/processes/slow_turns.ts")}`;
const options = { settings: longSessions, optionsOf: () => ({ command: kaasCommand().toSpliced(2, 0, preload) }) };

/** Leaves seconds between a renewal that is due and a revocation, so that a busy machine does not fail the test. */
const watched = { ...options, brokerCount: 3, settings: { "broker.session.timeout.ms": "40000" } };

/** The leases of the first broker, which is the controller, and of the second. */
const LEASES = ["controller.lease", "brokers/0.json", "brokers/1.json"];

function readLeases({ dataFolder }: TestCluster) {
  const read = (name: string) => new JsonFile(realDisk, `${dataFolder}/__cluster/${name}`, parseLease).readOrThrow();
  return Promise.all(LEASES.map(async (name) => (await read(name))!));
}

/** Overloads the controller and another broker for several renewals, while a third broker watches. */
async function keepsLeases(cluster: TestCluster): Promise<void> {
  await cluster.createTopic("t", 3);
  const before = await readLeases(cluster);
  for (const broker of cluster.brokers.slice(0, 2)) Deno.kill(broker.pid(), "SIGUSR2");
  await until(
    async () => {
      for (const broker of cluster.brokers) assert.doesNotMatch(broker.logs(), /session expired|revoked/);
      const now = await readLeases(cluster);
      assert.deepEqual(now.map(({ epoch }) => epoch), before.map(({ epoch }) => epoch));
      return now.every(({ writtenMs, renewals }, at) =>
        // A broker also renews its session to publish changes, so only time shows that the session has lasted.
        renewals >= before[at].renewals + 2 &&
        (writtenMs === undefined || Number(writtenMs) >= Number(before[at].writtenMs) + 25_000)
      );
    },
    "renewals during the overload",
    120_000,
  );
}

Deno.test("Overloaded brokers keep their sessions and the controller lease on a local volume", { ignore }, () => {
  return withCluster(watched, keepsLeases);
});

Deno.test({
  name: "Overloaded brokers keep their sessions and the controller lease on a network volume",
  ignore: ignore || !hasSillyVolumes,
  async fn() {
    const volume = await sillyVolume();
    try {
      await withCluster({ ...watched, dataFolder: `${volume.folder}/data` }, keepsLeases);
    } finally {
      await volume.unmount();
    }
  },
});

Deno.test("A controller whose serving thread is stuck for good loses its partitions and its lease", { ignore }, () => {
  return withCluster({ ...options, brokerCount: 2 }, async (cluster) => {
    const [stuck, survivor] = cluster.brokers;
    await cluster.createTopic("t", 2);
    const loads = [0, 1].map((partition) => new Load(cluster, "t", partition));
    for (const load of loads) await load.progress(10);
    assert.ok([await cluster.leaderOf("t", 0), await cluster.leaderOf("t", 1)].includes(stuck));
    Deno.kill(stuck.pid(), "SIGWINCH");
    await until(async () => (await cluster.metadata([], survivor)).brokers.length === 1, "the failover");
    const [controller, , session] = await readLeases(cluster);
    assert.equal(controller.holder, session.holder);
    await stuck.kill();
    for (const load of loads) {
      await load.progress(10);
      await load.verify();
    }
  });
});
