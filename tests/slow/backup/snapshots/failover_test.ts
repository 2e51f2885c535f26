/** Commands that are given while the controller is dead. */

import assert from "node:assert/strict";
import { ClusterClient } from "../../../../lib/network/client/cluster_client.ts";
import { clusterTest } from "../../../support/brokers/cluster_case.ts";
import { admin } from "../../../support/processes/admin.ts";

clusterTest("topics undelete succeeds right after the controller is killed", { brokerCount: 2 }, async (cluster) => {
  await cluster.createTopic("t", 2);
  const { port } = cluster.brokers[0];
  await admin("topics delete t --yes", { port });
  const client = new ClusterClient({ bootstrap: [{ host: "127.0.0.1", port }], timeoutMs: 60_000 });
  const { brokers, controllerId } = await client.metadata([]).finally(() => client.close());
  const isFirst = brokers.some((one) => one.nodeId === controllerId && one.port === port);
  const [victim, survivor] = isFirst ? cluster.brokers : cluster.brokers.toReversed();
  await victim.kill();
  assert.equal((await admin("topics undelete t", { port: survivor.port })).partitions, 2);
});
