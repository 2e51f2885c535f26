/** A simulated broker with a tiered topic `t`, whose store is a folder of the same simulated volume. */

import assert from "node:assert/strict";
import { BackupLeader } from "../../../../lib/backup/backup_leader.ts";
import { backupStateFile } from "../../../../lib/backup/backup_state.ts";
import { SharedProgress } from "../../../../lib/backup/repository/progress.ts";
import type { BackupSummary } from "../../../../lib/backup/repository/repository.ts";
import type { RestoreReport } from "../../../../lib/backup/restore.ts";
import { backedUpLogs, latestCopies } from "../../../../lib/backup/segment_copies.ts";
import {
  cancelPromotion,
  drill,
  promote,
  type PromotionOptions,
  restore,
} from "../../../../lib/backup/standby/promotion.ts";
import { Standby } from "../../../../lib/backup/standby/standby.ts";
import { prepareStandby } from "../../../../lib/backup/standby/standby_folder.ts";
import type { StandbyVolume } from "../../../../lib/backup/standby/standby_state.ts";
import { type Stores, StoreWork } from "../../../../lib/backup/store_work.ts";
import type { Clock, Random } from "../../../../lib/base/clock.ts";
import type { BackupsOptions } from "../../../../lib/broker/backup/backups.ts";
import { Archiver } from "../../../../lib/broker/backup/increments/archiver.ts";
import { IncrementParticipant } from "../../../../lib/broker/backup/increments/increment_participant.ts";
import { MetadataChanges } from "../../../../lib/broker/backup/increments/metadata_changes.ts";
import type { Broker } from "../../../../lib/broker/handlers/shared/served_broker.ts";
import { createDefaultTopic } from "../../../../lib/broker/handlers/shared/topic_creation.ts";
import { backedUpOffsetsReader } from "../../../../lib/cluster/topics/backed_up_offsets.ts";
import { FULL_SIZES } from "../../../../lib/config/memory_plan.ts";
import { defaultLogConfig, type LogConfig } from "../../../../lib/storage/log/log_config.ts";
import { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import type { DamageOptions } from "../../../../lib/storage/segment/log_damage.ts";
import type { Disk } from "../../../../lib/volume/disk/disk.ts";
import { appendRecords } from "../../../support/brokers/admin_broker.ts";
import type { BrokerStorage } from "../../../support/brokers/broker_storage.ts";
import { openSimulatedBroker } from "../../../support/brokers/simulated_broker.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { takeOverFolder } from "../../../support/take_over.ts";
import { noSession } from "../../../support/volumes/no_session.ts";
import { numbers, offsetsOf } from "../../storage/support.ts";

export const STORE = "file:///store";
const FOLDER = "data/t/0";
const settings = { "backup.url": STORE, "backup.retention.ms": 0 };

export class BackupWorld {
  readonly backupLeader: BackupLeader;
  readonly archiver: Archiver;

  private constructor(
    readonly broker: Broker,
    readonly storage: BrokerStorage,
    readonly stores: Stores,
    /** All that the components of incremental backups take. */
    readonly options: BackupsOptions,
  ) {
    this.archiver = new Archiver({
      isCopy: () => false,
      ...options,
      participant: new IncrementParticipant(options),
      metadata: new MetadataChanges(options),
      isBackupLeader: () => true,
      state: () => this.backupLeader.state!,
    });
    this.backupLeader = this.backupLeaderOn(broker.disk, stores);
  }

  /** @param epoch higher than that of every earlier broker */
  static async open(disk: SimulatedDisk, clock: SimulatedClock, epoch: number): Promise<BackupWorld> {
    const random = new SeededRandom(epoch);
    const stores = storesOn({ disk, clock, random });
    await disk.makeFolder("store");
    const { broker, storage, coordinators } = await openSimulatedBroker({ disk, clock, random, epoch, settings });
    const { topicStore, folders, changes } = storage;
    await createDefaultTopic(broker, "t");
    const clusterFiles = { ...broker, dataFolder: "data" };
    const options = { ...clusterFiles, clusterFiles, folders, topicStore, coordinators, stores, changes };
    return new BackupWorld(broker, storage, stores, options);
  }

  /** Returns a backup leader that reaches the volume and the object store through `disk`. */
  backupLeaderOn(disk: Disk, stores?: Stores, isBackupLeader = () => true): BackupLeader {
    const { clock, random, logger, config, clusterId, dataFolders, snapshots } = this.broker;
    stores ??= storesOn({ disk, clock, random });
    return new BackupLeader({
      disk,
      clock,
      random,
      logger,
      config,
      clusterId,
      dataFolders,
      format: { isCurrent: true },
      nodeId: 0,
      brokers: () => [],
      folders: this.storage.folders,
      snapshots: {
        store: snapshots.store,
        take: (params) => snapshots.take({ ...params, increments: this.archiver }),
        heal: (suspects) => snapshots.heal(suspects),
      },
      chain: this.archiver,
      stores,
      isBackupLeader,
      topicStore: this.storage.topicStore,
    });
  }

  async log(): Promise<PartitionLog> {
    const log = await this.broker.partitions.get("t", 0)!.log();
    assert.ok(typeof log === "object", "the partition cannot be opened");
    return log;
  }

  /** Appends two records, and resolves to the log end once they are acknowledged. */
  async append({ rolls = false } = {}): Promise<number> {
    await appendRecords(this.broker, "t", 2);
    if (rolls) await (await this.log()).roll();
    return (await this.log()).highWatermark;
  }

  backUp(): Promise<BackupSummary> {
    return this.backupLeader.backUp(new SharedProgress());
  }

  /** A broker's first cut only opens the registry. */
  async archive(): Promise<void> {
    await this.archiver.archive().catch(() => this.archiver.archive());
  }

  /** Resolves to the number of deleted objects. */
  async collectGarbageTwice(): Promise<number> {
    return await this.backupLeader.collectGarbage(new SharedProgress()) +
      await this.backupLeader.collectGarbage(new SharedProgress());
  }

  /** Runs a pass in which every sealed segment is due. */
  async tier(tiering: LogConfig["tiering"], log?: PartitionLog): Promise<void> {
    const { disk, config } = this.broker;
    const copiesOf = await latestCopies({ disk, config, stores: this.stores, dataFolder: "data" });
    log ??= await this.log();
    log.applyConfig({ ...defaultLogConfig, tiering, localRetentionBytes: 1 });
    const copies = copiesOf?.(this.broker.topics.get("t")!.topicId, 0) ?? null;
    await log.tier({
      copies,
      hasFreeSpace: () => Promise.resolve(true),
      confirmSettings: () => Promise.resolve(),
    });
  }

  /** Backs up three segments, and loses the first, the end of the second and the third. Resolves to the log end. */
  async damageAfterBackup(): Promise<number> {
    const { disk } = this.broker;
    for (let count = 0; count < 3; count++) await this.append({ rolls: true });
    await this.backUp();
    const end = await this.append();
    await (await this.log()).relinquish();
    const paths = (await disk.list(FOLDER)).map(({ name }) => `${FOLDER}/${name}`).filter((path) =>
      path.endsWith(".log")
    );
    for (const at of [0, 2]) await disk.remove(paths[at]);
    const file = await disk.open(paths[1], "write");
    await file.truncate(30).then(() => file.sync()).finally(() => file.close());
    await disk.syncFolder(FOLDER);
    return end;
  }

  /** Takes the partition over as a broker with backups does. Returns a function that heals the log. */
  async takeOverToHeal(leaderEpoch: number, disk = this.broker.disk): Promise<() => Promise<unknown>> {
    const { clock, config, topics } = this.broker;
    const { topicId } = topics.get("t")!;
    const offsets = () => backedUpOffsetsReader(disk, clock, "data")(topicId, 0);
    const log = await this.takeOver(FOLDER, leaderEpoch, disk, { backup: { offsets }, onSuspect() {} });
    const backups = () =>
      backedUpLogs({ disk, config, stores: this.stores, dataFolder: "data" }, { topic: "t", topicId, index: 0 });
    return async () => {
      for (const offset of log.segmentBaseOffsets()) log.suspect(offset);
      await log.heal({
        backups,
        storedExtent: () => Promise.resolve(undefined),
        hasFreeSpace: () => Promise.resolve(true),
      });
    };
  }

  restore(dataFolder: string): Promise<RestoreReport> {
    return drill(this.#promotion(dataFolder), dataFolder, STORE);
  }

  /** Brings the standby in `dataFolder` up to date. */
  async follow(dataFolder: string): Promise<void> {
    const volume = this.#volume(dataFolder);
    const url = await prepareStandby({
      ...volume,
      url: STORE,
      acceptsLosses: true,
      requireConsent: assert.fail,
      requireStopped: () => Promise.resolve(),
    });
    const standby = await Standby.open(volume, url);
    await standby.follow();
    assert.equal(standby.problem, null);
  }

  promote(dataFolder: string): Promise<RestoreReport> {
    return promote(this.#promotion(dataFolder));
  }

  cancel(dataFolder: string): Promise<RestoreReport | undefined> {
    return cancelPromotion(this.#volume(dataFolder));
  }

  /** Like {@link restore}, but takes the repository over. */
  takeOverRepository(dataFolder: string): Promise<RestoreReport> {
    return restore(this.#promotion(dataFolder), STORE);
  }

  #promotion(dataFolder: string): PromotionOptions {
    return {
      ...this.#volume(dataFolder),
      progress: new SharedProgress(),
      waitMs: 0,
      confirmed: "all",
      requireConsent: assert.fail,
    };
  }

  #volume(dataFolder: string): StandbyVolume {
    const { disk, clock, random, logger } = this.broker;
    return {
      disk,
      clock,
      random,
      logger,
      dataFolder,
      access: { environment: {}, timeoutMs: 1e9, sizes: FULL_SIZES.stores },
    };
  }

  takeOver(
    folder: string,
    leaderEpoch: number,
    disk = this.broker.disk,
    damage?: DamageOptions,
  ): Promise<PartitionLog> {
    const options = {
      ...damage,
      leaderEpoch,
      config: defaultLogConfig,
      clock: this.broker.clock,
      resources: this.storage.resources.shared,
    };
    return takeOverFolder(disk, folder, { ...options, barrier: noSession });
  }

  /** Asserts that a log serves every offset from its start, at most `start`, to at least `end`, without the cache. */
  async assertServes(log: PartitionLog, start: number, end: number): Promise<void> {
    this.storage.resources.shared.remote.clear();
    const { logStartOffset, highWatermark } = log;
    assert.ok(logStartOffset <= start && highWatermark >= end, `the log has ${logStartOffset} to ${highWatermark}`);
    assert.deepEqual(await offsetsOf(log, logStartOffset), numbers(logStartOffset, highWatermark - logStartOffset));
  }

  /** The same for the latest backup in the object store, restored into a new folder. */
  async assertRestores(start: number, end: number): Promise<void> {
    const folder = `store/${this.broker.random.uuid()}`;
    await this.restore(folder);
    await this.assertServes(await this.takeOver(`${folder}/t/0`, 2 ** 31 - 1), start, end);
    const { pins: [pin] } = (await backupStateFile(this.broker.disk, folder).readOrThrow())!;
    await this.stores.delete(pin.url, [pin.key]);
  }
}

function storesOn(machine: { disk: Disk; clock: Clock; random: Random }): Stores {
  return new StoreWork(machine, { environment: {}, timeoutMs: 1e9, sizes: FULL_SIZES.stores });
}
