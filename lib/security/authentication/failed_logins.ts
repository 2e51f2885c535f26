/**
 * Rate-limits password guessing from each client address, on all ports together.
 *
 * Once an address has failed too often, the results of its authentications are delayed. A right password waits as long
 * as a wrong one, or the delay would tell them apart. If the delay would get too long, the attempt is refused whatever
 * its password.
 *
 * Many users can share an address, so users that cause no failures are spared:
 * - A *claim* (the credentials that a client presents) that has failed before is delayed and refused sooner, and so is
 *   a user with several failed claims. So neither retries nor guesses at one user's password delay the other users.
 * - A user whose last authentication with this address and client ID succeeded does not wait. One failure ends that
 *   exemption, and counts against the address, so the rate of guesses stays the same.
 */

import { FairCache, limitReached } from "../../base/client.ts";
import { type Clock, sleep } from "../../base/clock.ts";
import { hmac, randomText } from "../sasl/scram.ts";
import { LoginFailure } from "../sasl/server.ts";

/** The burst allowance: an address may use up this period's worth of failures at once. */
const BURST_MS = 10_000;
const MAX_DELAY_MS = 5000;
const MAX_ADDRESSES = 10_000;
const MAX_CLAIMS = 10_000;
/** So many different claims may fail for a user before that counts as guessing. */
const MAX_OUTDATED_CLAIMS = 3;

/** An authentication attempt whose credentials were not checked. */
export class TooManyFailures extends LoginFailure {}

/** The client and the credentials of an authentication attempt. */
interface Applicant {
  readonly clientHost: string;
  /** The user name and password. For SCRAM only the name, since SCRAM does not reveal a repeated password. */
  readonly claim: string;
  /**
   * Whether `claim` lacks the password. The client ID then distinguishes an application with an outdated password from
   * the user's other applications.
   */
  readonly hidesPassword?: boolean;
  readonly user?: string;
  readonly clientId?: string | null;
}

type Keys = Readonly<Record<"claim" | "user" | "application", string>>;

export class FailedLogins {
  /** Keyed hashes, since a wrong password is often close to a right password. */
  readonly #failedClaims = new FairCache<true>(MAX_CLAIMS);
  /** How many different claims have failed for each user of an address. */
  readonly #failedCounts = new FairCache<number>(MAX_CLAIMS);
  readonly #trusted = new FairCache<true>(MAX_CLAIMS);
  readonly #hashKey = randomText();
  /** When each address is free of debt again, in monotonic ms. Each failure adds 1 / `rate` seconds of debt. */
  readonly #paidMs = new FairCache<number>(MAX_ADDRESSES);

  /** @param rate failures per second */
  constructor(private readonly clock: Clock, private readonly rate: number) {}

  /**
   * Runs a step of an authentication, and settles like the step once its outcome may be told.
   * @param isVerdict whether a result shows that the password is right
   * @throws {LoginFailure}
   */
  async attempt<T>(applicant: Applicant, step: () => Promise<T>, isVerdict = (_: T) => true): Promise<T> {
    const { clientHost } = applicant;
    const keys = this.#keysOf(applicant);
    if (this.#delayMs(clientHost, keys) > MAX_DELAY_MS) return await this.#refuse();
    const [outcome] = await Promise.allSettled([step()]);
    if (outcome.status === "fulfilled" && !isVerdict(outcome.value)) return outcome.value;
    const delayMs = this.#delayMs(clientHost, keys);
    if (delayMs > MAX_DELAY_MS) return await this.#refuse();
    if (this.#debtMs(clientHost) === 0) this.#failedCounts.delete(keys.user);
    if (outcome.status === "rejected") this.#recordFailure(clientHost, keys);
    if (delayMs > 0) await sleep(this.clock, delayMs);
    if (outcome.status === "rejected") throw outcome.reason;
    this.#failedClaims.delete(keys.claim);
    this.#trusted.set(keys.application, true);
    return outcome.value;
  }

  #keysOf({ clientHost, claim, hidesPassword, user = claim, clientId }: Applicant): Keys {
    const hash = (...parts: unknown[]) =>
      hmac("SCRAM-SHA-256", this.#hashKey, JSON.stringify([clientHost, parts])).toString("base64");
    return { claim: hash(claim, hidesPassword && clientId), user: hash(user), application: hash(user, clientId) };
  }

  #recordFailure(clientHost: string, { claim, user, application }: Keys): void {
    this.#paidMs.set(clientHost, this.clock.monotonicMs() + this.#debtMs(clientHost) + 1000 / this.rate);
    if (!this.#failedClaims.get(claim)) this.#failedCounts.set(user, (this.#failedCounts.get(user) ?? 0) + 1);
    this.#failedClaims.set(claim, true);
    this.#trusted.delete(application);
  }

  #debtMs(clientHost: string): number {
    return Math.max(0, (this.#paidMs.get(clientHost) ?? -Infinity) - this.clock.monotonicMs());
  }

  /** Returns how long to delay the result of an attempt, and reports the limit as reached if there is a delay. */
  #delayMs(clientHost: string, keys: Keys): number {
    const delayMs = this.#debtMs(clientHost) - this.#allowedDebtMs(keys);
    if (delayMs > 0) limitReached("max.failed.authentication.rate", clientHost);
    return delayMs;
  }

  /**
   * Returns how much debt the address may have before this attempt is delayed. There are three tiers: known failures,
   * unknown clients, and trusted clients. Each tier is refused before its failures can delay the next.
   */
  #allowedDebtMs({ claim, user, application }: Keys): number {
    const stepMs = MAX_DELAY_MS + 1000 / this.rate;
    if (this.#failedClaims.get(claim)) return BURST_MS - stepMs;
    if (this.#trusted.get(application)) return BURST_MS + stepMs;
    return (this.#failedCounts.get(user) ?? 0) > MAX_OUTDATED_CLAIMS ? BURST_MS - stepMs : BURST_MS;
  }

  async #refuse(): Promise<never> {
    await sleep(this.clock, MAX_DELAY_MS);
    throw new TooManyFailures("too many failed authentications from this address");
  }
}
