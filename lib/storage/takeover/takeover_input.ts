import type { Clock } from "../../base/clock.ts";
import type { Fence } from "../../volume/fence.ts";
import type { LogConfig } from "../log/log_config.ts";
import type { StorageLogger } from "../log/log_state.ts";
import type { StorageResources } from "../log/resources.ts";
import type { HealingOptions } from "../repair/repair.ts";
import type { DamageOptions } from "../segment/log_damage.ts";
import type { ErasedRecords, ErasingLog } from "../side_files/erased_records.ts";
import type { StepObserver } from "./handover_steps.ts";

/** What is known about a log that the previous leader has handed over. */
export interface Handover {
  /** The offset below which the previous leader has synced the log. */
  readonly syncedOffset: number;
}

export interface Takeover extends DamageOptions {
  readonly fence: Fence;
  readonly leaderEpoch: number;
  readonly config: LogConfig;
  readonly clock: Clock;
  readonly logger: StorageLogger;
  readonly resources: StorageResources;
  readonly handover?: Handover | undefined;
  /** When the partition was assigned to this broker, in monotonic ms. See `WalSource`. */
  readonly assignedMs?: number | undefined;
  /**
   * Set if no client uses the log, as in a deleted topic, whose leader has not closed it. Losing its fence or its files is
   * then routine, and is not logged: a purge, an undelete, a new topic of that name or another broker's replay may take
   * them at any time.
   */
  readonly isUnserved?: boolean;
  /** Without this, the takeover only records a loss. With it, the takeover may take as long as a download. */
  readonly healing?: HealingOptions | undefined;
  /** Whether the volume's format lets a log begin a history. A log that has one always continues it. */
  readonly beginsHistory?: boolean;
  /** Compares the partition's erased records with the cluster's; see `ErasureList.exchange`. @throws {DiskError} */
  exchangeErasures?(log: ErasingLog, own: ErasedRecords | null): Promise<ErasedRecords>;
  /** Returns true to end a long examination, because the leadership is ending. */
  isStopped?(): boolean;
  /** Called after each durable step. */
  readonly onStep?: StepObserver;
}
