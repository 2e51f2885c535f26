/** What snapshots and the recovery of topics need of their broker, and how they fail. */

import type { SavedSettings } from "../../../backup/settings/saved_settings.ts";
import type { SnapshotStoreOptions } from "../../../backup/snapshots/snapshot_store.ts";
import { CutGate } from "../../../base/async/cut_gate.ts";
import { retry } from "../../../base/async/retry.ts";
import type { Random } from "../../../base/clock.ts";
import { ErrorCode, KafkaError, type Refusal, refuse } from "../../../base/errors.ts";
import type { Logger } from "../../../base/observability/logger.ts";
import type { Session } from "../../../cluster/membership/session.ts";
import { Topics } from "../../../cluster/topics/topic_registry.ts";
import { FolderTopicStore } from "../../../cluster/topics/topic_store.ts";
import { BrokerConfig } from "../../../config/broker_config.ts";
import { BrokerConnections } from "../../../network/client/broker_connections.ts";
import { FolderResources } from "../../../storage/log/resources.ts";
import { DamagedFileError } from "../../../volume/disk/json_file.ts";
import { refusalOfChange } from "../../../volume/state/change_lock.ts";
import type { Cluster } from "../../partitions/cluster_view.ts";
import { type Partition, Partitions } from "../../partitions/partitions.ts";
import { GroupCoordinators } from "../../shards/group_coordinators.ts";
import type { SchemaShards } from "../../shards/schema_shard.ts";
import { TransactionCoordinators } from "../../shards/transaction_coordinators.ts";

export interface SnapshotContext extends SnapshotStoreOptions {
  readonly nodeId: number;
  readonly random: Random;
  readonly logger: Logger;
  readonly config: BrokerConfig;
  readonly savedSettings?: SavedSettings | undefined;
  readonly session: Session;
  readonly cluster: Cluster;
  readonly topics: Topics;
  readonly store: FolderTopicStore;
  readonly partitions: Partitions;
  readonly cutGate?: CutGate;
  readonly resources?: FolderResources;
  readonly groups: GroupCoordinators;
  readonly transactions: TransactionCoordinators;
  readonly schemaShards: SchemaShards;
  readonly links: Pick<BrokerConnections, "call">;
}

/** Replaces a partition's damaged segments from the backup. */
export interface PartitionHealer {
  heal(partition: Partition, acceptsLosses: boolean): Promise<void>;
}

/** A `catch` handler that turns an expected failure into a response. Rethrows other errors. */
export function refusalOfFailure(error: unknown): Refusal {
  if (error instanceof KafkaError) return refuse(error.code, error.message);
  return error instanceof DamagedFileError
    ? refuse(ErrorCode.KAFKA_STORAGE_ERROR, error.message)
    : refusalOfChange(error);
}

/** Returns the error for work that can succeed once the cluster has settled. */
export function unavailable(why: string): KafkaError {
  return new KafkaError(ErrorCode.LEADER_NOT_AVAILABLE, why);
}

/** Retries `run` while something is {@link unavailable}, for long enough that a dead broker is replaced. */
export function retryDuringFailover<T>({ clock, config, session }: SnapshotContext, run: () => Promise<T>): Promise<T> {
  return retry(clock, run, {
    backoff: { minMs: 50, maxMs: 2000 },
    timeoutMs: 3 * config.get("broker.session.timeout.ms"),
    isRetriable: (error) =>
      error instanceof KafkaError && error.code === ErrorCode.LEADER_NOT_AVAILABLE && session.confirm(),
  });
}
