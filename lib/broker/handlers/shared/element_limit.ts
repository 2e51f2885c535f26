/** Limits the size of a request. */

import { coordinatorKinds } from "../../../cluster/membership/shard_layout.ts";
import type { RequestContext } from "../../../network/server/handler.ts";
import { MAX_REQUEST_ELEMENTS } from "../../../protocol/compile_decoder.ts";
import type { Broker } from "./served_broker.ts";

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
