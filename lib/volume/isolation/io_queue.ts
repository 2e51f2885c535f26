/**
 * A queue of file operations, with a fixed number of the runtime's threads.
 *
 * An operation that hangs keeps its thread, and cannot be cancelled. Invariants:
 * - A queue never uses more of the main pool than its own threads, so it cannot hold up another queue.
 * - One scope, such as a partition, has at most {@link PER_SCOPE} operations running or ready to run.
 * - While slow operations occupy half of these threads, spare pools make up for them, so other scopes progress.
 * - An operation that waits for the CPU is not slow. A spare pool would not help it, and takes much CPU to start.
 * - A spare pool also stands in for a pool that is blocked, and gets the operations that were withdrawn from it.
 * - A scope is *hung* while one of its operations has run for `hungMs`. Only time in which this process ran counts.
 */

import { type Clock, repeat, type Timer } from "../../base/clock.ts";
import { NamedTimings, Timings } from "../../base/observability/timings.ts";
import type { Overload } from "../../base/overload.ts";
import { DiskError } from "../disk/disk.ts";
import { type DiskPool, WithdrawnError } from "../disk/disk_thread.ts";

/** Threads of a pool that queues may use. The runtime has 32 for each JavaScript thread, and needs a few itself. */
export const POOL_THREADS = 30;
const PER_SCOPE = 8;
const MAX_SPARE_POOLS = 4;
const TICK_MS = 100;
/** An operation is slow after this many timely ticks, or when it is hung. */
const SLOW_TICKS = 2;
/** A tick is timely if it comes within this time after the previous one, and the calling thread is not overloaded. */
const TIMELY_MS = 1.5 * TICK_MS;

/** One call to the volume. */
export interface Operation<T> {
  readonly name: string;
  readonly path: string;
  readonly scope: string;
  /**
   * What happens once the operation's scope is hung. `wait`: nothing. `refuse`: it fails unless it has started.
   * `abandon`: it fails even then, which suits operations that change nothing.
   */
  readonly ifHung: "wait" | "refuse" | "abandon";
  /**
   * The pool in which the file is open. Chosen if possible while spare pools are in use, to avoid reopening the file.
   */
  readonly preferred?: DiskPool;
  run(pool: DiskPool): Promise<T>;
}

export interface IoQueueOptions {
  /** The main pool. */
  readonly disk: DiskPool;
  readonly clock: Clock;
  /** How many threads of the main pool the queue may use. */
  readonly threads: number;
  readonly hungMs: number;
  readonly overload?: Pick<Overload, "isOverloaded">;
  /**
   * Whether operations are rare. The timer that detects hangs is then stopped as soon as the queue is empty, which is
   * cheaper than waking up for one more tick.
   */
  readonly isQuiet?: boolean;
  /** Returns the same volume with a new thread pool. */
  readonly sparePool?: () => DiskPool;
  /** How many spare pools the memory allows. */
  readonly affordablePools?: number;
  /** Returns whether the operations of a scope go to the front of the queue. */
  isUrgent?(scope: string): boolean;
  /** Called when an operation has become hung, and when it has returned after all. */
  onHung(operation: Operation<unknown>, isHung: boolean): void;
}

interface Pool {
  readonly disk: DiskPool;
  free: number;
}

interface Scope {
  /** Tasks that are running or ready. */
  admitted: number;
  hung: number;
  readonly waiting: Task[];
}

interface Task {
  readonly operation: Operation<unknown>;
  readonly scope: Scope;
  resolve(value: unknown): void;
  reject(error: unknown): void;
  readonly queuedMs: number;
  ticks: number;
  timelyTicks: number;
  isRefused: boolean;
}

/** Runs operations in the order of arrival, as threads and scopes allow. */
export class IoQueue {
  /** How long operations waited for a thread, and how long those of each name then took. */
  readonly waits: Timings;
  readonly times: NamedTimings;
  readonly #pools: Pool[];
  #scopes = new Map<string, Scope>();
  readonly #ready: Task[] = [];
  #running = new Set<Task>();
  readonly #hungTicks: number;
  #slow = 0;
  #hung = 0;
  #ticker: Timer | null = null;
  #tickedMs = 0;

  constructor(private readonly options: IoQueueOptions) {
    this.waits = new Timings(options.clock);
    this.times = new NamedTimings(options.clock);
    this.#pools = [{ disk: options.disk, free: options.threads }];
    this.#hungTicks = Math.max(SLOW_TICKS, Math.ceil(options.hungMs / TICK_MS));
  }

  get hungCount(): number {
    return this.#hung;
  }

  /** Whether operations wait for a thread, and the main pool can take the steps of a put as one operation. */
  get prefersWholePuts(): boolean {
    return this.#ready.length > 0 && this.options.disk.putFiles !== undefined;
  }

  /** Returns whether a scope is hung, or cannot get a thread because all are hung. */
  isHung(scope: string): boolean {
    if (this.#hung === 0) return false;
    return this.#hung === this.options.threads + this.#maxSparePools * POOL_THREADS ||
      (this.#scopes.get(scope)?.hung ?? 0) > 0;
  }

  /** Runs an operation when it is its turn. @throws {DiskError} its own, or `"hung"` */
  run<T>(operation: Operation<T>): Promise<T> {
    if (operation.ifHung !== "wait" && this.isHung(operation.scope)) return Promise.reject(hungError(operation));
    return new Promise((resolve, reject) => {
      let scope = this.#scopes.get(operation.scope);
      if (scope === undefined) this.#scopes.set(operation.scope, scope = { admitted: 0, hung: 0, waiting: [] });
      const queuedMs = this.options.clock.monotonicMs();
      const task: Task = { operation, scope, resolve, reject, queuedMs, ticks: 0, timelyTicks: 0, isRefused: false };
      if (scope.admitted === PER_SCOPE) return void scope.waiting.push(task);
      scope.admitted++;
      if (this.options.isUrgent?.(operation.scope)) this.#ready.unshift(task);
      else this.#ready.push(task);
      this.#dispatch();
    });
  }

  /** Stops the timer. A later operation starts it again. */
  stopTimer(): void {
    this.#ticker?.cancel();
    this.#ticker = null;
  }

  get #maxSparePools(): number {
    const { sparePool, affordablePools = Infinity } = this.options;
    return sparePool ? Math.min(affordablePools, MAX_SPARE_POOLS) : 0;
  }

  #dispatch(): void {
    while (this.#ready.length > 0) {
      const pool = this.#poolFor(this.#ready[0].operation);
      if (pool === undefined) return;
      const task = this.#ready.shift()!;
      if (task.isRefused) this.#leave(task);
      else void this.#execute(task, pool);
    }
  }

  #poolFor({ preferred }: Operation<unknown>): Pool | undefined {
    const { threads, sparePool } = this.options;
    const pools = this.#pools;
    if (this.#running.size - this.#slow >= threads) return;
    if (2 * this.#slow < threads && !pools[0].disk.isBlocked) return pools[0].free > 0 ? pools[0] : undefined;
    const usable = pools.filter(({ disk, free }) => free > 0 && !disk.isBlocked);
    if (usable.length > 0) return usable.find(({ disk }) => disk === preferred) ?? usable[0];
    // If no pool can be added, use a blocked pool: only a running operation can time out and be reported as hung.
    if (sparePool === undefined || pools.length > this.#maxSparePools) return pools.find(({ free }) => free > 0);
    pools.push({ disk: sparePool(), free: POOL_THREADS });
    return pools.at(-1);
  }

  async #execute(task: Task, pool: Pool): Promise<void> {
    const startMs = this.waits.recordSince(task.queuedMs);
    pool.free--;
    this.#running.add(task);
    if (this.#ticker === null) this.#tickedMs = startMs;
    this.#ticker ??= repeat(this.options.clock, TICK_MS, () => this.#tick());
    let isWithdrawn = false;
    try {
      task.resolve(await task.operation.run(pool.disk));
    } catch (error) {
      isWithdrawn = error instanceof WithdrawnError;
      if (!isWithdrawn) task.reject(error);
    }
    this.times.of(task.operation.name).recordSince(startMs);
    pool.free++;
    this.#running.delete(task);
    if (this.#isSlow(task)) this.#slow--;
    if (task.ticks >= this.#hungTicks) this.#countHung(task, -1);
    if (isWithdrawn) this.#ready.push({ ...task, ticks: 0, timelyTicks: 0 });
    else this.#leave(task);
    this.#dispatch();
  }

  /** Gives a task's slot to the next waiting task of its scope. */
  #leave({ scope, operation }: Task): void {
    const next = scope.waiting.shift();
    if (next !== undefined) this.#ready.push(next);
    else if (--scope.admitted === 0) this.#scopes.delete(operation.scope);
    if (this.#scopes.size > 0) return;
    // Replace the collections: in V8's old generation they keep deleted entries alive, which slows minor GCs.
    this.#scopes = new Map();
    this.#running = new Set();
    if (this.options.isQuiet) this.stopTimer();
  }

  #tick(): void {
    if (this.#running.size === 0) return this.stopTimer();
    const hungBefore = this.#hung;
    const nowMs = this.options.clock.monotonicMs();
    const isTimely = nowMs - this.#tickedMs <= TIMELY_MS && !this.options.overload?.isOverloaded;
    this.#tickedMs = nowMs;
    for (const task of this.#running) {
      const wasSlow = this.#isSlow(task);
      task.ticks++;
      if (isTimely) task.timelyTicks++;
      if (!wasSlow && this.#isSlow(task)) this.#slow++;
      if (task.ticks !== this.#hungTicks) continue;
      this.#countHung(task, 1);
      if (task.operation.ifHung === "abandon") task.reject(hungError(task.operation));
    }
    if (this.#hung > hungBefore) this.#refuseQueued();
    this.#dispatch();
  }

  #isSlow({ ticks, timelyTicks }: Task): boolean {
    return timelyTicks >= SLOW_TICKS || ticks >= this.#hungTicks;
  }

  #countHung({ scope, operation }: Task, change: 1 | -1): void {
    this.#hung += change;
    scope.hung += change;
    this.options.onHung(operation, change === 1);
  }

  #refuseQueued(): void {
    for (const task of [...this.#ready, ...this.#scopes.values().flatMap(({ waiting }) => waiting)]) {
      if (task.operation.ifHung === "wait" || !this.isHung(task.operation.scope)) continue;
      task.isRefused = true;
      task.reject(hungError(task.operation));
    }
  }
}

function hungError({ name, path }: Operation<unknown>): DiskError {
  return new DiskError("hung", name, path);
}
