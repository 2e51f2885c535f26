/** What a broker's first worker asks of the others. Arguments and results are copied between threads. */
import type { SavedSettings } from "../../backup/settings/saved_settings.ts";
import type { MetricTexts } from "../../base/observability/exposition.ts";
import type { HealthVerdict } from "../../base/observability/health_server.ts";
import type { LoggerOptions } from "../../base/observability/logger.ts";
import type { StaticSettings } from "../../config/broker_config.ts";
import type { UsageMemory } from "./shared_usage.ts";

/** What a worker needs to know of the process. */
export interface WorkerSetup {
  /** The program's main module. */
  readonly module: string;
  readonly log: Pick<LoggerOptions, "level" | "format">;
  readonly environment: Readonly<Record<string, string>>;
  readonly savedSettings?: SavedSettings;
}

export interface WorkerStart extends WorkerSetup {
  readonly worker: number;
  readonly settings: StaticSettings;
  readonly usage: UsageMemory;
  /** The time on the first worker's monotonic clock. */
  readonly nowMs: number;
}

export interface WorkerHealth extends Readonly<Record<"livez" | "readyz" | "healthz", HealthVerdict>> {
  readonly details: Readonly<Record<string, unknown>>;
}

/** The first five are called once, in this order. */
export interface WorkerCalls {
  /** Returns when the code is loaded. */
  load(): void;
  /** Starts the worker. Resolves when it has a session. */
  join(start: WorkerStart): Promise<void>;
  /** Resolves when the worker serves clients. */
  started(): Promise<void>;
  /** Resolves with the reason when it can never serve again. */
  superseded(): Promise<string>;
  stop(): Promise<void>;
  health(): Promise<WorkerHealth>;
  /** Returns the rows of `/partitions` for the partitions that it holds. */
  partitions(): Promise<{ readonly topic: string; readonly partition: number }[]>;
  metrics(isOpenMetrics: boolean): Promise<MetricTexts>;
}

export interface WorkerCall {
  readonly id: number;
  readonly method: keyof WorkerCalls;
  readonly args: readonly unknown[];
}
