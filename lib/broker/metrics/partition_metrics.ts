/** The metrics of the partitions that this broker leads. Replicas are as in Metadata: the live ones are in sync. */

import type { Clock } from "../../base/clock.ts";
import { counter, gauge, Labels, type Metric, metricBuilders } from "../../base/observability/metric.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { ClosedExtent } from "../../storage/unopened_log.ts";
import { replicasOf } from "../partitions/leadership/assignment_view.ts";
import type { Cluster } from "../partitions/leadership/cluster_view.ts";
import type { Partition } from "../partitions/partition.ts";
import { SHOWN_STATES } from "../partitions/partition_status.ts";
import type { Partitions } from "../partitions/partitions.ts";
import type { LogProbe } from "./log_probe.ts";
import { OnDemandMeasurement } from "./on_demand_measurement.ts";

const MEASURE_INTERVAL_MS = 5000;

/** A partition and its replica list. */
interface Row {
  readonly partition: Partition;
  readonly replicas: number;
  readonly live: number;
  readonly isFirst: boolean;
}

export interface PartitionMetricsOptions {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly cluster: Cluster;
  readonly topics: Topics;
  readonly partitions: Partitions;
  readonly probe: LogProbe;
}

/** Offsets and sizes of partitions that are not open are read in the background, and missing until then. */
export class PartitionMetrics {
  /** Partitions that the limit has left out. */
  omitted = 0;
  readonly #labels = new WeakMap<Partition, Labels>();
  readonly #measure: OnDemandMeasurement<void>;

  constructor(private readonly options: PartitionMetricsOptions) {
    const { clock, config, partitions, probe } = options;
    this.#measure = new OnDemandMeasurement(clock, () => MEASURE_INTERVAL_MS, async (signal) => {
      for (const partition of [...partitions.all()].slice(0, config.perWorker("metrics.max.partitions"))) {
        if (!signal.aborted && probe.extentOf(partition) === undefined) await probe.measure(partition);
      }
    });
  }

  stop(): void {
    this.#measure.stop();
  }

  *metrics(): Iterable<Metric> {
    const { config, partitions, topics } = this.options;
    this.#measure.read();
    const all = [...partitions.all()];
    const byState = Map.groupBy(all, ({ status }) => status.state);
    yield metricBuilders(SHOWN_STATES, (state) => ({ state }))
      .gauge("kaas_partitions", "Partitions assigned to this broker.", (state) => byState.get(state)?.length ?? 0);
    const damaged = all.reduce((sum, { damagedRangeCount }) => sum + damagedRangeCount, 0);
    yield gauge(
      "kaas_damaged_segments",
      "Places in the logs at which consumers cannot read on, because segments are damaged, missing or unreadable.",
      damaged,
    );
    yield counter(
      "kaas_verified_bytes_total",
      "Bytes of sealed segments read to check them for corruption.",
      partitions.verifiedBytes,
    );
    const led = all.filter(({ state }) => state !== "closed");
    yield gauge("kafka_server_replicamanager_leadercount", "Partitions that this broker leads.", led.length);
    yield gauge(
      "kafka_server_replicamanager_partitioncount",
      "Partitions on this broker. Equal to the leader count, because kaas has no followers.",
      led.length,
    );
    const rows = led.map((partition) => this.#rowOf(partition));
    yield gauge(
      "kafka_server_replicamanager_underreplicatedpartitions",
      "Partitions with a dead broker in their replica list. No data is at risk.",
      rows.filter(({ live, replicas }) => live < replicas).length,
    );
    const firsts = led.filter(({ index }) => index === 0).slice(0, config.get("metrics.max.topics"));
    yield metricBuilders(firsts, ({ topic }) => ({ topic })).gauge(
      "kafka_topic_partitions",
      "Partitions of the topic, reported by the leader of its first partition.",
      ({ topic }) => topics.get(topic)?.partitionCount ?? null,
    );
    this.omitted = rows.splice(config.perWorker("metrics.max.partitions")).length;
    yield* this.#ofEach(rows);
  }

  *#ofEach(rows: readonly Row[]): Iterable<Metric> {
    const { nodeId, probe } = this.options;
    const { gauge } = metricBuilders(rows, ({ partition }) => this.#labelsOf(partition));
    const known = (key: keyof ClosedExtent) => ({ partition }: Row) => probe.extentOf(partition)?.[key] ?? null;
    yield gauge("kafka_log_log_size", "Bytes of all segments.", known("sizeBytes"));
    yield gauge("kafka_topic_partition_current_offset", "High watermark.", known("highWatermark"));
    yield gauge("kafka_topic_partition_oldest_offset", "Log start offset.", known("logStartOffset"));
    yield gauge("kafka_topic_partition_leader", "Node ID of the leader.", () => nodeId);
    yield gauge(
      "kafka_topic_partition_leader_is_preferred",
      "1 if the preferred replica is the leader.",
      (row) => Number(row.isFirst),
    );
    yield gauge("kafka_topic_partition_replicas", "Length of the replica list.", (row) => row.replicas);
    yield gauge("kafka_cluster_partition_replicascount", "Length of the replica list.", (row) => row.replicas);
    yield gauge("kafka_topic_partition_in_sync_replica", "Live brokers in the replica list.", (row) => row.live);
    yield gauge(
      "kafka_topic_partition_under_replicated_partition",
      "1 if a broker in the replica list is dead.",
      (row) => Number(row.live < row.replicas),
    );
  }

  #rowOf(partition: Partition): Row {
    const { nodeId, cluster } = this.options;
    const leadership = cluster.leadershipOf(partition.topic, partition.index);
    const ids = leadership === null ? [nodeId] : replicasOf(leadership);
    const live = ids.filter((id) => cluster.isListed(id)).length;
    return { partition, replicas: ids.length, live, isFirst: ids[0] === nodeId };
  }

  #labelsOf(led: Partition): Labels {
    let labels = this.#labels.get(led);
    if (labels === undefined) this.#labels.set(led, labels = new Labels({ topic: led.topic, partition: led.index }));
    return labels;
  }
}
