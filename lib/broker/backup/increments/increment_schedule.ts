/** Schedules an incremental backup on the controller every `backup.interval.ms`, and reports failures. */

import { Backoff } from "../../../base/async/retry.ts";
import { type Clock, repeat, type Timer } from "../../../base/clock.ts";
import { counted } from "../../../base/counted.ts";
import type { Component } from "../../../base/lifecycle.ts";
import { errorText, type Logger } from "../../../base/observability/logger.ts";
import { BrokerConfig } from "../../../config/broker_config.ts";
import { isSettling } from "../snapshots/failures.ts";
import { Archiver } from "./archiver.ts";

const IDLE_MS = 250;
/** Retries start fast, since a partition move ends quickly, and slow down to spare a failing object store. */
const BACKOFF = { minMs: 20, maxMs: 4000 };
const MAX_MOVE_RETRY_MS = 500;
/** Longer than a failover. As in the alert `KaasBackupBehind`. */
const BEHIND_MS = 60_000;

interface ScheduleOptions {
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly logger: Logger;
  readonly archiver: Archiver;
  /** Whether this broker is the controller, and has a base backup to continue. */
  mayRun(): boolean;
}

/** Returns the interval between backups; 0 if they are made only on request. */
export function baseIntervalMs(config: BrokerConfig): number {
  const intervalMs = config.get("backup.interval.ms");
  return intervalMs === 0 ? 0 : Math.max(intervalMs, config.get("backup.base.interval.ms"));
}

/**
 * Returns whether incremental backups are enabled. If base backups are just as frequent, incremental backups are needed
 * only to enforce `backup.max.lag.ms`.
 */
export function isContinuous(config: BrokerConfig): boolean {
  const intervalMs = config.get("backup.interval.ms");
  return intervalMs > 0 && (intervalMs < baseIntervalMs(config) || config.get("backup.max.lag.ms") > 0);
}

export class IncrementSchedule implements Component {
  /** Of the object store or the volume. */
  failures = 0;
  #timer: Timer | undefined;
  #backoff = new Backoff(BACKOFF);
  /** Both are monotonic. */
  #succeededMs = -Infinity;
  #retryAtMs = -Infinity;
  /** Of the last attempt. A cluster that is settling is no problem yet. */
  #failure: { readonly text: string; readonly isSettling: boolean } | null = null;

  constructor(private readonly options: ScheduleOptions) {}

  start(): void {
    const waitMs = () => this.#isActive ? Math.min(Math.max(this.#dueInMs, 1), 4 * IDLE_MS) : IDLE_MS;
    this.#timer = repeat(this.options.clock, waitMs, async () => {
      if (!this.#isActive) await this.options.archiver.close();
      else if (this.#dueInMs <= 0) await this.#attempt();
    });
  }

  /** Makes a last incremental backup, so that a cluster which is stopped has its latest records in the object store. */
  async stop(): Promise<void> {
    this.#timer?.cancel();
    if (this.#isActive) await this.#attempt();
  }

  /** @param lagMs since the object store was last up to date */
  problems(lagMs: number): string[] {
    const { config, archiver } = this.options;
    if (!isContinuous(config)) return [];
    const isBehind = lagMs > config.get("backup.interval.ms") + BEHIND_MS;
    const leftOut = Object.keys(archiver.gaps).length;
    return [
      ...isBehind ? [`the object store may lack the last ${Math.round(lagMs / 1000)} s`] : [],
      ...this.#failure && (isBehind || !this.#failure.isSettling)
        ? [`incremental backup failed: ${this.#failure.text}`]
        : [],
      ...leftOut > 0
        ? [`incremental backups skip ${counted(leftOut, "partition")}, offline or waiting for a base backup`]
        : [],
    ];
  }

  get #isActive(): boolean {
    return isContinuous(this.options.config) && this.options.mayRun();
  }

  get #dueInMs(): number {
    const { clock, config } = this.options;
    return Math.max(this.#succeededMs + config.get("backup.interval.ms"), this.#retryAtMs) - clock.monotonicMs();
  }

  async #attempt(): Promise<void> {
    const { clock, logger, archiver, mayRun } = this.options;
    const startMs = clock.monotonicMs();
    const wasFailing = this.#failure?.isSettling === false;
    try {
      await archiver.archive();
      if (wasFailing) logger.info("incremental backups have resumed");
      this.#failure = null;
      this.#succeededMs = startMs;
      this.#backoff = new Backoff(BACKOFF);
    } catch (error) {
      const settles = !mayRun() || isSettling(error);
      this.#failure = { text: errorText(error, { forPeople: true }), isSettling: settles };
      this.#retryAtMs = clock.monotonicMs() +
        Math.min(this.#backoff.nextMs(), settles ? MAX_MOVE_RETRY_MS : Infinity);
      if (settles) return;
      this.failures++;
      if (!wasFailing) logger.error("incremental backup failed", { problem: this.#failure.text });
    }
  }
}
