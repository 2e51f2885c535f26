/** Topic creation for request handlers, and request timeouts for topic changes. */

import { type Clock, within } from "../../../base/clock.ts";
import { ErrorCode, isRefusal, type Refusal, refuse } from "../../../base/errors.ts";
import { brokerIdOf } from "../../../cluster/membership/worker_ids.ts";
import { type PlanContext, planTopic, type TopicSpec } from "../../../cluster/topics/topic_plan.ts";
import type { Topic } from "../../../cluster/topics/topic_registry.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import { type MutationQuota, unlimited } from "../../../security/quotas/client_quotas.ts";
import type { Broker } from "./served_broker.ts";

/** An accepted change gets at least this long, which is enough for the largest request on a slow volume. */
const MIN_CHANGE_MS = 10 * 60_000;

/** Returns the cluster state needed to validate new topics and partitions. */
export function planContext(broker: Pick<Broker, "cluster" | "config" | "topics">): PlanContext {
  return {
    namesLike: (key) => broker.topics.namesLike(key),
    brokerIds: broker.cluster.registeredIds(),
    config: broker.config,
  };
}

/** Creates the topic, subject to the quota. Resolves once it is durable and has leaders, or with an error. */
export function createTopic(
  broker: Pick<Broker, "cluster" | "config" | "topics">,
  spec: TopicSpec,
  quota: MutationQuota = unlimited,
  timeoutMs?: number,
): Promise<Topic | Refusal> {
  return broker.topics.create(spec.name, () => {
    const plan = planTopic(spec, planContext(broker));
    return isRefusal(plan) ? plan : quota.take(plan.partitionCount) ?? plan;
  }, timeoutMs);
}

/** Creates those topics that do not exist, and logs each failure. */
export async function createMissingTopics(
  broker: Pick<Broker, "cluster" | "config" | "topics" | "logger">,
  specs: readonly TopicSpec[],
): Promise<void> {
  await Promise.all(
    specs.filter(({ name }) => broker.topics.get(name) === undefined).map(async (spec) => {
      // The other brokers of a compose file may not have started yet. The factor does not affect durability.
      const brokerCount = new Set(broker.cluster.registeredIds().map(brokerIdOf)).size;
      const replicationFactor = Math.min(spec.replicationFactor, Math.max(1, brokerCount));
      const created = await createTopic(broker, { ...spec, replicationFactor });
      if (!isRefusal(created) || broker.topics.get(spec.name) !== undefined) return;
      broker.logger.error("topic could not be created", { topic: spec.name, reason: created.message });
    }),
  );
}

/** Creates a topic with the broker's defaults, as {@link createTopic} does. */
export function createDefaultTopic(
  broker: Pick<Broker, "cluster" | "config" | "topics">,
  name: string,
  quota?: MutationQuota,
): Promise<Topic | Refusal> {
  return createTopic(broker, { name, numPartitions: -1, replicationFactor: -1, assignments: [], configs: [] }, quota);
}

/**
 * Runs a change, and waits for it until the request's timeout. The change then continues in the background.
 * @param change gets the time after which it must no longer begin to commit
 */
export function changeWithTimeout<T>(
  clock: Clock,
  timeoutMs: number,
  change: (timeoutMs: number) => Promise<T>,
): Promise<T | Refusal> {
  const late = refuse(ErrorCode.REQUEST_TIMED_OUT, "the request timed out before the change was complete");
  return within<T | Refusal>(clock, timeoutMs, change(Math.max(timeoutMs, MIN_CHANGE_MS)), late);
}

/** Creating a topic requires Create on the cluster or on the topic. */
export function allowsCreation(access: Access, name: string): boolean {
  return access.holds("Create", "cluster") || access.allows("Create", "topic", name);
}
