/** The APIs for the offsets of share groups, which their coordinator serves. */

import { yieldToEventLoop } from "../../../base/clock.ts";
import { ErrorCode, errorName } from "../../../base/errors.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import { partitionKey } from "../../../partition_state.ts";
import {
  alterShareGroupOffsetsRequest,
  alterShareGroupOffsetsResponse,
  deleteShareGroupOffsetsRequest,
  deleteShareGroupOffsetsResponse,
  describeShareGroupOffsetsRequest,
  describeShareGroupOffsetsResponse,
} from "../../../protocol/messages/share_offsets.ts";
import { type InputOf, type ValueOf, ZERO_UUID } from "../../../protocol/schema.ts";
import { Access } from "../../../security/authorization/authorizer.ts";
import { fetchShareStatuses, partitionsOfTopics, removeShareState } from "../../shares/share_offsets.ts";
import { noShareStatus } from "../../shares/share_partitions.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { isKaasTool } from "../shared/own_apis.ts";
import { RepeatedKeyResponses } from "../shared/repeated_keys.ts";
import type { Broker } from "../shared/served_broker.ts";

type GroupRequest = ValueOf<typeof describeShareGroupOffsetsRequest>["groups"][number];

/** DescribeShareGroupOffsets (0–1): start offsets and lag. The tools of kaas also learn what is locked, and by whom. */
export function describeShareGroupOffsetsHandler(
  broker: Broker,
): CheckingHandler<
  ValueOf<typeof describeShareGroupOffsetsRequest>,
  InputOf<typeof describeShareGroupOffsetsResponse>
> {
  return {
    request: describeShareGroupOffsetsRequest,
    response: describeShareGroupOffsetsResponse,
    largeReplies: true,
    isRepeatable: true,
    async handle(request, context, access) {
      const answers = new RepeatedKeyResponses();
      const groups = [];
      const whole = new Map<string, Awaited<ReturnType<typeof describe>>>();
      for (const asked of request.groups) {
        // Yield between groups, because describing local partitions never yields, however large their windows are.
        if (groups.length > 0 && broker.groups.of(asked.groupId).shareTopics.of(asked.groupId)) {
          await yieldToEventLoop();
        }
        if (context.connectionState.waits.isClosed) return null;
        const { groupId, topics } = asked;
        const answer = (topics === null && whole.get(groupId)) ||
          await describe(broker, access, asked, isKaasTool(context));
        if (topics === null) whole.set(groupId, answer);
        groups.push(answers.of(answer, () => answer));
      }
      return { throttleTimeMs: 0, groups };
    },
  };
}

async function describe(broker: Broker, access: Access, { groupId, topics }: GroupRequest, hasDetails: boolean) {
  const { shares } = broker;
  const { availability, shareTopics } = broker.groups.of(groupId);
  const errorCode = access.check("Describe", "group", groupId) || availability;
  if (errorCode !== ErrorCode.NONE) return { groupId, topics: [], ...outcomeOf(errorCode) };
  const used = new Set(
    shareTopics.of(groupId)?.filter((topic) => access.sees("topic", topic) && broker.topics.get(topic)),
  );
  const asked = topics ?? Array.from(used, (topicName) => ({
    topicName,
    partitions: partitionsOfTopics(shares, [topicName]).map(({ partition }) => partition),
  }));
  const statusOf = await statuses(
    broker,
    groupId,
    asked.filter(({ topicName }) => used.has(topicName))
      .flatMap(({ topicName: topic, partitions }) => partitions.map((partition) => ({ topic, partition }))),
  );
  const described = asked.map(({ topicName, partitions }) => {
    const denial = access.check("Describe", "topic", topicName);
    const topicId = (!denial && broker.topics.get(topicName)?.topicId) || ZERO_UUID;
    const parts = partitions.map((partitionIndex) => {
      const { locks, delayed, deadLetters, ...status } = statusOf(topicName, partitionIndex) ??
        noShareStatus(denial);
      return {
        partitionIndex,
        ...status,
        ...outcomeOf(status.errorCode),
        ...hasDetails && topics === null && { locks, delayed, deadLetters },
      };
    });
    return { topicName, topicId, partitions: parts };
  });
  return { groupId, topics: described, errorCode };
}

/** AlterShareGroupOffsets (0): sets start offsets, and forgets all deliveries there. Creates the group if necessary. */
export function alterShareGroupOffsetsHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof alterShareGroupOffsetsRequest>, InputOf<typeof alterShareGroupOffsetsResponse>> {
  return {
    request: alterShareGroupOffsetsRequest,
    response: alterShareGroupOffsetsResponse,
    handle: ({ groupId, topics }, _, access) =>
      broker.groups.of(groupId).shareTopics.whileEmpty(groupId, { creates: true }, async (group) => {
        const checked = topics.map((topic) => ({ ...topic, ...checkTopic(broker, access, topic.topicName) }));
        const positions = checked.filter(({ errorCode }) => errorCode === ErrorCode.NONE).flatMap((
          { topicName: topic, partitions },
        ) =>
          partitions.map(({ partitionIndex: partition, startOffset }) => ({
            topic,
            partition,
            startOffset: Math.min(startOffset, Number.MAX_SAFE_INTEGER),
          }))
        );
        const existing = positions.filter(({ topic, partition }) =>
          partition < broker.topics.get(topic)!.partitionCount
        );
        await group.setTopics(
          group.topics.union(new Set(existing.map(({ topic }) => topic))),
          existing.filter(({ startOffset }) => startOffset < 0),
        );
        const statusOf = await statuses(broker, groupId, positions, { resets: true });
        const responses = checked.map(({ partitions, errorCode, ...topic }) => ({
          ...topic,
          partitions: partitions.map(({ partitionIndex }) => ({
            partitionIndex,
            ...outcomeOf(errorCode || statusOf(topic.topicName, partitionIndex)!.errorCode),
          })),
        }));
        if (positions.length > 0) access.changed("share group offsets altered", { group: groupId });
        return { throttleTimeMs: 0, errorCode: ErrorCode.NONE, responses };
      }),
  };
}

/** DeleteShareGroupOffsets (0): removes a group's state from topics. */
export function deleteShareGroupOffsetsHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof deleteShareGroupOffsetsRequest>, InputOf<typeof deleteShareGroupOffsetsResponse>> {
  return {
    request: deleteShareGroupOffsetsRequest,
    response: deleteShareGroupOffsetsResponse,
    handle: ({ groupId, topics }, _, access) =>
      broker.groups.of(groupId).shareTopics.whileEmpty(groupId, { creates: false }, async (group) => {
        const left = new Set(group.topics);
        const responses = [];
        for (const topicName of new Set(topics.map(({ topicName }) => topicName))) {
          const { topicId, errorCode: problem } = checkTopic(broker, access, topicName);
          const errorCode = problem ||
            (left.has(topicName)
              ? await removeShareState(broker.shares, groupId, [topicName])
              : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
          responses.push({
            topicName,
            topicId: errorCode === ErrorCode.NONE ? topicId : ZERO_UUID,
            ...outcomeOf(errorCode),
          });
          if (errorCode !== ErrorCode.NONE) continue;
          left.delete(topicName);
          access.changed("share group offsets deleted", { group: groupId, topic: topicName });
        }
        await group.setTopics(left);
        return { throttleTimeMs: 0, errorCode: ErrorCode.NONE, responses };
      }),
  };
}

/** Like {@link fetchShareStatuses}, once for each partition. Returns a look-up. */
async function statuses(
  { shares }: Broker,
  groupId: string,
  positions: readonly TopicPartition[],
  options = { resets: false },
) {
  const distinct = new Map(positions.map((one) => [partitionKey(one), one]));
  const found = await fetchShareStatuses(shares, groupId, [...distinct.values()], options);
  const byKey = new Map(distinct.keys().map((key, at) => [key, found[at]]));
  return (topic: string, partition: number) => byKey.get(partitionKey({ topic, partition }));
}

function checkTopic({ topics }: Broker, access: Access, name: string): { topicId: string; errorCode: ErrorCode } {
  const topicId = topics.get(name)?.topicId;
  const errorCode = access.check("Read", "topic", name) ||
    (topicId ? ErrorCode.NONE : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  return { topicId: errorCode === ErrorCode.NONE ? topicId! : ZERO_UUID, errorCode };
}

function outcomeOf(errorCode: number) {
  return { errorCode, errorMessage: errorCode === ErrorCode.NONE ? null : errorName(errorCode) };
}
