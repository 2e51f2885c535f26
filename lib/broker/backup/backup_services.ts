/** Connects snapshots, backups, healing and the recovery of topics to each other. */

import { backupStateFile } from "../../backup/backup_state.ts";
import { learnErasures } from "../../backup/learn_erasures.ts";
import type { SavedSettings } from "../../backup/settings/saved_settings.ts";
import { SnapshotStore } from "../../backup/snapshots/snapshot_store.ts";
import type { Stores } from "../../backup/store_work.ts";
import { finishesWithin } from "../../base/clock.ts";
import { inOrder } from "../../base/lifecycle.ts";
import type { MetricExport } from "../../base/observability/metric_export.ts";
import type { Session } from "../../cluster/membership/session.ts";
import type { DataFolders } from "../../cluster/topics/data_folders.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { FolderTopicStore } from "../../cluster/topics/topic_store.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { InterBrokerConnections } from "../../network/client/broker_connections.ts";
import type { RemoteReader } from "../../storage/remote/remote_reader.ts";
import type { FolderSpace } from "../../volume/isolation/folder_space.ts";
import type { Platform } from "../../volume/platform.ts";
import type { VolumeFormat } from "../../volume/state/format_version.ts";
import type { PartitionStorage } from "../partitions/create_storage.ts";
import type { Cluster } from "../partitions/leadership/cluster_view.ts";
import type { RecordEraser } from "../partitions/maintenance/record_eraser.ts";
import { type BackupScheduler, backupScheduler } from "./backup_scheduler.ts";
import type { Backups } from "./backups.ts";
import { Demotion } from "./demotion.ts";
import { Healer } from "./healer.ts";
import type { JournalOwners } from "./snapshots/cluster_cut.ts";
import { CoordinatorCalls } from "./snapshots/coordinator_calls.ts";
import { SnapshotMaintenance } from "./snapshots/snapshot_maintenance.ts";
import { SnapshotParticipant } from "./snapshots/snapshot_participant.ts";
import { Snapshots } from "./snapshots/snapshots.ts";
import { TopicCopies } from "./snapshots/topic_copies.ts";
import { TopicHistory } from "./snapshots/topic_history.ts";
import { TopicRecovery } from "./snapshots/topic_recovery.ts";
import { TopicReplacements } from "./snapshots/topic_replacement.ts";

/** How long a start waits for the erasures in the repository. Those that arrive later are applied then. */
const LEARN_ERASURES_MS = 5000;

export interface BackupServicesOptions {
  readonly config: BrokerConfig;
  readonly savedSettings?: SavedSettings;
  readonly nodeId: number;
  readonly clusterId: string;
  readonly dataFolder: string;
  readonly folders: DataFolders;
  readonly format: VolumeFormat;
  /** Snapshots and deleted topics give way when one of these folders runs short. */
  readonly spaces: readonly FolderSpace[];
  readonly session: Session & { readonly brokerEpoch: number };
  readonly cluster: Cluster;
  readonly topics: Topics;
  readonly topicStore: FolderTopicStore;
  readonly storage: PartitionStorage;
  readonly eraser: RecordEraser;
  readonly coordinators: JournalOwners;
  readonly stores: Stores;
  readonly remote: RemoteReader;
  /** `stop` closes the `snapshots` and `increments` connections. */
  readonly connections: Record<"requests" | "snapshots" | "increments", InterBrokerConnections>;
  readonly metricExport: MetricExport;
}

export interface BackupServices extends BackupScheduler {
  readonly snapshots: Snapshots;
  readonly recovery: TopicRecovery;
  readonly copies: TopicCopies;
  /** Call before any partition opens. Never rejects. */
  learnErasures(): Promise<void>;
  /** Returns the command that removes the manual snapshots in a data folder, if that is short of space. */
  snapshotRemedy(folder: string): string | undefined;
  /** See `TopicReplacements`. */
  unreplacedTopics(): string[];
  /** Resolves with the reason when another site has taken over. */
  readonly demoted: Promise<string>;
}

/** Creates the services, and adds their metrics to `metricExport`. */
export function createBackupServices(platform: Platform, options: BackupServicesOptions): BackupServices {
  const { disk, clock, logger } = platform;
  const { config, savedSettings, nodeId, clusterId, dataFolder, folders, spaces, session, cluster } = options;
  const { topics, topicStore, storage, coordinators, stores, remote, connections, metricExport } = options;
  const { format, eraser } = options;
  const { partitions, resources, suspects, changes, erasures } = storage;
  const { barrier } = changes;
  const { groups, transactions } = coordinators;
  const clusterFiles = { disk, dataFolder, nodeId, config, savedSettings };
  const healer = new Healer({ disk, clock, logger, config, dataFolder, stores, partitions, suspects });

  // Snapshots.
  const snapshotStore = new SnapshotStore({ disk, clock, dataFolder, folders });
  const participant = new SnapshotParticipant({
    ...platform,
    nodeId,
    dataFolder,
    folders,
    session,
    topics,
    partitions,
    coordinators,
    barrier,
    snapshotStore,
    healer,
    eraser,
  });
  const snapshots = new Snapshots({
    ...platform,
    config,
    nodeId,
    dataFolder,
    session,
    cluster,
    topics,
    clusterFiles,
    snapshotStore,
    participant,
    connections: connections.snapshots,
  });
  const maintenance = new SnapshotMaintenance({
    ...platform,
    config,
    nodeId,
    dataFolder,
    session,
    cluster,
    topics,
    topicStore,
    snapshotStore,
    snapshots,
  });
  for (const space of spaces) space.reclaimers.add((isShort) => maintenance.makeRoom(space.folder, isShort));

  // Topics that come back.
  const history = new TopicHistory({ ...platform, topics, resources, snapshotStore });
  const copies = new TopicCopies({
    ...platform,
    config,
    dataFolder,
    folders,
    topics,
    topicStore,
    resources,
    snapshotStore,
    erasures,
  });
  const coordinatorCalls = new CoordinatorCalls({
    clock,
    config,
    nodeId,
    session,
    cluster,
    topics,
    groups,
    transactions,
    connections: connections.requests,
  });
  const replacements = new TopicReplacements({ ...platform, ...options, snapshots, coordinatorCalls });
  const recovery = new TopicRecovery({
    ...platform,
    config,
    dataFolder,
    folders,
    cluster,
    topics,
    topicStore,
    resources,
    snapshotStore,
    snapshots,
    history,
    copies,
    erasures,
    coordinatorCalls,
    replacements,
    backups: () => scheduler.backups(),
  });

  // Backups, tiering, and the demotion of this site.
  async function create() {
    const [{ Backups }, { SegmentMover }] = await Promise.all([import("./backups.ts"), import("./segment_mover.ts")]);
    const backups = new Backups({
      ...platform,
      config,
      nodeId,
      clusterId,
      dataFolder,
      folders,
      format,
      session,
      cluster,
      topics,
      topicStore,
      clusterFiles,
      coordinators,
      changes,
      stores,
      snapshots,
      recovery,
      copies,
      resources,
      connections: connections.increments,
    });
    const mover = new SegmentMover({ ...platform, config, dataFolder, session, topics, partitions, stores });
    return { backups, mover };
  }
  const scheduler: BackupScheduler = backupScheduler({
    ...platform,
    config,
    dataFolder,
    partitions,
    remote,
    healer,
    metricExport,
    create,
  });
  const handOver: Backups["handOver"] = async (...args) => await scheduler.backups()?.handOver(...args);
  const demotion = new Demotion({ ...platform, config, dataFolder, stores, barrier, handOver });

  metricExport.add(() => maintenance.metrics());
  const closeConnections = () => [connections.snapshots, connections.increments].forEach((one) => one.close());
  const { start, stop } = inOrder(maintenance, { stop: closeConnections }, scheduler, demotion, replacements);
  return {
    snapshots,
    recovery,
    copies,
    async learnErasures() {
      if (config.get("backup.url") === null) return;
      const learning = backupStateFile(disk, dataFolder).read()
        .then(({ value }) => value && learnErasures({ config, stores, dataFolders: folders.paths }, value))
        .finally(() => eraser.catchUp());
      // After a failure, the next base backup tries again.
      await finishesWithin(clock, LEARN_ERASURES_MS, learning.catch(() => {}));
    },
    snapshotRemedy: (folder) =>
      spaces.some((space) => space.folder === folder && space.isShort) ? maintenance.remedyFor(folder) : undefined,
    unreplacedTopics: () => replacements.unreplacedTopics(),
    backups: scheduler.backups,
    demoted: demotion.ended,
    start,
    stop,
  };
}
