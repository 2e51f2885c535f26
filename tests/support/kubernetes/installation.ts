/**
 * An installation on the test API server. There are no nodes and no built-in controllers: kaas runs as local processes,
 * and tests do what Kubernetes would.
 */
import { relative } from "node:path";
import { statefulSets } from "../../../lib/kubernetes/operator/shared/kinds.ts";
import { type ControllerProcess, startController } from "../processes/controller_process.ts";
import { kubeconfigFor, type KubeServer } from "./kube.ts";
import { deployFolder, type Manifest } from "./manifests.ts";

export const deployments = { ...statefulSets, plural: "deployments", kind: "Deployment" };

/** Returns the arguments and variables of a workload's pod, expanded as by the kubelet. */
export function commandOf({ metadata, spec: { template } }: Manifest, index = 0) {
  const labels = { ...template.metadata.labels, "apps.kubernetes.io/pod-index": String(index) };
  const fields: Record<string, unknown> = {
    "metadata.name": `${metadata.name}-${index}`,
    "metadata.namespace": metadata.namespace,
    ...Object.fromEntries(Object.entries(labels).map(([name, value]) => [`metadata.labels['${name}']`, value])),
  };
  const [container] = template.spec.containers;
  const env: Record<string, string> = {};
  const expand = (text: string) => text.replace(/\$\((\w+)\)/g, (whole, name) => env[name] ?? whole);
  for (const { name, value, valueFrom } of container.env) {
    env[name] = expand(value ?? fields[valueFrom?.fieldRef?.fieldPath] ?? "");
  }
  return { args: container.args.map(expand) as string[], env };
}

/** Returns a controller's flags, without its data folder, and with a free port. */
export function localFlags([, ...flags]: readonly string[]): string[] {
  return flags.filter((flag) => !flag.startsWith("--data=")).map((flag) => flag.replace("0.0.0.0:9980", "127.0.0.1:0"));
}

/** Starts the controller of a cluster as its Deployment says, with the rights of its service account. */
export async function deployedController(
  kube: KubeServer,
  cluster: string,
  dataFolder: string,
): Promise<ControllerProcess & AsyncDisposable> {
  const deployment: Manifest = await kube.api.get(deployments, `${cluster}-controller`);
  const { args, env } = commandOf(deployment);
  const KUBECONFIG = await kubeconfigFor(kube, { account: deployment.spec.template.spec.serviceAccountName });
  const controller = await startController(dataFolder, localFlags(args), { ...env, KUBECONFIG });
  return { ...controller, [Symbol.asyncDispose]: async () => void await controller.end() };
}

/** Writes a user's overlay on top of a shipped one. */
export function writeOverlay(folder: string, base: string, own: Manifest): void {
  const resources = [relative(folder, `${deployFolder}/kustomize/overlays/${base}`)];
  Deno.writeTextFileSync(`${folder}/kustomization.yaml`, JSON.stringify({ ...own, resources }));
}

/** Merges `patch` into an object, given as `KIND/NAME`. A patch with `status` goes to that subresource. */
export function patchObject(kube: KubeServer, object: string, patch: Manifest): Promise<string> {
  const flags = "status" in patch ? ["--subresource=status"] : [];
  return kube.kubectl(["patch", object, "--type=merge", "--patch", JSON.stringify(patch), ...flags]);
}
