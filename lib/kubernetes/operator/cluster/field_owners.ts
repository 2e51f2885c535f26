/** Reads who has set which fields of an object. Pure. */
import type { KubeObject, ManagedFields } from "../../api.ts";

/** The annotation with the number of brokers that a plain StatefulSet starts with. */
export const INITIAL_REPLICAS = "kaas.dev/initial-replicas";

/** Returns the clients that own the field at `path`, or anything below it. */
export function ownersOf({ metadata: { managedFields = [] } }: KubeObject, ...path: string[]): ManagedFields[] {
  const child = (tree: unknown, name: string) => (tree as Record<string, unknown> | undefined)?.[`f:${name}`];
  return managedFields.filter(({ fieldsV1 }) => path.reduce(child, fieldsV1) !== undefined);
}

/**
 * Returns the count in a StatefulSet's annotation {@link INITIAL_REPLICAS} while nobody has chosen one, otherwise
 * null. The manifests omit `replicas`, so that applying them never undoes scaling.
 */
export function initialReplicas(set: KubeObject): number | null {
  const { annotations = {} } = set.metadata;
  const count = Number(annotations[INITIAL_REPLICAS]);
  if (!Number.isInteger(count) || count <= 1 || (set.spec as { replicas?: number }).replicas !== 1) return null;
  // A client-side apply also owns the fields that the API server filled in.
  const isDeclared = annotations["kubectl.kubernetes.io/last-applied-configuration"]?.includes('"replicas":');
  const owners = ownersOf(set, "spec", "replicas");
  return owners.some(({ manager }) => isDeclared || manager !== "kubectl-client-side-apply") ? null : count;
}
