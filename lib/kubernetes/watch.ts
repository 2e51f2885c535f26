/**
 * Caches all resources of a kind: lists them once, then watches for changes.
 *
 * Invariants:
 * - a watch that ends or fails resumes from its last resource version; it relists only if that version has expired (410
 *   Gone);
 * - failed requests are retried with exponential backoff up to {@link MAX_PAUSE_MS}, with jitter so that watchers do
 *   not all reconnect at once;
 * - the cache is kept while the API server is unreachable.
 */
import { type Clock, type Random, sleep } from "../clock.ts";
import { type KubeApi, KubeError, type KubeObject, type ListOptions, type ResourceKind } from "./api.ts";

export interface ResourceWatchOptions extends ListOptions {
  readonly api: KubeApi;
  readonly kind: ResourceKind;
  readonly clock: Clock;
  readonly random: Random;
  /** Called with the name of each added, changed or deleted resource. */
  onChange(name: string): void;
  /** Called when requests start failing, and again when the error changes. */
  onProblem(problem: string, error: unknown): void;
}

const MIN_PAUSE_MS = 200;
/** Maximum retry backoff. */
export const MAX_PAUSE_MS = 30_000;

/** A resource cache kept current by a watch. */
export class ResourceWatch {
  #items = new Map<string, KubeObject>();
  /** The resource version to resume from; null if a list is needed first. */
  #version: string | null = null;
  #pauseMs = 0;
  #problem = "";
  readonly #stopping = new AbortController();
  #running: Promise<void> = Promise.resolve();
  readonly #synced = Promise.withResolvers<void>();
  /** Resolves after the initial list, or when the watch is stopped. */
  readonly synced: Promise<void> = this.#synced.promise;

  constructor(private readonly options: ResourceWatchOptions) {}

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
      try {
        if (this.#version === null) await this.#list();
        else await this.#watch(this.#version);
      } catch (error) {
        if (!(error instanceof KubeError)) throw error;
        if (signal.aborted) return;
        if (error.isExpired) this.#version = null;
        else this.#report(error);
        await this.#pause();
      }
    }
  }

  async #list(): Promise<void> {
    const { api, kind, labelSelector, fieldSelector, onChange } = this.options;
    const { items, resourceVersion } = await api.list(kind, { labelSelector, fieldSelector });
    const before = this.#items;
    this.#items = new Map(items.map((item) => [item.metadata.name, item]));
    this.#version = resourceVersion;
    this.#pauseMs = 0;
    this.#problem = "";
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
    await api.watch(kind, { labelSelector, fieldSelector, resourceVersion: version, signal }, (event) => {
      this.#pauseMs = 0;
      this.#problem = "";
      if (event.type === "BOOKMARK") {
        this.#version = event.resourceVersion;
        return;
      }
      const { name, resourceVersion } = event.object.metadata;
      this.#version = resourceVersion!;
      if (event.type === "DELETED") this.#items.delete(name);
      else this.#items.set(name, event.object);
      onChange(name);
    });
    this.#problem = "";
    // Back off if the watch ended immediately.
    if (clock.monotonicMs() - startedMs < MIN_PAUSE_MS && !signal.aborted) await this.#pause();
  }

  #report(error: KubeError): void {
    const problem = `${error.status} ${error.reason}`;
    if (problem === this.#problem) return;
    this.#problem = problem;
    const { plural, group } = this.options.kind;
    const why = error.status === 404 ? `: unknown resource type; are the CRDs of ${group} installed?` : "";
    this.options.onProblem(`cannot watch ${plural}${why}`, error);
  }

  async #pause(): Promise<void> {
    this.#pauseMs = Math.min(MAX_PAUSE_MS, Math.max(MIN_PAUSE_MS, this.#pauseMs * 2));
    const { clock, random } = this.options;
    // The sleep rejects only when the watch is stopped.
    await sleep(clock, this.#pauseMs * (0.5 + random.next() / 2), this.#stopping.signal).catch(() => {});
  }
}
