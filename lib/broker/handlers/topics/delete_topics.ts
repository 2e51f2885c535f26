/**
 * DeleteTopics: by name or, since version 6, by topic id. Responds once no broker serves them. Since version 5, a
 * client over its mutation quota is rejected (KIP-599). Older clients are throttled afterwards.
 */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { ErrorCode, isRefusal, type Refusal, refuse } from "../../../base/errors.ts";
import { actorText } from "../../../base/observability/audit.ts";
import { internalTopicRefusal, unknownTopic } from "../../../cluster/topics/topic_name.ts";
import type { Topic } from "../../../cluster/topics/topic_registry.ts";
import { deleteTopicsRequest, deleteTopicsResponse } from "../../../protocol/messages/delete_topics.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { ZERO_UUID } from "../../../protocol/schema.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import { audited, type CheckingHandler, TOPIC_DENIED } from "../shared/guard.ts";
import { EARLIER_TOOL, isKaasTool } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";
import { changeWithTimeout } from "../shared/topic_creation.ts";

type DeleteTopicsRequest = ValueOf<typeof deleteTopicsRequest>;
type DeleteTopicsResponse = InputOf<typeof deleteTopicsResponse>;
type TopicResult = DeleteTopicsResponse["responses"][number];
type DeletingBroker = Pick<Broker, "clock" | "config" | "quotas" | "topics">;

const QUOTA_ERRORS_SINCE = 5;

interface TopicRequest {
  readonly name: string | null;
  readonly topicId: string;
}

interface Target {
  readonly spec: TopicRequest;
  readonly topic: Topic | Refusal;
}

export function deleteTopicsHandler(
  broker: DeletingBroker,
): CheckingHandler<DeleteTopicsRequest, DeleteTopicsResponse> {
  return {
    request: deleteTopicsRequest,
    response: deleteTopicsResponse,
    async handle(request, context, access) {
      const specs = context.apiVersion >= 6
        ? request.topics
        : request.topicNames.map((name) => ({ name, topicId: ZERO_UUID }));
      if (!broker.config.get("delete.topic.enable")) return disabled(specs, context.apiVersion);
      const quota = broker.quotas.mutations(
        context,
        context.apiVersion >= QUOTA_ERRORS_SINCE ? "strict" : "permissive",
      );
      const responses = await new YieldingItems().map(targetsOf(broker, specs, access), async ({ spec, topic }) => {
        if (isRefusal(topic)) return result(spec, topic);
        // Only an earlier kaas names a topic whose ID it may know. It takes this broker for Kafka, and leaves out a purge.
        const isByName = spec.name !== null && access.sees("topic", spec.name);
        if (isByName && isKaasTool(context) && !context.principal.isBroker) return result(spec, EARLIER_TOOL);
        const excess = quota.take(topic.partitionCount);
        if (excess !== null) return result(topic, excess);
        const audit = audited(access, "topic deleted", { topic: topic.name });
        const refusal = await changeWithTimeout(
          broker.clock,
          request.timeoutMs,
          (ms) => broker.topics.delete(topic, ms, actorText(access.caller)).then(audit),
        );
        return result(topic, refusal);
      });
      context.throttle(quota.throttleMs);
      return { throttleTimeMs: 0, responses };
    },
  };
}

/** Returns one entry per name and id. A topic that is named more than once, in any way, is refused. */
function targetsOf({ topics }: DeletingBroker, specs: readonly TopicRequest[], access: Access): Target[] {
  const invalid = (spec: TopicRequest, problem: string) => ({
    spec,
    topic: refuse(ErrorCode.INVALID_REQUEST, problem),
  });
  const repeated = (spec: TopicRequest) => invalid(spec, "the topic is named more than once");
  const malformed: Target[] = [];
  const byName = new Map<string, Target>();
  const byId = new Map<string, Target>();
  for (const spec of specs) {
    const { name, topicId } = spec;
    if ((name === null) === (topicId === ZERO_UUID)) {
      malformed.push(invalid(spec, "expected either a topic name or a topic id"));
    } else if (name === null) {
      const topic = topics.getById(topicId) ?? internalTopicRefusal(topics.readable.getById(topicId)?.name ?? "") ??
        refuse(ErrorCode.UNKNOWN_TOPIC_ID, `no topic has the id ${topicId}`);
      byId.set(topicId, byId.has(topicId) ? repeated(spec) : authorized(access, { spec, topic }));
    } else {
      const topic = topics.get(name) ?? internalTopicRefusal(name) ?? unknownTopic(name);
      byName.set(name, byName.has(name) ? repeated(spec) : authorized(access, { spec, topic }));
    }
  }
  for (const [name, { topic }] of byName) {
    if (isRefusal(topic) || !byId.has(topic.topicId)) continue;
    byName.set(name, repeated(topic));
    if (byId.get(topic.topicId)?.topic === topic) byId.delete(topic.topicId);
  }
  return [...malformed, ...byName.values(), ...byId.values()];
}

/** Hides a topic's name and existence from callers that may not describe it. */
function authorized(access: Access, target: Target): Target {
  const { spec, topic } = target;
  const name = isRefusal(topic) ? spec.name : topic.name;
  if (name === null || access.holds("Delete", "cluster")) return target;
  const isAllowed = (isRefusal(topic) || access.allows("Delete", "topic", name)) &&
    (spec.name === null || access.allows("Describe", "topic", name));
  return isAllowed ? target : { spec: access.sees("topic", name) ? { ...spec, name } : spec, topic: TOPIC_DENIED };
}

function disabled(specs: readonly TopicRequest[], apiVersion: number): DeleteTopicsResponse {
  const errorCode = apiVersion < 3 ? ErrorCode.INVALID_REQUEST : ErrorCode.TOPIC_DELETION_DISABLED;
  const refusal = refuse(errorCode, "delete.topic.enable is false");
  return { throttleTimeMs: 0, responses: specs.map((spec) => result(spec, refusal)) };
}

function result({ name, topicId }: TopicRequest, refusal: Refusal | null): TopicResult {
  return {
    name,
    topicId,
    errorCode: refusal === null ? ErrorCode.NONE : refusal.errorCode,
    errorMessage: refusal === null ? null : refusal.message,
  };
}
