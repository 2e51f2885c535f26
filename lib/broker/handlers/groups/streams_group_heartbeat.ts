/**
 * StreamsGroupHeartbeat (0–1): a thread of a Kafka Streams application joins, renews its session, acknowledges
 * revocations, or leaves (KIP-1071). Missing internal topics are created with the member's rights and quota.
 */

import { within } from "../../../base/clock.ts";
import { ErrorCode, isRefusal, KafkaError } from "../../../base/errors.ts";
import { internalTopicRefusal, topicNameProblem } from "../../../cluster/topics/topic_name.ts";
import { MAX_PARTITIONS_PER_REQUEST, planTopic } from "../../../cluster/topics/topic_plan.ts";
import { groupSettingValue } from "../../../config/group_config.ts";
import { listTasks, taskSetOf } from "../../../coordinator/groups/streams/tasks.ts";
import {
  type InternalTopic,
  streamsStatus,
  StreamsStatusCode,
  topicsOfTopology,
} from "../../../coordinator/groups/streams/topology.ts";
import { deferReply } from "../../../network/server/handler.ts";
import {
  streamsGroupHeartbeatRequest,
  streamsGroupHeartbeatResponse,
} from "../../../protocol/messages/streams_group_heartbeat.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { Access } from "../../../security/authorization/authorizer.ts";
import type { MutationQuota } from "../../../security/quotas/client_quotas.ts";
import { audited, type CheckingHandler, TOPIC_DENIED } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { allowsCreation, createTopic, planContext } from "../shared/topic_creation.ts";
import { memberClientOf, requireDescribe } from "./managed_groups.ts";

type Dependencies = Pick<Broker, "clock" | "cluster" | "config" | "groups" | "quotas" | "topics">;

/** A heartbeat waits this long for its topics, so that it can report a failure. */
const CREATION_WAIT_MS = 1000;
/** Bounds the work that a small request can cause. */
const TOPICS_PER_HEARTBEAT = 200;

export function streamsGroupHeartbeatHandler(
  broker: Dependencies,
): CheckingHandler<ValueOf<typeof streamsGroupHeartbeatRequest>, InputOf<typeof streamsGroupHeartbeatResponse>> {
  const creating = new Set<string>();
  return {
    request: streamsGroupHeartbeatRequest,
    response: streamsGroupHeartbeatResponse,
    overloadError: ErrorCode.COORDINATOR_NOT_AVAILABLE,
    largeReplies: true,
    handle(request, context, access) {
      const topics = topicsOfTopology(request.topology);
      for (const name of topics) {
        const problem = topicNameProblem(name) ?? internalTopicRefusal(name)?.message;
        if (problem) throw new KafkaError(ErrorCode.STREAMS_INVALID_TOPOLOGY, problem);
      }
      requireDescribe(access, topics);
      const coordinator = broker.groups.of(request.groupId);
      // Authorize the topics of the group's topology too: the response reveals them to a member with an older one.
      const group = request.topology && coordinator.find("streams", request.groupId);
      if (group && "topology" in group) requireDescribe(access, topicsOfTopology(group.topology));
      const given = coordinator.streamsHeartbeat({
        ...request,
        ...memberClientOf(context),
        apiVersion: context.apiVersion,
        owned: taskSetOf(request),
      });
      return deferReply(
        Promise.resolve(given).then(async ({ assignment, details, missing = [], ...reply }) => {
          const common = { ...reply, throttleTimeMs: 0, memberId: reply.memberId ?? "", status: [] };
          if (details === undefined) return common;
          const problem = missing.length > 0 &&
            await createInternalTopics(broker, missing, creating, access, broker.quotas.mutations(context, "strict"));
          const own = broker.config.groupOverrides.get(request.groupId);
          return {
            ...common,
            ...details,
            ...assignment && listTasks(assignment),
            taskOffsetIntervalMs: groupSettingValue("streams.task.offset.interval.ms", own, broker.config),
            acceptableRecoveryLag: groupSettingValue("streams.acceptable.recovery.lag", own, broker.config),
            heartbeatIntervalMs: coordinator.settingsOf(request.groupId).streams.heartbeatIntervalMs,
            status: details.status!.map((one) =>
              problem && one.statusCode === StreamsStatusCode.MISSING_INTERNAL_TOPICS
                ? streamsStatus("MISSING_INTERNAL_TOPICS", problem)
                : one
            ),
          };
        }),
      );
    },
  };
}

/**
 * Creates as many of the topics as one request may, and returns a reason if one cannot be created.
 * @param creating the topics that are being created already
 */
async function createInternalTopics(
  broker: Dependencies,
  missing: readonly InternalTopic[],
  creating: Set<string>,
  access: Access,
  quota: MutationQuota,
): Promise<string | undefined> {
  let room = MAX_PARTITIONS_PER_REQUEST;
  const problems = missing.slice(0, TOPICS_PER_HEARTBEAT).map(
    async ({ name, partitions, replicationFactor, topicConfigs }) => {
      const configs = topicConfigs.map(({ key, value }) => ({ name: key, value }));
      const spec = {
        name,
        numPartitions: partitions,
        replicationFactor: replicationFactor || -1,
        assignments: [],
        configs,
      };
      // Every heartbeat tries again, so a hopeless attempt must not reach the volume.
      let outcome: object = allowsCreation(access, name) ? planTopic(spec, planContext(broker)) : TOPIC_DENIED;
      if (!isRefusal(outcome) && (room -= partitions) >= 0 && !creating.has(name)) {
        creating.add(name);
        outcome = await createTopic(broker, spec, quota).then(audited(access, "topic created", { topic: name }))
          .finally(
            () => creating.delete(name),
          );
      }
      if (!isRefusal(outcome) || outcome.errorCode === ErrorCode.TOPIC_ALREADY_EXISTS) return undefined;
      return `The internal topic ${name} cannot be created: ${outcome.message}`;
    },
  );
  return (await within(broker.clock, CREATION_WAIT_MS, Promise.all(problems), [])).find(Boolean);
}
