/** Counts the traffic of each topic on this broker. The handlers add to plain fields. */

import { ErrorCode } from "../../base/errors.ts";
import { Labels, type Metric, metricBuilders } from "../../base/observability/metric.ts";
import { Flow, type Rates, totalRates } from "./flow.ts";

/** Errors that only send a client elsewhere. As in Kafka, they do not count as failures. */
const REDIRECTIONS: ReadonlySet<number> = new Set([
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  ErrorCode.UNKNOWN_TOPIC_ID,
  ErrorCode.FENCED_LEADER_EPOCH,
  ErrorCode.UNKNOWN_LEADER_EPOCH,
  ErrorCode.OFFSET_OUT_OF_RANGE,
]);

/** The counters, by their names in Kafka's BrokerTopicMetrics. */
const HELP = {
  bytesIn: "Bytes appended.",
  bytesOut: "Bytes of records sent to consumers.",
  messagesIn: "Records appended.",
  totalProduceRequests: "Produce requests, counted for each partition.",
  totalFetchRequests: "Fetch requests, counted for each partition.",
  failedProduceRequests: "Batches that were refused, except to redirect the client.",
  failedFetchRequests: "Reads that were refused, except to redirect the client.",
};
const COUNTERS = Object.keys(HELP) as (keyof typeof HELP)[];

/** The traffic of one topic. */
class Traffic {
  bytesIn = 0;
  bytesOut = 0;
  messagesIn = 0;
  totalProduceRequests = 0;
  totalFetchRequests = 0;
  failedProduceRequests = 0;
  failedFetchRequests = 0;
  /** The partitions that are in use, by index. */
  readonly flows = new Map<number, Flow>();

  constructor(readonly labels: Labels) {}

  appended(partition: number, bytes: number, records: number): void {
    this.bytesIn += bytes;
    this.messagesIn += records;
    const flow = this.#flowOf(partition);
    flow.bytesIn += bytes;
    flow.recordsIn += records;
  }

  /** Counts the answer for one partition of a Produce request. */
  produced(errorCode: number): void {
    this.totalProduceRequests++;
    if (errorCode !== ErrorCode.NONE && !REDIRECTIONS.has(errorCode)) this.failedProduceRequests++;
  }

  /** Counts the answer for one partition of a Fetch request. */
  fetched(partition: number, errorCode: number, bytes: number): void {
    this.totalFetchRequests++;
    this.bytesOut += bytes;
    if (bytes > 0) this.#flowOf(partition).bytesOut += bytes;
    if (errorCode !== ErrorCode.NONE && !REDIRECTIONS.has(errorCode)) this.failedFetchRequests++;
  }

  /** Updates the rates, `seconds` after the last time. */
  measure(seconds: number): void {
    for (const [partition, flow] of this.flows) {
      flow.measure(seconds);
      if (flow.isIdle) this.flows.delete(partition);
    }
  }

  #flowOf(partition: number): Flow {
    let flow = this.flows.get(partition);
    if (flow === undefined) this.flows.set(partition, flow = new Flow());
    return flow;
  }
}

/** The traffic of all topics. */
export class TopicTraffic {
  /** Grows with every request that writes or reads a topic. */
  activity = 0;
  readonly #topics = new Map<string, Traffic>();
  /** The counts of deleted topics, kept so that the totals never decrease. */
  readonly #deleted = new Traffic(new Labels({}));

  get size(): number {
    return this.#topics.size;
  }

  /** Returns the counters of a topic. It must exist: clients must not be able to add names. */
  of(topic: string): Traffic {
    this.activity++;
    let traffic = this.#topics.get(topic);
    if (traffic === undefined) this.#topics.set(topic, traffic = new Traffic(new Labels({ topic })));
    return traffic;
  }

  /** Updates the rates, `seconds` after the last time, and forgets deleted topics. */
  measure(seconds: number, exists: (topic: string) => boolean): void {
    for (const [topic, traffic] of this.#topics) {
      traffic.measure(seconds);
      if (exists(topic)) continue;
      for (const name of COUNTERS) this.#deleted[name] += traffic[name];
      this.#topics.delete(topic);
    }
  }

  /** Returns the rates of the topics that are in use. */
  rates(): (Rates & { readonly topic: string })[] {
    return Array.from(this.#topics, ([topic, { flows }]) => ({ topic, ...totalRates(flows.values()) }))
      .filter(({ bytesInPerSecond, bytesOutPerSecond }) => bytesInPerSecond + bytesOutPerSecond > 0);
  }

  /** Returns the rates of a partition; undefined if it is idle. */
  ratesOf(topic: string, partition: number): Rates | undefined {
    return this.#topics.get(topic)?.flows.get(partition);
  }

  /** As in Kafka, the series without a topic is the total. */
  *metrics(maxTopics: number): Iterable<Metric> {
    const { counter } = metricBuilders(
      [this.#deleted, ...this.#topics.values().take(maxTopics)],
      ({ labels }) => labels,
    );
    for (const name of COUNTERS) {
      const total = this.#topics.values().reduce((sum, traffic) => sum + traffic[name], this.#deleted[name]);
      yield counter(
        `kafka_server_brokertopicmetrics_${name.toLowerCase()}_total`,
        HELP[name],
        (traffic) => traffic === this.#deleted ? total : traffic[name],
      );
    }
  }
}
