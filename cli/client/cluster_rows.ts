/** Cluster information for display, from the data folder or a broker. Values that the source lacks are null. */
import type { ReportedBroker } from "../../lib/cluster/cluster_report.ts";

export interface ClusterFacts {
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

export function countBrokers(brokers: readonly ReportedBroker[]): ClusterFacts["brokers"] {
  return {
    alive: brokers.filter(({ state }) => state === "alive").length,
    known: brokers.length,
    draining: brokers.filter(({ draining }) => draining).length,
  };
}
