/** Brokers, moves and the volume. The gateway checks the right to drain and to rebalance. */

import * as z from "zod";
import { version } from "../../../../base/version.ts";
import { cancelDrain, requestDrain } from "../../../../cluster/controller/drain_requests.ts";
import { writeBalancePolicy } from "../../../../cluster/membership/balance_policy.ts";
import { nodeIdOf } from "../../../../cluster/membership/broker_record.ts";
import { brokerIdOf } from "../../../../cluster/membership/worker_ids.ts";
import type { ClusterClient } from "../../../../network/client/cluster_client.ts";
import { realDisk } from "../../../../volume/disk/real_disk.ts";
import { planRebalance } from "../../../operations/rebalance.ts";
import { servedBrokers } from "../../../operations/served_cluster.ts";
import { checkDrainable, readVolume, type VolumeCluster } from "../../../operations/volume.ts";
import type { Cluster, Volume } from "../../api.ts";
import { known, totalRates } from "../measurements.ts";
import type { Visitor } from "../visitor.ts";
import { byName, change, describeCluster, index, query } from "./operation.ts";

const order = { by: z.enum(["count", "load"]).optional(), release: z.boolean() };

/** The broker already knows who is alive, which saves watching the leases. */
async function volumeOf(client: ClusterClient, folder: string): Promise<VolumeCluster> {
  const [volume, alive] = [await readVolume(folder, { watch: false }), await client.nodeIds()];
  return {
    ...volume,
    brokers: volume.brokers.map((one) => alive.includes(one.nodeId) ? { ...one, state: "alive" } : one),
  };
}

async function picture(_: unknown, client: ClusterClient, visitor: Visitor): Promise<Cluster> {
  const { measurements } = visitor;
  const statuses = await measurements.statuses(await client.nodeIds());
  const { rights } = await describeCluster(client, visitor);
  const reported = rights.includes("DescribeConfigs") ? await servedBrokers(client) : [];
  const { brokers, controllerId, topics } = await client.metadata(null);
  const nodeIds = [...new Set([...brokers, ...reported].map(({ nodeId }) => brokerIdOf(nodeId)))].sort((a, b) => a - b);
  const names = new Set(topics.map(({ name }) => name));
  return {
    brokers: nodeIds.map((nodeId) => {
      const workers = brokers.filter((one) => brokerIdOf(one.nodeId) === nodeId);
      const live = workers.at(0);
      const report = reported.find((one) => brokerIdOf(one.nodeId) === nodeId);
      const measured = workers.flatMap((one) => statuses.get(one.nodeId) ?? []);
      return {
        nodeId,
        address: live ? `${live.host}:${live.port}` : report!.host,
        state: live ? "up" : report!.state === "left" ? "stopped" : "down",
        isDraining: live !== undefined && report?.draining === true,
        isController: nodeId === controllerId,
        workers: workers.length,
        rates: measured.length > 0 ? totalRates(measured.flatMap(({ topics }) => topics)) : null,
      };
    }),
    topics: topics.filter(({ isInternal }) => !isInternal).map(({ name, partitions }) => ({
      name: name!,
      leaders: partitions.toSorted((a, b) => a.partitionIndex - b.partitionIndex).map(({ leaderId }) =>
        brokerIdOf(leaderId)
      ),
    })).sort(byName),
    moves: measurements.moves.filter(({ topic }) => names.has(topic)),
  };
}

async function volume(_: unknown, client: ClusterClient, { measurements }: Visitor): Promise<Volume> {
  const statuses = [...await measurements.statuses(await client.nodeIds())].sort(([a], [b]) => a - b);
  // Brokers may mount a folder at different paths, but they list the folders in the same order.
  const folders = (statuses[0]?.[1].folders ?? []).map(({ path, totalBytes, freeBytes }, at) => ({
    path,
    totalBytes: known(Number(totalBytes)),
    freeBytes: known(Number(freeBytes)),
    brokers: statuses.filter(([, { folders }]) => at < folders.length).map(([nodeId, { folders }]) => {
      const { syncMedianMs, syncP99Ms, unwrittenBytes, isFull, hungOperations } = folders[at];
      const state = hungOperations > 0 ? "hung" as const : isFull ? "full" as const : "healthy" as const;
      return { nodeId, state, unwrittenBytes, syncMedianMs: known(syncMedianMs), syncP99Ms: known(syncP99Ms) };
    }),
  }));
  return { folders };
}

export const cluster = {
  account: query({}, async (_, client, visitor) => {
    const { who: { user }, home: { isReadOnly, kcat } } = visitor;
    const login = user === null ? [] : ["-X", `sasl.username=${user}`, "-X", "sasl.password=PASSWORD"];
    return { ...await describeCluster(client, visitor), user, version, isReadOnly, kcat: [...kcat, ...login] };
  }),
  cluster: query({}, picture),
  volume: query({}, volume),
  drain: change({ nodeId: index }, async ({ nodeId }, client, { home: { dataFolder } }) => {
    checkDrainable(await volumeOf(client, dataFolder), dataFolder, nodeId);
    await requestDrain(realDisk, dataFolder, nodeId);
  }),
  cancelDrain: change({ nodeId: index }, ({ nodeId }, _, { home }) => cancelDrain(realDisk, home.dataFolder, nodeId)),
  planRebalance: query(order, async (wanted, client, { home: { dataFolder } }) => {
    const { moves, shares } = await planRebalance(await volumeOf(client, dataFolder), dataFolder, wanted);
    const visible = new Set((await client.metadata(null)).topics.map(({ name }) => name));
    return {
      shares: shares.map((one) => ({ ...one, broker: nodeIdOf(one.broker) })),
      moves: moves.filter(({ partition }) => visible.has(partition.split("/")[0]))
        .map(({ partition, from, to }) => ({ partition, from: nodeIdOf(from), to: nodeIdOf(to) })),
    };
  }),
  rebalance: change(order, async (wanted, client, { home: { dataFolder } }) => {
    const { policy } = await planRebalance(await volumeOf(client, dataFolder), dataFolder, wanted);
    await writeBalancePolicy(realDisk, dataFolder, policy);
  }),
};
