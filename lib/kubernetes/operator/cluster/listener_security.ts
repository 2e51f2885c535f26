/**
 * TLS, authentication and authorization of a KafkaCluster: the brokers' settings, and the Secret that they mount.
 * Brokers reload its files when they change, so a renewal restarts nothing.
 */

import type { KubeObject } from "../../api.ts";
import type { ClusterSpec } from "../shared/kinds.ts";
import type { OperatorContext } from "../shared/operator_context.ts";
import { dataOf, keyPairProblem, secretData, SecretError, secretProblem, Secrets } from "../shared/secrets.ts";
import { bootstrapName, externalHost, externalListeners, type ExternalService, type Listener } from "./listeners.ts";

export const CERTIFICATES_VOLUME = "kaas-certificates";
const FOLDER = "/etc/kaas/certificates";
const CLIENTS_CA = "clients-ca.crt";
/** Interval between checks for certificates that are due, or that their owner has renewed. */
const CHECK_MS = 60_000;
/** Lists the addresses of the nodes that have run a broker, oldest first. Clients may bootstrap through any of them. */
const NODE_ADDRESSES = "kaas.dev/node-addresses";
const KEPT_NODE_ADDRESSES = 256;

/** Returns the broker settings that follow from `spec.listeners` and `spec.authorization`. */
export function securitySettings({ listeners, authorization }: ClusterSpec): Map<string, string> {
  const settings = new Map<string, string>();
  for (const { name, tls, authentication } of listeners) {
    const set = (setting: string, value: string) => settings.set(`listener.name.${name}.${setting}`, value);
    if (tls) set("ssl.keystore.location", `${FOLDER}/${name}.pem`);
    if (authentication?.type === "tls") {
      set("ssl.client.auth", "required");
      set("ssl.truststore.location", `${FOLDER}/${CLIENTS_CA}`);
    } else if (authentication !== undefined) {
      set(
        "sasl.enabled.mechanisms",
        authentication.type === "oauth" ? "OAUTHBEARER" : authentication.type.toUpperCase(),
      );
    }
  }
  if (settings.size > 0) {
    settings.set(
      "listener.security.protocol.map",
      listeners.map((one) => `${one.name.toUpperCase()}:${protocolOf(one)}`).join(),
    );
  }
  if (authorization !== undefined) {
    settings.set("authorizer.class.name", "StandardAuthorizer");
    settings.set("super.users", authorization.superUsers.map((name) => name.replace(/^(User:)?/, "User:")).join(";"));
  }
  return settings;
}

function protocolOf({ tls, authentication }: Listener): string {
  return `${authentication === undefined || authentication.type === "tls" ? "" : "SASL_"}${tls ? "SSL" : "PLAINTEXT"}`;
}

/** Returns the pod's volumes and the container's mounts for certificates; none without TLS. */
export function certificateMounts(cluster: string, { listeners }: ClusterSpec) {
  const names = listeners.some(({ tls }) => tls) ? [CERTIFICATES_VOLUME] : [];
  return {
    volumes: names.map((name) => ({ name, secret: { secretName: secretName(cluster) } })),
    mounts: names.map((name) => ({ name, mountPath: FOLDER, readOnly: true })),
  };
}

/** Returns whether a TLS listener advertises the address of its broker's node. */
export function certifiesNodes(spec: ClusterSpec): boolean {
  return externalListeners(spec).some((listener) => listener.tls && externalHost(listener)?.includes("$(HOST_IP)"));
}

function secretName(cluster: string): string {
  return `${cluster}-broker-certificates`;
}

/** Keeps the brokers' Secret up to date. */
export class BrokerCertificates {
  #last = { inputs: "", atMs: -Infinity };

  constructor(private readonly context: OperatorContext) {}

  /**
   * Returns why the Secret cannot be written, or null.
   * @param nodes the addresses of the nodes that have a broker's pod now
   * @throws {KubeError} on transient failures
   */
  async reconcile(
    owner: KubeObject,
    spec: ClusterSpec,
    services: readonly ExternalService[],
    nodes: readonly string[],
  ): Promise<string | null> {
    const secured = spec.listeners.filter(({ tls }) => tls);
    const hostsWith = (nodes: readonly string[]) => this.#hosts(spec, services, nodes);
    const now = {
      inputs: JSON.stringify([owner.metadata.uid, secured, hostsWith(nodes)]),
      atMs: this.context.clock.monotonicMs(),
    };
    if (secured.length === 0 || (now.inputs === this.#last.inputs && now.atMs < this.#last.atMs + CHECK_MS)) {
      return null;
    }
    const problem = await this.#write(owner, secured, nodes, hostsWith).then(() => null, secretProblem);
    if (problem === null) this.#last = now;
    return problem;
  }

  async #write(
    owner: KubeObject,
    secured: readonly Listener[],
    nodes: readonly string[],
    hostsWith: (nodes: readonly string[]) => string[],
  ): Promise<void> {
    const { clock, cluster } = this.context;
    const store = new Secrets(this.context);
    const present = await store.get(secretName(cluster));
    const former = present?.metadata.annotations?.[NODE_ADDRESSES]?.match(/[^,]+/g) ?? [];
    const known = [...former.filter((node) => !nodes.includes(node)), ...new Set(nodes)].slice(-KEPT_NODE_ADDRESSES);
    const hosts = hostsWith(known);
    const issued = await store.keyPair(present, "broker", "cluster", { commonName: `${cluster}-broker`, hosts });
    const files: Record<string, string> = { "broker.crt": issued.cert, "broker.key": issued.key };
    for (const { name, authentication, configuration } of secured) {
      const own = configuration?.brokerCertChainAndKey;
      const pair = own === undefined ? { ...issued, cert: issued.cert + issued.ca } : {
        cert: await store.require(own.secretName, own.certificate),
        key: await store.require(own.secretName, own.key),
      };
      const problem = keyPairProblem(pair, clock.wallMs());
      if (problem !== null) throw new SecretError(`the certificate of the listener ${name} is unusable: ${problem}`);
      files[`${name}.pem`] = `${pair.cert}\n${pair.key}`;
      if (authentication?.type === "tls") files[CLIENTS_CA] = await store.caCertificate("clients");
    }
    // Pods that a rollout has not reached still need the files of removed listeners.
    const data = { ...dataOf(present), ...secretData(files) };
    const annotations = { ...issued.annotations, [NODE_ADDRESSES]: known.join() };
    await store.write(secretName(cluster), present, owner, { data, annotations });
  }

  /** Returns the names under which clients reach the brokers. */
  #hosts(spec: ClusterSpec, services: readonly ExternalService[], nodes: readonly string[]): string[] {
    const { api: { namespace }, cluster } = this.context;
    const inside = [bootstrapName(cluster), `*.${cluster}-brokers`].flatMap((
      name,
    ) => [`${name}.${namespace}.svc`, `${name}.${namespace}.svc.cluster.local`]);
    const nodeIds = [...Array(spec.replicas).keys(), ...services.flatMap(({ nodeId }) => nodeId ?? [])];
    const outside = externalListeners(spec).flatMap((listener) => [
      listener.bootstrap?.host,
      ...nodeIds.map((nodeId) => listener.advertisedHost?.replaceAll("$(POD_INDEX)", String(nodeId))),
      ...nodes.map((node) => externalHost(listener)?.replaceAll("$(HOST_IP)", node)),
    ]);
    const short = ["localhost", "127.0.0.1", bootstrapName(cluster), `${bootstrapName(cluster)}.${namespace}`];
    const all = new Set([...short, ...inside, ...outside, ...services.map(({ host }) => host)]);
    return [...all].flatMap((host) => host === undefined || host.includes("$(") ? [] : host).sort();
  }
}
