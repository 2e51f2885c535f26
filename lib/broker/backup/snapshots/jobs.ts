/** Work that takes longer than a client waits for a response. The client asks for its progress instead. */

import { limitReached } from "../../../base/client.ts";
import { type Clock, finishesWithin, type Timer } from "../../../base/clock.ts";
import { ErrorCode, type Refusal, refuse } from "../../../base/errors.ts";
import { exactJson } from "../../../base/int64.ts";
import { errorText } from "../../../base/observability/logger.ts";
import { refusalOfFailure } from "./failures.ts";

/** Reports what a job is doing, for people. */
export type Progress = (text: string) => void;

interface Job {
  readonly owner: string;
  progress: string;
  /** The result as JSON, or the failure; null while the job runs. */
  outcome: Uint8Array | Refusal | null;
  ended?: Promise<unknown>;
  expiry?: Timer;
}

const MAX_RUNNING_PER_OWNER = 4;
/** An owner's older outcomes are forgotten. */
const MAX_ENDED_PER_OWNER = 16;
const KEPT_MS = 60_000;
const WAIT_MS = 500;

/** The jobs of one broker. `owner` is a principal's name. */
export class Jobs {
  readonly #jobs = new Map<string, Job>();

  constructor(private readonly clock: Clock) {}

  /** Starts a job, unless it is known. Returns null, or why the job cannot start. */
  start(owner: string, jobId: string, run: (progress: Progress) => Promise<unknown>): Refusal | null {
    const key = jobId + owner;
    if (this.#jobs.has(key)) return null;
    const own = [...this.#jobs].filter(([, job]) => job.owner === owner);
    const ended = own.filter(([, { outcome }]) => outcome !== null);
    if (own.length - ended.length >= MAX_RUNNING_PER_OWNER) {
      limitReached("the bound on running jobs");
      return refuse(
        ErrorCode.THROTTLING_QUOTA_EXCEEDED,
        `${MAX_RUNNING_PER_OWNER} jobs of this user are still running`,
      );
    }
    for (const [old] of ended.slice(0, -MAX_ENDED_PER_OWNER)) this.#forget(old);
    const job: Job = { owner, progress: "", outcome: null };
    this.#jobs.set(key, job);
    job.ended = run((text) => job.progress = text)
      .then((result) => new TextEncoder().encode(exactJson(result ?? null)), refusalOfFailure)
      .catch((error) => {
        reportError(error);
        return refuse(ErrorCode.UNKNOWN_SERVER_ERROR, errorText(error));
      })
      .then((outcome) => {
        job.outcome = outcome;
        job.expiry = this.clock.schedule(KEPT_MS, () => this.#forget(key));
      });
    return null;
  }

  /** Waits briefly for a job to end, and returns its state. */
  async describe(owner: string, jobId: string): Promise<Pick<Job, "progress" | "outcome">> {
    const job = this.#jobs.get(jobId + owner);
    if (job?.ended) await finishesWithin(this.clock, WAIT_MS, job.ended);
    const why = "the broker does not know this job, perhaps after a restart: run the command again";
    return job ?? { progress: "", outcome: refuse(ErrorCode.RESOURCE_NOT_FOUND, why) };
  }

  #forget(key: string): void {
    this.#jobs.get(key)?.expiry?.cancel();
    this.#jobs.delete(key);
  }
}
