/**
 * Writes the objects of a KafkaCluster by server-side apply.
 *
 * Invariants:
 * - nothing is written if the StatefulSet is invalid, or belongs to someone else;
 * - otherwise, an object that is refused does not hold up the others;
 * - the pod spec is the operator's alone. Pod metadata is shared, because `kubectl rollout restart` sets it.
 */
import { exactJson } from "../../../base/int64.ts";
import { type FieldChange, KubeError, type KubeObject, type ResourceKind } from "../../api.ts";
import { type ConditionStatus, invalidSpec } from "../shared/conditions.ts";
import { claims, disruptionBudgets, OPERATOR, services, statefulSets } from "../shared/kinds.ts";
import type { OperatorContext } from "../shared/operator_context.ts";
import type { ClusterObject } from "./cluster_objects.ts";
import { ownersOf } from "./field_owners.ts";
import { explainStatefulSetError } from "./spec_checks.ts";

/** Interval at which each object is reapplied, to revert external changes and deletions. */
const APPLY_MS = 300_000;

/** The condition for each kind of object, and what to do about a refusal. */
const conditions = new Map<ResourceKind, { readonly type: string; readonly advice: string }>([
  [claims, { type: "VolumeApplied", advice: "check spec.storage; its size can be set back to that of the claim" }],
  [services, { type: "ServicesApplied", advice: "check spec.listeners" }],
  [disruptionBudgets, { type: "DisruptionBudgetApplied", advice: "check spec.rollout" }],
  [statefulSets, { type: "BrokersApplied", advice: "check spec.template" }],
]);

/** Applies objects, and remembers what it has applied. */
export class ClusterApplier {
  /** The JSON and monotonic time of each object's last successful apply, by {@link keyOf}. */
  readonly #applied = new Map<string, { readonly json: string; readonly atMs: number }>();
  #generation = 0;

  constructor(private readonly context: OperatorContext) {}

  /** The StatefulSet's generation after the last apply. */
  get generation(): number {
    return this.#generation;
  }

  /**
   * Returns why nothing may be applied, or null. Changes nothing.
   * @param present the existing StatefulSet
   * @throws {KubeError} on transient failures
   */
  async check(wanted: readonly ClusterObject[], present: KubeObject | undefined): Promise<ConditionStatus | null> {
    const owners = present === undefined ? [] : ownersOf(present, "spec", "selector").map(({ manager }) => manager);
    // A StatefulSet restored from a backup may have lost its field managers, so check the owner reference too.
    const isOurs = owners.includes(OPERATOR) || present?.metadata.ownerReferences?.[0]?.kind === "KafkaCluster";
    const set = wanted.find(({ kind }) => kind === statefulSets)!;
    const { name } = set.object.metadata;
    if (present !== undefined && !isOurs) {
      const advice = "delete either this KafkaCluster, or that StatefulSet and its Services, which stops all brokers";
      return invalidSpec(`StatefulSet ${name} is managed by ${owners.join(", ")}; ${advice}`, "NotOwned");
    }
    if (this.#isCurrent(set, present)) return null;
    const { dryRun } = this.context.api;
    try {
      if (isEdited(present)) await dryRun.setField(statefulSets, name, podSpecOf(set.object));
      else await dryRun.apply(statefulSets, set.object, OPERATOR);
      return null;
    } catch (error) {
      if (!(error instanceof KubeError) || error.isTransient) throw error;
      return error.status === 403 ? null : invalidSpec(explainStatefulSetError(error.message));
    }
  }

  /** Applies what has changed. Returns one condition for each kind of object. @throws {KubeError} without a response */
  async apply(wanted: readonly ClusterObject[], present: KubeObject | undefined): Promise<ConditionStatus[]> {
    const keys = new Set(wanted.map(keyOf));
    for (const key of this.#applied.keys()) if (!keys.has(key)) this.#applied.delete(key);
    const refusals = new Map<ResourceKind, KubeError | undefined>(wanted.map(({ kind }) => [kind, undefined]));
    for (const one of wanted) {
      if (this.#isCurrent(one, present)) continue;
      if (!this.context.isActive()) throw new Error("this controller is no longer active");
      this.#applied.delete(keyOf(one));
      try {
        await this.#write(one, present);
        this.#applied.set(keyOf(one), { json: exactJson(one.object), atMs: this.context.clock.monotonicMs() });
      } catch (error) {
        if (!(error instanceof KubeError) || error.status === 0) throw error;
        refusals.set(one.kind, refusals.get(one.kind) ?? error);
      }
    }
    return Array.from(refusals, ([kind, error]) => this.#conditionOf(kind, error));
  }

  #isCurrent(one: ClusterObject, present: KubeObject | undefined): boolean {
    if (one.kind === statefulSets && (present?.metadata.generation ?? Infinity) > this.#generation) return false;
    const last = this.#applied.get(keyOf(one));
    return last?.json === exactJson(one.object) && this.context.clock.monotonicMs() - last.atMs < APPLY_MS;
  }

  async #write({ kind, object }: ClusterObject, present: KubeObject | undefined): Promise<void> {
    const { api } = this.context;
    if (kind !== statefulSets) return void await api.apply(kind, object, OPERATOR);
    const revert = () => api.setField(kind, object.metadata.name, podSpecOf(object));
    if (isEdited(present)) await revert();
    const written = await api.apply(kind, object, OPERATOR);
    // The watch may not have shown the edit yet.
    if (isEdited(written)) await revert();
    this.#generation = written.metadata.generation ?? 0;
  }

  #conditionOf(kind: ResourceKind, error: KubeError | undefined): ConditionStatus {
    const { type, advice } = conditions.get(kind)!;
    if (error === undefined) return { type, status: "True", reason: "Applied", message: "matches the spec" };
    // Admission plugins answer 403 too, for example when a claim cannot be expanded.
    const lacksRole = error.status === 403 && /cannot \w+ resource/.test(error.message);
    const remedy = lacksRole ? `apply the Role and RoleBinding ${this.context.cluster}-controller-brokers` : advice;
    return {
      type,
      status: "False",
      reason: lacksRole ? "Forbidden" : "Refused",
      message: `${error.message}; ${remedy}`,
    };
  }
}

function keyOf({ kind, object }: ClusterObject): string {
  return `${kind.plural}/${object.metadata.name}`;
}

/** Returns whether the pod spec has fields that an apply would leave in place. */
function isEdited(set: KubeObject | undefined): boolean {
  const owners = set === undefined ? [] : ownersOf(set, "spec", "template", "spec");
  return owners.some(({ manager, operation }) => manager !== OPERATOR || operation !== "Apply");
}

function podSpecOf({ spec }: KubeObject): FieldChange {
  const { template } = spec as { template: { spec: unknown } };
  return { path: "/spec/template/spec", value: template.spec, fieldManager: OPERATOR };
}
