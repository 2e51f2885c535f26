/** Cluster information for display, from the data folder or a broker. Values that the source lacks are null. */
import { brokerRows, type ReportedBroker } from "../../cluster/membership/cluster_report.ts";

export interface ClusterSummary {
  /** The data folder, or the cluster's id. */
  readonly source: string;
  readonly controller: string | null;
  readonly controllerEpoch: number | null;
  readonly assignmentVersion: number | null;
  readonly brokers: { readonly up: number; readonly known: number; readonly draining: number | null };
  readonly topics: number;
  readonly partitions: number;
  readonly moving: number;
  readonly withoutLiveLeader: number;
}

export interface PartitionRow {
  readonly topic: string;
  readonly partition: number;
  readonly leader: number | null;
  readonly leaderEpoch: number;
  readonly movesTo: number | null;
  readonly chosen: number | null;
}

export function countBrokers(nodes: readonly ReportedBroker[]): ClusterSummary["brokers"] {
  const brokers = brokerRows(nodes);
  return {
    up: brokers.filter(({ state }) => state === "up").length,
    known: brokers.length,
    draining: brokers.filter(({ draining }) => draining).length,
  };
}
