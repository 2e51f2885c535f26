/** Moves between data folders under load, while the partitions change brokers and brokers are killed. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
} from "../../../lib/protocol/messages/alter_partition_reassignments.ts";
import {
  alterReplicaLogDirsRequest,
  alterReplicaLogDirsResponse,
} from "../../../lib/protocol/messages/alter_replica_log_dirs.ts";
import { describeLogDirsRequest, describeLogDirsResponse } from "../../../lib/protocol/messages/describe_log_dirs.ts";
import { withCluster } from "../../support/brokers/cluster_case.ts";
import { askAny, Load, type TestCluster } from "../../support/brokers/cluster_load.ts";
import { brokerIsKaas, brokersAreOwned, until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const TOPIC = "orders";
const PARTITIONS = [0, 1, 2];

/** Asks every broker, as `kafka-reassign-partitions` asks every replica. */
async function askToMove({ brokers }: TestCluster, path: string): Promise<void> {
  const dirs = [{ path, topics: [{ name: TOPIC, partitions: PARTITIONS }] }];
  for (const broker of brokers) {
    const { results } = await askAny([broker], alterReplicaLogDirsRequest, alterReplicaLogDirsResponse, 2, { dirs });
    assert.deepEqual(results[0].partitions.map(({ errorCode }) => errorCode), PARTITIONS.map(() => ErrorCode.NONE));
  }
}

async function areAllIn({ brokers }: TestCluster, path: string): Promise<boolean> {
  const found = new Set<number>();
  for (const broker of brokers) {
    const { results } = await askAny([broker], describeLogDirsRequest, describeLogDirsResponse, 2, { topics: null });
    for (const { name, partitions } of results.find(({ logDir }) => logDir === path)!.topics) {
      for (const one of partitions) if (name === TOPIC && !one.isFutureKey) found.add(one.partitionIndex);
    }
  }
  return found.size === PARTITIONS.length;
}

async function reassign({ brokers }: TestCluster, nodeId: number): Promise<void> {
  const partitions = PARTITIONS.map((partitionIndex) => ({ partitionIndex, replicas: [nodeId] }));
  await askAny(brokers, alterPartitionReassignmentsRequest, alterPartitionReassignmentsResponse, 0, {
    timeoutMs: 5000,
    topics: [{ name: TOPIC, partitions }],
  });
}

async function moveBackAndForth(cluster: TestCluster, other: string): Promise<void> {
  await cluster.createTopic(TOPIC, PARTITIONS.length);
  const loads = PARTITIONS.map((partition) => new Load(cluster, TOPIC, partition));
  for (let round = 0; round < 6; round++) {
    const target = round % 2 === 0 ? other : cluster.dataFolder;
    for (const load of loads) await load.progress(10);
    const leader = await cluster.leaderOf(TOPIC, 0);
    await askToMove(cluster, target);
    if (round % 3 === 2) await leader.kill().then(() => leader.restart());
    else await reassign(cluster, 1 - cluster.brokers.indexOf(leader));
    // A move that was interrupted has to be asked for again.
    await until(async () => {
      await askToMove(cluster, target);
      return await areAllIn(cluster, target);
    }, `all partitions to be in ${target}`);
  }
  for (const load of loads) await load.progress(10);
  for (const load of loads) await load.verify();
}

Deno.test({
  name: "Partitions move between data folders while their leaders change or die, and keep every acknowledged record",
  ignore: !brokersAreOwned || !brokerIsKaas,
  async fn() {
    using other = temporaryFolder();
    await withCluster(
      { brokerCount: 2, otherFolders: [other.path] },
      (cluster) => moveBackAndForth(cluster, other.path),
    );
  },
});
