/**
 * Decides when a broker's logs write checkpoints, and so bounds what its successors scan after a crash. PostgreSQL's
 * `max_wal_size` is a budget of the same kind.
 *
 * Example: 50 logs grow evenly. At 192 MiB, each has 3.8 MiB after its checkpoint, and the log with the most goes
 * first. The logs then take turns, each after about 7.7 MiB.
 */

import { mapLimited } from "../base/async/map_limited.ts";
import { type Clock, finishesWithin, repeat, type Timer } from "../base/clock.ts";

const MIB = 1024 * 1024;
/** The target for the bytes that a crash leaves to scan. One log may use a third, because its scan is sequential. */
export const SCAN_BUDGET_BYTES = 192 * MIB;
/** A log with fewer bytes past its checkpoint gets no new checkpoint, because scanning them takes a single read. */
const MIN_BYTES = 64 * 1024;
/** Few logs per round get a checkpoint for fewer new bytes than this, or thousands of logs would write constantly. */
const WORTHWHILE_BYTES = MIB;
const RATIONED_PER_ROUND = 2;
/** A round chooses among this many of those logs, in turn, so that its work does not grow with their number. */
const SAMPLED_PER_ROUND = 128;
/** A busy log must grow by this many times its last checkpoint's size before the next: encoding blocks the thread. */
const MIN_GAIN = 16;
const AT_ONCE = 8;
const ROUND_MS = 100;
/** A round waits this long for one log's checkpoint, and then goes on with the other logs. */
const SLOW_MS = 1000;
/** A log is quiet after this time without an append. Also the delay before a failed checkpoint is retried. */
const QUIET_MS = 30_000;
/** `PartitionLog.tidy` is delayed until no partition has been opened for this long, but by at most `QUIET_MS`. */
const CALM_MS = 1000;

/** The members of `PartitionLog` that the scheduler uses. They are documented there. */
export interface ScheduledLog {
  readonly uncheckpointedBytes: number;
  readonly checkpointBytes: number;
  checkpoint(): Promise<boolean>;
  tidy(): Promise<void>;
}

/** A log with enough new bytes for a checkpoint. Times are monotonic ms. */
interface Candidate {
  readonly log: ScheduledLog;
  bytes: number;
  changedMs: number;
  notBeforeMs: number;
}

export class CheckpointScheduler {
  /** The sum over all open logs. */
  uncheckpointedBytes = 0;
  readonly #candidates = new Map<ScheduledLog, Candidate>();
  /** The candidates with {@link WORTHWHILE_BYTES}. The budget limits their number. */
  readonly #large = new Set<ScheduledLog>();
  #unsampled = this.#candidates.values();
  /** The takeover time of each log whose cleanup (`PartitionLog.tidy`) is still to run; oldest first. */
  readonly #untidy = new Map<ScheduledLog, number>();
  #lastTakeoverMs = 0;
  #timer: Timer | null = null;

  constructor(private readonly clock: Clock, private readonly budgetBytes = SCAN_BUDGET_BYTES) {}

  /** Schedules `log.tidy` for after the current burst of takeovers, for which clients are waiting. */
  tidyLater(log: ScheduledLog): void {
    this.#lastTakeoverMs = this.clock.monotonicMs();
    this.#untidy.set(log, this.#lastTakeoverMs);
    this.#updateTimer();
  }

  /** Notes that a log's `uncheckpointedBytes` have changed by `deltaBytes`. */
  count(log: ScheduledLog, deltaBytes: number): void {
    this.uncheckpointedBytes += deltaBytes;
    const bytes = log.uncheckpointedBytes;
    const crosses = (limit: number) => bytes >= limit !== bytes - deltaBytes >= limit;
    if (!crosses(MIN_BYTES) && !crosses(WORTHWHILE_BYTES)) return;
    if (bytes < MIN_BYTES) this.#candidates.delete(log);
    else if (!this.#candidates.has(log)) this.#candidates.set(log, { log, bytes: 0, changedMs: 0, notBeforeMs: 0 });
    if (bytes >= WORTHWHILE_BYTES) this.#large.add(log);
    else if (deltaBytes < 0) this.#large.delete(log);
    this.#updateTimer();
  }

  /** Forgets a closed log. */
  remove(log: ScheduledLog): void {
    this.uncheckpointedBytes -= log.uncheckpointedBytes;
    this.#candidates.delete(log);
    this.#large.delete(log);
    this.#untidy.delete(log);
    this.#updateTimer();
  }

  #updateTimer(): void {
    const hasWork = this.#candidates.size + this.#untidy.size > 0;
    if (!hasWork) this.#timer?.cancel();
    this.#timer = hasWork ? this.#timer ?? repeat(this.clock, ROUND_MS, this.#round) : null;
  }

  readonly #round = async (): Promise<void> => {
    const { clock } = this;
    await mapLimited(this.#due(), AT_ONCE, (candidate) => finishesWithin(clock, SLOW_MS, this.#checkpoint(candidate)));
    const untilMs = clock.monotonicMs() + ROUND_MS;
    for (const [log, takeoverMs] of this.#untidy) {
      const nowMs = clock.monotonicMs();
      if (nowMs >= untilMs || nowMs < Math.min(this.#lastTakeoverMs + CALM_MS, takeoverMs + QUIET_MS)) break;
      this.#untidy.delete(log);
      await finishesWithin(clock, ROUND_MS, log.tidy());
    }
    this.#updateTimer();
  };

  #sample(): Set<Candidate> {
    const sample = new Set(this.#large.values().map((log) => this.#candidates.get(log)!));
    for (let left = Math.min(SAMPLED_PER_ROUND, this.#candidates.size); left > 0; left--) {
      sample.add(this.#unsampled.next().value ?? (this.#unsampled = this.#candidates.values()).next().value!);
    }
    return sample;
  }

  #due(): Candidate[] {
    const nowMs = this.clock.monotonicMs();
    const thirdBytes = this.budgetBytes / 3;
    let excessBytes = this.uncheckpointedBytes - this.budgetBytes;
    const quiet: Candidate[] = [];
    const busy: Candidate[] = [];
    for (const candidate of this.#sample()) {
      const { uncheckpointedBytes: bytes, checkpointBytes } = candidate.log;
      if (candidate.bytes !== bytes) candidate.changedMs = nowMs;
      candidate.bytes = bytes;
      if (nowMs < candidate.notBeforeMs) continue;
      if (nowMs - candidate.changedMs >= QUIET_MS) quiet.push(candidate);
      else if ((excessBytes > 0 || bytes >= thirdBytes) && bytes >= MIN_GAIN * checkpointBytes) busy.push(candidate);
    }
    const due = quiet.slice(0, RATIONED_PER_ROUND);
    let ration = RATIONED_PER_ROUND;
    // Skip the large logs (1 MiB or more to scan) while together they use under a third of the scan budget. Otherwise
    // thousands of small logs could fill the budget, and force a checkpoint on each large log after every MiB.
    let largeBytes = busy.reduce((sum, { bytes }) => bytes >= WORTHWHILE_BYTES ? sum + bytes : sum, 0);
    for (const candidate of busy.sort((a, b) => b.bytes - a.bytes)) {
      const { bytes } = candidate;
      if (excessBytes <= 0 && bytes < thirdBytes) break;
      if (bytes >= WORTHWHILE_BYTES ? largeBytes < thirdBytes : ration-- <= 0) continue;
      due.push(candidate);
      excessBytes -= bytes;
      largeBytes -= bytes;
    }
    return due;
  }

  async #checkpoint(candidate: Candidate): Promise<void> {
    candidate.notBeforeMs = Infinity;
    const isWritten = await candidate.log.checkpoint();
    candidate.notBeforeMs = isWritten ? 0 : this.clock.monotonicMs() + QUIET_MS;
  }
}
