/**
 * How long an empty group waits for its members. With a configured delay, this is Kafka's rule (KIP-134): each delay in
 * which a member arrived is followed by another.
 *
 * Without a configured delay, the first is very short, so that a lone member starts at once. If more members start
 * together (a fleet), the second round waits for all of them. A fleet thus takes at most one more generation.
 */

const LONE_MS = 100;
/** A fleet is complete when no member has arrived for this long. */
const QUIET_MS = 1000;
/** A member that arrives this soon after the first one belongs to its fleet. It is Kafka's default delay. */
const FLEET_MS = 3000;

/** The delays that follow the arrival of a group's first member. Times are monotonic ms. */
export class InitialDelay {
  /** When the current delay of the first round ends. */
  endMs: number;
  /** No later round ends before this time, except by its timeout. */
  holdUntilMs = -Infinity;
  /** Whether the first round is still waiting. */
  isRunning = true;
  readonly #stepMs: number;
  readonly #fleetEndMs: number;
  #remainingMs: number;
  #hasNewMember = false;

  /** @param configuredMs null if the delay is not configured */
  constructor(configuredMs: number | null, rebalanceTimeoutMs: number, nowMs: number) {
    const firstMs = configuredMs ?? LONE_MS;
    this.endMs = nowMs + firstMs;
    this.#stepMs = configuredMs ?? QUIET_MS;
    this.#remainingMs = rebalanceTimeoutMs - firstMs;
    this.#fleetEndMs = configuredMs === null ? nowMs + FLEET_MS : -Infinity;
  }

  /** Records a new member. */
  arrived(nowMs: number): void {
    if (this.isRunning) this.#hasNewMember = true;
    else if (nowMs < Math.max(this.#fleetEndMs, this.holdUntilMs)) this.holdUntilMs = nowMs + QUIET_MS;
  }

  /** Called when a round's time is over. Returns whether another delay follows. */
  extend(nowMs: number): boolean {
    this.isRunning &&= this.#hasNewMember && this.#remainingMs > 0;
    if (!this.isRunning) return false;
    const delayMs = Math.min(this.#stepMs, this.#remainingMs);
    this.#remainingMs -= delayMs;
    this.#hasNewMember = false;
    this.endMs = nowMs + delayMs;
    return true;
  }
}
