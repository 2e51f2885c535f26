/**
 * Discovers the brokers of a cluster on Kubernetes from a kubeconfig.
 *
 * A cluster is found by its KafkaCluster or, failing that, by its bootstrap Service, which has the labels
 * `kaas.dev/cluster: NAME` and `app.kubernetes.io/component: bootstrap`. After bootstrapping, clients connect to the
 * advertised addresses, so `kubectl port-forward` to the Service is not enough: the client needs an external listener
 * or must run inside Kubernetes. The addresses are probed to find a reachable one.
 */

import { CommandFailure, UsageError } from "../../base/command_errors.ts";
import { formatAddress, type HostAndPort } from "../../base/ip_address.ts";
import { type KubeApi, KubeError, type KubeObject, type ListOptions, type ResourceKind } from "../../kubernetes/api.ts";
import { CLUSTER_LABEL, kafkaClusters, services } from "../../kubernetes/operator/shared/kinds.ts";

/** A cluster's addresses and readiness, as reported by Kubernetes. */
export interface KubeCluster {
  readonly name: string;
  readonly namespace: string;
  /** External addresses, best first. */
  readonly external: readonly HostAndPort[];
  /** Addresses that resolve only inside the Kubernetes cluster. */
  readonly internal: readonly HostAndPort[];
  /** Ready and total broker counts; null without a bootstrap Service. */
  readonly brokers: { readonly ready: number; readonly all: number } | null;
}

const BOOTSTRAP = "app.kubernetes.io/component=bootstrap";

const endpointSlices: ResourceKind = {
  group: "discovery.k8s.io",
  version: "v1",
  plural: "endpointslices",
  kind: "EndpointSlice",
  namespaced: true,
};

/**
 * Finds a cluster by name. Without a name, returns the only cluster in the namespace.
 * @throws {CommandFailure} if the cluster does not exist
 * @throws {UsageError} if there are several and no name was given
 * @throws {KubeError}
 */
export async function findKubeCluster(api: KubeApi, name: string | undefined): Promise<KubeCluster> {
  const resources = (await listIfServed(api, kafkaClusters)).filter((one) =>
    one.metadata.deletionTimestamp === undefined
  );
  const endpoints = await listIfServed(api, services, { labelSelector: `${CLUSTER_LABEL},${BOOTSTRAP}` });
  const nameOf = (service: KubeObject) => service.metadata.labels![CLUSTER_LABEL];
  const known = [...new Set([...resources.map(({ metadata }) => metadata.name), ...endpoints.map(nameOf)])].sort();
  const chosen = name ?? known[0];
  if (name === undefined && known.length > 1) {
    throw new UsageError([`--cluster: namespace ${api.namespace} has several: ${known.join(", ")}`]);
  }
  if (chosen === undefined || !known.includes(chosen)) {
    const which = name === undefined ? "no kaas cluster" : `no Kafka cluster ${name}`;
    const others = known.length > 0 ? `; there is ${known.join(", ")}` : "; check --namespace";
    throw new CommandFailure(`namespace ${api.namespace} has ${which}${others}`);
  }
  const own = endpoints.filter((service) => nameOf(service) === chosen);
  const fromStatus = resources.filter(({ metadata }) => metadata.name === chosen).flatMap(statusAddresses);
  return {
    name: chosen,
    namespace: api.namespace,
    external: unique([...fromStatus.filter((at) => !isInternal(at)), ...own.flatMap(balancerAddresses)]),
    internal: unique([...own.flatMap((service) => serviceName(service, api)), ...fromStatus.filter(isInternal)]),
    brokers: own.length === 0 ? null : await countBrokers(api, own[0].metadata.name),
  };
}

/**
 * Returns the best address that is reachable from this machine.
 *
 * @param canConnect reports whether an address accepts connections
 * @throws {CommandFailure} if none is reachable; the message lists the addresses and suggests a fix
 */
export async function reachableAddress(
  cluster: KubeCluster,
  canConnect: (address: HostAndPort) => Promise<boolean>,
): Promise<HostAndPort> {
  const { external, internal, brokers } = cluster;
  const candidates = [...external, ...internal];
  const works = await Promise.all(candidates.map(canConnect));
  const found = candidates.find((_, i) => works[i]);
  if (found !== undefined) return found;
  const where = `cluster ${cluster.name} in namespace ${cluster.namespace}`;
  if (candidates.length === 0) throw new CommandFailure(`${where} has no address yet${readiness(brokers)}`);
  if (brokers !== null && brokers.ready === 0) {
    throw new CommandFailure(`${where} has no ready broker${readiness(brokers)}: ${textOf(candidates)}`);
  }
  if (external.length > 0) {
    throw new CommandFailure(`${where} cannot be reached from here, tried ${textOf(candidates)}${readiness(brokers)}`);
  }
  const inside = `kubectl --namespace ${cluster.namespace} exec POD_OF_A_BROKER -- kaas …`;
  throw new CommandFailure(
    `${where} can only be reached from inside of the Kubernetes cluster, at ${textOf(internal)}${
      readiness(brokers)
    }; ` +
      `add an external listener, or run the command in a pod: ${inside}`,
  );
}

/** Formats a result: `cluster kaas in namespace kaas, by kaas-bootstrap.kaas.svc:9092 (3 of 3 brokers ready)`. */
export function describeKubeCluster({ name, namespace, brokers }: KubeCluster, address: HostAndPort): string {
  return `cluster ${name} in namespace ${namespace}, by ${textOf([address])}${readiness(brokers)}`;
}

function readiness(brokers: KubeCluster["brokers"]): string {
  return brokers === null ? "" : ` (${brokers.ready} of ${brokers.all} brokers ready)`;
}

/** Lists objects, or none if the API server does not know the kind. The kaas CRDs are optional. */
async function listIfServed(api: KubeApi, kind: ResourceKind, options?: ListOptions): Promise<readonly KubeObject[]> {
  try {
    return (await api.list(kind, options)).items;
  } catch (error) {
    if (error instanceof KubeError && error.status === 404) return [];
    // Permission to list Services is enough to find a cluster.
    if (error instanceof KubeError && error.status === 403 && kind === kafkaClusters) return [];
    throw error;
  }
}

/** Returns the addresses in `status.bootstrap`, where the operator writes one per listener. */
function statusAddresses({ status }: KubeObject): HostAndPort[] {
  const { bootstrap } = (status ?? {}) as { bootstrap?: readonly { address?: unknown }[] };
  return Array.isArray(bootstrap) ? bootstrap.flatMap(({ address }) => addressesOf(address)) : [];
}

function addressesOf(text: unknown): HostAndPort[] {
  if (typeof text !== "string") return [];
  return text.split(",").flatMap((one) => {
    const match = /^(?:\[([^\]]+)\]|([^\s[\]:]+)):(\d{1,5})$/.exec(one.trim());
    return match === null ? [] : [{ host: match[1] ?? match[2], port: Number(match[3]) }];
  });
}

interface ServiceSpec {
  readonly type?: string;
  readonly ports?: readonly { readonly name?: string; readonly port: number }[];
}

interface BalancerStatus {
  readonly loadBalancer?: { readonly ingress?: readonly { readonly ip?: string; readonly hostname?: string }[] };
}

function balancerAddresses({ spec, status }: KubeObject): HostAndPort[] {
  const port = portOf(spec as ServiceSpec);
  if ((spec as ServiceSpec).type !== "LoadBalancer" || port === null) return [];
  return ((status as BalancerStatus | undefined)?.loadBalancer?.ingress ?? []).flatMap(({ ip, hostname }) => {
    const host = hostname ?? ip;
    return host === undefined ? [] : [{ host, port }];
  });
}

function serviceName({ metadata, spec }: KubeObject, { namespace }: KubeApi): HostAndPort[] {
  const port = portOf(spec as ServiceSpec);
  return port === null ? [] : [{ host: `${metadata.name}.${namespace}.svc`, port }];
}

function portOf({ ports = [] }: ServiceSpec): number | null {
  return (ports.find(({ name }) => name === "kafka") ?? ports[0])?.port ?? null;
}

async function countBrokers(api: KubeApi, service: string): Promise<KubeCluster["brokers"]> {
  const labelSelector = `kubernetes.io/service-name=${service}`;
  const slices = await listIfServed(api, endpointSlices, { labelSelector });
  const endpoints = slices.flatMap((slice) =>
    (slice.endpoints ?? []) as { readonly conditions?: { readonly ready?: boolean }; readonly targetRef?: unknown }[]
  );
  return { ready: endpoints.filter(({ conditions }) => conditions?.ready !== false).length, all: endpoints.length };
}

function isInternal({ host }: HostAndPort): boolean {
  return /\.svc(\.|$)/.test(host);
}

function unique(addresses: readonly HostAndPort[]): HostAndPort[] {
  return [...new Map(addresses.map((one) => [textOf([one]), one])).values()];
}

function textOf(addresses: readonly HostAndPort[]): string {
  return addresses.map(formatAddress).join(", ");
}
