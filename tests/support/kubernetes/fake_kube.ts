/**
 * An in-memory Kubernetes API server. It simulates resource versions and conflicts, watches that end, fail or expire,
 * finalizers, and outages.
 */

import {
  apiVersionOf,
  type DeletePreconditions,
  type FieldChange,
  type KubeApi,
  KubeError,
  type KubeList,
  type KubeObject,
  type ListOptions,
  type ResourceKind,
  type WatchEvent,
  type WatchOptions,
} from "../../../lib/kubernetes/api.ts";

interface Change {
  readonly version: number;
  readonly plural: string;
  readonly event: WatchEvent & { readonly object: KubeObject };
  /** The object before the change; null if the change created it. */
  readonly before: KubeObject | null;
}

interface Watcher {
  readonly plural: string;
  readonly options: ListOptions;
  readonly onEvent: (event: WatchEvent) => void;
  readonly end: (error: KubeError | null) => void;
}

/** The server's state, shared by all clients from {@link api}. */
export class FakeKube {
  #version = 100;
  #oldest = 0;
  readonly #objects = new Map<string, KubeObject>();
  readonly #changes: Change[] = [];
  readonly #watchers = new Set<Watcher>();
  /** While set, every request fails with this error. */
  failure: KubeError | null = null;
  /** All requests so far, each as `VERB plural`. */
  readonly requests: string[] = [];

  /** A client in a namespace. */
  api(namespace = "default"): KubeApi {
    const accept = (kind: ResourceKind) => this.#asked("dry run", kind, () => {});
    return {
      namespace,
      until() {
        return this;
      },
      get: (kind, name) => this.#asked("get", kind, () => this.#objects.get(keyOf(kind, namespace, name)) ?? null),
      list: (kind, options = {}) => this.#asked("list", kind, () => this.#list(kind, namespace, options)),
      create: (kind, object) => this.#asked("create", kind, () => this.#create(kind, namespace, object)),
      replace: (kind, object) => this.#asked("update", kind, () => this.#replace(kind, namespace, object, "spec")),
      replaceStatus: (kind, object) =>
        this.#asked("update status", kind, () => this.#replace(kind, namespace, object, "status")),
      apply: (kind, object) => this.#asked("patch", kind, () => this.#apply(kind, namespace, object)),
      setField: (kind, name, change) => this.#asked("patch", kind, () => this.#setField(kind, namespace, name, change)),
      dryRun: { create: accept, apply: accept, setField: accept },
      delete: (kind, name, preconditions) =>
        this.#asked("delete", kind, () => this.#delete(kind, namespace, name, preconditions)),
      watch: (kind, options, onEvent) => this.#watch(kind, options, onEvent),
    };
  }

  /** Ends all watches: cleanly, or with `error` as if the connection broke. */
  endWatches(error: KubeError | null = null): void {
    for (const watcher of [...this.#watchers]) watcher.end(error);
  }

  /** Discards the change history, so that a watch from an older resource version gets 410 Gone. */
  compact(): void {
    this.#oldest = this.#version;
    this.#changes.length = 0;
  }

  get watchCount(): number {
    return this.#watchers.size;
  }

  async #asked<T>(verb: string, { plural }: ResourceKind, act: () => T): Promise<T> {
    await Promise.resolve();
    this.requests.push(`${verb} ${plural}`);
    if (this.failure !== null) throw this.failure;
    return act();
  }

  #list(kind: ResourceKind, namespace: string, options: ListOptions): KubeList {
    const prefix = keyOf(kind, namespace, "");
    const items = [...this.#objects].filter(([key]) => key.startsWith(prefix)).map(([, object]) => object);
    return { items: items.filter((item) => matches(item, options)), resourceVersion: String(this.#version) };
  }

  #create(kind: ResourceKind, namespace: string, object: KubeObject): KubeObject {
    const key = keyOf(kind, namespace, object.metadata.name);
    if (this.#objects.has(key)) throw new KubeError(409, "AlreadyExists", `${key} already exists`);
    const metadata = {
      ...object.metadata,
      namespace: kind.namespaced ? namespace : undefined,
      uid: `uid-${this.#version + 1}`,
      generation: 1,
      creationTimestamp: new Date(1_700_000_000_000 + this.#version * 1000).toISOString(),
    };
    return this.#store(kind, key, { ...object, apiVersion: apiVersionOf(kind), kind: kind.kind, metadata }, "ADDED");
  }

  #replace(kind: ResourceKind, namespace: string, object: KubeObject, part: "spec" | "status"): KubeObject {
    const key = keyOf(kind, namespace, object.metadata.name);
    const present = this.#objects.get(key);
    if (present === undefined) throw new KubeError(404, "NotFound", `${key} not found`);
    const { resourceVersion, uid } = object.metadata;
    if (resourceVersion !== undefined && resourceVersion !== present.metadata.resourceVersion) {
      throw new KubeError(409, "Conflict", `${key}: the object has been modified`);
    }
    if (uid !== undefined && uid !== present.metadata.uid) throw new KubeError(409, "Conflict", `${key}: another uid`);
    const isChanged = JSON.stringify(object.spec) !== JSON.stringify(present.spec);
    const next: KubeObject = part === "status" ? { ...present, status: object.status } : {
      ...object,
      status: present.status,
      metadata: {
        ...present.metadata,
        ...object.metadata,
        generation: (present.metadata.generation ?? 1) + (isChanged ? 1 : 0),
      },
    };
    if (next.metadata.deletionTimestamp !== undefined && (next.metadata.finalizers ?? []).length === 0) {
      return this.#gone(kind, key, next);
    }
    return this.#store(kind, key, next, "MODIFIED");
  }

  #apply(kind: ResourceKind, namespace: string, object: KubeObject): KubeObject {
    const present = this.#objects.get(keyOf(kind, namespace, object.metadata.name));
    if (present === undefined) return this.#create(kind, namespace, object);
    const merged = merge(present, object) as KubeObject;
    const { resourceVersion: _, ...metadata } = merged.metadata;
    if (JSON.stringify({ ...merged, metadata }) === JSON.stringify({ ...present, metadata })) return present;
    return this.#replace(kind, namespace, { ...merged, metadata }, "spec");
  }

  #setField(kind: ResourceKind, namespace: string, name: string, { path, value }: FieldChange): void {
    const object = structuredClone(this.#objects.get(keyOf(kind, namespace, name))!);
    const [, ...keys] = path.split("/");
    const last = keys.pop()!;
    keys.reduce<Record<string, unknown>>((parent, key) => parent[key] as typeof parent, object)[last] = value;
    this.#replace(kind, namespace, object, "spec");
  }

  #delete(kind: ResourceKind, namespace: string, name: string, preconditions: DeletePreconditions = {}): boolean {
    const key = keyOf(kind, namespace, name);
    const present = this.#objects.get(key);
    if (present === undefined) return false;
    const { uid, resourceVersion } = preconditions;
    if (
      (uid !== undefined && uid !== present.metadata.uid) ||
      (resourceVersion !== undefined && resourceVersion !== present.metadata.resourceVersion)
    ) throw new KubeError(409, "Conflict", `${key}: the precondition does not hold`);
    if ((present.metadata.finalizers ?? []).length === 0) this.#gone(kind, key, present);
    else if (present.metadata.deletionTimestamp === undefined) {
      const metadata = { ...present.metadata, deletionTimestamp: new Date(1_800_000_000_000).toISOString() };
      this.#store(kind, key, { ...present, metadata }, "MODIFIED");
    }
    return true;
  }

  #store(kind: ResourceKind, key: string, object: KubeObject, type: "ADDED" | "MODIFIED"): KubeObject {
    const stored = { ...object, metadata: { ...object.metadata, resourceVersion: String(++this.#version) } };
    const before = this.#objects.get(key) ?? null;
    this.#objects.set(key, stored);
    this.#emitEvent(kind, { type, object: stored }, before);
    return stored;
  }

  #gone(kind: ResourceKind, key: string, object: KubeObject): KubeObject {
    this.#objects.delete(key);
    const last = { ...object, metadata: { ...object.metadata, resourceVersion: String(++this.#version) } };
    this.#emitEvent(kind, { type: "DELETED", object: last }, object);
    return last;
  }

  #emitEvent({ plural }: ResourceKind, event: Change["event"], before: KubeObject | null): void {
    const change = { version: this.#version, plural, event, before };
    this.#changes.push(change);
    for (const watcher of this.#watchers) if (watcher.plural === plural) show(change, watcher);
  }

  async #watch(kind: ResourceKind, options: WatchOptions, onEvent: (event: WatchEvent) => void): Promise<void> {
    await this.#asked("watch", kind, () => {});
    const { plural } = kind;
    const from = Number(options.resourceVersion);
    if (from < this.#oldest) throw new KubeError(410, "Expired", `too old resource version: ${from}`);
    options.onOpen?.();
    for (const change of this.#changes) {
      if (change.version > from && change.plural === plural) show(change, { options, onEvent });
    }
    const ended = Promise.withResolvers<void>();
    const watcher: Watcher = {
      plural,
      options,
      onEvent,
      end: (error) => error === null ? ended.resolve() : ended.reject(error),
    };
    options.signal?.addEventListener("abort", () => ended.resolve(), { once: true });
    if (options.signal?.aborted) return;
    this.#watchers.add(watcher);
    try {
      await ended.promise;
    } finally {
      this.#watchers.delete(watcher);
    }
  }
}

/** Resolves when all pending promise callbacks have run. */
export function settled(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, 0));
}

function keyOf({ plural, group, namespaced }: ResourceKind, namespace: string, name: string): string {
  return `${group}/${plural}/${namespaced ? namespace : ""}/${name}`;
}

/** Sends a change to a watcher. An object that starts or stops matching its selector is ADDED or DELETED. */
function show({ event, before }: Change, { options, onEvent }: Pick<Watcher, "options" | "onEvent">): void {
  const was = before !== null && matches(before, options);
  const is = matches(event.object, options);
  if (event.type === "DELETED" ? was : is) {
    onEvent(was || event.type === "DELETED" ? event : { ...event, type: "ADDED" });
  } else if (was) onEvent({ type: "DELETED", object: event.object });
}

function matches({ metadata }: KubeObject, { labelSelector, fieldSelector }: ListOptions): boolean {
  if (fieldSelector !== undefined && fieldSelector !== `metadata.name=${metadata.name}`) return false;
  if (labelSelector === undefined) return true;
  return labelSelector.split(",").every((term) => {
    const [name, value] = term.split("=");
    return value === undefined ? metadata.labels?.[name] !== undefined : metadata.labels?.[name] === value;
  });
}

/** Merges `over` into `under` recursively. Values other than objects are replaced. */
function merge(under: unknown, over: unknown): unknown {
  if (!isRecord(under) || !isRecord(over)) return over;
  const merged: Record<string, unknown> = { ...under };
  for (const [key, value] of Object.entries(over)) merged[key] = merge(under[key], value);
  return merged;
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
