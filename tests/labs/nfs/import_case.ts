/** `kaas import-kafka --from` into a running cluster on NFS. */

import assert from "node:assert/strict";
import { until } from "../../support/processes/broker_process.ts";
import { MOUNT, outputOf } from "./lab/lab.ts";
import { DATA, kaasInGuest, LabCluster, TIMEOUT_MS } from "./lab/lab_cluster.ts";

const PARTITIONS = [0, 1, 2];

/** Needs four machines. Two leave the cluster: one becomes the source, and the other runs the first import. */
export async function importsThroughPowerCut(cluster: LabCluster): Promise<void> {
  const { lab, brokers } = cluster;
  const [sourceBroker, importer] = brokers.splice(2);
  await Promise.all([sourceBroker.stop("TERM"), importer.stop("TERM")]);
  const source = new LabCluster(lab);
  source.brokers.splice(0, Infinity, sourceBroker);
  sourceBroker.dataFolder = `${MOUNT}/source`;
  await source.start();
  await source.createTopic("moved", PARTITIONS.length);
  const write = (to: LabCluster) => Promise.all(PARTITIONS.map((at) => to.produce("moved", at, crypto.randomUUID())));
  const read = (from: LabCluster) => Promise.all(PARTITIONS.map((at) => from.readAll("moved", at)));
  const command = [...kaasInGuest(), "import-kafka", `--from=${source.bootstrap}`, `--data=${DATA}`];

  const following = importer.guest.spawn(...command, "--follow").output();
  const hasCheckpoint = async () => {
    await write(source);
    return (await lab.server.sh(`cat ${DATA}/.import@kaas/topics/moved/copy.json || true`)).includes("lastCrc");
  };
  await until(hasCheckpoint, "a checkpoint of the copy", TIMEOUT_MS);
  await write(source);
  await importer.guest.turn("off");
  await following;
  await write(source);

  assert.match(await outputOf(sourceBroker.guest.spawn(...command)), /kaas serves the topics now/);
  assert.deepEqual(await read(cluster), await read(source));
  await write(cluster);
  assert.equal(await lab.server.sh(`find ${DATA}/.import@kaas -name '*.log' -o -name '.nfs*'`), "");
}
