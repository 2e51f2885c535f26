/**
 * Runs compaction on a low-priority helper thread, so that it does not slow down clients. The main thread keeps the
 * log, its segment list and all durable state. It also lends its disk, so a hung file counts for its partition only.
 *
 * Invariants:
 * - When a task is reported as finished, none of its files is open.
 * - The thread serves only the latest pass. An earlier one, left behind while its partition hung, is interrupted.
 * - A cancellation takes effect within a few ms, unless the machine is too busy to run low-priority threads.
 */

import { textOfFailure, Thread } from "../../base/async/thread.ts";
import { type Clock, repeat } from "../../base/clock.ts";
import { DiskError, type DiskErrorKind } from "../../volume/disk/disk.ts";
import { LentDisk } from "../../volume/disk/lent_disk.ts";
import { requireDescriptors } from "../../volume/disk/machine.ts";
import { CleaningInterrupted, UncleanableError } from "./cleaner_pace.ts";
import { CleanerThrottle } from "./cleaner_throttle.ts";
import type { CleaningExecutor, CleaningParts, CleaningPlan, CleaningTask } from "./cleaning_task.ts";

/** Interval between checks for cancellation. */
const POLL_MS = 5;
/** The broker counts as serving clients for this long after a request. */
const SERVING_MS = 50;

/** The thread is terminated after being idle this long. Starting one blocks the main thread for a few ms. */
const IDLE_MS = 60_000;

/** Messages to the thread. Only calls get a response. */
export type CleanerMessage =
  /** `throttle` is the shared memory of a {@link CleanerThrottle}, and `port` leads to a {@link LentDisk}. */
  | { readonly kind: "begin"; readonly plan: CleaningPlan; readonly throttle: SharedArrayBuffer; port: MessagePort }
  | { readonly kind: "call"; readonly id: number; readonly method: keyof CleaningTask; readonly parameters: unknown[] };

/** A serialized error. Error classes are lost between threads. */
export type Failure =
  | { readonly kind: "disk"; readonly error: DiskErrorKind; readonly operation: string; readonly path: string }
  | { readonly kind: "uncleanable" | "interrupted" | "other"; readonly message: string };

/** Serializes an error for the main thread. */
export function failureOf(error: unknown): Failure {
  if (error instanceof DiskError) {
    const { kind, operation, path } = error;
    return { kind: "disk", error: kind, operation, path };
  }
  if (error instanceof UncleanableError) return { kind: "uncleanable", message: error.message };
  if (error instanceof CleaningInterrupted) return { kind: "interrupted", message: error.message };
  return { kind: "other", message: textOfFailure(error) };
}

function errorOf(failure: Failure): Error {
  if (failure.kind === "disk") return new DiskError(failure.error, failure.operation, failure.path);
  if (failure.kind === "uncleanable") return new UncleanableError(failure.message);
  if (failure.kind === "interrupted") return new CleaningInterrupted(failure.message);
  return new Error(`on the cleaner thread: ${failure.message}`);
}

export interface CleanerThreadOptions {
  /** The program's main module. When evaluated in a thread, it runs that thread. */
  readonly module: string;
  readonly clock: Clock;
  /** Returns the current I/O limit. Polled, since it may change. */
  bytesPerSecond(): number;
  /** Returns the number of requests so far. While it grows, compaction sleeps more than it works. */
  requests(): number;
}

/** Runs cleaning tasks on the helper thread, which starts with the first pass. */
export class CleanerThread implements CleaningExecutor {
  readonly #options: CleanerThreadOptions;
  readonly #thread: Thread<CleanerMessage, Failure>;
  /** When the thread was last called, monotonic ms. */
  #usedMs = -Infinity;
  /** The throttle of the current pass. */
  #throttle = new CleanerThrottle();
  /** The disk of the current pass. */
  #disk: LentDisk | null = null;
  #requests = 0;
  /** When the latest request was seen, monotonic ms. */
  #requestedMs = -Infinity;

  constructor(options: CleanerThreadOptions) {
    this.#options = options;
    const portsOf = (message: CleanerMessage) => message.kind === "begin" ? [message.port] : [];
    this.#thread = new Thread({ name: "cleaner", module: options.module, requireDescriptors, errorOf, portsOf });
  }

  /** Starts a pass, and interrupts the one before. */
  begin(plan: CleaningPlan, { disk, throwIfAborted }: CleaningParts): CleaningTask {
    this.#endPass();
    const throttle = this.#throttle = new CleanerThrottle();
    const lent = this.#disk = new LentDisk(disk);
    this.#updateThrottle();
    this.#thread.send({ kind: "begin", plan, throttle: throttle.memory, port: lent.port });
    const call = async <T>(method: keyof CleaningTask, parameters: unknown[], check = () => {}) => {
      try {
        // Refuse calls of an interrupted pass: with the next pass's key table, it would drop the latest values.
        if (lent !== this.#disk) throw new CleaningInterrupted("the compaction pass was interrupted");
        return await this.#call(method, parameters, check) as T;
      } finally {
        if (!this.#thread.isRunning) lent.port.close();
        if (lent !== this.#disk || !this.#thread.isRunning) await lent.close();
      }
    };
    return {
      collectKeys: (...parameters) => call("collectKeys", parameters, throwIfAborted),
      write: (...parameters) => call("write", parameters, throwIfAborted),
      finish: (...parameters) => call("finish", parameters),
      findings: () => call("findings", []),
    };
  }

  closeIfIdle(): void {
    if (this.#thread.isRunning && this.#options.clock.monotonicMs() - this.#usedMs >= IDLE_MS) this.close();
  }

  close(): void {
    this.#endPass();
    this.#thread.end();
  }

  #endPass(): void {
    this.#throttle.isEnding = true;
    void this.#disk?.close();
    this.#disk = null;
  }

  #updateThrottle(): void {
    const { clock, bytesPerSecond, requests } = this.#options;
    const nowMs = clock.monotonicMs();
    if (this.#requests !== requests()) {
      this.#requests = requests();
      this.#requestedMs = nowMs;
    }
    this.#throttle.bytesPerSecond = bytesPerSecond();
    this.#throttle.isServing = nowMs - this.#requestedMs < SERVING_MS;
  }

  /** Calls the thread and polls `throwIfAborted`. If that throws, cancels the call and rethrows the error. */
  async #call(method: keyof CleaningTask, parameters: unknown[], throwIfAborted: () => void): Promise<unknown> {
    if (!this.#thread.isRunning) throw new Error("the cleaner thread is not running");
    const { clock } = this.#options;
    this.#usedMs = clock.monotonicMs();
    const throttle = this.#throttle;
    let reason: unknown = null;
    const timer = repeat(clock, POLL_MS, () => {
      this.#updateThrottle();
      if (reason !== null) return;
      try {
        throwIfAborted();
      } catch (error) {
        reason = error;
        throttle.isEnding = true;
      }
    });
    try {
      return await this.#thread.call((id) => ({ kind: "call", id, method, parameters }));
    } catch (error) {
      throw reason ?? error;
    } finally {
      timer.cancel();
    }
  }
}
