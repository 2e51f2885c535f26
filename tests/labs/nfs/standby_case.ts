/** A standby on NFS. The two sites are two data folders of the export, and the same machines run the brokers of each in turn. */

import assert from "node:assert/strict";
import { Cluster, Load } from "../../support/brokers/cluster_load.ts";
import { until } from "../../support/processes/broker_process.ts";
import { MOUNT, outputOf } from "./lab/lab.ts";
import { DATA, HEALTH_PORT, kaasInGuest, type LabCluster, TIMEOUT_MS } from "./lab/lab_cluster.ts";

export const STORE = `file://${MOUNT}`;
const STANDBY_PORT = HEALTH_PORT + 2;
const RECORDS = 20;

/** Each broker has an idempotent producer that writes through both switches. */
export async function switchesSitesAndBack(cluster: LabCluster): Promise<void> {
  const { brokers } = cluster;
  await cluster.createTopic("switched", brokers.length);
  await Promise.all(brokers.map((broker, partition) => cluster.move("switched", partition, broker)));
  // Between the sites no broker is reachable, so the producers must keep asking all addresses.
  const addresses = new Cluster();
  addresses.brokers.push(...brokers);
  const loads = brokers.map((_, partition) => new Load(addresses, "switched", partition));
  const progress = () => Promise.all(loads.map((load) => load.progress(RECORDS, TIMEOUT_MS)));
  for (const dataFolder of [`${MOUNT}/second`, DATA]) {
    await progress();
    await switchTo(cluster, dataFolder);
  }
  await progress();
  await Promise.all(loads.map((load) => load.verify()));
}

/**
 * The controller, which writes the object store, the standby and the promotion each have a machine, and so a cache, of
 * their own.
 */
async function switchTo(cluster: LabCluster, dataFolder: string): Promise<void> {
  const controller = await cluster.controller();
  const [follower, promoter] = cluster.brokers.filter((broker) => broker !== controller).map(({ guest }) => guest);
  const health = `${follower.host}:${STANDBY_PORT}`;
  const kaas = (...args: string[]) => [...kaasInGuest(), ...args, `--data=${dataFolder}`];
  const standby = outputOf(follower.spawn(...kaas("standby", STORE, "--interval=1s", `--health-listen=${health}`)));
  const points = new Set<string>();
  const hasFollowed = async () => {
    const metrics = await fetch(`http://${health}/metrics`).then((response) => response.text(), () => "");
    for (const [line] of metrics.matchAll(/^kaas_standby_point_timestamp_seconds .*/gm)) points.add(line);
    return points.size >= 3;
  };
  await Promise.race([standby, until(hasFollowed, "the standby to follow increments", TIMEOUT_MS)]);

  const report = await outputOf(promoter.spawn(...kaas("promote", "--yes", "--wait=1m", "--json")));
  assert.equal(JSON.parse(report).isLossless, true, report);
  await until(() => cluster.reachable.length === 0, "the old site to exit", TIMEOUT_MS);
  assert.match(await standby, /the folder has been promoted/);
  for (const broker of cluster.brokers) broker.dataFolder = dataFolder;
  await cluster.start();
}
