/** The metrics of the partitions that this broker leads. Replicas are as in Metadata: the leader is the only one. */

import type { Clock } from "../clock.ts";
import type { BrokerConfig } from "../config/broker_config.ts";
import { gauge, Labels, type Metric, metricsBy, metricsOver } from "../observability/metric.ts";
import type { Partition, Partitions } from "../partitions/partitions.ts";
import type { ClosedExtent } from "../storage/unopened_log.ts";
import type { Topics } from "../topics/topic_registry.ts";
import type { LogProbe } from "./log_probe.ts";
import { OnDemand } from "./on_demand.ts";

const SURVEY_INTERVAL_MS = 5000;

export interface PartitionMetricsOptions {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly topics: Topics;
  readonly partitions: Partitions;
  readonly probe: LogProbe;
}

/** Offsets and sizes of partitions that are not open are read in the background, and missing until then. */
export class PartitionMetrics {
  /** Partitions that the limit has left out. */
  omitted = 0;
  readonly #labels = new WeakMap<Partition, Labels>();
  readonly #survey: OnDemand<void>;

  constructor(private readonly options: PartitionMetricsOptions) {
    const { clock, config, partitions, probe } = options;
    this.#survey = new OnDemand(clock, () => SURVEY_INTERVAL_MS, async (signal) => {
      for (const partition of [...partitions.all()].slice(0, config.get("metrics.max.partitions"))) {
        if (!signal.aborted && probe.extentOf(partition) === undefined) await probe.survey(partition);
      }
    });
  }

  stop(): void {
    this.#survey.stop();
  }

  *metrics(): Iterable<Metric> {
    const { config, partitions, topics } = this.options;
    this.#survey.read();
    const all = [...partitions.all()];
    const states = { unopened: 0, opening: 0, leading: 0, stalled: 0, hung: 0, closed: 0 };
    for (const one of all) states[one.isHung ? "hung" : one.failedToOpen ? "stalled" : one.state]++;
    yield metricsBy("state", Object.entries(states))
      .gauge("kaas_partitions", "Partitions assigned to this broker.", ([, count]) => count);
    const led = all.filter(({ state }) => state !== "closed");
    yield gauge("kafka_server_replicamanager_leadercount", "Partitions that this broker leads.", led.length);
    yield gauge("kafka_server_replicamanager_partitioncount", "The same as the leader count.", led.length);
    yield gauge("kafka_server_replicamanager_underreplicatedpartitions", "0: there are no followers.", 0);
    const firsts = led.filter(({ index }) => index === 0).slice(0, config.get("metrics.max.topics"));
    yield metricsOver(firsts, ({ topic }) => ({ topic })).gauge(
      "kafka_topic_partitions",
      "Partitions of the topic, reported by the leader of its first.",
      ({ topic }) => topics.get(topic)?.partitionCount ?? null,
    );
    this.omitted = led.splice(config.get("metrics.max.partitions")).length;
    yield* this.#ofEach(led);
  }

  *#ofEach(led: readonly Partition[]): Iterable<Metric> {
    const { nodeId, probe } = this.options;
    const { gauge } = metricsOver(led, (partition) => this.#labelsOf(partition));
    const known = (key: keyof ClosedExtent) => (partition: Partition) => probe.extentOf(partition)?.[key] ?? null;
    yield gauge("kafka_log_log_size", "Bytes of all segments.", known("sizeBytes"));
    yield gauge("kafka_topic_partition_current_offset", "High watermark.", known("highWatermark"));
    yield gauge("kafka_topic_partition_oldest_offset", "Log start offset.", known("logStartOffset"));
    yield gauge("kafka_topic_partition_leader", "Node ID of the leader.", () => nodeId);
    const sole = "1: the leader is the only replica.";
    yield gauge("kafka_topic_partition_leader_is_preferred", sole, () => 1);
    yield gauge("kafka_topic_partition_replicas", sole, () => 1);
    yield gauge("kafka_topic_partition_in_sync_replica", sole, () => 1);
    yield gauge("kafka_cluster_partition_replicascount", sole, () => 1);
    yield gauge("kafka_topic_partition_under_replicated_partition", "0: there are no followers.", () => 0);
  }

  #labelsOf(led: Partition): Labels {
    let labels = this.#labels.get(led);
    if (labels === undefined) this.#labels.set(led, labels = new Labels({ topic: led.topic, partition: led.index }));
    return labels;
  }
}
