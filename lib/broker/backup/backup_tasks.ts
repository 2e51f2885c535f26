/** Keeps track of the backup leader's work: what is running, how far it is, and what has failed. */

import { SharedProgress } from "../../backup/repository/progress.ts";
import { repeat } from "../../base/clock.ts";
import { errorText } from "../../base/observability/logger.ts";
import type { Progress } from "../../operations/declaration.ts";
import type { Platform } from "../../volume/platform.ts";

const PROGRESS_MS = 250;

export interface BackupTasksOptions extends Pick<Platform, "clock" | "logger"> {
  isBackupLeader(): boolean;
}

export class BackupTasks {
  failures = 0;
  /** The running operations, each with a description of its work. */
  readonly #running = new Map<SharedProgress, string>();
  /** The last failure of each kind of work, until that work succeeds. */
  readonly #problems = new Map<string, string>();

  constructor(private readonly options: BackupTasksOptions) {}

  /** Describes each running operation and its progress. */
  get running(): string[] {
    return Array.from(this.#running, ([progress, what]) => progressText(what, progress));
  }

  get problems(): string[] {
    return [...this.#problems.values()];
  }

  cancelAll(): void {
    for (const progress of this.#running.keys()) progress.cancel();
  }

  /** Lists `work` as running, and describes it to `progress` at intervals. */
  async track<T>(what: string, work: (shared: SharedProgress) => Promise<T>, progress?: Progress): Promise<T> {
    const shared = new SharedProgress();
    const reports = repeat(this.options.clock, PROGRESS_MS, () => progress?.(progressText(what, shared)));
    this.#running.set(shared, what);
    return await work(shared).finally(() => {
      reports.cancel();
      this.#running.delete(shared);
    });
  }

  /** Counts a failure of `work`, and logs the first of a series. */
  async report<T>(task: "backup" | "backup garbage collection", work: Promise<T>): Promise<T> {
    const { logger } = this.options;
    try {
      const result = await work;
      if (this.#problems.delete(task)) logger.info(`${task} works again`);
      return result;
    } catch (error) {
      if (!this.options.isBackupLeader()) throw error;
      const problem = errorText(error, { forPeople: true });
      if (!this.#problems.has(task)) logger.error(`${task} failed`, { problem });
      this.#problems.set(task, `${task} failed: ${problem}`);
      this.failures++;
      throw error;
    }
  }
}

function progressText(what: string, { done, total }: SharedProgress): string {
  return total === 0 ? what : `${what}: ${Math.floor(100 * done / total)} % of ${Math.ceil(total / 2 ** 20)} MiB`;
}
