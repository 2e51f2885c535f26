/** Limits what one client can take of a worker: its memory, and the size of a request. */

import { type MemoryBudget, memoryBudget } from "../base/memory_budget.ts";
import type { ReportLimit } from "../base/observability/limit_hits.ts";
import { coordinatorKinds } from "../cluster/membership/shard_layout.ts";
import { BrokerConfig } from "../config/broker_config.ts";
import type { RequestContext } from "../network/server/handler.ts";
import { MAX_REQUEST_ELEMENTS } from "../protocol/compile_decoder.ts";
import { eraseRecordsRequest, MAX_ERASED_RECORDS } from "../protocol/messages/erase_records.ts";
import type { Broker } from "./handlers/shared/served_broker.ts";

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

/**
 * Returns a function that gives the maximum number of elements in a request, which bounds how long its handler blocks
 * the event loop. The limit is `max.request.elements` plus an allowance for the existing topics, partitions, groups and
 * transactional IDs. A user who may list all groups gets the highest limit, to fetch their offsets in any partition.
 */
export function elementLimit(
  { config, topics, groups, transactions, authorizer }: Pick<
    Broker,
    "config" | "topics" | "groups" | "transactions" | "authorizer"
  >,
): (context: RequestContext) => number {
  const [groupShards, transactionShards] = coordinatorKinds;
  let version = -1;
  let existing = 0;
  return (context) => {
    const isLoggedIn = !context.connectionState.login?.isPending;
    const access = authorizer.accessOf(context, "");
    // An erasure comes in one request, since each request rewrites segments. Its elements are mere numbers.
    const isErasing = isLoggedIn && context.apiKey === eraseRecordsRequest.apiKey && access.holdsOnAnyTopic("Delete");
    if (isErasing) return MAX_ERASED_RECORDS + config.get("max.request.elements");
    const ids = isLoggedIn ? estimatedCount(groups, groupShards) + estimatedCount(transactions, transactionShards) : 0;
    if (isLoggedIn && (access.sees("cluster") || access.sees("group", "*"))) return MAX_REQUEST_ELEMENTS + ids;
    if (version !== topics.version) existing = [...topics.all()].reduce((sum, one) => sum + 1 + one.partitionCount, 0);
    version = topics.version;
    return Math.min(config.get("max.request.elements") + 2 * existing, MAX_REQUEST_ELEMENTS) + ids;
  };
}

/** Estimates the groups or transactional IDs of the cluster from this broker's shards, over which they are spread evenly. */
function estimatedCount(
  { owned }: { readonly owned: ReadonlyMap<number, { readonly size: number }> },
  { partitionCount }: { readonly partitionCount: number },
): number {
  return partitionCount * Math.max(0, ...Array.from(owned.values(), ({ size }) => size));
}
