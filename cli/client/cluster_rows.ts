/** Cluster information for display, from the data folder or a broker. Values that the source lacks are null. */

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

export interface BrokerRow {
  readonly nodeId: number;
  /** `alive` if the broker renewed its session while the command watched, `silent` if it did not. */
  readonly state: "alive" | "silent" | "left";
  readonly draining: boolean | null;
  readonly brokerEpoch: number | null;
  readonly partitions: number;
  readonly coordinators: number | null;
  readonly host: string;
  readonly addresses: readonly string[];
  /** URL of its health endpoint. */
  readonly health: string | null;
}

export interface PartitionRow {
  readonly topic: string;
  readonly partition: number;
  readonly leader: number | null;
  readonly leaderEpoch: number;
  readonly movesTo: number | null;
  readonly chosen: number | null;
}
