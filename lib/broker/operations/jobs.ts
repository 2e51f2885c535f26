/** Work that may take longer than a client waits for a response. The client asks again, with the same ID, until it has ended. */

import { limitReached } from "../../base/client.ts";
import { type Clock, finishesWithin, type Timer } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { ErrorCode, type Refusal, refuse } from "../../base/errors.ts";
import { errorText } from "../../base/observability/logger.ts";
import type { Progress } from "../../operations/declaration.ts";
import { refusalOfFailure } from "../backup/snapshots/failures.ts";

/** The result as JSON, or the failure. */
export type Outcome = { readonly result: string } | Refusal;

export interface JobState {
  progress: string;
  /** Null while the job runs. */
  outcome: Outcome | null;
}

interface Job extends JobState {
  readonly owner: string;
  ended?: Promise<unknown>;
  expiry?: Timer;
}

/** An owner's older outcomes are forgotten. Those of changes are also on the volume. */
const MAX_ENDED_PER_OWNER = 16;
const KEPT_MS = 60_000;
const WAIT_MS = 500;

/** Turns what an operation has failed with into its outcome. */
export function outcomeOfFailure(error: unknown): Refusal {
  try {
    return error instanceof CommandFailure ? refuse(ErrorCode.INVALID_REQUEST, error.message) : refusalOfFailure(error);
  } catch {
    reportError(error);
    return refuse(ErrorCode.UNKNOWN_SERVER_ERROR, errorText(error));
  }
}

/** The jobs of one broker. An owner is a user's name. */
export class Jobs {
  readonly #jobs = new Map<string, Job>();

  constructor(private readonly clock: Clock, private readonly mostPerOwner: number) {}

  has(owner: string, id: string): boolean {
    return this.#jobs.has(id + owner);
  }

  /** Starts a job, unless it is known. Returns null, or why the job cannot start. */
  start(owner: string, id: string, run: (progress: Progress) => Promise<Outcome>): Refusal | null {
    if (this.has(owner, id)) return null;
    const own = [...this.#jobs].filter(([, job]) => job.owner === owner);
    const ended = own.filter(([, { outcome }]) => outcome !== null);
    if (own.length - ended.length >= this.mostPerOwner) {
      limitReached("the bound on running jobs");
      return refuse(ErrorCode.THROTTLING_QUOTA_EXCEEDED, `${this.mostPerOwner} jobs of this user are still running`);
    }
    for (const [old] of ended.slice(0, -MAX_ENDED_PER_OWNER)) this.#forget(old);
    const job: Job = { owner, progress: "", outcome: null };
    this.#jobs.set(id + owner, job);
    job.ended = run((text) => job.progress = text).catch(outcomeOfFailure).then((outcome) => {
      job.outcome = outcome;
      job.expiry = this.clock.schedule(KEPT_MS, () => this.#forget(id + owner));
    });
    return null;
  }

  /** Waits briefly for a known job to end. */
  async stateOf(owner: string, id: string): Promise<JobState> {
    const job = this.#jobs.get(id + owner)!;
    await finishesWithin(this.clock, WAIT_MS, job.ended!);
    return job;
  }

  #forget(key: string): void {
    this.#jobs.get(key)?.expiry?.cancel();
    this.#jobs.delete(key);
  }
}
