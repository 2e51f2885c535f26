/**
 * The lag of the groups that this broker coordinates. It asks the leaders of their partitions in the background, so a
 * reader never waits, and each group is reported by one broker.
 */

import { YieldingItems } from "../../base/async/yielding.ts";
import { type Clock, yieldToEventLoop } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import { Labels, type Metric, metricBuilders } from "../../base/observability/metric.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { belongsTo } from "../../coordinator/groups/offsets.ts";
import type { BrokerConnections } from "../../network/client/broker_connections.ts";
import { partitionKey } from "../../partition_state.ts";
import {
  BEYOND_THE_END,
  describeLagRequest,
  describeLagResponse,
  MAX_LAG_POSITIONS,
} from "../../protocol/messages/describe_lag.ts";
import type { Cluster } from "../partitions/leadership/cluster_view.ts";
import type { GroupCoordinators } from "../shards/group_coordinators.ts";
import { fetchShareStatuses, partitionsOfTopics } from "../shares/share_offsets.ts";
import { SharePartitions, type ShareStatus } from "../shares/share_partitions.ts";
import { type LagSample, withSample } from "./lag_history.ts";
import { type Lag, type LogPosition, type LogProbe, UNKNOWN_LAG } from "./log_probe.ts";
import { OnDemandMeasurement } from "./on_demand_measurement.ts";

/** A group's ID is repeated in each of its series, so groups with longer ones are left out. */
const MAX_GROUP_ID_LENGTH = 512;

type PartitionLag = LogPosition & Lag & { readonly labels: Labels; readonly share?: ShareStatus | undefined };

type Position = Pick<PartitionLag, "topic" | "partition" | "share"> & { readonly offset: number | bigint };

/** A group at its last measurement. */
export interface MeasuredGroup {
  readonly groupId: string;
  readonly members: number;
  /** Where the group has an offset, without the topics that its members no longer read. */
  readonly partitions: readonly PartitionLag[];
  /** The other partitions that its members read. Their lag counts from the log start. */
  uncommitted: readonly PartitionLag[];
  /** Covers only the topics of `partitions`, so authorization for those topics also covers the history. */
  history: readonly LagSample[];
}

export interface GroupLagOptions {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly cluster: Cluster;
  readonly topics: Topics;
  readonly groups: GroupCoordinators;
  readonly shares: SharePartitions;
  readonly probe: LogProbe;
  /** Not shared with other work, which would have to wait behind these requests. */
  readonly connections: Pick<BrokerConnections, "call">;
}

/** Measures lag while it is being read. */
export class GroupLag {
  /** Groups that the limits have left out. */
  omitted = 0;
  readonly #measured: OnDemandMeasurement<MeasuredGroup[]>;

  constructor(private readonly options: GroupLagOptions) {
    const { clock, config } = options;
    this.#measured = new OnDemandMeasurement(
      clock,
      () => config.get("metrics.lag.interval.ms"),
      (signal, last) => this.#measure(signal, last ?? []),
    );
  }

  stop(): void {
    this.#measured.stop();
  }

  /** Returns the last measurement of the groups that are still here. */
  groups(): MeasuredGroup[] {
    return this.#measured.read()?.filter(({ groupId }) => this.#offsetCount(groupId) !== undefined) ?? [];
  }

  *metrics(): Iterable<Metric> {
    const groups = this.groups();
    yield metricBuilders(groups, ({ groupId }) => ({ consumergroup: groupId }))
      .gauge("kafka_consumergroup_members", "Members of the group.", ({ members }) => members);
    const { gauge } = metricBuilders(groups.flatMap(({ partitions }) => partitions), ({ labels }) => labels);
    yield gauge(
      "kafka_consumergroup_current_offset",
      "Committed offset, or start offset of a share group.",
      ({ offset }) => offset,
    );
    yield gauge(
      "kafka_consumergroup_lag",
      "Consumer lag: the offsets from the group's offset, or from the log start if that is later, to the high watermark.",
      ({ lag }) => lag < 0 ? null : lag,
    );
    yield gauge(
      "kaas_consumergroup_lag_seconds",
      "For how long the first record that the group has not consumed has waited; 0 if there is none.",
      ({ lagMs }) => lagMs < 0 ? null : lagMs / 1000,
    );
    yield gauge(
      "kaas_consumergroup_out_of_range",
      "1 where the group's offset lies beyond the end of the partition.",
      ({ lag }) => lag === BEYOND_THE_END ? 1 : null,
    );
    yield gauge(
      "kaas_sharegroup_locked",
      "Offsets that members of a share group have locked.",
      ({ share }) => share?.locks.reduce((sum, { count }) => sum + count, 0) ?? null,
    );
    yield gauge(
      "kaas_sharegroup_delayed",
      "Offsets that wait to be delivered to a share group again.",
      ({ share }) => share?.delayed ?? null,
    );
    yield gauge(
      "kaas_sharegroup_pending_dead_letters",
      "Offsets whose dead letters are not written yet.",
      ({ share }) => share?.deadLetters ?? null,
    );
    yield metricBuilders(groups.flatMap(({ uncommitted }) => uncommitted), ({ labels }) => labels).gauge(
      "kaas_consumergroup_uncommitted",
      "Offsets in a partition that the group's members read, but have never committed in.",
      ({ lag, lagMs }) => lag < 0 ? null : lagMs === 0 ? 0 : lag,
    );
    const topics = groups.flatMap(({ groupId, partitions }) =>
      Array.from(Map.groupBy(partitions, ({ topic }) => topic), ([topic, all]) => ({ groupId, topic, all }))
    );
    const { untyped } = metricBuilders(topics, ({ groupId, topic }) => ({ consumergroup: groupId, topic }));
    yield untyped(
      "kafka_consumergroup_current_offset_sum",
      "Sum of the committed offsets in a topic.",
      ({ all }) => all.reduce((sum, { offset }) => sum + offset, 0),
    );
    yield untyped(
      "kafka_consumergroup_lag_sum",
      "Lag in a topic, if that of all its partitions is known.",
      ({ all }) => all.some(({ lag }) => lag < 0) ? null : all.reduce((sum, { lag }) => sum + lag, 0),
    );
  }

  #offsetCount(groupId: string): number | undefined {
    const coordinator = this.options.groups.of(groupId);
    return coordinator.availability === ErrorCode.NONE ? coordinator.offsetCount(groupId) : undefined;
  }

  async #measure(signal: AbortSignal, last: readonly MeasuredGroup[]): Promise<MeasuredGroup[]> {
    const groups = await this.#committed();
    const byLeader = Map.groupBy(
      groups.flatMap(({ partitions, uncommitted }) => [...partitions, ...uncommitted]),
      ({ topic, partition }) => this.options.cluster.leadershipOf(topic, partition)?.nodeId ?? -1,
    );
    await Promise.all(Array.from(byLeader, async ([leader, led]) => {
      while (led.length > 0) {
        await yieldToEventLoop();
        const positions = led.splice(0, MAX_LAG_POSITIONS);
        const lags = signal.aborted ? undefined : await this.#ask(leader, positions);
        if (lags === undefined) return;
        positions.forEach((position, at) =>
          Object.assign(position, { lag: position.share?.lag ?? lags[at].lag, lagMs: lags[at].lagMs })
        );
      }
    }));
    const earlier = new Map(last.map((group) => [group.groupId, group]));
    const atMs = Math.round(this.options.clock.wallMs());
    await new YieldingItems().map(groups, (group) => {
      const topics = new Set(group.partitions.map(({ topic }) => topic));
      const before = earlier.get(group.groupId);
      const history = before?.partitions.every(({ topic }) => topics.has(topic)) ? before.history : [];
      group.history = withSample(history, atMs, group.partitions);
    });
    return groups;
  }

  /** Returns the groups that fit into the limit as a whole, with unknown lag. Groups with members come first. */
  async #committed(): Promise<MeasuredGroup[]> {
    const { config, groups, topics } = this.options;
    const items = new YieldingItems();
    const taken: MeasuredGroup[] = [];
    const all = groups.list();
    let room = config.get("metrics.max.group.offsets");
    const { live = [], idle = [] } = Object.groupBy(all, ({ state }) => state === "Empty" ? "idle" : "live");
    for (const { groupId, type } of live.concat(idle)) {
      if (room === 0) break;
      if ((this.#offsetCount(groupId) ?? Infinity) > room) continue;
      const positions: readonly Position[] = type === "share"
        ? await this.#startOffsets(groupId)
        : groups.of(groupId).offsetsOf(groupId)?.all().filter((one) =>
          belongsTo(one, topics.readable.get(one.topic))
        ) ?? [];
      const read = groups.of(groupId).topicsReadBy(groupId);
      const offsets = positions.filter(({ topic, offset }) => offset >= 0 && (read?.has(topic) ?? true));
      if (offsets.length > room || groupId.length > MAX_GROUP_ID_LENGTH) continue;
      room -= Math.max(1, offsets.length);
      const partitions = await items.map(offsets, (position) => unmeasured(groupId, position));
      const members = groups.of(groupId).memberCount(groupId);
      taken.push({ groupId, members, partitions, uncommitted: [], history: [] });
    }
    // These get only the room that is left, so that a wide subscription displaces no group.
    await items.map(taken, (group) => {
      group.uncommitted = this.#uncommitted(group).take(room).toArray();
      room -= group.uncommitted.length;
    });
    this.omitted = all.length - taken.length;
    return taken;
  }

  *#uncommitted({ groupId, partitions }: MeasuredGroup): Generator<PartitionLag> {
    const { groups, topics } = this.options;
    const committed = new Set(partitions.map(partitionKey));
    for (const topic of groups.of(groupId).topicsReadBy(groupId) ?? []) {
      for (let partition = 0; partition < (topics.readable.get(topic)?.partitionCount ?? 0); partition++) {
        if (!committed.has(partitionKey({ topic, partition }))) {
          yield unmeasured(groupId, { topic, partition, offset: 0 });
        }
      }
    }
  }

  async #startOffsets(groupId: string): Promise<Position[]> {
    const { groups, shares } = this.options;
    const partitions = partitionsOfTopics(shares, groups.of(groupId).shareTopics.of(groupId) ?? []);
    const statuses = await fetchShareStatuses(shares, groupId, partitions, { timeoutMs: 0 });
    return statuses.map((share, at) => ({ ...partitions[at], offset: share.startOffset, share }));
  }

  async #ask(leader: number, positions: readonly LogPosition[]): Promise<Lag[] | undefined> {
    const { nodeId, probe, connections } = this.options;
    if (leader === nodeId) return await probe.lagsOf(positions);
    return (await connections.call(leader, describeLagRequest, describeLagResponse, 0, { positions }))?.results;
  }
}

function unmeasured(groupId: string, { topic, partition, offset, share }: Position): PartitionLag {
  return {
    share,
    topic,
    partition,
    offset: Math.min(Number(offset), Number.MAX_SAFE_INTEGER),
    labels: new Labels({ consumergroup: groupId, topic, partition }),
    ...UNKNOWN_LAG,
  };
}
