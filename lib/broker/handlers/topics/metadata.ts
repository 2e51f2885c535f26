/**
 * Metadata: the brokers, and the partitions of topics with their leaders.
 *
 * Version 0 requests all topics with an empty list, later versions with null. Version 4 lets the client control topic
 * auto-creation; 8 adds authorized operations; 10 topic ids in responses; 12 in requests; 13 a top-level error code.
 */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { within } from "../../../base/clock.ts";
import { ErrorCode, isRefusal } from "../../../base/errors.ts";
import { collisionKey, isInternalTopic, topicNameProblem } from "../../../cluster/topics/topic_name.ts";
import type { Topic } from "../../../cluster/topics/topic_registry.ts";
import { metadataRequest, metadataResponse } from "../../../protocol/messages/metadata.ts";
import { type InputOf, type ValueOf, ZERO_UUID } from "../../../protocol/schema.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import type { MutationQuota } from "../../../security/quotas/client_quotas.ts";
import { AUTHORIZED_OPERATIONS_OMITTED, authorizedOperations } from "../shared/authorized_operations.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { allowsCreation, createDefaultTopic } from "../shared/topic_creation.ts";
import { brokerAddresses, partitionMetadata } from "../shared/topic_metadata.ts";

type MetadataRequest = ValueOf<typeof metadataRequest>;
type MetadataResponse = InputOf<typeof metadataResponse>;
type TopicMetadata = MetadataResponse["topics"][number];
type MetadataBroker = Pick<
  Broker,
  "clock" | "cluster" | "clusterId" | "config" | "nodeId" | "prompts" | "quotas" | "topics"
>;

/** How long a response waits for an auto-created topic. After that, the client asks again. */
const CREATION_TIMEOUT_MS = 1000;

export function metadataHandler(broker: MetadataBroker): CheckingHandler<MetadataRequest, MetadataResponse> {
  return {
    request: metadataRequest,
    response: metadataResponse,
    // A response for all topics can be large. Apply backpressure to clients that send requests without reading.
    largeReplies: true,
    isRepeatable: true,
    async handle(request, context, access) {
      // Versions 10 and 11 have the fields for topic ids, but do not allow them.
      if (
        context.apiVersion < 12 && request.topics?.some(({ name, topicId }) => name === null || topicId !== ZERO_UUID)
      ) {
        const errorCode = ErrorCode.INVALID_REQUEST;
        const topics = request.topics.map((topic) => refused({ ...topic, errorCode }));
        return { throttleTimeMs: 0, brokers: [], clusterId: null, controllerId: -1, topics, errorCode };
      }
      // Metadata has no quota error, so the topic is created and the client is throttled afterwards (KIP-599).
      const quota = broker.quotas.mutations(context, "permissive");
      const topics = asksForAll(request, context.apiVersion)
        ? [...broker.topics.readable.all()]
          .filter((topic) => access.sees("topic", topic.name) && isAssigned(broker, topic))
          .map((topic) => known(broker, topic))
        : await named(broker, request, { access, quota });
      for (const topic of request.includeTopicAuthorizedOperations ? topics : []) {
        if (topic.name === null || topic.errorCode === ErrorCode.TOPIC_AUTHORIZATION_FAILED) continue;
        topic.topicAuthorizedOperations = authorizedOperations(access, "topic", topic.name);
      }
      // Clients of version 0 expect to find every replica among the brokers.
      for (const partition of context.apiVersion === 0 ? topics.flatMap(({ partitions }) => partitions) : []) {
        if (partition.leaderId < 0 || partition.isrNodes.length === partition.replicaNodes.length) continue;
        partition.replicaNodes = partition.isrNodes;
        partition.errorCode = ErrorCode.REPLICA_NOT_AVAILABLE;
      }
      context.throttle(quota.throttleMs);
      return {
        throttleTimeMs: 0,
        brokers: brokerAddresses(broker, context),
        clusterId: broker.clusterId,
        controllerId: broker.cluster.controllerId,
        topics,
        clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
          ? authorizedOperations(access, "cluster")
          : AUTHORIZED_OPERATIONS_OMITTED,
        errorCode: broker.prompts.forMetadata(context.connectionState),
      };
    },
  };
}

function asksForAll({ topics }: MetadataRequest, apiVersion: number): boolean {
  return topics === null || (apiVersion === 0 && topics.length === 0);
}

/** Returns one entry per distinct requested topic. As in Kafka, names are ignored if any topic has an id. */
function named(
  broker: MetadataBroker,
  request: MetadataRequest,
  { access, quota }: { readonly access: Access; readonly quota: MutationQuota },
): Promise<TopicMetadata[]> {
  const mayCreate = request.allowAutoTopicCreation && broker.config.get("auto.create.topics.enable");
  const all = request.topics ?? [];
  const withId = all.filter(({ topicId }) => topicId !== ZERO_UUID);
  const asked = new Map(
    withId.length > 0 ? withId.map((topic) => [topic.topicId, topic]) : all.map((topic) => [topic.name, topic]),
  );
  return new YieldingItems().map([...asked.values()], ({ name, topicId }) => {
    if (topicId !== ZERO_UUID) {
      const topic = broker.topics.readable.getById(topicId);
      if (topic !== undefined && !access.allows("Describe", "topic", topic.name)) {
        return refused({ errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED, name: null, topicId });
      }
      return topic === undefined
        ? refused({ errorCode: ErrorCode.UNKNOWN_TOPIC_ID, name: null, topicId })
        : known(broker, topic);
    }
    return name === null
      ? refused({ errorCode: ErrorCode.INVALID_REQUEST, name: null, topicId })
      : byName(broker, name, { mayCreate, access, quota });
  });
}

function byName(
  broker: MetadataBroker,
  name: string,
  { mayCreate, access, quota }: {
    readonly mayCreate: boolean;
    readonly access: Access;
    readonly quota: MutationQuota;
  },
): TopicMetadata | Promise<TopicMetadata> {
  const absent = (errorCode: ErrorCode) => refused({ errorCode, topicId: ZERO_UUID, name });
  if (!access.allows("Describe", "topic", name)) return absent(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
  const topic = broker.topics.readable.get(name);
  if (topic !== undefined) return known(broker, topic);
  if (mayCreate && !allowsCreation(access, name)) return absent(ErrorCode.TOPIC_AUTHORIZATION_FAILED);
  if (topicNameProblem(name) !== null) return absent(ErrorCode.INVALID_TOPIC_EXCEPTION);
  if (!mayCreate || isInternalTopic(name)) return absent(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  return autoCreate(broker, name, { access, quota }).then((errorCode) => {
    const created = broker.topics.readable.get(name);
    return created === undefined ? absent(errorCode) : known(broker, created);
  });
}

/**
 * Creates a topic, and returns the error to answer if it is still missing then. Kafka shows a new topic only to the next
 * request, which the consumers of KafkaJS and kafka-go never send.
 */
async function autoCreate(
  broker: MetadataBroker,
  name: string,
  { access, quota }: { readonly access: Access; readonly quota: MutationQuota },
): Promise<ErrorCode> {
  const creating = createDefaultTopic(broker, name, quota).then((created) => {
    if (isRefusal(created)) return created.errorCode;
    access.changed("topic created", { topic: name });
    return ErrorCode.NONE;
  });
  const errorCode = await within(broker.clock, CREATION_TIMEOUT_MS, creating, ErrorCode.REQUEST_TIMED_OUT);
  if (errorCode === ErrorCode.INVALID_TOPIC_EXCEPTION) {
    // Kafka calls a colliding name unknown. A name that the volume cannot hold must fail at once.
    const collides = broker.topics.namesLike(collisionKey(name)).length > 0;
    return collides ? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION : errorCode;
  }
  const mayAppear = [ErrorCode.NONE, ErrorCode.REQUEST_TIMED_OUT, ErrorCode.TOPIC_ALREADY_EXISTS].some((one) =>
    one === errorCode
  );
  return mayAppear ? ErrorCode.LEADER_NOT_AVAILABLE : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
}

/** Kafka never shows a new topic before it has leaders, and kafka-go would connect to broker -1. */
function isAssigned({ cluster }: MetadataBroker, { name, partitionCount }: Topic): boolean {
  for (let index = 0; index < partitionCount; index++) if (cluster.leadershipOf(name, index) !== null) return true;
  return false;
}

function known(broker: MetadataBroker, topic: Topic): TopicMetadata {
  if (!isAssigned(broker, topic)) {
    return refused({ errorCode: ErrorCode.LEADER_NOT_AVAILABLE, name: topic.name, topicId: topic.topicId });
  }
  return {
    errorCode: ErrorCode.NONE,
    name: topic.name,
    topicId: topic.topicId,
    isInternal: isInternalTopic(topic.name),
    partitions: Array.from(
      { length: topic.partitionCount },
      (_, partitionIndex) => partitionMetadata(broker, topic, partitionIndex),
    ),
    topicAuthorizedOperations: AUTHORIZED_OPERATIONS_OMITTED,
  };
}

function refused(
  { errorCode, name, topicId }: { errorCode: ErrorCode; name: string | null; topicId: string },
): TopicMetadata {
  return {
    errorCode,
    name,
    topicId,
    isInternal: false,
    partitions: [],
    topicAuthorizedOperations: AUTHORIZED_OPERATIONS_OMITTED,
  };
}
