/** Assesses the cluster's repository for `backup status` and `health`; see `lib/backup/assessment.ts`. */

import type { Assessment } from "../../backup/assessment.ts";
import { type Clock, finishesWithin } from "../../base/clock.ts";
import { errorText } from "../../base/observability/logger.ts";

/** A request is answered after this time, while the assessment of a large repository continues. */
const WAIT_MS = 5000;
/** The result of a slow assessment is reused for this multiple of the time that it took. */
const KEPT_DURATIONS = 20;

export interface Outcome {
  /** An assessment, or why there is none. */
  readonly found: Assessment | string;
  /** Monotonic. */
  readonly startMs: number;
  readonly endMs: number;
}

/** Runs one assessment at a time, however many clients ask. */
export class StoreCheck {
  #last: Outcome | undefined;
  #running: Promise<void> | undefined;

  constructor(private readonly clock: Clock, private readonly assess: () => Promise<Assessment>) {}

  /** Resolves to an assessment that began after the call, unless assessments take long. Never rejects. */
  async outcome(): Promise<Outcome | undefined> {
    const { clock } = this;
    const askedMs = clock.monotonicMs();
    const isValid = ({ startMs, endMs }: Outcome) =>
      startMs >= askedMs || (endMs - startMs > WAIT_MS / 2 && askedMs - endMs < KEPT_DURATIONS * (endMs - startMs));
    while (this.#last === undefined || !isValid(this.#last)) {
      this.#running ??= this.#run().finally(() => this.#running = undefined);
      if (!await finishesWithin(clock, askedMs + WAIT_MS - clock.monotonicMs(), this.#running)) return undefined;
    }
    return this.#last;
  }

  /** To be called when a backup may have repaired what the last assessment has found. */
  forgetProblems(): void {
    const found = this.#last?.found;
    if (typeof found === "string" || found?.losses.length) this.#last = undefined;
  }

  async #run(): Promise<void> {
    const startMs = this.clock.monotonicMs();
    const found = await this.assess().catch((error) => errorText(error, { forPeople: true }));
    this.#last = { found, startMs, endMs: this.clock.monotonicMs() };
  }
}
