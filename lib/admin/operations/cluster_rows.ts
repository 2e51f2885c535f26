/** Cluster information for display, from the data folder or a broker. Values that the source lacks are null. */
import type { ReportedBroker } from "../../cluster/membership/cluster_report.ts";
import { byBroker } from "../../cluster/membership/worker_ids.ts";

export interface ClusterSummary {
  /** The data folder, or the cluster's id. */
  readonly source: string;
  readonly controller: string | null;
  readonly controllerEpoch: number | null;
  readonly assignmentVersion: number | null;
  readonly brokers: { readonly alive: number; readonly known: number; readonly draining: number | null };
  readonly topics: number;
  readonly partitions: number;
  readonly moving: number;
  readonly withoutLiveLeader: number;
}

type KaasOnly = "draining" | "brokerEpoch" | "coordinators";

export type BrokerRow = Omit<ReportedBroker, KaasOnly> & { readonly [Key in KaasOnly]: ReportedBroker[Key] | null };

export interface PartitionRow {
  readonly topic: string;
  readonly partition: number;
  readonly leader: number | null;
  readonly leaderEpoch: number;
  readonly movesTo: number | null;
  readonly chosen: number | null;
}

/** Returns one row for each broker, given the rows of all workers in the order of their node ids. */
export function brokerRows(nodes: readonly BrokerRow[]): (BrokerRow & { readonly workers?: readonly BrokerRow[] })[] {
  return Array.from(byBroker(nodes), ([nodeId, workers]) => {
    const [first] = workers;
    if (workers.length === 1) return first;
    const sum = (name: "partitions" | "coordinators") => workers.reduce((sum, one) => sum + (one[name] ?? 0), 0);
    return {
      ...first,
      nodeId,
      state: workers.some(({ state }) => state === "alive") ? "alive" : first.state,
      partitions: sum("partitions"),
      coordinators: first.coordinators === null ? null : sum("coordinators"),
      workers,
    };
  });
}

export function countBrokers(nodes: readonly ReportedBroker[]): ClusterSummary["brokers"] {
  const brokers = brokerRows(nodes);
  return {
    alive: brokers.filter(({ state }) => state === "alive").length,
    known: brokers.length,
    draining: brokers.filter(({ draining }) => draining).length,
  };
}
