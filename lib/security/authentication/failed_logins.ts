/**
 * Limits the guessing of passwords from each address, on all ports together.
 *
 * Once an address has failed too often, all its verdicts are delayed. A right password waits as long as a wrong one, or
 * the delay would tell them apart. Where the delay would get too long, no password gets a verdict.
 *
 * A claim that has failed before is delayed and refused sooner. So clients that retry an outdated password never bring
 * their address to the point where its other claims wait, and the address gets no more verdicts in total.
 */

import { FairCache } from "../../base/client.ts";
import { type Clock, sleep } from "../../base/clock.ts";
import type { ReportLimit } from "../../base/observability/limit_hits.ts";
import { hmac, randomText } from "../sasl/scram.ts";
import { LoginFailure } from "../sasl/server.ts";

/** The failures of this period may come at once. */
const BURST_MS = 10_000;
const MAX_DELAY_MS = 5000;
const MAX_ADDRESSES = 10_000;
const MAX_CLAIMS = 10_000;

/** A log-in that was not judged. */
export class TooManyFailures extends LoginFailure {}

/** Who tries what. */
interface Applicant {
  readonly clientHost: string;
  /** The name with the password. SCRAM does not reveal whether a password is the same again, so there the name alone. */
  readonly claim: string;
}

export class FailedLogins {
  /** Keyed hashes, since a wrong password is often close to a right password. */
  readonly #failedClaims = new FairCache<true>(MAX_CLAIMS);
  readonly #hashKey = randomText();
  /** When the failures of each address are paid off, in monotonic ms. */
  readonly #paidMs = new FairCache<number>(MAX_ADDRESSES);

  /** @param rate failures per second */
  constructor(
    private readonly clock: Clock,
    private readonly rate: number,
    private readonly reportLimit?: ReportLimit,
  ) {}

  /**
   * Runs a step of a log-in, and settles like the step once its outcome may be told.
   * @param isVerdict whether a result shows that the password is right
   * @throws {LoginFailure}
   */
  async attempt<T>({ clientHost, claim }: Applicant, step: () => Promise<T>, isVerdict = (_: T) => true): Promise<T> {
    const hash = hmac("SCRAM-SHA-256", this.#hashKey, `${clientHost} ${claim}`).toString("base64");
    if (this.#delayMs(clientHost, hash) > MAX_DELAY_MS) return await this.#refuse();
    const [outcome] = await Promise.allSettled([step()]);
    if (outcome.status === "fulfilled" && !isVerdict(outcome.value)) return outcome.value;
    const delayMs = this.#delayMs(clientHost, hash);
    if (delayMs > MAX_DELAY_MS) return await this.#refuse();
    if (outcome.status === "rejected") {
      this.#paidMs.set(
        clientHost,
        Math.max(this.#paidMs.get(clientHost) ?? 0, this.clock.monotonicMs()) + 1000 / this.rate,
      );
      this.#failedClaims.set(hash, true);
    } else this.#failedClaims.delete(hash);
    if (delayMs > 0) await sleep(this.clock, delayMs);
    if (outcome.status === "rejected") throw outcome.reason;
    return outcome.value;
  }

  /** Returns and reports the delay of a verdict. */
  #delayMs(clientHost: string, claimHash: string): number {
    const burstMs = this.#failedClaims.get(claimHash) ? BURST_MS - MAX_DELAY_MS - 1000 / this.rate : BURST_MS;
    const delayMs = (this.#paidMs.get(clientHost) ?? -Infinity) - burstMs - this.clock.monotonicMs();
    if (delayMs > 0) this.reportLimit?.("max.failed.authentication.rate", clientHost);
    return delayMs;
  }

  async #refuse(): Promise<never> {
    await sleep(this.clock, MAX_DELAY_MS);
    throw new TooManyFailures("too many failed log-ins from this address");
  }
}
