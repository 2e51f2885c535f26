/**
 * The new site's requests to the old site during one attempt at a promotion; see `../repository/promotions.ts`.
 * Everything throws `StoreError`.
 */

import { Mutex } from "../../base/async/mutex.ts";
import { type Clock, repeat, type Timer, until } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import { promotionKey, type SwitchAnswer, type SwitchRequest } from "../repository/promotions.ts";
import type { Stores } from "../store_work.ts";

const POLL_MS = 100;
/** The requests to the object store that the old site needs for its first answer. */
const ROUND_TRIPS_OF_ANSWER = 8;
/**
 * How often the request is renewed. Several renewals fit into the time after which the old site cancels the attempt.
 */
const RENEWAL_MS = 5000;

interface AttemptOptions {
  readonly clock: Clock;
  readonly stores: Stores;
  readonly url: string;
  readonly number: number;
  /** The ID of the promotion. */
  readonly id: string;
}

export class SwitchAttempt {
  readonly #writing = new Mutex();
  readonly #renewals: Timer;

  private constructor(
    private readonly options: AttemptOptions,
    private request: SwitchRequest,
    private readonly roundTripMs: number,
  ) {
    this.#renewals = repeat(options.clock, RENEWAL_MS, () => this.#write({}).catch(ignoreDiskError));
  }

  /**
   * Writes the request that asks whether the old site is alive. Then tries to create it again: if that succeeds, the
   * object store has no conditional writes.
   * @throws {CommandFailure} if another site has just taken the attempt's number
   */
  static async begin(options: AttemptOptions): Promise<SwitchAttempt> {
    const { clock, stores, url, number, id } = options;
    const startMs = clock.monotonicMs();
    const request: SwitchRequest = { id, step: "answer", lost: [], renewals: 0 };
    const create = () => stores.createJson(url, promotionKey(number, "request"), request);
    if (!await create() && (await stores.switchObject(url, number, "request"))?.id !== id) {
      throw new CommandFailure("another standby is being promoted at this moment");
    }
    const attempt = new SwitchAttempt(options, request, clock.monotonicMs() - startMs);
    try {
      if (await create()) await attempt.#write({ renewals: null });
      return attempt;
    } catch (error) {
      await attempt.close();
      throw error;
    }
  }

  /** Whether the object store has conditional writes. If not, a promotion and its cancellation could both succeed. */
  get isConditional(): boolean {
    return this.request.renewals !== null;
  }

  /** Resolves to whether the old site answers within `waitMs`, plus an allowance for the object store's latency. */
  isAnswered(waitMs: number): Promise<boolean> {
    return until(this.options.clock, async () => await this.#answer() !== undefined, {
      intervalMs: POLL_MS,
      timeoutMs: waitMs && waitMs + ROUND_TRIPS_OF_ANSWER * this.roundTripMs,
    });
  }

  /**
   * Asks the old site to take a step, and waits for its answer. After a timeout, resolves to an answer with a
   * `problem`.
   */
  async ask(step: "prepare" | "stop", lost: readonly string[], timeoutMs: number): Promise<SwitchAnswer> {
    const { clock, stores, url, number, id } = this.options;
    await this.#write({ step, lost: [...lost] });
    let answer: SwitchAnswer | undefined;
    const isDone = async () => {
      if (await stores.switchObject(url, number, "done")) throw calledOff();
      answer = await this.#answer();
      return answer?.step === step;
    };
    if (await until(clock, isDone, { intervalMs: POLL_MS, timeoutMs })) return answer!;
    return {
      id,
      step,
      problem: `it has not finished within ${timeoutMs / 1000} s; a longer --wait gives it more time`,
    };
  }

  /** Ends the renewals. */
  async close(): Promise<void> {
    this.#renewals.cancel();
    await this.#writing.settled;
  }

  async #answer(): Promise<SwitchAnswer | undefined> {
    const { stores, url, number, id } = this.options;
    const answer = await stores.switchObject(url, number, "answer");
    return answer?.id === id ? answer : undefined;
  }

  #write(changes: Partial<SwitchRequest>): Promise<void> {
    const { stores, url, number } = this.options;
    return this.#writing.run(() => {
      const { renewals } = this.request;
      this.request = { ...this.request, renewals: renewals === null ? null : renewals + 1, ...changes };
      return stores.putJson(url, promotionKey(number, "request"), this.request);
    });
  }
}

export function calledOff(): CommandFailure {
  return new CommandFailure(
    "the promotion was cancelled by an operator, by another promotion, or by the old site after it lost contact " +
      "with this command; run the command again if this folder should still take over",
  );
}
