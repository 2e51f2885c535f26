/** Limits how much of a worker's memory one client can take. */

import { type MemoryBudget, memoryBudget } from "../base/memory_budget.ts";
import type { ReportLimit } from "../base/observability/limit_hits.ts";
import { BrokerConfig } from "../config/broker_config.ts";

/** Creates the memory budget of a worker's clients, which reports shortages. */
export function clientMemoryBudget(config: BrokerConfig, reportLimit: ReportLimit): MemoryBudget {
  const memory = memoryBudget(config.get("client.memory.max.bytes"), config.perWorker("queued.max.request.bytes"));
  for (const [name, pool] of Object.entries(memory)) {
    const hasOwnSetting = name === "requests" && config.get("queued.max.request.bytes") > 0;
    const setting = hasOwnSetting ? "queued.max.request.bytes" : "client.memory.max.bytes";
    pool.shortageListeners.add((client) =>
      reportLimit(setting, client, { pool: name, heldBytes: pool.held.get(client) ?? 0, poolBytes: pool.limitBytes })
    );
  }
  return memory;
}
