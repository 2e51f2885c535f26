/** The part of a broker that takes snapshots and backups, and brings topics back. */

import type { Broker } from "./handlers/shared/served_broker.ts";
import { inOrder, type Part } from "../base/lifecycle.ts";
import type { ClusterNodeOptions } from "./node_options.ts";
import type { ClusterNode } from "./join_cluster.ts";
import { MetricExport } from "../base/observability/metric_export.ts";
import { Snapshots } from "./backup/snapshots/snapshots.ts";
import { TopicRecovery } from "./backup/snapshots/topic_recovery.ts";
import { Housekeeping } from "./backup/snapshots/housekeeping.ts";
import { Jobs } from "./backup/snapshots/jobs.ts";
import { Healer } from "./backup/healer.ts";
import { backupPart, type ObjectStores } from "./backup_part.ts";

export interface SnapshotPart extends Part {
  readonly forHandlers: Pick<Broker, "snapshots" | "recovery" | "jobs" | "backups">;
}

/** Creates the part, and adds its metrics to `exported`. */
export function snapshotPart(
  options: ClusterNodeOptions,
  node: ClusterNode,
  { exported, clusterId, stores: { stores, reader } }: {
    exported: MetricExport;
    clusterId: string;
    stores: ObjectStores;
  },
): SnapshotPart {
  const { membership: session } = node;
  // Responses keep their order, so on shared connections a step would wait for a marker that the snapshot holds.
  const links = options.connect(node.cluster, node.brokers);
  const context = { ...options, ...node, session, nodeId: session.nodeId };
  const { disk, clock, logger, config, dataFolder } = options;
  const healer = new Healer({ disk, clock, logger, config, dataFolder, stores, suspects: node.suspects });
  const snapshots = new Snapshots({ ...context, links, healer });
  const recovery = new TopicRecovery(context, snapshots);
  const backup = backupPart({ ...context, clusterId, stores, snapshots, recovery }, reader, healer, exported);
  const housekeeping = new Housekeeping(context, snapshots);
  for (const space of options.guard?.spaces ?? []) {
    space.makeRoom = (isShort) => housekeeping.makeRoom(space.folder, isShort);
  }
  exported.add(() => housekeeping.metrics());
  return {
    ...inOrder(housekeeping, { stop: () => links.close() }, backup),
    forHandlers: { snapshots, recovery, backups: backup.backups, jobs: new Jobs(options.clock) },
  };
}
