/** Connects a broker's group and transaction coordinators to their journals and to each other. */

import type { Clock } from "../../base/clock.ts";
import type { MemoryBudget } from "../../base/memory_budget.ts";
import type { BrokerReport } from "../../cluster/membership/broker_report.ts";
import type { Membership } from "../../cluster/membership/membership.ts";
import type { Session } from "../../cluster/membership/session.ts";
import {
  GROUP_SHARDS,
  SCHEMA_SHARDS,
  shardWitness,
  TRANSACTION_SHARDS,
} from "../../cluster/membership/shard_layout.ts";
import type { DeletedTopics } from "../../cluster/topics/deleted_topics.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { InterBrokerConnections } from "../../network/client/broker_connections.ts";
import type { Authorizer } from "../../security/authorization/authorizer.ts";
import { CommitBarrier } from "../../storage/commit_barrier.ts";
import type { GuardedDisk } from "../../volume/isolation/guarded_disk.ts";
import { clusterPath } from "../../volume/layout.ts";
import type { Platform } from "../../volume/platform.ts";
import type { Cluster } from "../partitions/leadership/cluster_view.ts";
import type { Partitions } from "../partitions/partitions.ts";
import { GroupCoordinators } from "./group_coordinators.ts";
import type { OwnedShardsOptions } from "./owned_shards.ts";
import { ProducerIds } from "./producer_ids.ts";
import { SchemaShards } from "./schema_shard.ts";
import { TransactionCoordinators } from "./transaction_coordinators.ts";
import { writeMarkers } from "./transaction_markers.ts";
import { VerificationGuards } from "./verification_guards.ts";

export interface CreateCoordinatorsOptions {
  readonly config: BrokerConfig;
  readonly dataFolder: string;
  readonly guardedDisk: GuardedDisk;
  readonly membership: Session & Pick<Membership, "nodeId"> & { readonly report: Pick<BrokerReport, "release"> };
  readonly cluster: Cluster;
  readonly connections: InterBrokerConnections;
  readonly topics: Topics;
  readonly deleted: DeletedTopics;
  readonly partitions: Partitions;
  readonly authorizer: Authorizer;
  readonly memory: MemoryBudget;
  readonly barrier: CommitBarrier;
  /** The clock of group members' sessions; defaults to the platform's. */
  readonly sessionClock?: Clock;
  /** Collects the journals that need a repair. */
  readonly lostFiles: Set<string>;
}

/** The coordinators of a broker, and the state that handlers use with them. */
export interface Coordinators {
  readonly groups: GroupCoordinators;
  readonly transactions: TransactionCoordinators;
  readonly schemaShards: SchemaShards;
  readonly producerIds: ProducerIds;
  readonly verificationGuards: VerificationGuards;
}

/** Returns the owned shards of a kind, such as `GROUP_SHARDS`. */
export function shardsOf({ groups, transactions, schemaShards }: Coordinators, kind: string) {
  return kind === GROUP_SHARDS ? groups : kind === SCHEMA_SHARDS ? schemaShards : transactions;
}

/** Creates coordinators that own no shard yet. */
export function createCoordinators(
  platform: Platform,
  options: CreateCoordinatorsOptions,
): Coordinators {
  const { disk, clock, random } = platform;
  const { config, dataFolder, membership: { nodeId }, cluster, connections } = options;
  const { topics, deleted, partitions, authorizer } = options;
  const groups = new GroupCoordinators({
    shards: shardOptions(platform, options, GROUP_SHARDS),
    config,
    topics,
    deleted,
    random,
    sessionClock: options.sessionClock,
    authorizer,
  });
  const producerIds = new ProducerIds(disk, clusterPath(dataFolder, "producer_ids"), nodeId);
  const verificationGuards = new VerificationGuards();
  const transactions = new TransactionCoordinators({
    shards: shardOptions(platform, options, TRANSACTION_SHARDS),
    config,
    topics,
    producerIds,
    deleted,
    writeMarkers: (participants, marker) =>
      writeMarkers(
        { partitions, topics, groups, verificationGuards, clock, cluster, nodeId, connections },
        participants,
        marker,
      ),
  });
  const schemaShards = new SchemaShards(shardOptions(platform, options, SCHEMA_SHARDS), dataFolder);
  return { groups, transactions, schemaShards, producerIds, verificationGuards };
}

/** Connects the shards of a kind to their folders and to the broker's session. */
export function shardOptions(
  { disk, clock, logger }: Platform,
  options: Pick<
    CreateCoordinatorsOptions,
    "dataFolder" | "guardedDisk" | "membership" | "memory" | "barrier" | "lostFiles"
  >,
  kind: string,
): OwnedShardsOptions {
  const { dataFolder, guardedDisk, membership: session, memory, barrier, lostFiles } = options;
  return {
    disk,
    guardedDisk,
    clock,
    logger,
    session,
    barrier,
    lostFiles,
    memory: memory.coordinators,
    witnessOf: (shard) => shardWitness(disk, dataFolder, kind, shard),
    folderOf: (shard) => `${dataFolder}/${kind}/${shard}`,
    onStalled: (shard, epoch) => void session.report.release([{ topic: kind, partition: shard, epoch }], "stalled"),
  };
}
