/** The operations for what the console and the commands show beyond Kafka: status, lag, clients and health. */

import { ErrorCode } from "../../../base/errors.ts";
import { metricsResponse } from "../../../base/observability/exposition.ts";
import { version } from "../../../base/version.ts";
import { reachedAtMs } from "../../../coordinator/groups/offsets.ts";
import type { Order, Output } from "../../../operations/table.ts";
import { Access } from "../../../security/authorization/authorizer.ts";
import { UNKNOWN_LAG } from "../../metrics/log_probe.ts";
import type { Handlers } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

export function measurementHandlers(broker: Broker): Handlers<`Describe${"Status" | "Lag" | "Clients" | "Health"}`> {
  return {
    DescribeStatus: (order, { access }) => statusOf(broker, order, access),
    DescribeLag: (order, { access }) => usageOf(broker, order, access),

    DescribeClients({ topic }, { access }) {
      if (topic !== null && !access.allows("Describe", "topic", topic)) return [];
      const isVisible = (name: string): boolean => access.sees("topic", name);
      return broker.clients.list(topic).map((one) => ({ ...one, topics: one.topics.filter(isVisible) }));
    },

    async DescribeHealth({ includePartitions, includeMetrics }, { access }) {
      const { health, logger } = broker;
      // Metrics and the details of problems can name any topic or user.
      const seesAll = access.holds("Alter", "cluster");
      return {
        version,
        ...health.summary(seesAll),
        warnings: logger.recentWarnings().map((one) => seesAll ? one : { ...one, details: "" }),
        partitions: includePartitions ? health.partitions().filter(({ topic }) => access.sees("topic", topic)) : [],
        metrics: includeMetrics && seesAll ? await metricsResponse(health.metrics(), null).text() : "",
      };
    },
  };
}

function statusOf(broker: Broker, order: Order<"DescribeStatus">, access: Access): Output<"DescribeStatus"> {
  const { movesSinceMs, includeGroups, includeSizes, historyOf, stillOf } = order;
  const { traffic, measurements } = broker;
  const isVisible = ({ topic }: { readonly topic: string }) => access.sees("topic", topic);
  const groups = includeGroups ? measurements.groups().filter(({ groupId }) => access.sees("group", groupId)) : [];
  const lagging = groups.filter(({ partitions }) => partitions.some(({ lag }) => lag > 0)).map((one) => one.groupId);
  const charted = historyOf !== null && access.sees("group", historyOf) &&
    measurements.groups().find(({ groupId }) => groupId === historyOf);
  return {
    caller: access.caller.principal.id,
    lagHistory: charted && charted.partitions.every(isVisible) ? charted.history : [],
    topics: traffic.rates().filter(isVisible),
    moves: measurements.moves.filter((move) => move.atMs >= movesSinceMs && isVisible(move)),
    sizes: includeSizes && access.sees("cluster") ? measurements.sizes().filter(isVisible) : [],
    folders: access.sees("cluster") ? measurements.folders() : [],
    groups: groups.map(({ groupId, partitions, uncommitted }) => ({
      groupId,
      partitions: partitions.filter(isVisible),
      uncommitted: uncommitted.filter(isVisible),
    })),
    still: [...new Set([...stillOf, ...lagging])].filter((groupId) => access.sees("group", groupId))
      .map((groupId) => ({ groupId, partitions: stillTimes(broker, groupId).filter(isVisible) }))
      .filter(({ partitions }) => partitions.length > 0),
  };
}

function stillTimes(
  { clock, groups }: Broker,
  groupId: string,
): Output<"DescribeStatus">["still"][number]["partitions"] {
  const coordinator = groups.of(groupId);
  if (coordinator.availability !== ErrorCode.NONE) return [];
  return (coordinator.offsetsOf(groupId)?.all() ?? []).map((one) => ({
    topic: one.topic,
    partition: one.partition,
    stillMs: Math.max(0, Math.round(clock.wallMs() - reachedAtMs(one))),
    silentMs: Math.max(0, Math.round(clock.wallMs() - one.committedAtMs)),
  }));
}

/** A topic that the caller may not describe looks like one that does not exist. */
async function usageOf(
  { partitions, traffic, measurements: { probe } }: Broker,
  { positions, isUsageOnly }: Order<"DescribeLag">,
  access: Access,
): Promise<Output<"DescribeLag">> {
  const asked = positions.map((one) => access.allows("Describe", "topic", one.topic) ? one : { ...one, topic: "" });
  const seesSizes = access.sees("cluster");
  if (isUsageOnly && seesSizes) {
    await probe.measureSizes(asked.flatMap(({ topic, partition }) => partitions.get(topic, partition) ?? []));
  }
  const lags = isUsageOnly ? asked.map(() => UNKNOWN_LAG) : await probe.lagsOf(asked);
  return asked.map(({ topic, partition }, at) => {
    const led = partitions.get(topic, partition);
    const extent = led && probe.extentOf(led);
    const rates = traffic.ratesOf(topic, partition);
    return {
      ...lags[at],
      logStartOffset: extent?.logStartOffset ?? -1,
      highWatermark: extent?.highWatermark ?? -1,
      sizeBytes: led && seesSizes ? probe.sizeOf(led) ?? -1 : -1,
      bytesInPerSecond: led ? Math.ceil(rates?.bytesInPerSecond ?? 0) : -1,
      bytesOutPerSecond: led ? Math.ceil(rates?.bytesOutPerSecond ?? 0) : -1,
    };
  });
}
