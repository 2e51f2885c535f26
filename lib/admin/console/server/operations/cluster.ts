/** Brokers, moves and the volume. */

import * as z from "zod";
import { formatAddress, type HostAndPort } from "../../../../base/ip_address.ts";
import { stateOfFolder } from "../../../../base/observability/health.ts";
import { version } from "../../../../base/version.ts";
import { nodeIdOf } from "../../../../cluster/membership/broker_record.ts";
import { type BrokerRow, brokerRows, stateOfBroker } from "../../../../cluster/membership/cluster_report.ts";
import { brokerIdOf } from "../../../../cluster/membership/worker_ids.ts";
import type { ClusterClient } from "../../../../network/client/cluster_client.ts";
import { index } from "../../../../operations/declaration.ts";
import { planDrain, planDrainCancellation, planForgetting } from "../../../operations/changes/drain.ts";
import { planRebalance } from "../../../operations/changes/rebalance.ts";
import { listClients } from "../../../operations/clients.ts";
import { availability, clusterHealth } from "../../../operations/health.ts";
import { servedBrokers, servedPlacement } from "../../../operations/served_cluster.ts";
import { nullIfUnknown } from "../../../operations/status.ts";
import type { Cluster, Volume } from "../../api.ts";
import type { ConsoleUser } from "../console_user.ts";
import { totalRates } from "../measurements.ts";
import { byName, change, describeCluster, query } from "./operation.ts";

const params = { by: z.enum(["count", "load"]).optional(), release: z.boolean() };

/** Looks at the cluster once, so that a page's figures agree with the reasons of its verdict. */
async function reading(client: ClusterClient, consoleUser: ConsoleUser) {
  const { measurements } = consoleUser;
  const statuses = await measurements.statuses(await client.nodeIds());
  const { rights } = await describeCluster(client, consoleUser);
  // Also the stopped ones.
  const nodes = rights.includes("DescribeConfigs") ? await servedBrokers(client) : [];
  const metadata = await client.metadata(null);
  const isAway = (id: number): boolean =>
    measurements.isSilent(id) || nodes.some(({ nodeId, state }) => nodeId === id && state !== "up");
  const answering = new Set(metadata.brokers.map(({ nodeId }) => nodeId).filter((id) => !isAway(id)));
  return { statuses, reported: brokerRows(nodes), metadata, ...availability(metadata, nodes, answering) };
}

async function picture(_: unknown, client: ClusterClient, consoleUser: ConsoleUser): Promise<Cluster> {
  const { measurements } = consoleUser;
  const { statuses, reported, metadata, unavailable, reasons } = await reading(client, consoleUser);
  const { brokers, controllerId, topics } = metadata;
  const nodeIds = [...new Set([...brokers, ...reported].map(({ nodeId }) => brokerIdOf(nodeId)))].sort((a, b) => a - b);
  const names = new Set(topics.map(({ name }) => name));
  return {
    unavailable,
    reasons,
    brokers: nodeIds.map((nodeId) => {
      const workers = brokers.filter((one) => brokerIdOf(one.nodeId) === nodeId);
      const live = workers.at(0);
      const report = reported.find((one) => brokerIdOf(one.nodeId) === nodeId);
      const measured = workers.flatMap((one) => statuses.get(one.nodeId) ?? []);
      return {
        nodeId,
        address: live ? formatAddress(live) : addressOf(report!, reported, brokers[0]),
        state: report?.isStopping ? "stopping" : report ? stateOfBroker(report) : "up",
        isDrainOrdered: report?.draining === true && !report.isStopping,
        isController: nodeId === controllerId,
        workers: workers.length,
        responds: workers.length > 0 && !workers.some((one) => measurements.isSilent(one.nodeId)),
        rates: measured.length > 0 && measured.length === workers.length
          ? totalRates(measured.flatMap(({ topics }) => topics))
          : null,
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

/** Returns a broker's address on the listener that `live` is an address of. */
function addressOf({ addresses, host }: BrokerRow, all: readonly BrokerRow[], live: HostAndPort | undefined): string {
  const listener = all.flatMap((one) => one.addresses).find((one) => live && one.endsWith(`//${formatAddress(live)}`))
    ?.split(":")[0];
  return (addresses.find((one) => one.startsWith(`${listener}:`)) ?? addresses[0] ?? host).replace(/^.*\/\//, "");
}

async function volume(_: unknown, client: ClusterClient, consoleUser: ConsoleUser): Promise<Volume> {
  const { reported, reasons, statuses: byNode } = await reading(client, consoleUser);
  const statuses = [...byNode].sort(([a], [b]) => a - b);
  const away = reported.filter(({ nodeId }) => !byNode.has(nodeId))
    .map(({ nodeId, state }) => ({
      nodeId,
      state: state === "up" ? "unknown" as const : state,
      unwrittenBytes: null,
      syncMedianMs: null,
      syncP99Ms: null,
    }));
  // Brokers may mount a folder at different paths, but they list the folders in the same order.
  const folders = (statuses[0]?.[1].folders ?? []).map(({ path, totalBytes, freeBytes, reserveBytes }, at) => ({
    path,
    totalBytes: nullIfUnknown(Number(totalBytes)),
    freeBytes: nullIfUnknown(Number(freeBytes)),
    reserveBytes,
    brokers: [
      ...away,
      ...statuses.filter(([, { folders }]) => at < folders.length).map(([nodeId, { folders }]) => {
        const { syncMedianMs, syncP99Ms, unwrittenBytes } = folders[at];
        const state = stateOfFolder(folders[at]);
        return {
          nodeId,
          state,
          unwrittenBytes,
          syncMedianMs: nullIfUnknown(syncMedianMs),
          syncP99Ms: nullIfUnknown(syncP99Ms),
        } as const;
      }),
    ].sort((a, b) => a.nodeId - b.nodeId),
  }));
  const troubles = folders.flatMap(({ path, brokers }) =>
    brokers.filter(({ nodeId, state }) => byNode.has(nodeId) && state !== "healthy").map(({ nodeId, state }) => ({
      verdict: state === "full" || state === "hung" ? "unavailable" as const : "degraded" as const,
      check: "volume",
      nodeIds: [nodeId],
      text: `broker ${nodeId}: ${path} is ${state}`,
    }))
  );
  return { folders, reasons: [...reasons, ...troubles] };
}

export const cluster = {
  account: query({}, async (_, client, consoleUser) => {
    const { who: { user }, home: { isReadOnly, kcat } } = consoleUser;
    const login = user === null ? [] : ["-X", `sasl.username=${user}`, "-X", "sasl.password=PASSWORD"];
    return { ...await describeCluster(client, consoleUser), user, version, isReadOnly, kcat: [...kcat, ...login] };
  }),
  cluster: query({}, picture),
  health: query({}, (_, client) => clusterHealth(client)),
  clients: query({}, (_, client) => listClients(client, null)),
  forgetBroker: change({ nodeId: index }, (params, client) => planForgetting(client, params)),
  volume: query({}, volume),
  drain: change({ nodeId: index }, (params, client) => planDrain(servedPlacement(client), params)),
  cancelDrain: change({ nodeId: index }, (params, client) => planDrainCancellation(servedPlacement(client), params)),
  planRebalance: query(params, async (wanted, client) => {
    const { moves, shares } = await servedPlacement(client).rebalance({ ...wanted, dryRun: true });
    return {
      shares: shares.map((one) => ({ ...one, broker: nodeIdOf(one.broker) })),
      moves: moves.map(({ partition, from, to }) => ({ partition, from: nodeIdOf(from), to: nodeIdOf(to) })),
    };
  }),
  rebalance: change(params, (wanted, client) => planRebalance(servedPlacement(client), wanted)),
};
