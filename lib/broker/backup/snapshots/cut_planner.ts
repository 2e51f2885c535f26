/**
 * Finds for each broker a window of its own clock that contains one common moment; see `CommitBarrier`.
 *
 * A broker has read its clock between the sending of a request and the arrival of the answer, which bounds the difference
 * between the two clocks (Cristian, "Probabilistic clock synchronization", 1989). No wall clock is involved.
 */

import { settleAll } from "../../../base/async/settle_all.ts";
import type { Clock } from "../../../base/clock.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { type CutWindow, MAX_LEAD_MS, MAX_WINDOW_MS } from "../../../storage/commit_barrier.ts";
import { unavailable } from "./failures.ts";

/** Linux adjusts the rate of each monotonic clock by up to 0.05 %. A larger drift shows as a contradiction. */
const DRIFT = 0.001;
/** A timer is no more exact than this, so a narrower window would not shorten the pause. */
const GOOD_WINDOW_MS = 2;
const MAX_READINGS = 4;
/** A window starts at least this far ahead, so that the request arrives in time. Clients are not delayed meanwhile. */
const MIN_LEAD_MS = 50;

/** Another broker's clock minus this broker's, at this broker's time `atMs`. */
interface Offset {
  readonly minMs: number;
  readonly maxMs: number;
  readonly atMs: number;
}

interface CutPlannerOptions {
  readonly clock: Clock;
  readonly nodeId: number;
  /** Resolves to the monotonic time of another broker. @throws {KafkaError} */
  readClock(nodeId: number): Promise<number>;
}

export class CutPlanner {
  readonly #offsets = new Map<number, Offset>();
  #leadMs = MIN_LEAD_MS;

  constructor(private readonly options: CutPlannerOptions) {}

  /**
   * Calls `cut` for each broker. A broker that is alone gets no window.
   * @throws {KafkaError} if a broker answers too slowly, or a clock has jumped; and what `cut` throws
   */
  async atOneMoment<T>(
    nodeIds: readonly number[],
    cut: (nodeId: number, window?: CutWindow) => Promise<T>,
  ): Promise<T[]> {
    const others = nodeIds.filter((nodeId) => nodeId !== this.options.nodeId);
    if (others.length === 0) return [await cut(this.options.nodeId)];
    await settleAll(others.map((nodeId) => this.#measure(nodeId)));
    const momentMs = this.options.clock.monotonicMs() + this.#leadMs;
    const windows = nodeIds.map((nodeId) => this.#windowOf(nodeId, momentMs));
    const results = await settleAll(nodeIds.map((nodeId, at) => cut(nodeId, windows[at]))).catch((error) => {
      if (error?.code === ErrorCode.REQUEST_TIMED_OUT) this.#leadMs = Math.min(2 * this.#leadMs, MAX_LEAD_MS / 2);
      throw error?.code === ErrorCode.REQUEST_TIMED_OUT ? unavailable(error.message) : error;
    });
    this.#leadMs = Math.max(0.9 * this.#leadMs, MIN_LEAD_MS);
    const agreements = await settleAll(others.map((nodeId) => this.#read(nodeId)));
    if (agreements.includes(false)) throw unavailable("the clock of a broker has jumped");
    return results;
  }

  #windowOf(nodeId: number, momentMs: number): CutWindow {
    const { minMs, maxMs } = this.#offsetAt(nodeId, momentMs);
    if (maxMs - minMs >= MAX_WINDOW_MS) throw unavailable(`broker ${nodeId} answers too slowly`);
    return { fromMs: momentMs + minMs, untilMs: momentMs + maxMs };
  }

  async #measure(nodeId: number): Promise<void> {
    for (let readings = 0; readings < MAX_READINGS; readings++) {
      await this.#read(nodeId);
      const { minMs, maxMs } = this.#offsets.get(nodeId)!;
      if (maxMs - minMs <= GOOD_WINDOW_MS) return;
    }
  }

  /** Narrows an offset. Resolves to false, and starts over, if the reading contradicts the earlier readings. */
  async #read(nodeId: number): Promise<boolean> {
    const { clock, readClock } = this.options;
    const sentMs = clock.monotonicMs();
    const theirMs = await readClock(nodeId);
    const atMs = clock.monotonicMs();
    const read = { minMs: theirMs - atMs, maxMs: theirMs - sentMs + DRIFT * (atMs - sentMs), atMs };
    const known = this.#offsetAt(nodeId, atMs);
    const both = { minMs: Math.max(known.minMs, read.minMs), maxMs: Math.min(known.maxMs, read.maxMs), atMs };
    const agrees = both.minMs <= both.maxMs;
    this.#offsets.set(nodeId, agrees ? both : read);
    return agrees;
  }

  #offsetAt(nodeId: number, atMs: number): Offset {
    if (nodeId === this.options.nodeId) return { minMs: 0, maxMs: 0, atMs };
    const known = this.#offsets.get(nodeId) ?? { minMs: -Infinity, maxMs: Infinity, atMs };
    const driftMs = DRIFT * (atMs - known.atMs);
    return { minMs: known.minMs - driftMs, maxMs: known.maxMs + driftMs, atMs };
  }
}
