/** A broker with a topic `t` that sets `retention.ms`. */

import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { createTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { withAdminBroker } from "../../../../support/brokers/admin_broker.ts";

export async function withTopic(test: (broker: Broker) => Promise<void>, settings = {}): Promise<void> {
  await withAdminBroker(async (broker) => {
    const configs = [{ name: "retention.ms", value: "1000" }];
    await createTopic(broker, { name: "t", numPartitions: 1, replicationFactor: 1, assignments: [], configs });
    await test(broker);
  }, { settings });
}
