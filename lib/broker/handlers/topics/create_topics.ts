/**
 * CreateTopics. Since version 4, -1 partitions or replicas means the broker's default. Version 5 returns the actual
 * numbers and the topic's settings; 6 THROTTLING_QUOTA_EXCEEDED if the client creates too many partitions (KIP-599); 7
 * the topic id.
 */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { ErrorCode, isRefusal, type Refusal, refuse } from "../../../base/errors.ts";
import {
  planTopic,
  requestedPartitions,
  type TopicSpec,
  totalPartitionsRefusal,
} from "../../../cluster/topics/topic_plan.ts";
import type { Topic } from "../../../cluster/topics/topic_registry.ts";
import { type DescribedConfig, describeTopicConfig, describeValues } from "../../../config/description.ts";
import { effectiveSettings } from "../../../config/topic_config.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../protocol/messages/create_topics.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { ZERO_UUID } from "../../../protocol/schema.ts";
import { audited, type CheckingHandler, TOPIC_DENIED } from "../shared/guard.ts";
import { repeatedKeys } from "../shared/repeated_keys.ts";
import type { Broker } from "../shared/served_broker.ts";
import { allowsCreation, changeWithTimeout, createTopic, planContext } from "../shared/topic_creation.ts";

type CreateTopicsRequest = ValueOf<typeof createTopicsRequest>;
type CreateTopicsResponse = InputOf<typeof createTopicsResponse>;
type TopicResult = CreateTopicsResponse["topics"][number];
type CreatingBroker = Pick<Broker, "clock" | "cluster" | "config" | "quotas" | "topics">;

const QUOTA_ERRORS_SINCE = 6;
const HIDDEN_SETTINGS = {
  topicConfigErrorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
  numPartitions: -1,
  replicationFactor: -1,
  configs: [],
};

export function createTopicsHandler(
  broker: CreatingBroker,
): CheckingHandler<CreateTopicsRequest, CreateTopicsResponse> {
  return {
    request: createTopicsRequest,
    response: createTopicsResponse,
    async handle(request, context, access) {
      const quota = broker.quotas.mutations(
        context,
        context.apiVersion >= QUOTA_ERRORS_SINCE ? "strict" : "permissive",
      );
      const specs = new Map(request.topics.map((spec) => [spec.name, spec]));
      const repeated = repeatedKeys(request.topics, ({ name }) => name);
      const namedOnce = request.topics.filter(({ name }) => !repeated.has(name));
      const tooMany = totalPartitionsRefusal(namedOnce.map((spec) => requestedPartitions(spec, broker.config)));
      const describe = settingsDescriber(broker);
      const topics = await new YieldingItems().map([...specs.values()], async (spec) => {
        if (repeated.has(spec.name)) {
          return refused(spec.name, refuse(ErrorCode.INVALID_REQUEST, `topic ${spec.name} is named more than once`));
        }
        if (tooMany !== null) return refused(spec.name, tooMany);
        if (!allowsCreation(access, spec.name)) return refused(spec.name, TOPIC_DENIED);
        const audit = audited(access, "topic created", { topic: spec.name });
        const outcome = request.validateOnly ? preview(broker, spec) : await changeWithTimeout(
          broker.clock,
          request.timeoutMs,
          (ms) => createTopic(broker, spec, quota, ms).then(audit),
        );
        if (isRefusal(outcome)) return refused(spec.name, outcome);
        const result = created(outcome, spec, describe(outcome));
        return access.sees("topic", spec.name, "DescribeConfigs") ? result : { ...result, ...HIDDEN_SETTINGS };
      });
      context.throttle(quota.throttleMs);
      return { throttleTimeMs: 0, topics };
    },
  };
}

/** Returns the topic that would be created, for `validateOnly`. */
function preview(broker: CreatingBroker, spec: CreateTopicsRequest["topics"][number]): Topic | Refusal {
  const plan = planTopic(spec, planContext(broker));
  if (isRefusal(plan)) return plan;
  const settings = effectiveSettings(plan.overrides, broker.config);
  return { ...plan, topicId: broker.topics.newId(), settings };
}

/** Returns a function that describes a topic's settings. Topics without overrides share one description. */
function settingsDescriber({ config }: CreatingBroker): (topic: Topic) => DescribedConfig[] {
  const described = new Map<Topic["settings"], DescribedConfig[]>();
  return (topic) => {
    if (!described.has(topic.settings)) {
      described.set(topic.settings, describeTopicConfig(topic, config, describeValues));
    }
    return described.get(topic.settings)!;
  };
}

function created(topic: Topic, spec: TopicSpec, configs: readonly DescribedConfig[]): TopicResult {
  // Unlike DescribeConfigs, Kafka repeats the values as they were given.
  const given = new Map(spec.configs.map(({ name, value }) => [name, value]));
  return {
    name: topic.name,
    topicId: topic.topicId,
    errorCode: ErrorCode.NONE,
    errorMessage: null,
    topicConfigErrorCode: ErrorCode.NONE,
    numPartitions: topic.partitionCount,
    replicationFactor: topic.replicationFactor ?? 1,
    configs: configs.map((config) =>
      given.has(config.name) ? { ...config, value: given.get(config.name) ?? config.value } : config
    ),
  };
}

function refused(name: string, { errorCode, message }: Refusal): TopicResult {
  return {
    name,
    topicId: ZERO_UUID,
    errorCode,
    errorMessage: message,
    topicConfigErrorCode: ErrorCode.NONE,
    numPartitions: -1,
    replicationFactor: -1,
    configs: [],
  };
}
