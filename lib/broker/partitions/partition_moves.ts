/** Records the partitions that have moved to this broker, and the time that this took. Only for operators. */

import type { Clock } from "../../base/clock.ts";
import { type Metric, metricsBy } from "../../base/observability/metric.ts";
import { NamedTimings } from "../../base/observability/timings.ts";
import type { Vacancy } from "../../cluster/membership/assignment.ts";
import { nodeIdOf } from "../../cluster/membership/broker_record.ts";
import type { Output } from "../../operations/table.ts";
import type { Handover } from "../../storage/takeover/takeover_input.ts";
import type { ReadablePartition } from "./readable_partition.ts";

const KEPT_MOVES = 2000;
const CAUSES = ["handover", "failover", "stall"];

/** How a partition has come to this broker. */
export interface Arrival {
  /** The name of the former leader. */
  readonly from: string;
  readonly vacancy: Vacancy | undefined;
  /** Set if that leader had the log open, and has handed it over. */
  readonly handover: Handover | undefined;
}

/** A finished move; see `describe_status.ts`. */
export type FinishedMove = Output<"DescribeStatus">["moves"][number];

/** The moves to one broker. */
export class PartitionMoves {
  /** The latest moves, oldest first. */
  readonly latest: FinishedMove[] = [];
  /** The steps of opening and closing logs. */
  readonly steps: NamedTimings;
  readonly #unavailable: NamedTimings;
  readonly #counts = new Map(CAUSES.map((cause) => [cause, 0]));

  constructor(private readonly clock: Clock) {
    this.steps = new NamedTimings(clock);
    this.#unavailable = new NamedTimings(clock, CAUSES);
  }

  /** Records that a partition that has moved has been opened here. */
  finished({ topic, index: partition, leaderEpoch }: ReadablePartition, { from, vacancy }: Arrival): void {
    const atMs = Math.round(this.clock.wallMs());
    const cause = vacancy?.cause ?? "unknown";
    const unavailableMs = vacancy === undefined ? -1 : Math.max(0, atMs - vacancy.sinceMs);
    if (vacancy !== undefined) this.#unavailable.of(cause).recordSince(this.clock.monotonicMs() - unavailableMs);
    this.#counts.set(cause, (this.#counts.get(cause) ?? 0) + 1);
    this.latest.push({ topic, partition, leaderEpoch, fromNodeId: nodeIdOf(from), cause, atMs, unavailableMs });
    if (this.latest.length > KEPT_MOVES) this.latest.shift();
  }

  *metrics(): Iterable<Metric> {
    yield metricsBy("cause", this.#counts)
      .counter("kaas_partition_moves_total", "Partitions that moved to this broker.", ([, count]) => count);
    yield metricsBy("cause", this.#unavailable).histogram(
      "kaas_partition_unavailable_seconds",
      "Time from when the former leader stopped serving until the partition was open here.",
      ([, times]) => times,
    );
    yield metricsBy("step", this.steps)
      .histogram("kaas_takeover_step_seconds", "Time of each step of opening and closing a log.", ([, times]) => times);
  }
}
