/** The part of a broker that measures it, for metrics and for the console. */

import { inOrder, type Part, polling } from "../base/lifecycle.ts";
import { gauge, type Metric, metricsBy } from "../base/observability/metric.ts";
import type { MetricExport } from "../base/observability/metric_export.ts";
import { controllerMetrics } from "../cluster/controller/controller_metrics.ts";
import type { Broker } from "./handlers/shared/served_broker.ts";
import type { ClusterNode } from "./join_cluster.ts";
import { ClientTelemetry } from "./metrics/client_telemetry.ts";
import { folderMetrics, folderStatus } from "./metrics/folder_metrics.ts";
import { GroupLag } from "./metrics/group_lag.ts";
import { LogProbe } from "./metrics/log_probe.ts";
import { PartitionMetrics } from "./metrics/partition_metrics.ts";
import { PartitionSizes } from "./metrics/partition_sizes.ts";
import { RequestMetrics } from "./metrics/request_metrics.ts";
import { requestTracer } from "./metrics/request_spans.ts";
import { TopicTraffic } from "./metrics/topic_traffic.ts";
import type { ClusterNodeOptions } from "./node_options.ts";
import { fairShareMetrics } from "./fair_shares.ts";
import { SharePartitions } from "./shares/share_partitions.ts";
import { BrokerStates } from "./metrics/broker_states.ts";

const RATE_INTERVAL_MS = 2000;

export interface MeasuringPart extends Part {
  readonly forHandlers: Pick<Broker, "traffic" | "telemetry" | "measurements">;
  readonly requests: RequestMetrics;
}

/** Creates the part, and adds its metrics to `exported`. */
export function measuringPart(
  options: ClusterNodeOptions,
  node: ClusterNode & { readonly shares: SharePartitions },
  exported: MetricExport,
): MeasuringPart {
  const { disk, guard, clock, random, config } = options;
  const { membership, cluster, topics, partitions, groups, shares, resources, moves } = node;
  const { otlp } = exported;
  const probe = new LogProbe({ disk, clock, partitions, findByTime: resources.findByTime });
  const common = { nodeId: membership.nodeId, clock, random, config, topics, probe };
  const links = options.connect(cluster, node.brokers);
  const traffic = new TopicTraffic();
  const requests = new RequestMetrics(clock, requestTracer(otlp, common));
  const led = new PartitionMetrics({ ...common, cluster, partitions });
  const sizes = new PartitionSizes(clock, partitions, probe);
  const states = new BrokerStates(cluster, options.logger);
  const lag = new GroupLag({ ...common, cluster, groups, shares, links });

  exported.add(function* (): Iterable<Metric> {
    const maxTopics = config.get("metrics.max.topics");
    yield gauge("kaas_session_valid", "1 while this broker has a session.", Number(membership.isValid()));
    yield gauge("kaas_session_age_seconds", "Time since the session was renewed.", membership.sinceRenewalMs() / 1000);
    const lostFiles = node.lostFiles.size + topics.lostConfigCount;
    yield gauge("kaas_lost_files", "Settings files and journals that wait for `kaas admin repair`.", lostFiles);
    yield* controllerMetrics(node.controller.isActive, node.assignment.latest, node.brokers);
    yield* fairShareMetrics(options);
    yield* traffic.metrics(maxTopics);
    for (const source of [requests, led, lag, shares, moves, states]) yield* source.metrics();
    if (guard) yield* folderMetrics(guard, resources);
    const omitted = { topics: Math.max(0, traffic.size - maxTopics), partitions: led.omitted, groups: lag.omitted };
    yield metricsBy("kind", Object.entries(omitted))
      .gauge("kaas_metrics_omitted", "Topics, partitions and groups that a limit leaves out.", ([, count]) => count);
  });

  let measuredMs = -Infinity;
  const rates = polling(clock, RATE_INTERVAL_MS, () => {
    traffic.measure((clock.monotonicMs() - measuredMs) / 1000, (name) => topics.readable.get(name) !== undefined);
    measuredMs = clock.monotonicMs();
    states.update();
  });
  return {
    ...inOrder({ stop: () => links.close() }, rates, led, sizes, lag),
    requests,
    forHandlers: {
      traffic,
      telemetry: new ClientTelemetry({ ...common, receiver: otlp?.takesMetrics ? otlp : null }),
      measurements: {
        probe,
        moves: moves.latest,
        sizes: () => sizes.read(),
        groups: () => lag.groups(),
        folders: () => guard ? folderStatus(guard, resources) : [],
      },
    },
  };
}
