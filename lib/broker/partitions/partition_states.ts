/**
 * The state of each partition on this broker, with its start time and reason. Only for operators and health checks; no
 * other behaviour depends on it.
 */
import type { Clock } from "../../base/clock.ts";

/**
 * - `follower`: another broker leads it; nothing is open here.
 * - `opening`: the takeover is running.
 * - `recovering`: the log after the previous leader's last checkpoint is being scanned.
 * - `leading`: requests are served; the first one opens the files.
 * - `relinquishing`: it is being closed cleanly for a handover.
 * - `stalled`: the volume failed. Reads continue; writes are rejected until the next leader epoch.
 * - `abandoned`: it is being closed without writing, because it has another leader or was deleted.
 */
export type PartitionStatus =
  | "follower"
  | "opening"
  | "recovering"
  | "leading"
  | "relinquishing"
  | "stalled"
  | "abandoned";

/** A partition's last recorded state. */
export interface RecordedState {
  readonly state: PartitionStatus;
  /** Wall-clock time in ms since 1970. */
  readonly sinceMs: number;
  readonly why: string;
}

/** The recorded states of all partitions. */
export class PartitionStates {
  readonly #states = new Map<string, RecordedState>();
  readonly #stalled = new Set<string>();
  readonly #startedMs: number;

  constructor(private readonly clock: Pick<Clock, "wallMs">) {
    this.#startedMs = clock.wallMs();
  }

  /** Records a state change. Repeating a state has no effect, except that it updates the reason of a stall. */
  record(topic: string, index: number, state: PartitionStatus, why: string): void {
    const key = `${topic}/${index}`;
    if (this.#states.get(key)?.state === state && state !== "stalled") return;
    const sinceMs = this.#states.get(key)?.state === state ? this.#states.get(key)!.sinceMs : this.clock.wallMs();
    this.#states.set(key, { state, sinceMs, why });
    if (state === "stalled") this.#stalled.add(key);
    else this.#stalled.delete(key);
  }

  /** Describes the stalled partitions. */
  stalls(): string[] {
    return Array.from(this.#stalled, (key) => `${key} is stalled: ${this.#states.get(key)!.why}`);
  }

  /** Removes the states of a deleted topic. */
  forgetTopic(topic: string, partitionCount: number): void {
    for (let index = 0; index < partitionCount; index++) {
      this.#states.delete(`${topic}/${index}`);
      this.#stalled.delete(`${topic}/${index}`);
    }
  }

  /** Returns the recorded state; by default `follower` since startup. */
  of(topic: string, index: number): RecordedState {
    return this.#states.get(`${topic}/${index}`) ??
      { state: "follower", sinceMs: this.#startedMs, why: "another broker leads it" };
  }
}
