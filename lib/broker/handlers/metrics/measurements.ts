/** The APIs for what the console and the commands show beyond Kafka's: status, lag, clients and health. */

import { ErrorCode } from "../../../base/errors.ts";
import { metricsResponse } from "../../../base/observability/exposition.ts";
import { type TopicPartition } from "../../../base/topic_partition.ts";
import { version } from "../../../base/version.ts";
import { reachedAtMs } from "../../../coordinator/groups/offsets.ts";
import { describeClientsRequest, describeClientsResponse } from "../../../protocol/messages/describe_clients.ts";
import { describeLagRequest, describeLagResponse, MAX_LAG_POSITIONS } from "../../../protocol/messages/describe_lag.ts";
import { describeStatusRequest, describeStatusResponse } from "../../../protocol/messages/describe_status.ts";
import { describeHealthRequest, describeHealthResponse } from "../../../protocol/messages/operations.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { UNKNOWN_LAG } from "../../metrics/log_probe.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { isKaasTool } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

/** Serves DescribeStatus. It leaves out what the caller may not describe. */
export function describeStatusHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof describeStatusRequest>, InputOf<typeof describeStatusResponse>> {
  return {
    request: describeStatusRequest,
    response: describeStatusResponse,
    isListedFor: isKaasTool,
    handle({ movesSinceMs, includeGroups, includeSizes, historyOf, stillOf }, _context, access) {
      const { traffic, measurements } = broker;
      const isVisible = ({ topic }: { readonly topic: string }) => access.sees("topic", topic);
      const groups = includeGroups ? measurements.groups().filter(({ groupId }) => access.sees("group", groupId)) : [];
      const lagging = groups.filter(({ partitions }) => partitions.some(({ lag }) => lag > 0)).map((one) =>
        one.groupId
      );
      const charted = historyOf !== null && access.sees("group", historyOf) &&
        measurements.groups().find(({ groupId }) => groupId === historyOf);
      return {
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
    },
  };
}

function stillTimes({ clock, groups }: Broker, groupId: string): (TopicPartition & { stillMs: number })[] {
  const coordinator = groups.of(groupId);
  if (coordinator.availability !== ErrorCode.NONE) return [];
  return (coordinator.offsetsOf(groupId)?.all() ?? []).map((one) => ({
    topic: one.topic,
    partition: one.partition,
    stillMs: Math.max(0, Math.round(clock.wallMs() - reachedAtMs(one))),
  }));
}

/** Serves DescribeLag. A topic that the caller may not describe looks like one that does not exist. */
export function describeLagHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof describeLagRequest>, InputOf<typeof describeLagResponse>> {
  return {
    request: describeLagRequest,
    response: describeLagResponse,
    isListedFor: isKaasTool,
    async handle({ positions, isUsageOnly }, _context, access) {
      const asked = positions.slice(0, MAX_LAG_POSITIONS)
        .map((one) => access.allows("Describe", "topic", one.topic) ? one : { ...one, topic: "" });
      const { partitions, traffic, measurements: { probe } } = broker;
      const seesSizes = access.sees("cluster");
      if (isUsageOnly && seesSizes) {
        await probe.measureSizes(asked.flatMap(({ topic, partition }) => partitions.get(topic, partition) ?? []));
      }
      const lags = isUsageOnly ? asked.map(() => UNKNOWN_LAG) : await probe.lagsOf(asked);
      const results = asked.map(({ topic, partition }, at) => {
        const led = partitions.get(topic, partition);
        if (led === undefined) return lags[at];
        const extent = probe.extentOf(led);
        const rates = traffic.ratesOf(topic, partition);
        return {
          ...lags[at],
          logStartOffset: extent?.logStartOffset ?? -1,
          highWatermark: extent?.highWatermark ?? -1,
          sizeBytes: seesSizes ? probe.sizeOf(led) ?? -1 : -1,
          bytesInPerSecond: Math.ceil(rates?.bytesInPerSecond ?? 0),
          bytesOutPerSecond: Math.ceil(rates?.bytesOutPerSecond ?? 0),
        };
      });
      return { results };
    },
  };
}

/** Serves DescribeClients. It names only topics that the caller may describe. */
export function describeClientsHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof describeClientsRequest>, InputOf<typeof describeClientsResponse>> {
  return {
    request: describeClientsRequest,
    response: describeClientsResponse,
    largeReplies: true,
    isListedFor: isKaasTool,
    handle({ topic }, _context, access) {
      if (topic !== null && !access.allows("Describe", "topic", topic)) return { clients: [] };
      const isVisible = (name: string): boolean => access.sees("topic", name);
      return { clients: broker.clients.list(topic).map((one) => ({ ...one, topics: one.topics.filter(isVisible) })) };
    },
  };
}

/** Serves DescribeHealth. Metrics and the details of problems can name any topic or user, so they need Alter. */
export function describeHealthHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof describeHealthRequest>, InputOf<typeof describeHealthResponse>> {
  return {
    request: describeHealthRequest,
    response: describeHealthResponse,
    largeReplies: true,
    isListedFor: isKaasTool,
    async handle({ includePartitions, includeMetrics }, _context, access) {
      const { health, logger } = broker;
      const seesAll = access.holds("Alter", "cluster");
      return {
        version,
        ...health.summary(seesAll),
        warnings: logger.recentWarnings().map((one) => seesAll ? one : { ...one, details: "" }),
        partitions: includePartitions ? health.partitions().filter(({ topic }) => access.sees("topic", topic)) : [],
        metrics: includeMetrics && seesAll ? await metricsResponse(health.metrics(), null).bytes() : new Uint8Array(),
      };
    },
  };
}
