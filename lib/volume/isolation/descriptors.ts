/**
 * Divides the process's file descriptors between log files, client connections, and a reserve for everything else.
 *
 * The limit cannot be read with the permissions that kaas has. A low one is found by {@link Descriptors.probe}, and any
 * other from the first EMFILE. Until then nothing is restricted.
 */

import { type Clock, repeat, type Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { DiskError } from "../disk/disk.ts";

/** Descriptors kept for listings and whole-file reads in flight, helper threads, and connections to other brokers. */
const RESERVE = 64;
/** The smallest budget of open files: enough for the journals and a few logs. */
const MIN_FILES = 32;
/** The largest budget of open files: enough for a full cache of segment handles. */
const MAX_FILES = 6000;
/** How many descriptors the probe opens. 1024 is the most common low limit, and more would slow every start. */
const PROBED = 1024;
/** After an EMFILE, this long is allowed for closing descriptors before another one lowers the limit again. */
export const SETTLE_MS = 1000;
/** Interval between evictions while opens are waiting. */
const EVICT_INTERVAL_MS = 10;

/** The workers of one broker. They are threads of one process, and so share its descriptor limit. */
export interface DescriptorWorkers {
  readonly size: number;
  /** Holds the descriptor limit once any worker has found it; 0 until then. */
  readonly limit: Int32Array<SharedArrayBuffer>;
  /** Adds to a counter that all workers share, and returns its new value. */
  count(key: string, added: number): number;
}

/** Counts open files, and makes opens wait while their budget is used up. */
export class Descriptors {
  /** The cache of segment handles, once there is one. */
  cache: { shrinkTo(maxOpen: number): void } | null = null;
  /** Counts and limits the client connections. Null until the broker accepts connections. */
  clients: { total(): number; limitTo(maxOpen: number): void } | null = null;
  /** The broker's workers, if it has several. They are in one process, and get equal parts of its limit. */
  workers: DescriptorWorkers | null = null;
  #limit = 0;
  #opening = 0;
  #openFiles = 0;
  #probes = 0;
  #maxFiles = Infinity;
  #learnedAtMs = -Infinity;
  readonly #waiting: (() => void)[] = [];
  #evictions: Timer | null = null;

  constructor(private readonly clock: Clock, private readonly logger: Logger) {}

  /** Whether the process has ever run into its descriptor limit, so that open files are rationed. */
  get areScarce(): boolean {
    return this.#maxFiles < Infinity;
  }

  /** Runs `open` when a descriptor is free, or at once if it is urgent. The file counts until {@link closed}. */
  async open<T>(open: () => Promise<T>, isUrgent: boolean): Promise<T> {
    if (isUrgent || this.#hasRoom()) this.#opening++;
    else {
      this.#evictions ??= repeat(this.clock, EVICT_INTERVAL_MS, () => this.#evict());
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    try {
      const file = await open();
      this.#openFiles++;
      this.workers?.count("files", 1);
      return file;
    } finally {
      this.#opening--;
      this.#admit();
    }
  }

  closed(): void {
    this.#openFiles--;
    this.workers?.count("files", -1);
    this.#admit();
  }

  /** Records an EMFILE: the current count becomes the limit. Closes idle files and, if necessary, connections. */
  exhausted(): void {
    const nowMs = this.clock.monotonicMs();
    if (nowMs - this.#learnedAtMs < SETTLE_MS) return this.#evict();
    const files = this.workers?.count("files", 0) ?? this.#openFiles + this.#probes;
    const limit = files + (this.clients?.total() ?? 0);
    if (this.workers) Atomics.store(this.workers.limit, 0, limit);
    this.#divide(limit);
  }

  /** Applies a limit that another worker has found. */
  followWorkers(): void {
    const limit = this.workers && Atomics.load(this.workers.limit, 0);
    if (limit && limit !== this.#limit) this.#divide(limit);
  }

  #divide(limit: number): void {
    this.#limit = limit;
    this.#learnedAtMs = this.clock.monotonicMs();
    const workers = this.workers?.size ?? 1;
    const connections = (this.clients?.total() ?? 0) / workers;
    const usable = Math.max(2 * MIN_FILES, Math.floor(limit / workers) - RESERVE);
    // Files get the descriptors that the existing connections leave, but between 1/8 and 1/2 of all usable ones.
    const files = Math.min(usable / 2, Math.max(usable / 8, usable - connections));
    this.#maxFiles = Math.floor(Math.min(MAX_FILES, Math.max(MIN_FILES, files)));
    this.#evict();
    this.clients?.limitTo(usable - this.#maxFiles);
    this.logger.warn("the limit of open files is low; raise it with ulimit -n, LimitNOFILE or --ulimit nofile", {
      maxFiles: this.#maxFiles,
      maxConnections: usable - this.#maxFiles,
    });
  }

  /** Finds out whether the limit is low, by opening descriptors. */
  async probe(open: () => Promise<{ close(): void }>): Promise<void> {
    const opened = [];
    try {
      while (this.#probes < PROBED && this.#maxFiles === Infinity) {
        this.#probes = opened.push(await open());
        this.workers?.count("files", 1);
      }
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (error.kind === "no-descriptor") this.exhausted();
    } finally {
      for (const descriptor of opened) descriptor.close();
      this.workers?.count("files", -this.#probes);
      this.#probes = 0;
    }
  }

  #hasRoom(): boolean {
    return this.#openFiles + this.#opening < this.#maxFiles;
  }

  #admit(): void {
    for (; this.#waiting.length > 0 && this.#hasRoom(); this.#opening++) this.#waiting.shift()!();
  }

  #evict(): void {
    // Segments get under three quarters of the budget. The rest is for journals and small files, such as checkpoints.
    this.cache?.shrinkTo(Math.floor(0.75 * this.#maxFiles - MIN_FILES / 2));
    if (this.#waiting.length > 0) return;
    this.#evictions?.cancel();
    this.#evictions = null;
  }
}
