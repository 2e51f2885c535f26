/**
 * A broker process that leads `t/0`, with the product's own takeover, healer, maintenance, backups, tiering and
 * health. The coordinators are stand-ins, and so is the controller, which gives a released partition back under the
 * next leader epoch.
 */

import { BackupLeader } from "../../../../../lib/backup/backup_leader.ts";
import { SharedProgress } from "../../../../../lib/backup/repository/progress.ts";
import { StoreWork } from "../../../../../lib/backup/store_work.ts";
import { onTicks } from "../../../../../lib/base/clock.ts";
import { LimitHits } from "../../../../../lib/base/observability/limit_hits.ts";
import type { Logger } from "../../../../../lib/base/observability/logger.ts";
import { Healer } from "../../../../../lib/broker/backup/healer.ts";
import { SegmentMover } from "../../../../../lib/broker/backup/segment_mover.ts";
import type { CoordinatorCalls } from "../../../../../lib/broker/backup/snapshots/coordinator_calls.ts";
import { TopicCopies } from "../../../../../lib/broker/backup/snapshots/topic_copies.ts";
import { TopicHistory } from "../../../../../lib/broker/backup/snapshots/topic_history.ts";
import { TopicRecovery } from "../../../../../lib/broker/backup/snapshots/topic_recovery.ts";
import { TopicReplacements } from "../../../../../lib/broker/backup/snapshots/topic_replacement.ts";
import { createTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { BrokerHealth, type MonitoredNode } from "../../../../../lib/broker/health/broker_health.ts";
import { logConfigLookup } from "../../../../../lib/broker/partitions/create_storage.ts";
import { LogMaintenance } from "../../../../../lib/broker/partitions/maintenance/log_maintenance.ts";
import { verifyLog } from "../../../../../lib/broker/partitions/maintenance/log_verification.ts";
import { RecordEraser } from "../../../../../lib/broker/partitions/maintenance/record_eraser.ts";
import type { Partition } from "../../../../../lib/broker/partitions/partition.ts";
import type { Arrival } from "../../../../../lib/broker/partitions/partition_moves.ts";
import { WalSweeper, type WalSweeperOptions } from "../../../../../lib/broker/partitions/wal/wal_sweeper.ts";
import { coordinatorKinds } from "../../../../../lib/cluster/membership/shard_layout.ts";
import { FULL_SIZES } from "../../../../../lib/config/memory_plan.ts";
import { inlineCleaner } from "../../../../../lib/storage/compaction/cleaning_task.ts";
import type { ErasurePlan } from "../../../../../lib/storage/erasure/log_eraser.ts";
import { ignoreDiskError } from "../../../../../lib/volume/disk/disk.ts";
import { TestBroker, type TestBrokerOptions } from "../../../../support/brokers/test_broker.ts";
import type { ProcessGate } from "../../../../support/simulation/process_gate.ts";
import type { SeededRandom } from "../../../../support/simulation/seeded_random.ts";

const TICK_MS = 500;
const UNTHROTTLED = { moved() {}, isDue: () => false, pause: () => Promise.resolve() };
const NO_COORDINATORS = {
  abortTransactionsIn: () => Promise.resolve(),
  restoreOffsets: () => Promise.resolve(),
  activeGroupsOf: () => Promise.resolve([]),
} as unknown as CoordinatorCalls;
/** What idle coordinators would add to a snapshot, which fails unless each shard takes part. */
const SHARD_CUTS = coordinatorKinds.flatMap(({ name, partitionCount }) =>
  Array.from({ length: partitionCount }, (_, shard) => ({ key: `${name}/${shard}`, version: "idle" }))
);
const TIERED = [{ name: "remote.storage.enable", value: "true" }, { name: "local.retention.bytes", value: "1" }];

export interface RepairBrokerOptions {
  readonly gate: ProcessGate;
  readonly random: SeededRandom;
  readonly logger: Logger;
  readonly nodeId: number;
  readonly settings: TestBrokerOptions["settings"];
  readonly isTiered: boolean;
  /** Set if the partition moves here from a broker that was running. */
  readonly arrival: Arrival | undefined;
  nextEpoch(): number;
}

export class RepairBroker {
  readonly #healer: Healer;
  readonly #maintenance: LogMaintenance;
  readonly #eraser: RecordEraser;
  readonly #sweeper: WalSweeper;
  readonly #backups: BackupLeader;
  readonly #mover: SegmentMover;
  readonly #recovery: TopicRecovery;
  readonly #replacements: TopicReplacements;
  readonly #health: BrokerHealth;

  private constructor(private readonly node: TestBroker, private readonly options: RepairBrokerOptions) {
    const { storage, broker } = node;
    const { platform, config, partitions, topics, topicStore, folders, dataFolder, guardedDisk } = storage;
    const access = { environment: {}, timeoutMs: 1e9, sizes: FULL_SIZES.stores };
    const stores = new StoreWork(platform, access);
    this.#healer = new Healer({ ...platform, config, dataFolder, stores, partitions, suspects: storage.suspects });
    this.#maintenance = new LogMaintenance({
      ...platform,
      config,
      partitions,
      session: broker.session,
      cleaning: inlineCleaner(UNTHROTTLED),
      logConfigOf: logConfigLookup(topics, config),
      reloadSettings: () => Promise.resolve(),
    });
    this.#eraser = new RecordEraser({
      ...platform,
      erasures: storage.erasures,
      topics,
      partitions,
      maintenance: this.#maintenance,
    });
    storage.erasing.onPending = (partition) => this.#eraser.resume(partition);
    const sweeping = { ...platform, ...storage, store: topicStore, dataFolders: [dataFolder] };
    const membership = { ...storage.membership, record: { ...storage.membership.record, nodeId: options.nodeId } };
    const brokers = { observations: () => [] };
    this.#sweeper = new WalSweeper({ ...sweeping, membership, brokers } as unknown as WalSweeperOptions);
    this.#backups = new BackupLeader({
      ...platform,
      config,
      stores,
      clusterId: storage.clusterId,
      dataFolders: [dataFolder],
      folders,
      topicStore,
      format: { isCurrent: true },
      nodeId: 0,
      brokers: () => [],
      isBackupLeader: () => true,
      snapshots: {
        store: broker.snapshots.store,
        take: (params) => broker.snapshots.take(params),
        heal: (suspects) => {
          for (const { offset } of suspects) if (offset >= 0) this.partition.openLog?.suspect(offset);
          return this.#healer.heal(this.partition);
        },
      },
    });
    this.#mover = new SegmentMover({
      ...platform,
      config,
      dataFolder,
      session: broker.session,
      topics,
      partitions,
      stores,
    });
    const { cluster, snapshots } = broker;
    const step = snapshots.participant.step.bind(snapshots.participant);
    snapshots.participant.step = async (request) => {
      const reply = await step(request);
      return request.step === "release" ? { ...reply, cuts: [...reply.cuts, ...SHARD_CUTS] } : reply;
    };
    const parts = { ...platform, config, dataFolder, folders, cluster, topics, snapshotStore: snapshots.store };
    const own = { nodeId: broker.nodeId, session: { brokerEpoch: 0 }, coordinatorCalls: NO_COORDINATORS };
    this.#replacements = new TopicReplacements({ ...parts, ...own, topicStore, snapshots });
    this.#recovery = new TopicRecovery({
      ...parts,
      topicStore,
      resources: storage.resources,
      snapshots,
      history: new TopicHistory(parts),
      copies: new TopicCopies({ ...parts, topicStore, resources: storage.resources, erasures: storage.erasures }),
      erasures: storage.erasures,
      coordinatorCalls: NO_COORDINATORS,
      replacements: this.#replacements,
    });
    this.#health = new BrokerHealth(
      platform.clock,
      guardedDisk,
      Infinity,
      new LimitHits(platform.clock, platform.logger),
    );
    this.#health.joined({
      membership: { ...membership, superseded: new Promise(() => {}), sinceRenewalMs: () => 0, lastLoss: null },
      controller: { reportedProblems: [] },
      assignment: {},
      topics,
      storage,
      folders,
      lostFiles: storage.lostFiles,
      risks: [],
      volumeWatches: [],
    } as unknown as MonitoredNode);
    this.#health.serving();
  }

  /** Resolves when the broker has done what a start does by itself. */
  static async start(options: RepairBrokerOptions): Promise<RepairBroker> {
    const { gate: { disk, clock }, random, logger, nodeId, settings, arrival, nextEpoch } = options;
    const epoch = nextEpoch();
    const node = await TestBroker.open({ disk, clock, random, logger, nodeId, settings, epoch, shardKinds: [] });
    if (node.broker.topics.get("t") === undefined) {
      const configs = options.isTiered ? TIERED : [];
      await createTopic(node.broker, { name: "t", numPartitions: 1, replicationFactor: 1, assignments: [], configs });
    }
    const broker = new RepairBroker(node, options);
    node.storage.membership.report.release = () => Promise.resolve(void node.storage.lead("t", 0, nextEpoch()));
    onTicks(clock, TICK_MS, () => broker.#healer.run());
    broker.#sweeper.start();
    if (arrival === undefined) await node.storage.partitions.openDoubtful([broker.partition]);
    else await node.storage.lead("t", 0, epoch, { arrival }).opened();
    return broker;
  }

  get partition(): Partition {
    return this.node.storage.partitions.get("t", 0)!;
  }

  /** What `kaas health` would list. */
  get problems(): string[] {
    return this.#health.summary(true).problems.map(({ text }) => text);
  }

  /** Has every commit sync the segment, as those of large batches do. */
  avoidWal(): void {
    this.node.storage.wals.in("data")!.admits = () => false;
  }

  retain(): Promise<void> {
    return this.#maintenance.enforceRetention();
  }

  compact(): Promise<void> {
    return this.#maintenance.compact();
  }

  erase(offsets: readonly number[], onAccepted: (plan: ErasurePlan) => void): Promise<boolean> {
    const order = { offsets, includesDeleted: false, validateOnly: false };
    return this.#attempt("erasure", this.#eraser.erase(this.partition, order, onAccepted));
  }

  /** Resolves to whether the verification has reached its end. */
  async verify(): Promise<boolean> {
    const { gate: { disk }, random } = this.options;
    const verifying = verifyLog(this.partition, { disk, random, paced: () => Promise.resolve() });
    return await verifying.then(() => true).catch(ignoreDiskError) ?? false;
  }

  tier(): Promise<void> {
    return this.#mover.run();
  }

  /** This and the next three resolve to whether they succeeded. They may fail as long as the log is damaged. */
  backUp(): Promise<boolean> {
    return this.#attempt("backup", this.#backups.backUp(new SharedProgress()));
  }

  async deleteTopic(): Promise<boolean> {
    const { topics } = this.node.broker;
    return await this.#attempt("deletion", topics.delete(topics.get("t")!)) && topics.get("t") === undefined;
  }

  undelete(): Promise<boolean> {
    const order = { topic: "t", newName: "t", replaces: false, movesGroup: () => true };
    const undeleting = this.#recovery.deleted()
      .then((all) => this.#recovery.undelete({ ...order, topicId: all.at(-1)?.topicId }));
    return this.#attempt("undelete", undeleting);
  }

  /** Replaces the topic with a clone of itself, and purges the original. */
  clone(): Promise<boolean> {
    const order = {
      topic: "t",
      newName: "t",
      replaces: true,
      snapshot: null,
      timeMs: -1,
      groups: [],
      validateOnly: false,
    };
    const topicId = this.node.broker.topics.get("t")?.topicId;
    const purge = () => this.#recovery.purge({ topic: "t", topicId });
    return this.#attempt("clone", this.#recovery.clone(order).then(purge));
  }

  async #attempt(what: string, work: Promise<unknown>): Promise<boolean> {
    try {
      await work;
    } catch (error) {
      if (!(error instanceof Error) || error.name === "AssertionError" || error instanceof TypeError) throw error;
      this.options.logger.warn(`${what} failed`, { problem: error.message });
      return false;
    }
    this.options.logger.info(`${what} succeeded`);
    return true;
  }

  /** Resolves to what the next leader learns of a handover, or to undefined if the log did not close cleanly. */
  async stop(): Promise<Arrival["handover"]> {
    const { partition, partition: { openLog } } = this;
    await this.node.storage.partitions.relinquishAll();
    await this.#sweeper.closeWals();
    return openLog?.ending === "clean" ? { syncedOffset: partition.syncedOffset! } : undefined;
  }
}
