/** Creates the memory budget and the scheduler that the clients of a worker share, with their metrics and log lines. */

import { Yielder } from "../base/async/yielding.ts";
import { type MemoryBudget, memoryBudget } from "../base/memory_budget.ts";
import type { Clock } from "../base/clock.ts";
import type { Logger } from "../base/observability/logger.ts";
import { BrokerConfig } from "../config/broker_config.ts";
import { counter, type Metric, metricsBy, metricsOver } from "../base/observability/metric.ts";
import type { Broker } from "./handlers/shared/served_broker.ts";
import type { RequestContext } from "../network/server/handler.ts";
import { MAX_REQUEST_ELEMENTS } from "../protocol/compile_decoder.ts";

/** A shortage in a pool is logged at most this often. */
const LOG_INTERVAL_MS = 60_000;
/** The metrics name this many clients of each pool. */
const NAMED_CLIENTS = 5;

export interface FairShares {
  readonly memory: MemoryBudget;
  readonly yielder: Yielder;
}

export function fairShares(config: BrokerConfig, clock: Clock, logger: Logger): FairShares {
  const memory = memoryBudget(config.get("client.memory.max.bytes"), config.shareOf("queued.max.request.bytes"));
  for (const [name, pool] of Object.entries(memory)) {
    let loggedMs = -Infinity;
    pool.onShortage = (client) => {
      if (clock.monotonicMs() < loggedMs + LOG_INTERVAL_MS) return;
      loggedMs = clock.monotonicMs();
      const fields = { pool: name, client, heldBytes: pool.held.get(client) ?? 0, poolBytes: pool.limitBytes };
      logger.warn("a client has used its share of client.memory.max.bytes", fields);
    };
  }
  return { memory, yielder: new Yielder() };
}

/**
 * Returns the limit of elements for a request. A handler works through its request in one step, so users may name what
 * exists, and a fixed amount beyond that. Administrators have other ways to stall a broker.
 */
export function elementLimit({ config, topics, authorizer }: Broker): (context: RequestContext) => number {
  let [version, existing] = [-1, 0];
  return (context) => {
    const isAdministrator = !context.connectionState.login?.isPending &&
      authorizer.accessOf(context, "").sees("cluster", undefined, "Alter");
    if (isAdministrator) return MAX_REQUEST_ELEMENTS;
    if (version !== topics.version) existing = [...topics.all()].reduce((sum, one) => sum + 1 + one.partitionCount, 0);
    version = topics.version;
    return Math.min(config.get("max.request.elements") + 2 * existing, MAX_REQUEST_ELEMENTS);
  };
}

export function* fairShareMetrics({ memory, yielder }: FairShares): Iterable<Metric> {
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
  yield metricsOver(largest, ({ pool, client }) => ({ pool, client }))
    .gauge(
      "kaas_memory_client_bytes",
      "Memory of the five largest users or addresses in each pool.",
      ({ bytes }) => bytes,
    );
  yield counter("kaas_request_turn_waits_total", "Times that a request waited for its client's turn.", yielder.waits);
}
