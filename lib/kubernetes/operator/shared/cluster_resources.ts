/**
 * The KafkaTopics or KafkaUsers of a namespace, and the recent deletions of those that belong to one cluster.
 *
 * These resources have no finalizer, which would block their deletion once the controller is uninstalled. Instead, every
 * controller watches for deletions, also on standby, so that a failover misses none. For deletions that no controller
 * observed, see `TopicDeletion.sweep`.
 */
import type { KubeApi, KubeObject, ResourceKind } from "../../api.ts";
import { ResourceWatch } from "../../watch.ts";
import type { ConditionStatus } from "./conditions.ts";
import { CLUSTER_LABEL } from "./kinds.ts";
import type { OperatorContext } from "./operator_context.ts";

/** How long a standby remembers a deletion. */
const REMEMBER_MS = 600_000;
const MAX_SEEN = 100_000;
/** KafkaTopics that were exported from Strimzi carry this finalizer. Nobody else would remove it. */
export const STRIMZI_FINALIZER = "strimzi.io/topic-operator";

/** Returns the cluster that a resource's label names. */
export function clusterOf({ metadata: { labels } }: KubeObject): string | undefined {
  return labels?.[CLUSTER_LABEL] ?? labels?.["strimzi.io/cluster"];
}

/** Returns the Ready condition of a resource whose annotations turn reconciliation off, otherwise null. */
export function suspensionOf({ metadata: { annotations } }: KubeObject): ConditionStatus | null {
  const switches = [["managed", "false", "Unmanaged"], ["pause-reconciliation", "true", "ReconciliationPaused"]];
  for (const [key, value, reason] of switches) {
    const name = [`kaas.dev/${key}`, `strimzi.io/${key}`].find((name) => annotations?.[name]?.toLowerCase() === value);
    if (name === undefined) continue;
    return { type: "Ready", status: "Unknown", reason, message: `remove the annotation ${name} to apply the spec` };
  }
  return null;
}

/** Removes Strimzi's finalizer, if present, and returns the resource. @throws {KubeError} */
export async function dropStrimziFinalizer(
  api: KubeApi,
  kind: ResourceKind,
  resource: KubeObject,
): Promise<KubeObject> {
  const { finalizers: all = [] } = resource.metadata;
  const finalizers = all.filter((name) => name !== STRIMZI_FINALIZER);
  if (finalizers.length === all.length) return resource;
  return await api.replace(kind, { ...resource, metadata: { ...resource.metadata, finalizers } });
}

/** A watch that runs for the life of the process. */
export class ClusterResources {
  readonly watch: ResourceWatch;
  /** The last state of each deleted resource, and the monotonic time of its deletion. Oldest first. */
  readonly #deleted = new Map<KubeObject, number>();
  /** Whether each recently deleted resource was suspended then, by name. Oldest first. */
  readonly #wasSuspended = new Map<string, { readonly isSuspended: boolean; readonly atMs: number }>();
  /** The uids of the last deleted resources of any cluster. Oldest first. */
  readonly #seen = new Set<string | undefined>();
  #listener: ((name: string) => void) | null = null;

  constructor(
    private readonly context: Pick<OperatorContext, "api" | "clock" | "random" | "logger" | "cluster">,
    private readonly kind: ResourceKind,
  ) {
    const { api, clock, random, logger, cluster } = context;
    this.watch = new ResourceWatch({
      api,
      kind,
      clock,
      random,
      onChange: (name) => {
        if (this.watch.get(name) !== undefined) this.#wasSuspended.delete(name);
        this.#listener?.(name);
      },
      onDeleted: (resource) => {
        if (this.#listener === null) this.#expire();
        this.#noteSeen(resource);
        if (clusterOf(resource) !== cluster) return;
        const isSuspended = suspensionOf(resource) !== null;
        const atMs = clock.monotonicMs();
        if (!isSuspended) this.#deleted.set(resource, atMs);
        for (const [name, one] of this.#wasSuspended) {
          if (atMs - one.atMs < REMEMBER_MS) break;
          this.#wasSuspended.delete(name);
        }
        this.#wasSuspended.delete(resource.metadata.name);
        this.#wasSuspended.set(resource.metadata.name, { isSuspended, atMs });
      },
      onProblem: (problem, error) => logger.warn(problem, { error: String(error) }),
    });
  }

  /** Calls `listener` with the name of each present or deleted resource, and then on each change. Null ends this. */
  follow(listener: ((name: string) => void) | null): void {
    this.#expire();
    this.#listener = listener;
    for (const { metadata } of [...this.deleted(), ...this.watch.items()]) listener?.(metadata.name);
  }

  /** Returns a resource if it belongs to the cluster. */
  get(name: string): KubeObject | undefined {
    return this.#ifOurs(this.watch.get(name));
  }

  /** Like {@link get}, but asks the API server: after an outage the watch may be minutes behind. @throws {KubeError} */
  async read(name: string): Promise<KubeObject | undefined> {
    // A list needs no right beyond those of the watch.
    const { items } = await this.context.api.list(this.kind, { fieldSelector: `metadata.name=${name}` });
    return this.#ifOurs(items.at(0));
  }

  #ifOurs(resource: KubeObject | undefined): KubeObject | undefined {
    return resource !== undefined && clusterOf(resource) === this.context.cluster ? resource : undefined;
  }

  /** Returns the deleted resources that this process has not dealt with. Another controller may have. */
  deleted(): KubeObject[] {
    return [...this.#deleted.keys()];
  }

  /** Returns whether a resource that is gone was suspended in the end; undefined if the watch cannot tell. */
  wasSuspended(name: string): boolean | undefined {
    return this.#wasSuspended.get(name)?.isSuspended;
  }

  /** Returns whether the watch saw the deletion of the resource with this uid. */
  sawDeletion(uid: string): boolean {
    return this.#seen.has(uid);
  }

  #noteSeen({ metadata: { uid } }: KubeObject): void {
    if (this.#seen.add(uid).size > MAX_SEEN) this.#seen.delete(this.#seen.values().next().value);
  }

  /** Marks a deletion as dealt with. */
  forget(resource: KubeObject): void {
    this.#deleted.delete(resource);
  }

  #expire(): void {
    for (const [resource, atMs] of this.#deleted) {
      if (this.context.clock.monotonicMs() - atMs < REMEMBER_MS) return;
      this.forget(resource);
    }
  }
}
