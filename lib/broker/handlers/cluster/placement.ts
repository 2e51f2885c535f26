/** The operations that drain and rebalance. An order is durable when it is answered. */

import type { Handlers } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

export function placementHandlers({ placement }: Broker): Handlers<"DrainBroker" | "Rebalance"> {
  return {
    async DrainBroker(order, { access }) {
      const state = await placement.drain(order);
      if (order.action === "status" || order.action === "try") return state;
      access.changed(order.action === "start" ? "drain requested" : "drain cancelled", { broker: order.nodeId });
      return state;
    },

    async Rebalance(order, { access }) {
      const plan = await placement.rebalance(order);
      if (!order.dryRun) access.changed("rebalance requested", { by: plan.by, release: order.release });
      return plan;
    },
  };
}
