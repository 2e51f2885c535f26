/** Connects a broker's partitions to their memory and write-ahead logs, and to its session, its topics and its data folders. */

import type { Yielder } from "../../base/async/yielding.ts";
import type { Clock } from "../../base/clock.ts";
import { errorText } from "../../base/observability/logger.ts";
import type { BrokerReport } from "../../cluster/membership/broker_report.ts";
import { readGeneration } from "../../cluster/membership/generation_file.ts";
import type { Membership } from "../../cluster/membership/membership.ts";
import { backedUpOffsetsReader } from "../../cluster/topics/backed_up_offsets.ts";
import type { DataFolders } from "../../cluster/topics/data_folders.ts";
import { ErasureList, livingTopicOf } from "../../cluster/topics/erasure_list.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { FolderTopicStore } from "../../cluster/topics/topic_store.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { bufferSizes } from "../../config/memory_plan.ts";
import type { TopicSettingValues } from "../../config/topic_settings.ts";
import { CheckpointScheduler, SCAN_BUDGET_BYTES } from "../../storage/checkpoint_scheduler.ts";
import type { CommitBarrier } from "../../storage/commit_barrier.ts";
import { defaultLogConfig, isSameConfig, type LogConfig, logConfigOf } from "../../storage/log/log_config.ts";
import { FolderResources, type ResourceLimits } from "../../storage/log/resources.ts";
import type { RemoteReader } from "../../storage/remote/remote_reader.ts";
import { WAL_LIMITS } from "../../storage/wal/write_ahead_log.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import type { GuardedDisk } from "../../volume/isolation/guarded_disk.ts";
import type { Platform } from "../../volume/platform.ts";
import type { VolumeFormat } from "../../volume/state/format_version.ts";
import { AwaitedRetries } from "./awaited_retries.ts";
import type { BatchThread } from "./batch_thread.ts";
import type { Partition, PartitionsOptions } from "./partition.ts";
import { PartitionChanges } from "./partition_changes.ts";
import { PartitionMoves } from "./partition_moves.ts";
import { Partitions } from "./partitions.ts";
import { StallBackoff } from "./stall_backoff.ts";
import { type WalOwner, WriteAheadLogs } from "./write_ahead_logs.ts";

export interface CreateStorageOptions {
  readonly config: BrokerConfig;
  readonly dataFolder: string;
  readonly folders: DataFolders;
  readonly format: VolumeFormat;
  readonly guardedDisk: GuardedDisk;
  readonly membership: WalOwner & Pick<Membership, "isValid"> & { readonly report: Pick<BrokerReport, "release"> };
  readonly topicStore: FolderTopicStore;
  readonly topics: Topics;
  readonly barrier: CommitBarrier;
  readonly batchThread: BatchThread;
  readonly yielder: Yielder;
  readonly remote: RemoteReader;
}

/** The partitions that a broker leads, and what they share. */
export interface PartitionStorage {
  readonly partitions: Partitions;
  readonly resources: FolderResources;
  readonly checkpoints: CheckpointScheduler;
  readonly wals: WriteAheadLogs;
  readonly moves: PartitionMoves;
  readonly awaitedRetries: AwaitedRetries;
  /** The partitions that wait to be healed. */
  readonly suspects: Set<Partition>;
  readonly erasures: ErasureList;
  readonly erasing: PartitionsOptions["erasing"];
  readonly changes: PartitionChanges<Partition>;
}

/** Creates storage that has no partitions until the first assignment. @throws {DiskError} */
export async function createStorage(platform: Platform, options: CreateStorageOptions): Promise<PartitionStorage> {
  const { disk, clock, logger } = platform;
  const { config, dataFolder, folders, format, guardedDisk, membership, topicStore, topics } = options;
  const { barrier, batchThread, yielder, remote } = options;
  // Each data folder has its own tails and write-ahead log.
  const sizes = bufferSizes(config, folders.paths.length);
  const resources = storageResources(clock, batchThread, yielder, { ...sizes.logs, remote });
  // Under a quota, the ballast is all the room that a replay has, and it grows only after a while.
  const backlogBytes = config.get("log.dir.ballast.bytes") * 3 / 4 || WAL_LIMITS.backlogBytes;
  const limits = { ...WAL_LIMITS, backlogBytes, maxSetBytes: sizes.walSetBytes };
  const wals = new WriteAheadLogs(platform, {
    guardedDisk,
    membership,
    barrier,
    resources,
    limits,
  });
  const checkpoints = new CheckpointScheduler(clock, SCAN_BUDGET_BYTES / config.workers);
  const moves = new PartitionMoves(clock);
  const awaitedRetries = new AwaitedRetries(clock);
  const suspects = new Set<Partition>();
  const erasures = new ErasureList(disk, dataFolder, async () => [...topics.all(), ...await topicStore.deleted.list()]);
  await erasures.names();
  const erasing: PartitionsOptions["erasing"] = {
    exchange: (partition, log, own) => erasures.exchange(livingTopicOf(topics, partition), partition.index, log, own),
  };
  const changes = new PartitionChanges<Partition>(clock, barrier);
  const stalls = new StallBackoff(clock, membership.report);
  guardedDisk.descriptors.cache = resources.handles;
  const partitions = new Partitions({
    backup: config.get("backup.url") === null
      ? null
      : { changes, offsetsOf: backedUpOffsetsReader(disk, clock, dataFolder) },
    suspects,
    erasing,
    format,
    moves,
    awaitedRetries,
    disk,
    clock,
    logger,
    resources,
    checkpoints,
    wals,
    guardedDisk,
    logConfigOf: logConfigLookup(topics, config),
    firstLeaderEpoch: (await readGeneration(disk, dataFolder)).firstLeaderEpoch,
    isPresent: (name, topicId) => topicStore.isPresent({ name, topicId }),
    folders,
    barrier,
    onStalled: (partition) => stalls.stalled(partition, () => membership.isValid()),
  });
  return { partitions, resources, checkpoints, wals, moves, awaitedRetries, suspects, erasures, erasing, changes };
}

/** Returns a function that gives the current log settings of a topic, or the defaults if it is unknown. */
export function logConfigLookup(topics: Topics, config: BrokerConfig): (topic: string) => LogConfig {
  // Partitions with the same settings share one object.
  const shared = new WeakMap<TopicSettingValues, LogConfig>();
  return (name) => {
    const settings = topics.get(name)?.settings;
    if (settings === undefined) return defaultLogConfig;
    const current = logConfigOf(settings, config);
    const known = shared.get(settings);
    if (known !== undefined && isSameConfig(known, current)) return known;
    shared.set(settings, current);
    return current;
  };
}

/** Returns storage resources that read records without stalling the event loop. */
function storageResources(
  clock: Clock,
  batchThread: BatchThread,
  yielder: Yielder,
  limits: ResourceLimits,
): FolderResources {
  const exclusively = async <T>(work: () => T | Promise<T>): Promise<T> => {
    const turn = yielder.beforeNext();
    if (turn !== null) await turn;
    const startMs = clock.monotonicMs();
    const outcome = work();
    yielder.worked(clock.monotonicMs() - startMs);
    return await outcome;
  };
  return new FolderResources({
    ...limits,
    findByTime: (batch, query) => exclusively(() => batchThread.run("findByTime", [batch, query])),
    summarize: (batch) =>
      exclusively(() => batchThread.run("summarize", [batch])).catch((cause) => {
        // The thread is overloaded or has died. Retention retries at its next check.
        throw new DiskError("io", "decompress", "a stored batch", { cause });
      }),
  });
}

/** Syncs and closes all partitions. @throws {Error} naming those that could not be closed cleanly */
export async function closePartitions(partitions: Partitions): Promise<void> {
  const failures = await partitions.relinquishAll();
  if (failures.length === 0) return;
  const list = failures.map(({ partition: { topic, index }, error }) => `${topic}/${index}: ${errorText(error)}`);
  throw new Error(`partitions not closed cleanly: ${list.join("; ")}`);
}
