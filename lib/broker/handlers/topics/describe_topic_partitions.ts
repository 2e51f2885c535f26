/**
 * DescribeTopicPartitions (KIP-966): partitions in topic name order, one page at a time. The response's cursor names
 * the first partition that did not fit. The client sends it back to continue.
 */

import { ErrorCode } from "../../../base/errors.ts";
import { isInternalTopic, topicNameProblem } from "../../../cluster/topics/topic_name.ts";
import type { Topic } from "../../../cluster/topics/topic_registry.ts";
import {
  describeTopicPartitionsRequest,
  describeTopicPartitionsResponse,
} from "../../../protocol/messages/describe_topic_partitions.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { ZERO_UUID } from "../../../protocol/schema.ts";
import { authorizedOperations } from "../shared/authorized_operations.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { partitionMetadata } from "../shared/topic_metadata.ts";

type Request = ValueOf<typeof describeTopicPartitionsRequest>;
type Response = InputOf<typeof describeTopicPartitionsResponse>;
type TopicPartitions = Response["topics"][number];
type DescribingBroker = Pick<Broker, "cluster" | "config" | "nodeId" | "topics">;

export function describeTopicPartitionsHandler(broker: DescribingBroker): CheckingHandler<Request, Response> {
  return {
    request: describeTopicPartitionsRequest,
    response: describeTopicPartitionsResponse,
    largeReplies: true,
    isRepeatable: true,
    handle(request, _, access) {
      if (!hasValidCursor(request)) {
        const topics = request.topics.map(({ name }) => refused(name, ErrorCode.INVALID_REQUEST));
        return { throttleTimeMs: 0, topics, nextCursor: null };
      }
      const most = Math.min(broker.config.get("max.request.partition.size.limit"), request.responsePartitionLimit);
      const isListing = request.topics.length === 0;
      const { allowed = [], denied = [] } = Object.groupBy(
        namesFrom(broker, request),
        (name) =>
          (isListing ? access.sees("topic", name) : access.allows("Describe", "topic", name)) ? "allowed" : "denied",
      );
      const response = page(broker, allowed, { cursor: request.cursor, limit: Math.max(1, most) });
      for (const topic of response.topics) {
        topic.topicAuthorizedOperations = authorizedOperations(access, "topic", topic.name ?? "");
      }
      const refusals = isListing ? [] : denied.map((name) => refused(name, ErrorCode.TOPIC_AUTHORIZATION_FAILED));
      return { ...response, topics: [...response.topics, ...refusals] };
    },
  };
}

function hasValidCursor({ topics, cursor }: Request): boolean {
  if (cursor === null) return true;
  return cursor.partitionIndex >= 0 && (topics.length === 0 || topics.some(({ name }) => name === cursor.topicName));
}

/** Returns the sorted topic names to describe, starting at the cursor. */
function namesFrom(broker: DescribingBroker, { topics, cursor }: Request): string[] {
  const asked = topics.length === 0
    ? Array.from(broker.topics.readable.all(), ({ name }) => name)
    : topics.map(({ name }) => name);
  const first = cursor === null ? "" : cursor.topicName;
  return [...new Set(asked)].filter((name) => name >= first).sort();
}

function page(
  broker: DescribingBroker,
  names: readonly string[],
  { cursor, limit }: { readonly cursor: Request["cursor"]; readonly limit: number },
): Response {
  const topics: TopicPartitions[] = [];
  let room = limit;
  for (const name of names) {
    if (room === 0) return { throttleTimeMs: 0, topics, nextCursor: { topicName: name, partitionIndex: 0 } };
    const topic = broker.topics.readable.get(name);
    if (topic === undefined) {
      topics.push(unknown(name));
      continue;
    }
    const first = name === cursor?.topicName ? cursor.partitionIndex : 0;
    const end = Math.min(topic.partitionCount, first + room);
    topics.push(described(broker, topic, { first, end }));
    room -= Math.max(0, end - first);
    if (end < topic.partitionCount) {
      return { throttleTimeMs: 0, topics, nextCursor: { topicName: name, partitionIndex: end } };
    }
  }
  return { throttleTimeMs: 0, topics, nextCursor: null };
}

function described(
  broker: DescribingBroker,
  topic: Topic,
  { first, end }: { readonly first: number; readonly end: number },
): TopicPartitions {
  return {
    errorCode: ErrorCode.NONE,
    name: topic.name,
    topicId: topic.topicId,
    isInternal: isInternalTopic(topic.name),
    partitions: Array.from({ length: Math.max(0, end - first) }, (_, index) => ({
      ...partitionMetadata(broker, topic, first + index),
      // Nullable, but Kafka's own client does not accept null.
      eligibleLeaderReplicas: [],
      lastKnownElr: [],
    })),
  };
}

function unknown(name: string): TopicPartitions {
  const errorCode = topicNameProblem(name) === null
    ? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    : ErrorCode.INVALID_TOPIC_EXCEPTION;
  return refused(name, errorCode);
}

function refused(name: string, errorCode: ErrorCode): TopicPartitions {
  return { errorCode, name, topicId: ZERO_UUID, isInternal: false, partitions: [] };
}
