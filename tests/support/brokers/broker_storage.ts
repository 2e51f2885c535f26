/** The storage layer of a `TestBroker`: its session, topics and partitions. Partition tests use it alone. */

import { Yielder } from "../../../lib/base/async/yielding.ts";
import { type Clock, type Random, systemRandom } from "../../../lib/base/clock.ts";
import { memoryBudget } from "../../../lib/base/memory_budget.ts";
import { type Logger, silentLogger } from "../../../lib/base/observability/logger.ts";
import type { TopicPartition } from "../../../lib/base/topic_partition.ts";
import { connectObjectStores } from "../../../lib/broker/backup/object_stores.ts";
import { BatchThread } from "../../../lib/broker/partitions/batch_thread.ts";
import { createStorage } from "../../../lib/broker/partitions/create_storage.ts";
import type { AssignedPartition, Partition } from "../../../lib/broker/partitions/partition.ts";
import { DataFolders } from "../../../lib/cluster/topics/data_folders.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import type { BrokerSettingName } from "../../../lib/config/settings.ts";
import { CommitBarrier } from "../../../lib/storage/commit_barrier.ts";
import { folderOf } from "../../../lib/volume/disk/atomic_replace.ts";
import type { Disk } from "../../../lib/volume/disk/disk.ts";
import { GuardedDisk } from "../../../lib/volume/isolation/guarded_disk.ts";
import type { Platform } from "../../../lib/volume/platform.ts";
import { loadState } from "./cluster_state.ts";

export interface BrokerStorageOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random?: Random;
  readonly logger?: Logger;
  /** Default: `data`. */
  readonly dataFolders?: readonly string[];
  readonly settings?: { readonly [K in BrokerSettingName]?: string | number | boolean };
  readonly nodeId?: number;
  /** Must be higher than the epoch of every earlier broker on this volume. */
  readonly epoch: number;
  /** By default, the session never ends. */
  hasSession?(): boolean;
}

export type BrokerStorage = Awaited<ReturnType<typeof openStorage>>;

/** Opens a broker's storage, which leads no partition yet. @throws {DiskError} */
export async function openStorage(options: BrokerStorageOptions) {
  const { disk, clock, random = systemRandom, logger = silentLogger, dataFolders = ["data"] } = options;
  const { nodeId = 0, epoch, hasSession = () => true } = options;
  const platform: Platform = { disk, clock, random, logger };
  const config = BrokerConfig.of({ ...options.settings, "log.dirs": [...dataFolders] });
  const [dataFolder] = dataFolders;
  const clusterId = "test-cluster";
  await disk.makeFolder(`${dataFolder}/__cluster`);
  await disk.syncFolder(folderOf(dataFolder));
  await disk.syncFolder(dataFolder);
  const folders = await DataFolders.open({ disk, logger, paths: dataFolders, clusterId });
  const retentionMs = () => config.get("delete.topic.retention.ms");
  const state = await loadState({ ...platform, dataFolder, folders, nodeId, retentionMs }, config);

  // A real lease would expire whenever a test advances the clock.
  const membership = {
    nodeId,
    record: { epoch },
    isValid: hasSession,
    confirm: hasSession,
    verify: hasSession,
    listen() {},
    report: {
      /** The partitions and shards for which this broker has requested a new epoch. */
      released: [] as TopicPartition[],
      release(partitions: readonly TopicPartition[]): Promise<void> {
        this.released.push(...partitions);
        return Promise.resolve();
      },
    },
  };
  const dependencies = {
    config,
    dataFolder,
    folders,
    format: { isCurrent: true },
    // File operations bypass this disk, which would report them as hung whenever a test advances the clock.
    guardedDisk: new GuardedDisk({ disk, clock, logger, config }),
    membership,
    topicStore: state.store,
    topics: state.topics,
    barrier: new CommitBarrier(clock, () => membership.confirm(), () => membership.verify()),
    batchThread: new BatchThread({ module: null, clock }),
    yielder: new Yielder(),
    remote: connectObjectStores(platform, config, null).reader,
  };
  const storage = await createStorage(platform, dependencies);
  return {
    ...state,
    ...dependencies,
    ...storage,
    platform,
    clusterId,
    memory: memoryBudget(),
    lostFiles: new Set<string>(),
    /** Leads a partition of an existing topic. */
    lead(topic: string, index: number, leaderEpoch: number, more: Partial<AssignedPartition> = {}): Partition {
      const topicId = more.topicId ?? state.topics.get(topic)!.topicId;
      return storage.partitions.lead({
        ...more,
        topic,
        topicId,
        index,
        folder: `${dataFolder}/${topic}/${index}`,
        leaderEpoch,
      });
    },
    async stop(): Promise<void> {
      await storage.partitions.relinquishAll();
      await storage.wals.sessionLost();
      await state.lock.stop();
      await state.store.leftovers.settled();
    },
  };
}
