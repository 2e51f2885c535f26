/** Asks the coordinators of all brokers for what a topic needs when it comes back: its offsets, and no open transaction. */

import { settleAll } from "../../../base/async/settle_all.ts";
import type { Clock } from "../../../base/clock.ts";
import { ErrorCode, errorName, KafkaError } from "../../../base/errors.ts";
import type { Session } from "../../../cluster/membership/session.ts";
import {
  coordinatorKinds,
  GROUP_SHARD_COUNT,
  GROUP_SHARDS,
  groupShardOf,
  TRANSACTION_SHARDS,
} from "../../../cluster/membership/shard_layout.ts";
import type { GroupOffset } from "../../../cluster/topics/deleted_topics.ts";
import type { TopicIdentity } from "../../../cluster/topics/topic_files.ts";
import type { Topics } from "../../../cluster/topics/topic_registry.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import type { InterBrokerConnections } from "../../../network/client/broker_connections.ts";
import {
  abortTransactionsRequest,
  abortTransactionsResponse,
  restoreOffsetsRequest,
  restoreOffsetsResponse,
} from "../../../protocol/messages/snapshots.ts";
import { type ValueOf, ZERO_UUID } from "../../../protocol/schema.ts";
import type { Cluster } from "../../partitions/leadership/cluster_view.ts";
import type { GroupCoordinators } from "../../shards/group_coordinators.ts";
import type { TransactionCoordinators } from "../../shards/transaction_coordinators.ts";
import { retryDuringFailover, unavailable } from "./failures.ts";

type Request = ValueOf<typeof restoreOffsetsRequest>;
type Reply = ValueOf<typeof restoreOffsetsResponse>;

const OFFSETS_PER_REQUEST = 1000;

export interface CoordinatorCallsOptions {
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly nodeId: number;
  readonly session: Session;
  readonly cluster: Cluster;
  readonly topics: Topics;
  readonly groups: GroupCoordinators;
  readonly transactions: TransactionCoordinators;
  readonly connections: Pick<InterBrokerConnections, "call">;
}

/** Methods wait for a failover if necessary, resolve when their change is durable, and throw `KafkaError`. */
export class CoordinatorCalls {
  constructor(private readonly options: CoordinatorCallsOptions) {}

  /** Commits offsets for a topic, which need not exist yet, and tells its share groups. */
  async restoreOffsets(
    { name: topic, topicId }: TopicIdentity,
    all: readonly GroupOffset[],
    sharing: Iterable<string>,
  ): Promise<void> {
    for (const [shard, shareGroups] of Map.groupBy(sharing, (groupId) => groupShardOf(groupId))) {
      await this.#askGroups({ shard, topic, topicId, offsets: [], shareGroups });
    }
    await settleAll(Array.from(Map.groupBy(all, ({ groupId }) => groupShardOf(groupId)), async ([shard, rest]) => {
      while (rest.length > 0) {
        await this.#askGroups({ shard, topic, topicId, shareGroups: [], offsets: rest.splice(0, OFFSETS_PER_REQUEST) });
      }
    }));
  }

  /** Returns the groups that have members, and subscribe to a topic or have offsets for it. */
  async activeGroupsOf({ name: topic, topicId }: TopicIdentity): Promise<string[]> {
    const asking = Array.from(
      { length: GROUP_SHARD_COUNT },
      (_, shard) => this.#askGroups({ shard, topic, topicId, offsets: [], shareGroups: [] }),
    );
    return (await settleAll(asking)).flatMap(({ activeGroups }) => activeGroups).sort();
  }

  /**
   * Runs `TransactionCoordinator.abortIn` in all shards. No transaction may span the moment at which a topic comes back:
   * its earlier records in that topic are aborted or gone, so a commit would be half a commit. Its producer gets an error.
   *
   * A transaction that ends while its topic is deleted leaves its result there; see `DeletedTopics.saveResult`.
   */
  async abortTransactionsIn(topic: string, sparedTopicId: string = ZERO_UUID): Promise<void> {
    const { partitionCount: length } = coordinatorKinds.find(({ name }) => name === TRANSACTION_SHARDS)!;
    await settleAll(
      Array.from({ length }, (_, shard) => this.#askToAbort({ shard, topic, sparedTopicId, pauseMs: 0 })),
    );
  }

  #askGroups(request: Request): Promise<Reply> {
    const { nodeId: ownId, cluster, topics, groups, connections } = this.options;
    return retryDuringFailover(this.options, async () => {
      const nodeId = cluster.coordinatorOf(GROUP_SHARDS, request.shard) ?? ownId;
      const reply = nodeId === ownId
        ? await commitRestored({ topics, groups }, request)
        : await connections.call(nodeId, restoreOffsetsRequest, restoreOffsetsResponse, 0, request);
      if (reply?.errorCode === ErrorCode.NONE) return reply;
      const problem = errorName(reply?.errorCode ?? ErrorCode.NETWORK_EXCEPTION);
      throw reply?.errorCode === ErrorCode.TOPIC_ALREADY_EXISTS
        ? new KafkaError(reply.errorCode, `another topic ${request.topic} has just been created`)
        : unavailable(`the group coordinator on broker ${nodeId}: ${problem}`);
    });
  }

  #askToAbort(request: ValueOf<typeof abortTransactionsRequest>): Promise<void> {
    const { nodeId: ownId, cluster, transactions, connections } = this.options;
    return retryDuringFailover(this.options, async () => {
      const nodeId = cluster.coordinatorOf(TRANSACTION_SHARDS, request.shard) ?? ownId;
      const errorCode = nodeId === ownId
        ? await transactions.ofShard(request.shard).abortIn(request)
        : (await connections.call(nodeId, abortTransactionsRequest, abortTransactionsResponse, 0, request))?.errorCode;
      if (errorCode === ErrorCode.NONE) return;
      const problem = errorName(errorCode ?? ErrorCode.NETWORK_EXCEPTION);
      throw unavailable(`broker ${nodeId} cannot end the transactions in ${request.topic}: ${problem}`);
    });
  }
}

/** Answers a RestoreOffsets request. @throws {DiskError} */
export async function commitRestored(
  { topics, groups }: Pick<CoordinatorCallsOptions, "topics" | "groups">,
  { shard, topic, topicId, offsets, shareGroups }: Request,
): Promise<Reply> {
  const refused = (errorCode: number) => ({ errorCode, errorMessage: null, activeGroups: [] });
  // Offsets are stored by the topic's name, so those of a topic that this broker still knows must be saved first.
  await topics.reload(topic);
  if ((topics.get(topic)?.topicId ?? topicId) !== topicId) return refused(ErrorCode.TOPIC_ALREADY_EXISTS);
  const coordinator = groups.ofShard(shard);
  if (coordinator.availability !== ErrorCode.NONE) return refused(coordinator.availability);
  const missing = offsets.filter((one) =>
    coordinator.offsetsOf(one.groupId)?.get(topic, one.partition)?.topicId !== topicId
  );
  const outcomes = await Promise.all(
    Array.from(Map.groupBy(missing, ({ groupId }) => groupId), ([groupId, own]) =>
      coordinator.commit({
        groupId,
        memberId: "",
        instanceId: null,
        generationId: -1,
        retentionMs: -1,
        isRestored: true,
        offsets: own.map((one) => ({ ...one, topic, topicId, leaderEpoch: -1 })),
      })),
  );
  outcomes.push(await Promise.all(shareGroups.map((groupId) => coordinator.shareTopics.adopt(groupId, topic))));
  const activeGroups = coordinator.list().map(({ groupId }) => groupId)
    .filter((groupId) => coordinator.memberCount(groupId) > 0)
    .filter((groupId) =>
      coordinator.topicsReadBy(groupId)?.has(topic) ||
      (coordinator.shareTopics.of(groupId)?.includes(topic) ?? coordinator.offsetsOf(groupId)?.hasTopic(topic))
    );
  return { ...refused(outcomes.flat().find((code) => code !== ErrorCode.NONE) ?? ErrorCode.NONE), activeGroups };
}
