/** Watches the free space of a broker's data folders, and keeps their ballast. */

import type { Component } from "../../../base/lifecycle.ts";
import type { LeaseWatch } from "../../../cluster/lease/lease_watch.ts";
import type { BrokerRecord } from "../../../cluster/membership/broker_record.ts";
import { brokerIdOf, workerOf } from "../../../cluster/membership/worker_ids.ts";
import type { DataFolders } from "../../../cluster/topics/data_folders.ts";
import type { FolderResources } from "../../../storage/log/resources.ts";
import type { FolderSpace } from "../../../volume/isolation/folder_space.ts";
import type { Partitions } from "../partitions.ts";

export interface FreeSpaceMonitorOptions {
  readonly nodeId: number;
  /** How many workers the broker has now. */
  readonly workers: number;
  readonly brokers: LeaseWatch<BrokerRecord>;
  readonly spaces: readonly FolderSpace[];
  readonly folders: DataFolders;
  readonly partitions: Partitions;
  readonly resources: FolderResources;
}

export function freeSpaceMonitor(
  { nodeId, workers, brokers, spaces, folders, partitions, resources }: FreeSpaceMonitorOptions,
): Component {
  const start = (space: FolderSpace) =>
    space.start({
      nodeId,
      isRetired: (other) => brokerIdOf(other) === nodeId && workerOf(other) >= workers,
      downNodeIds: () => brokers.observations().filter(({ alive }) => !alive).map(({ record }) => record.nodeId),
      isMounted: () => folders.isUsable(space.folder),
      unwrittenBytes: () => resources.unwrittenBytes(space.folder),
      loggedBytes: () => resources.loggedBytes(space.folder),
      flush: () =>
        Promise.all([...partitions.all()].filter((one) => one.space === space).map(({ openLog }) => openLog?.sync())),
    });
  return {
    start: async () => void await Promise.all(spaces.map(start)),
    stop: async () => void await Promise.all(spaces.map((space) => space.stop())),
  };
}
