/**
 * Limits the guessing of passwords from each address, on all ports together.
 *
 * Once an address has failed too often, all its verdicts are delayed. A right password waits as long as a wrong one, or
 * the delay would tell them apart. Where the delay would get too long, no password gets a verdict.
 */

import { FairCache } from "../../base/client.ts";
import { type Clock, sleep } from "../../base/clock.ts";
import { LoginFailure } from "../sasl/server.ts";

/** The failures of this period may come at once. */
const BURST_MS = 10_000;
const MAX_DELAY_MS = 5000;
const MAX_ADDRESSES = 10_000;

/** A log-in that was not judged. */
export class TooManyFailures extends LoginFailure {}

export class FailedLogins {
  /** When the failures of each address are paid off, in monotonic ms. */
  readonly #paidMs = new FairCache<number>(MAX_ADDRESSES);

  /** @param rate failures per second */
  constructor(private readonly clock: Clock, private readonly rate: number) {}

  /**
   * Runs a step of a log-in, and settles like the step once its outcome may be told.
   * @param isVerdict whether a result shows that the password is right
   * @throws {LoginFailure}
   */
  async attempt<T>(clientHost: string, step: () => Promise<T>, isVerdict = (_: T) => true): Promise<T> {
    if (this.#delayMs(clientHost) > MAX_DELAY_MS) return await this.#refuse();
    const [outcome] = await Promise.allSettled([step()]);
    if (outcome.status === "fulfilled" && !isVerdict(outcome.value)) return outcome.value;
    const delayMs = this.#delayMs(clientHost);
    if (delayMs > MAX_DELAY_MS) return await this.#refuse();
    if (outcome.status === "rejected") {
      this.#paidMs.set(
        clientHost,
        Math.max(this.#paidMs.get(clientHost) ?? 0, this.clock.monotonicMs()) + 1000 / this.rate,
      );
    }
    if (delayMs > 0) await sleep(this.clock, delayMs);
    if (outcome.status === "rejected") throw outcome.reason;
    return outcome.value;
  }

  #delayMs(clientHost: string): number {
    return (this.#paidMs.get(clientHost) ?? -Infinity) - BURST_MS - this.clock.monotonicMs();
  }

  async #refuse(): Promise<never> {
    await sleep(this.clock, MAX_DELAY_MS);
    throw new TooManyFailures("too many failed log-ins from this address");
  }
}
