/** Connects all that measures a broker, for its metrics and for the console. */

import type { Yielder } from "../../base/async/yielding.ts";
import { type Component, inOrder, polling } from "../../base/lifecycle.ts";
import type { MemoryBudget } from "../../base/memory_budget.ts";
import { gauge, type Metric, metricsBy } from "../../base/observability/metric.ts";
import type { MetricExport } from "../../base/observability/metric_export.ts";
import { controllerMetrics } from "../../cluster/controller/controller_metrics.ts";
import type { EmbeddedController } from "../../cluster/controller/embedded_controller.ts";
import type { LeaseWatch } from "../../cluster/lease/lease_watch.ts";
import type { BrokerRecord } from "../../cluster/membership/broker_record.ts";
import type { Membership } from "../../cluster/membership/membership.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { InterBrokerConnections } from "../../network/client/broker_connections.ts";
import type { GuardedDisk } from "../../volume/isolation/guarded_disk.ts";
import type { Platform } from "../../volume/platform.ts";
import type { RefreshPrompts } from "../partitions/clients/refresh_prompts.ts";
import type { PartitionStorage } from "../partitions/create_storage.ts";
import type { AssignmentView } from "../partitions/leadership/assignment_view.ts";
import type { Cluster } from "../partitions/leadership/cluster_view.ts";
import type { FinishedMove } from "../partitions/partition_moves.ts";
import type { GroupCoordinators } from "../shards/group_coordinators.ts";
import type { SharePartitions } from "../shares/share_partitions.ts";
import { BrokerStates } from "./broker_states.ts";
import { clientLimitMetrics } from "./client_limit_metrics.ts";
import { ClientTelemetry } from "./client_telemetry.ts";
import { ClientTraffic } from "./client_traffic.ts";
import { folderMetrics, folderStatus } from "./folder_metrics.ts";
import { GroupLag, type MeasuredGroup } from "./group_lag.ts";
import { LogProbe } from "./log_probe.ts";
import { PartitionMetrics } from "./partition_metrics.ts";
import { PartitionSizes } from "./partition_sizes.ts";
import { RequestMetrics } from "./request_metrics.ts";
import { requestTracer } from "./request_spans.ts";
import type { TopicTraffic } from "./topic_traffic.ts";

const RATE_INTERVAL_MS = 2000;

export interface BrokerMetricsOptions {
  readonly traffic: TopicTraffic;
  readonly config: BrokerConfig;
  readonly guardedDisk: GuardedDisk;
  readonly membership: Membership;
  readonly brokers: LeaseWatch<BrokerRecord>;
  readonly assignment: AssignmentView;
  readonly cluster: Cluster;
  readonly controller: EmbeddedController;
  readonly topics: Topics;
  readonly storage: PartitionStorage;
  readonly groups: GroupCoordinators;
  readonly shares: SharePartitions;
  readonly prompts: RefreshPrompts;
  readonly lostFiles: Set<string>;
  readonly memory: MemoryBudget;
  readonly yielder: Yielder;
  /** Connections for measuring consumer lag. `stop` closes them. */
  readonly connections: InterBrokerConnections;
  readonly metricExport: MetricExport;
}

/** The latest measurements of partitions, groups and data folders. */
export interface Measurements {
  readonly probe: LogProbe;
  readonly moves: readonly FinishedMove[];
  readonly sizes: PartitionSizes["read"];
  groups(): MeasuredGroup[];
  folders(): ReturnType<typeof folderStatus>;
}

export interface BrokerMetrics extends Component {
  readonly requests: RequestMetrics;
  readonly clients: ClientTraffic;
  readonly telemetry: ClientTelemetry;
  readonly measurements: Measurements;
}

/** Adds the broker's metrics to `metricExport`. */
export function createBrokerMetrics(
  { disk, clock, random, logger }: Platform,
  options: BrokerMetricsOptions,
): BrokerMetrics {
  const { config, guardedDisk, membership, brokers, assignment, cluster, controller, topics, storage } = options;
  const { traffic, groups, shares, prompts, lostFiles, memory, yielder, connections, metricExport } = options;
  const { partitions, resources, wals, moves } = storage;
  const { nodeId } = membership;
  const { otlp } = metricExport;
  const probe = new LogProbe({ disk, clock, partitions, findByTime: resources.findByTime });
  const clients = new ClientTraffic(clock);
  const requests = new RequestMetrics(clock, clients, requestTracer(otlp, { clock, random, topics }));
  const led = new PartitionMetrics({ nodeId, clock, config, cluster, topics, partitions, probe });
  const sizes = new PartitionSizes(clock, partitions, probe);
  const states = new BrokerStates(cluster, assignment, logger);
  const lag = new GroupLag({ nodeId, clock, config, cluster, topics, probe, groups, shares, connections });

  metricExport.add(function* (): Iterable<Metric> {
    const maxTopics = config.get("metrics.max.topics");
    yield gauge(
      "kaas_session_valid",
      "1 while this broker has a valid session (its lease on the volume), otherwise 0.",
      Number(membership.isValid()),
    );
    yield gauge("kaas_session_age_seconds", "Time since the session was renewed.", membership.sinceRenewalMs() / 1000);
    const lostCount = lostFiles.size + topics.lostConfigCount;
    yield gauge("kaas_lost_files", "Damaged settings files and journals that need `kaas repair`.", lostCount);
    yield* controllerMetrics(controller.isActive, assignment.latest, brokers);
    yield* clientLimitMetrics(memory, yielder);
    yield* traffic.metrics(maxTopics);
    for (const source of [requests, led, lag, shares, moves, prompts, states]) yield* source.metrics();
    yield gauge(
      "kaas_uncheckpointed_bytes",
      "Bytes of the open logs that successors would scan after a crash.",
      storage.checkpoints.uncheckpointedBytes,
    );
    yield* folderMetrics(guardedDisk, resources, wals);
    const omitted = { topics: Math.max(0, traffic.size - maxTopics), partitions: led.omitted, groups: lag.omitted };
    yield metricsBy("kind", Object.entries(omitted))
      .gauge(
        "kaas_metrics_omitted",
        "Topics, partitions and groups that are omitted from the metrics because of a metrics.max setting.",
        ([, count]) => count,
      );
  });

  let measuredMs = -Infinity;
  const rates = polling(clock, RATE_INTERVAL_MS, () => {
    const seconds = (clock.monotonicMs() - measuredMs) / 1000;
    traffic.measure(seconds, (name) => topics.readable.get(name) !== undefined);
    clients.measure(seconds);
    measuredMs = clock.monotonicMs();
    states.update();
  });
  return {
    ...inOrder({ stop: () => connections.close() }, rates, led, sizes, lag),
    requests,
    clients,
    telemetry: new ClientTelemetry({ nodeId, clock, random, config, receiver: otlp?.takesMetrics ? otlp : null }),
    measurements: {
      probe,
      moves: moves.latest,
      sizes: () => sizes.read(),
      groups: () => lag.groups(),
      folders: () => folderStatus(guardedDisk, resources, wals),
    },
  };
}
