/** Restores one topic from a backup into the running cluster. */

import type { Assessment, RecoveryPoint } from "../../backup/assessment.ts";
import type { BackupLeader } from "../../backup/backup_leader.ts";
import { findBackups } from "../../backup/catalog.ts";
import { renewPins } from "../../backup/pins.ts";
import { SharedProgress } from "../../backup/repository/progress.ts";
import { REQUESTS_AT_ONCE } from "../../backup/repository/repository.ts";
import { incrementCountOf, RestoreSource } from "../../backup/restore_source.ts";
import type { RetentionReport } from "../../backup/restored_settings.ts";
import { snapshotIdOf } from "../../backup/snapshots/snapshot_store.ts";
import { cutBack, readCoordinators } from "../../backup/snapshots/stored_coordinators.ts";
import type { Stores } from "../../backup/store_work.ts";
import { requirePoint, RESTORE_SAMPLE_BYTES, SAMPLE_BYTES } from "../../backup/verdict.ts";
import { mapLimited } from "../../base/async/map_limited.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import type { DataFolders } from "../../cluster/topics/data_folders.ts";
import type { TopicDefinition } from "../../cluster/topics/deleted_topics.ts";
import { definitionOf } from "../../cluster/topics/topic_registry.ts";
import type { FolderTopicStore } from "../../cluster/topics/topic_store.ts";
import { storeUrl } from "../../config/backup_settings.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { isCompacted } from "../../config/topic_config.ts";
import type { Order, Output } from "../../operations/table.ts";
import type { FolderResources } from "../../storage/log/resources.ts";
import { withUnservedLog } from "../../storage/unserved_log.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import type { Platform } from "../../volume/platform.ts";
import { ForeignSchemas } from "./foreign_schemas.ts";
import type { Snapshots } from "./snapshots/snapshots.ts";
import { keptBy, type TopicCopies } from "./snapshots/topic_copies.ts";
import type { Supervision, TopicRecovery } from "./snapshots/topic_recovery.ts";

export type RestoreOrder = Order<"RestoreTopic">;
export type TopicRestoreReport = Output<"RestoreTopic">;

export interface TopicRestoreOptions extends Platform {
  readonly config: BrokerConfig;
  readonly clusterId: string;
  readonly dataFolder: string;
  readonly folders: DataFolders;
  readonly resources: FolderResources;
  readonly topicStore: FolderTopicStore;
  readonly stores: Stores;
  readonly snapshots: Snapshots;
  readonly recovery: TopicRecovery;
  readonly copies: TopicCopies;
  /** Must have loaded its state. */
  readonly backupLeader: Pick<BackupLeader, "state" | "update" | "requireMounted">;
}

/** The caller must keep garbage collection from running during a restore. */
export class TopicRestore {
  constructor(private readonly options: TopicRestoreOptions) {}

  /**
   * Makes a topic from a backup. Under its own name, the topic gets all its groups' offsets too. Open transactions abort.
   * @param own the URL of the cluster's own repository
   */
  async restore(own: string | null, params: RestoreOrder, supervision: Supervision): Promise<TopicRestoreReport> {
    const { disk, clock, random, clusterId, folders, topicStore, stores, recovery, snapshots } = this.options;
    const found = await this.#assessTopic(own, params);
    const point = requirePoint(found, params.acceptsLosses);
    const { backup: { url, ...backup }, topics: [topic], takenMs, lacks, unreadBytes } = point;
    const { newName: name, configs } = params;
    const planned = recovery.retentionOf({ topic, configs });
    const replaced = await recovery.inspect(params);
    const earlierTopicMs = await stores.earlierTopicMs(point, params.searchesAll);
    const report = (retention: RetentionReport, more: Partial<TopicRestoreReport> = {}): TopicRestoreReport => ({
      url,
      id: backup.id,
      increments: incrementCountOf(point),
      takenMs,
      lacks,
      unreadBytes,
      clusterId,
      topics: [{ topic: name, partitions: topic.partitionCount, retention }],
      pinProblem: null,
      kept: [],
      earlierTopicMs,
      schemas: { versions: [], highestIds: [] },
      groups: [],
      replaced,
      activeGroups: replaced?.activeGroups ?? [],
      ...more,
    });
    if (params.validateOnly && !replaced && url === own) return report(planned);

    // After a crash, this folder is removed like an unfinished snapshot.
    const scratch = snapshotIdOf(clock.wallMs(), random.uuid());
    await using _ = { [Symbol.asyncDispose]: () => snapshots.store.remove(scratch).catch(ignoreDiskError) };
    const root = snapshots.store.folderOf(scratch);
    const source = await RestoreSource.open({ disk, stores }, point);
    await source.writeClusterFiles(root);
    const foreign = url === own ? null : await ForeignSchemas.read(disk, root, this.options.dataFolder);
    const schemas = foreign?.lacking(topic.name, name) ?? { versions: [], highestIds: [] };
    const { committing, offsets: stored } = await readCoordinators(disk, root, topic);
    const present = replaced ? await this.options.copies.historiesOf(definitionOf(replaced.topic)) : [];
    const kept = await mapLimited(
      [...present.slice(0, topic.partitionCount).entries()],
      REQUESTS_AT_ONCE,
      async ([index, history]) => keptBy(await source.describePartition(topic, index, committing), history),
    );
    if (params.validateOnly) return report(planned, { kept, schemas });
    if (schemas.versions.length + schemas.highestIds.length > 0) {
      throw new CommandFailure(`the registry lacks schemas of the backup, which ${topic.name} may need; try again`);
    }
    if (foreign?.mayClash) await this.#checkRecords(foreign, source, topic, root, supervision);

    const pinProblem = url === own ? null : await this.#pin(point.backup);
    const groups = name === topic.name ? undefined : params.groups;
    const offsets = stored.filter(({ groupId }) => groups?.includes(groupId) ?? true)
      .map((one) => {
        const endOffset = source.endOfOlder(topic.name, one.partition);
        return endOffset < Infinity ? cutBack(one, endOffset) : one;
      });
    const copied = new Set(offsets.map(({ groupId }) => groupId));
    if (replaced && !replaced.extents.includes(null)) {
      await snapshots.take({ kind: "restore", topics: [name], ...supervision });
    }
    const { retention } = await recovery.install({
      name,
      topic,
      source: { topic, isClone: name !== topic.name, root },
      configs,
      replaced,
      ...supervision,
      offsets,
      folders: await folders.choose(topic.partitionCount),
      async write(index, folder, ending) {
        const sharing = await source.writePartition(topic, index, folder, { ...ending, committing, groups });
        for (const groupId of sharing) copied.add(groupId);
        return sharing;
      },
      async afterCommit() {
        // Backups keep a vanished topic so that it can be restored. That is done, so record the old topic as deleted.
        if (lacks.gaps.some(({ cause }) => cause === "vanished")) await topicStore.deletion.recordDeletion(topic);
      },
    });
    return report(retention, { pinProblem, kept, groups: params.groups.filter((one) => copied.has(one)) });
  }

  /** Reads the records from the object store, through scratch logs in `root`. */
  async #checkRecords(
    foreign: ForeignSchemas,
    source: RestoreSource,
    topic: TopicDefinition,
    root: string,
    { progress }: Supervision,
  ): Promise<void> {
    const { disk, clock, config } = this.options;
    const detachment = {
      committing: new Set<number>(),
      epochAfter: (epoch: number) => epoch + 1,
      nowMs: clock.wallMs(),
    };
    const compacts = isCompacted(topic.config, config);
    for (let index = 0; index < topic.partitionCount; index++) {
      progress?.(`checking the schema IDs in partition ${index + 1} of ${topic.partitionCount}`);
      const folder = `${root}/${topic.topicId}/${index}`;
      await disk.makeFolder(folder);
      await source.writePartition(topic, index, folder, detachment);
      await withUnservedLog(this.options, folder, (log) => foreign.requireNoClashIn(topic.name, log), { compacts });
    }
  }

  /** Keeps another cluster's backup from expiring. Resolves to why that has failed, or to null. */
  async #pin({ url, ...backup }: RecoveryPoint["backup"]): Promise<string | null> {
    const { stores, clock, random, backupLeader } = this.options;
    const pin = { url, key: `pins/${random.uuid()}.json`, backup };
    const [problem = null] = await renewPins({ stores, clock }, [pin]);
    await backupLeader.update((state) => ({
      pins: [...state.pins, pin],
      stubs: { ...state.stubs, urls: [...state.stubs.urls, url] },
    }));
    return problem;
  }

  /** Finds the last point that has the topic, or the point of the wanted time. */
  async #assessTopic(
    own: string | null,
    { url: given, backup, topic, timeMs, acceptsLosses, validateOnly }: RestoreOrder,
  ): Promise<Assessment> {
    const choice = { topic, id: backup ?? undefined, timeMs: timeMs < 0 ? undefined : timeMs };
    const readBytes = acceptsLosses && !validateOnly ? Infinity : SAMPLE_BYTES;
    const query = {
      ...choice,
      readBytes,
      readDownloadBytes: RESTORE_SAMPLE_BYTES,
      readsIncrements: true,
    };
    let first: string | undefined;
    for (const url of await this.#findRepositories(own, given, choice.id)) {
      const found = await this.options.stores.assess(url, query, new SharedProgress());
      if (typeof found.best !== "string") return found;
      if (url === own) await this.options.backupLeader.requireMounted(this.options.backupLeader.state!);
      first ??= found.best;
    }
    throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, first);
  }

  /** The broker's credentials may reach other clusters' backups. A client gets to see neither their records nor their names. */
  async #findRepositories(own: string | null, url: string | null, id: string | undefined): Promise<string[]> {
    const { stores, config } = this.options;
    const family = [...own === null ? [] : [own], ...this.options.backupLeader.state!.ancestors.toReversed()];
    const given = url?.replace(/\/$/, "") ?? family.at(0) ?? "";
    const meant = family.filter((one) => [one, folderOf(one)].includes(given));
    if (meant.length > 0) return meant;
    const isAllowed = (allowed: string) => [given, folderOf(given)].includes(allowed.replace(/\/$/, ""));
    if (storeUrl.accepts(given) && config.get("backup.restore.urls").some(isAllowed)) {
      return [await findBackups(stores, given, id)];
    }
    throw new CommandFailure(
      "a running cluster restores only from its own repository, from those that it was restored from, and from " +
        "backup.restore.urls",
    );
  }
}
