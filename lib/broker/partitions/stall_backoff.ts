/**
 * Releases stalled partitions, so that a takeover under a new epoch can recover them. A partition that stalls repeatedly
 * is released with exponential backoff: its volume may be unavailable for a long time.
 */
import { Backoff } from "../../base/async/retry.ts";
import type { Clock } from "../../base/clock.ts";
import type { BrokerReport } from "../../cluster/membership/broker_report.ts";
import type { Partition } from "./partition.ts";

const BACKOFF = { minMs: 1000, maxMs: 15_000 };
/** The backoff is reset after this long without a stall. */
const RESET_AFTER_MS = 120_000;

/** The recent stalls of each partition. */
export class StallBackoff {
  /** Oldest first. */
  readonly #stalls = new Map<string, { readonly backoff: Backoff; readonly atMs: number }>();

  constructor(private readonly clock: Clock, private readonly report: Pick<BrokerReport, "release">) {}

  /** Releases a partition: at once the first time, otherwise after the backoff, if it is still led and stalled. */
  stalled(partition: Partition, hasSession: () => boolean): void {
    const { topic, topicId, index, leaderEpoch } = partition;
    const nowMs = this.clock.monotonicMs();
    for (const [key, { atMs }] of this.#stalls) {
      if (nowMs - atMs <= RESET_AFTER_MS) break;
      this.#stalls.delete(key);
    }
    const key = `${topic}/${index}`;
    const backoff = this.#stalls.get(key)?.backoff;
    this.#stalls.delete(key);
    this.#stalls.set(key, { backoff: backoff ?? new Backoff(BACKOFF), atMs: nowMs });
    // "stalled" moves the partition, "closed" keeps it here. A full folder is just as full for other brokers.
    const kind = partition.openLog?.stalled?.kind;
    const why = kind === "no-space" || kind === "healed" ? "closed" : "stalled";
    const endedMs = this.clock.wallMs();
    const release = () => {
      if (!partition.release()) return;
      void this.report.release([{ topic, topicId, partition: index, epoch: leaderEpoch, endedMs }], why);
    };
    if (backoff === undefined || kind === "healed") return release();
    this.clock.schedule(backoff.nextMs(), () => {
      if (hasSession()) release();
    });
  }
}
