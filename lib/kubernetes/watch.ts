/**
 * Caches all resources of a kind: lists them once, then watches for changes.
 *
 * Invariants:
 * - a watch that ends or fails resumes from its last resource version; it relists if that version has expired (410
 *   Gone), or after repeated failures, because the version itself may be the cause;
 * - no error ends the loop: it retries with backoff up to {@link MAX_PAUSE_MS};
 * - the cache is kept while the API server is unreachable.
 */
import { Backoff } from "../base/async/retry.ts";
import { type Clock, type Random, sleep } from "../base/clock.ts";
import { errorText } from "../base/observability/logger.ts";
import { type KubeApi, KubeError, type KubeObject, type ListOptions, type ResourceKind } from "./api.ts";

export interface ResourceWatchOptions extends ListOptions {
  readonly api: KubeApi;
  readonly kind: ResourceKind;
  readonly clock: Clock;
  readonly random: Random;
  /** Called with the name of each added, changed or deleted resource. */
  onChange(name: string): void;
  /** Called before `onChange` with the last state of a deleted resource. Not called if a list merely lacks it. */
  onDeleted?(resource: KubeObject): void;
  /** Called when requests start failing, and again when the error changes. */
  onProblem(problem: string, error: unknown): void;
}

/** Attempts to resume a failed watch before relisting. */
const RESUMES = 3;
const MIN_PAUSE_MS = 200;
/** Maximum retry backoff. */
const MAX_PAUSE_MS = 30_000;

/** A resource cache kept current by a watch. */
export class ResourceWatch {
  #items = new Map<string, KubeObject>();
  /** The resource version to resume from; null if a list is needed first. */
  #version: string | null = null;
  readonly #backoff: Backoff;
  #problem: string | null = null;
  #isSynced = false;
  readonly #stopping = new AbortController();
  #running: Promise<void> = Promise.resolve();
  readonly #synced = Promise.withResolvers<void>();
  /** Resolves after the initial list, or when the watch is stopped. */
  readonly synced: Promise<void> = this.#synced.promise;
  readonly #tried = Promise.withResolvers<void>();
  /** Like `synced`, but also resolves when the initial list fails. */
  readonly tried: Promise<void> = Promise.race([this.synced, this.#tried.promise]);

  constructor(private readonly options: ResourceWatchOptions) {
    this.#backoff = new Backoff({ minMs: MIN_PAUSE_MS, maxMs: MAX_PAUSE_MS }, options.random);
  }

  /** Whether the initial list has succeeded. */
  get isSynced(): boolean {
    return this.#isSynced;
  }

  /** Why the cache is stale, from a failure until the next watch is open; otherwise null. */
  get problem(): string | null {
    return this.#problem;
  }

  start(): void {
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#synced.resolve();
    await this.#running;
  }

  /** Returns all cached resources, in no particular order. */
  items(): readonly KubeObject[] {
    return [...this.#items.values()];
  }

  get(name: string): KubeObject | undefined {
    return this.#items.get(name);
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      const startedMs = this.options.clock.monotonicMs();
      try {
        if (this.#version === null) await this.#list();
        else await this.#watch(this.#version);
      } catch (error) {
        if (signal.aborted) return;
        if (error instanceof KubeError && error.isExpired) this.#version = null;
        else this.#failed(error);
        await this.#pause(startedMs);
      }
    }
  }

  async #list(): Promise<void> {
    const { api, kind, labelSelector, fieldSelector, onChange } = this.options;
    const { items, resourceVersion } = await api.list(kind, { labelSelector, fieldSelector });
    const before = this.#items;
    this.#items = new Map(items.map((item) => [item.metadata.name, item]));
    this.#version = resourceVersion;
    this.#isSynced = true;
    this.#synced.resolve();
    for (const [name, item] of this.#items) {
      if (before.get(name)?.metadata.resourceVersion !== item.metadata.resourceVersion) onChange(name);
    }
    for (const name of before.keys()) if (!this.#items.has(name)) onChange(name);
  }

  async #watch(version: string): Promise<void> {
    const { api, kind, labelSelector, fieldSelector, onChange, clock } = this.options;
    const { signal } = this.#stopping;
    const startedMs = clock.monotonicMs();
    const onOpen = () => this.#problem = null;
    await api.watch(kind, { labelSelector, fieldSelector, resourceVersion: version, signal, onOpen }, (event) => {
      if (event.type === "BOOKMARK") {
        this.#version = event.resourceVersion;
        return this.#backoff.reset();
      }
      const { name, resourceVersion } = event.object.metadata;
      this.#version = resourceVersion!;
      if (event.type === "DELETED") {
        this.#items.delete(name);
        this.options.onDeleted?.(event.object);
      } else this.#items.set(name, event.object);
      onChange(name);
      this.#backoff.reset();
    });
    // Back off if the watch ended immediately.
    if (clock.monotonicMs() - startedMs < MIN_PAUSE_MS && !signal.aborted) await this.#pause(startedMs);
    else this.#backoff.reset();
  }

  #failed(error: unknown): void {
    const { plural, group } = this.options.kind;
    const isUnknown = error instanceof KubeError && error.status === 404;
    const problem = `cannot watch ${plural}${
      isUnknown ? `: unknown resource type; are the CRDs of ${group} installed?` : ""
    }`;
    if (this.#backoff.failures >= RESUMES) this.#version = null;
    this.#problem = `${problem}: ${errorText(error)}`;
    this.#tried.resolve();
    this.options.onProblem(problem, error);
  }

  /** The time of the attempt counts towards the pause, so a watch that has lasted long resumes at once. */
  async #pause(startedMs: number): Promise<void> {
    const { clock } = this.options;
    const leftMs = Math.max(0, startedMs + this.#backoff.nextMs() - clock.monotonicMs());
    // The sleep rejects only when the watch is stopped.
    await sleep(clock, leftMs, this.#stopping.signal).catch(() => {});
  }
}
