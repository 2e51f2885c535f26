/** What is shown of a cluster, whoever it is known from: its folder, or a broker. Null stands for what that cannot know. */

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
  /** `alive` and `silent` by whether it was seen to renew its session while the command watched. */
  readonly state: "alive" | "silent" | "left";
  readonly draining: boolean | null;
  readonly brokerEpoch: number | null;
  readonly partitions: number;
  readonly coordinators: number | null;
  readonly host: string;
  readonly addresses: readonly string[];
  /** URL of its health checks. */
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
