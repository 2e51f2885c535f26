/** The broker interface used by request handlers. */
import type { Yielder } from "../../../base/async/yielding.ts";
import type { Clock, Random } from "../../../base/clock.ts";
import type { MemoryBudget } from "../../../base/memory_budget.ts";
import type { Logger } from "../../../base/observability/logger.ts";
import type { Metric } from "../../../base/observability/metric.ts";
import type { ConfigStore } from "../../../cluster/broker_config_store.ts";
import type { Placement } from "../../../cluster/controller/placement.ts";
import type { Heartbeats } from "../../../cluster/membership/heartbeats.ts";
import type { Session } from "../../../cluster/membership/session.ts";
import { OFFSETS_TOPIC } from "../../../cluster/topics/topic_name.ts";
import type { Topics } from "../../../cluster/topics/topic_registry.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import type { BrokerConnections } from "../../../network/client/broker_connections.ts";
import type { ListenerInfo } from "../../../network/server/handler.ts";
import type { Output } from "../../../operations/table.ts";
import type { Authentication } from "../../../security/authentication/authentication.ts";
import type { AclStore } from "../../../security/authorization/acl_store.ts";
import type { Authorizer } from "../../../security/authorization/authorizer.ts";
import type { ClientQuotas } from "../../../security/quotas/client_quotas.ts";
import type { QuotaStore } from "../../../security/quotas/quota_store.ts";
import type { Disk } from "../../../volume/disk/disk.ts";
import type { Backups } from "../../backup/backups.ts";
import { Snapshots } from "../../backup/snapshots/snapshots.ts";
import type { TopicCopies } from "../../backup/snapshots/topic_copies.ts";
import { TopicRecovery } from "../../backup/snapshots/topic_recovery.ts";
import type { Measurements } from "../../metrics/broker_metrics.ts";
import type { ClientTelemetry } from "../../metrics/client_telemetry.ts";
import type { ClientTraffic } from "../../metrics/client_traffic.ts";
import type { TopicTraffic } from "../../metrics/topic_traffic.ts";
import { Confirmations } from "../../operations/confirmations.ts";
import type { AwaitedRetries } from "../../partitions/awaited_retries.ts";
import type { BatchThread } from "../../partitions/batch_thread.ts";
import type { HandoverWaits } from "../../partitions/clients/handover_waits.ts";
import type { RefreshPrompts } from "../../partitions/clients/refresh_prompts.ts";
import type { FetchSessionCache } from "../../partitions/fetch/fetch_sessions.ts";
import type { FolderMoves } from "../../partitions/folders/folder_moves.ts";
import type { Cluster } from "../../partitions/leadership/cluster_view.ts";
import type { RecordEraser } from "../../partitions/maintenance/record_eraser.ts";
import type { Partitions } from "../../partitions/partitions.ts";
import type { ReadablePartition } from "../../partitions/readable_partition.ts";
import type { Schemas } from "../../schemas/schemas.ts";
import type { GroupCoordinators } from "../../shards/group_coordinators.ts";
import type { ProducerIds } from "../../shards/producer_ids.ts";
import type { TransactionCoordinators } from "../../shards/transaction_coordinators.ts";
import type { VerificationGuards } from "../../shards/verification_guards.ts";
import { SharePartitions } from "../../shares/share_partitions.ts";

/** The state and services of the running broker. */
export interface Broker {
  readonly nodeId: number;
  readonly clusterId: string;
  readonly config: BrokerConfig;
  /** Stores dynamic changes to `config`. */
  readonly configStore: ConfigStore;
  /** Client quotas: their storage and their enforcement. */
  readonly quotaStore: QuotaStore;
  readonly quotas: ClientQuotas;
  /** Users, delegation tokens and TLS files. */
  readonly authentication: Pick<Authentication, "users" | "accounts" | "tokens" | "reloadTls">;
  /** Decides what clients may do, and has the audit trail. */
  readonly authorizer: Authorizer;
  /** Null without an authorizer. */
  readonly aclStore: AclStore | null;
  readonly clock: Clock;
  readonly random: Random;
  readonly disk: Disk;
  /** The data folders, the home folder first. */
  readonly dataFolders: readonly string[];
  /** Partition moves between data folders. */
  readonly folderMoves: Pick<FolderMoves, "request" | "to" | "isUsable">;
  readonly logger: Logger;
  readonly session: Session;
  readonly cluster: Cluster;
  readonly topics: Topics;
  readonly partitions: Partitions;
  readonly eraser: Pick<RecordEraser, "erase" | "catchUp" | "finishedCount">;
  /** See `WalSweeper.scrub`. */
  scrubWals(): Promise<boolean>;
  readonly producerIds: ProducerIds;
  readonly groups: GroupCoordinators;
  readonly shares: SharePartitions;
  readonly transactions: TransactionCoordinators;
  readonly verificationGuards: VerificationGuards;
  readonly schemas: Schemas;
  readonly snapshots: Snapshots;
  readonly copies: Pick<TopicCopies, "of" | "keptByDeleted">;
  readonly recovery: TopicRecovery;
  readonly confirmations: Confirmations;
  /** Returns null without `backup.url`. */
  backups(): Backups | null;
  /** Requests to other brokers. */
  readonly connections: Pick<BrokerConnections, "call">;
  /** Lets requests wait for a partition's handover to finish. */
  readonly handovers: Pick<HandoverWaits, "settled">;
  /** Batches that failed with a retriable error and must be resent before later ones. */
  readonly awaitedRetries: AwaitedRetries;
  /** Tells clients to refresh their metadata after a broker has gone silent. */
  readonly prompts: RefreshPrompts;
  /** Validates, recompresses and converts the records inside batches. */
  readonly batchThread: BatchThread;
  /** Yields to the event loop between long synchronous tasks. */
  readonly yielder: Yielder;
  readonly memory: MemoryBudget;
  /** Notifications from other brokers about changes on the volume. */
  readonly heartbeats: Pick<Heartbeats, "answer" | "haveApplied">;
  readonly fetchSessions: FetchSessionCache;
  readonly traffic: TopicTraffic;
  readonly clients: ClientTraffic;
  readonly telemetry: ClientTelemetry;
  /** What DescribeStatus and DescribeLag report. */
  readonly measurements: Measurements;
  /** What DescribeHealth reports. */
  readonly health: {
    summary(
      withDetails: boolean,
    ): Pick<Output<"DescribeHealth">, "uptimeMs" | "connections" | "problems">;
    partitions(): Output<"DescribeHealth">["partitions"];
    metrics(): Iterable<Metric>;
  };
  readonly placement: Placement;
  /** The listeners with their advertised addresses. */
  readonly listeners: readonly ListenerInfo[];
}

/** Returns a partition that can be read from this broker, including those of `__consumer_offsets`. */
export function readablePartition(
  { groups, partitions }: Pick<Broker, "groups" | "partitions">,
  topic: string,
  index: number,
): ReadablePartition | undefined {
  return topic === OFFSETS_TOPIC ? groups.offsetsPartition(index) : partitions.get(topic, index);
}
