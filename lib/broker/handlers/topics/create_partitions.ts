/**
 * CreatePartitions: increases the partition count of topics. Since version 3, a client over its mutation quota is
 * rejected (KIP-599). Older clients are throttled afterwards.
 */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { ErrorCode, isRefusal, type Refusal, refuse } from "../../../base/errors.ts";
import { internalTopicRefusal, unknownTopic } from "../../../cluster/topics/topic_name.ts";
import { planPartitions, totalPartitionsRefusal } from "../../../cluster/topics/topic_plan.ts";
import type { Topic } from "../../../cluster/topics/topic_registry.ts";
import { createPartitionsRequest, createPartitionsResponse } from "../../../protocol/messages/create_partitions.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import type { MutationQuota } from "../../../security/quotas/client_quotas.ts";
import { audited, type CheckingHandler, TOPIC_DENIED } from "../shared/guard.ts";
import { repeatedKeys } from "../shared/repeated_keys.ts";
import type { Broker } from "../shared/served_broker.ts";
import { changeWithTimeout, planContext } from "../shared/topic_creation.ts";

type CreatePartitionsRequest = ValueOf<typeof createPartitionsRequest>;
type CreatePartitionsResponse = InputOf<typeof createPartitionsResponse>;
type TopicRequest = CreatePartitionsRequest["topics"][number];
type GrowingBroker = Pick<Broker, "clock" | "cluster" | "config" | "quotas" | "topics">;

const QUOTA_ERRORS_SINCE = 3;

export function createPartitionsHandler(
  broker: GrowingBroker,
): CheckingHandler<CreatePartitionsRequest, CreatePartitionsResponse> {
  return {
    request: createPartitionsRequest,
    response: createPartitionsResponse,
    async handle(request, context, access) {
      const quota = broker.quotas.mutations(
        context,
        context.apiVersion >= QUOTA_ERRORS_SINCE ? "strict" : "permissive",
      );
      const specs = new Map(request.topics.map((spec) => [spec.name, spec]));
      const repeated = repeatedKeys(request.topics, ({ name }) => name);
      const namedOnce = request.topics.filter(({ name }) => !repeated.has(name));
      const tooMany = totalPartitionsRefusal(addedPartitions(broker, namedOnce, access));
      const results = await new YieldingItems().map([...specs.values()], async (spec) => {
        const refusal = repeated.has(spec.name)
          ? refuse(ErrorCode.INVALID_REQUEST, `topic ${spec.name} is named more than once`)
          : access.allows("Alter", "topic", spec.name)
          ? tooMany ?? await grow(broker, spec, request, quota, access)
          : TOPIC_DENIED;
        return {
          name: spec.name,
          errorCode: refusal === null ? ErrorCode.NONE : refusal.errorCode,
          errorMessage: refusal === null ? null : refusal.message,
        };
      });
      context.throttle(quota.throttleMs);
      return { throttleTimeMs: 0, results };
    },
  };
}

/**
 * Returns how many partitions each topic that exists would gain. Leaves out the topics that the user may not alter: the
 * total in a refusal would reveal their size.
 */
function addedPartitions({ topics }: GrowingBroker, specs: readonly TopicRequest[], access: Access): number[] {
  return specs.flatMap(({ name, count }) => {
    const topic = topics.get(name);
    if (topic === undefined || !access.sees("topic", name, "Alter")) return [];
    return count - topic.partitionCount;
  });
}

async function grow(
  broker: GrowingBroker,
  spec: TopicRequest,
  { validateOnly, timeoutMs }: CreatePartitionsRequest,
  quota: MutationQuota,
  access: Access,
): Promise<Refusal | null> {
  const topic = broker.topics.get(spec.name);
  if (topic === undefined) {
    return internalTopicRefusal(spec.name) ??
      unknownTopic(spec.name);
  }
  const cluster = planContext(broker);
  const replicationFactor = broker.cluster.leadershipOf(topic.name, 0)?.replicas?.length;
  if (validateOnly) {
    const plan = planPartitions(spec, { ...topic, replicationFactor }, cluster);
    return isRefusal(plan) ? plan : null;
  }
  const admit = (present: Topic) => {
    const plan = planPartitions(spec, { ...present, replicationFactor }, cluster);
    return isRefusal(plan) ? plan : quota.take(spec.count - present.partitionCount) ?? plan;
  };
  const outcome = await changeWithTimeout(
    broker.clock,
    timeoutMs,
    (ms) =>
      broker.topics.addPartitions(topic, spec.count, admit, ms).then(
        audited(access, "partitions added", { topic: spec.name, partitions: spec.count }),
      ),
  );
  return isRefusal(outcome) ? outcome : null;
}
