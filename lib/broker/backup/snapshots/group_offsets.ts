/** Gives a topic's committed offsets to the coordinators when that topic comes back. */

import { settleAll } from "../../../base/async/settle_all.ts";
import { ErrorCode, errorName, KafkaError } from "../../../base/errors.ts";
import { GROUP_SHARD_COUNT, GROUP_SHARDS, groupShardOf } from "../../../cluster/membership/shard_layout.ts";
import type { GroupOffset } from "../../../cluster/topics/deleted_topics.ts";
import type { TopicIdentity } from "../../../cluster/topics/topic_store.ts";
import { restoreOffsetsRequest, restoreOffsetsResponse } from "../../../protocol/messages/snapshots.ts";
import type { ValueOf } from "../../../protocol/schema.ts";
import { retryDuringFailover, type SnapshotContext, unavailable } from "./snapshot_context.ts";

type Request = ValueOf<typeof restoreOffsetsRequest>;
type Reply = ValueOf<typeof restoreOffsetsResponse>;

const OFFSETS_PER_REQUEST = 1000;

/** Commits offsets for a topic, which need not exist yet, and tells its share groups; durable at the end. @throws {KafkaError} */
export async function restoreOffsets(
  context: SnapshotContext,
  { name: topic, topicId }: TopicIdentity,
  all: readonly GroupOffset[],
  sharing: Iterable<string>,
): Promise<void> {
  for (const [shard, shareGroups] of Map.groupBy(sharing, (groupId) => groupShardOf(groupId))) {
    await ask(context, { shard, topic, topicId, offsets: [], shareGroups });
  }
  await settleAll(Array.from(Map.groupBy(all, ({ groupId }) => groupShardOf(groupId)), async ([shard, rest]) => {
    while (rest.length > 0) {
      await ask(context, { shard, topic, topicId, shareGroups: [], offsets: rest.splice(0, OFFSETS_PER_REQUEST) });
    }
  }));
}

/** Returns the groups that have members, and offsets for a topic. @throws {KafkaError} */
export async function activeGroupsOf(
  context: SnapshotContext,
  { name: topic, topicId }: TopicIdentity,
): Promise<string[]> {
  const asking = Array.from(
    { length: GROUP_SHARD_COUNT },
    (_, shard) => ask(context, { shard, topic, topicId, offsets: [], shareGroups: [] }),
  );
  return (await settleAll(asking)).flatMap(({ activeGroups }) => activeGroups).sort();
}

function ask(context: SnapshotContext, request: Request): Promise<Reply> {
  return retryDuringFailover(context, async () => {
    const nodeId = context.cluster.coordinatorOf(GROUP_SHARDS, request.shard) ?? context.nodeId;
    const reply = nodeId === context.nodeId
      ? await commitRestored(context, request)
      : await context.links.call(nodeId, restoreOffsetsRequest, restoreOffsetsResponse, 0, request);
    if (reply?.errorCode === ErrorCode.NONE) return reply;
    const why = `the group coordinator on broker ${nodeId}: ${
      errorName(reply?.errorCode ?? ErrorCode.NETWORK_EXCEPTION)
    }`;
    throw reply?.errorCode === ErrorCode.TOPIC_ALREADY_EXISTS
      ? new KafkaError(reply.errorCode, `another topic ${request.topic} has just been created`)
      : unavailable(why);
  });
}

/** Answers a RestoreOffsets request. @throws {DiskError} */
export async function commitRestored(
  { topics, groups }: Pick<SnapshotContext, "topics" | "groups">,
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
      coordinator.shareTopics.of(groupId)?.includes(topic) ?? coordinator.offsetsOf(groupId)?.hasTopic(topic)
    );
  return { ...refused(outcomes.flat().find((code) => code !== ErrorCode.NONE) ?? ErrorCode.NONE), activeGroups };
}
