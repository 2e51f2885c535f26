/** Metrics of the memory budget, and of the turns that clients take on the event loop. */

import type { Yielder } from "../../base/async/yielding.ts";
import type { MemoryBudget } from "../../base/memory_budget.ts";
import { counter, type Metric, metricBuilders, metricsBy } from "../../base/observability/metric.ts";

/** The metrics name this many clients of each pool. */
const NAMED_CLIENTS = 5;

export function* clientLimitMetrics(memory: MemoryBudget, yielder: Yielder): Iterable<Metric> {
  const pools = metricsBy("pool", Object.entries(memory));
  yield pools.gauge(
    "kaas_memory_pool_limit_bytes",
    "Size of each pool of the memory budget.",
    ([, one]) => one.limitBytes,
  );
  yield pools.gauge(
    "kaas_memory_pool_used_bytes",
    "Memory that clients hold in each pool.",
    ([, one]) => one.usedBytes,
  );
  yield pools.counter(
    "kaas_memory_pool_shortages_total",
    "Times that a client waited for memory, or was refused it.",
    ([, one]) => one.shortages,
  );
  const largest = Object.entries(memory).flatMap(([pool, { held }]) =>
    [...held].sort((a, b) => b[1] - a[1]).slice(0, NAMED_CLIENTS).map(([client, bytes]) => ({ pool, client, bytes }))
  );
  yield metricBuilders(largest, ({ pool, client }) => ({ pool, client }))
    .gauge(
      "kaas_memory_client_bytes",
      "Memory of the five largest users or addresses in each pool.",
      ({ bytes }) => bytes,
    );
  yield counter(
    "kaas_request_turn_waits_total",
    "Times that a request was delayed to share the event loop fairly between clients.",
    yielder.waits,
  );
}
