/** Writes kaas resources with kubectl, and waits for their status. */
import type { ResourceKind } from "../../../lib/kubernetes/api.ts";
import { until } from "../processes/broker_process.ts";
import type { KubeServer } from "./kube.ts";
import type { Manifest } from "./manifests.ts";

/** Applies a resource, by default of the cluster `kaas`. */
export function applyResource(kube: KubeServer, kind: string, name: string, spec: unknown, more: Manifest = {}) {
  const metadata = { name, labels: { "kaas.dev/cluster": "kaas" }, ...more };
  const text = JSON.stringify({ apiVersion: "kaas.dev/v1alpha1", kind, metadata, spec });
  return kube.kubectl(["apply", "--filename=-"], text);
}

export function conditionOf(resource: Manifest, type: string): Manifest {
  return resource?.status?.conditions?.find((one: Manifest) => one.type === type);
}

/** Polls an object until `test` accepts it, and returns it. `test` gets null while the object does not exist. */
export async function objectWhen(
  kube: KubeServer,
  kind: ResourceKind,
  name: string,
  test: (object: Manifest) => unknown = Boolean,
): Promise<Manifest> {
  let seen: Manifest;
  try {
    await until(
      async () => Boolean(test(seen = await kube.api.get(kind, name))),
      `${kind.kind} ${name}: ${test}`,
      60_000,
    );
    return seen;
  } catch (cause) {
    throw new Error(`${cause}; its status is ${JSON.stringify(seen?.status)}`, { cause });
  }
}

/** Waits until a condition has this reason for the resource's present generation. */
export function says(kube: KubeServer, kind: ResourceKind, name: string, type: string, reason: string) {
  return objectWhen(
    ...[kube, kind, name] as const,
    (seen) => conditionOf(seen, type)?.reason === reason && seen.status.observedGeneration === seen.metadata.generation,
  );
}
