/** The inputs that all parts of a broker share. */
import type { Clock, Random } from "../base/clock.ts";
import type { Logger } from "../base/observability/logger.ts";
import type { BrokerRecord, BrokerRegistration } from "../cluster/membership/broker_record.ts";
import type { LeaseWatch } from "../cluster/lease/lease_watch.ts";
import type { DataFolders } from "../cluster/topics/data_folders.ts";
import type { BrokerConfig } from "../config/broker_config.ts";
import type { BrokerConnections } from "../network/client/broker_connections.ts";
import type { Authorizer } from "../security/authorization/authorizer.ts";
import type { CleaningExecutor } from "../storage/compaction/cleaning_task.ts";
import type { Disk } from "../volume/disk/disk.ts";
import type { MachineIdentity, MachineLocks } from "../volume/disk/machine.ts";
import type { GuardedDisk } from "../volume/isolation/guarded_disk.ts";
import type { Instruments } from "./instruments.ts";
import type { BatchThread } from "./partitions/batch_thread.ts";
import type { Cluster } from "./partitions/cluster_view.ts";
import { RemoteReader } from "../storage/remote/remote_reader.ts";
import type { FairShares } from "./fair_shares.ts";
import type { SavedSettings } from "../backup/settings/saved_settings.ts";

/** The environment of a cluster node. Simulations supply their own. */
export interface ClusterNodeOptions extends FairShares {
  readonly disk: Disk;
  /** The same as `disk`, unless a simulation does without the guard. */
  readonly guard?: GuardedDisk;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly config: BrokerConfig;
  /** The static settings for backups; defaults to what follows from `config`. */
  readonly savedSettings?: SavedSettings | undefined;
  readonly authorizer: Authorizer;
  readonly dataFolder: string;
  readonly machine: MachineIdentity;
  readonly locks: MachineLocks;
  /** The advertised addresses. */
  readonly listeners: BrokerRegistration["listeners"];
  /** All data folders; defaults to `dataFolder`. */
  readonly folders?: DataFolders;
  /** URL of this broker's health checks; null if it has none. */
  readonly health?: string | null;
  /** Creates the connections to the other brokers. */
  connect(cluster: Cluster, brokers: LeaseWatch<BrokerRecord>): Pick<BrokerConnections, "call" | "close">;
  /** Rereads the dynamic broker settings. Not called before the node has started. @throws {DiskError} */
  reloadConfig?(): Promise<void>;
  readonly instruments?: Instruments | undefined;
  /** Without it, remote segments cannot be read. */
  readonly remote?: RemoteReader;
  readonly cleaning: CleaningExecutor;
  readonly batchThread: BatchThread;
}
