/** The dependencies of the operator, for tests on a fake API server. */
import { checkSettings } from "../../../cli/broker_settings.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import type { KubeApi } from "../../../lib/kubernetes/api.ts";
import type { TopicPolicy } from "../../../lib/kubernetes/operator/shared/kinds.ts";
import type { OperatorContext } from "../../../lib/kubernetes/operator/shared/operator_context.ts";
import { SeededRandom } from "../simulation/seeded_random.ts";

/** The policy of a KafkaCluster that sets none. */
export const defaultTopicPolicy: TopicPolicy = {
  createResources: false,
  deletionPolicy: "Delete",
  isFromCluster: true,
  partitions: null,
};

/** Returns the context of a controller for the cluster `kaas`. */
export function fakeContext(api: KubeApi, clock: Clock, isActive = () => true): OperatorContext {
  return {
    api,
    clock,
    random: new SeededRandom(7),
    logger: silentLogger,
    cluster: "kaas",
    image: null,
    isActive,
    checkSettings,
    topicDefaults: { createResources: false, deletionPolicy: undefined },
  };
}
