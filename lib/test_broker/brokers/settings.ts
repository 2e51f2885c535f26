/** The settings of a test's brokers, with their certificate and their ACLs. */

import { systemClock, systemRandom } from "../../base/clock.ts";
import { planListeners } from "../../network/server/listener_plan.ts";
import { type Acl, aclProblem, CLUSTER, WILDCARD } from "../../security/authorization/acl.ts";
import type { KeyPair } from "../../security/tls/issuing.ts";
import type { Params } from "../calls.ts";
import type { BrokerSettings } from "./test_broker.ts";

type Given = Params<"start">["settings"];

/** Reads settings as the command line does. @throws {Error} */
export type ResolveSettings = (given: Given, nodeId: number, dataFolder: string) => BrokerSettings;

const DEFAULTS: Given = {
  "listeners": "PLAINTEXT://127.0.0.1:0",
  "registry.listen": "127.0.0.1:0",
  "group.initial.rebalance.delay.ms": 0,
  "group.streams.initial.rebalance.delay.ms": 0,
  // A busy machine must not make a session expire. A crash is noticed by the closed port and the free lock.
  "broker.session.timeout.ms": 60_000,
  "log.dir.ballast.bytes": 0,
  "log.dir.reserve.bytes": 0,
  "log.cleaner.min.cleanable.ratio": 0,
};
/** Outlasts any `advanceClock` that a test is likely to make. */
const CERTIFICATE_DAYS = 7300;

/** Keys take long to make, so the clusters of a process share them. */
let keys: Promise<{ readonly ca: KeyPair; readonly key: string }> | undefined;

export class ClusterSettings {
  readonly acls: readonly Acl[];
  /** The certificate that clients must trust, in PEM; empty unless it was made here. */
  caCertificate = "";
  readonly #given: Given;
  readonly #needsCertificate: boolean;

  /** @throws {Error} */
  constructor({ settings, acls }: Params<"start">, private readonly resolve: ResolveSettings) {
    if ("secure" in settings) {
      throw new Error("a test broker has no setting secure: set listener.security.protocol.map=PLAINTEXT:SASL_SSL");
    }
    this.acls = acls.map(aclOf);
    this.#given = {
      ...DEFAULTS,
      "cluster.id": systemRandom.uuid().replaceAll("-", "").slice(0, 21) + "A",
      ...acls.length > 0 && { "authorizer.class.name": "StandardAuthorizer" },
      ...settings,
    };
    this.#needsCertificate = !Object.keys(settings).some((name) => name.includes("ssl.keystore.")) &&
      /SSL/i.test(`${settings["listener.security.protocol.map"] ?? settings.listeners}`);
  }

  /** @throws {Error} */
  async of(nodeId: number, dataFolder: string): Promise<BrokerSettings> {
    if (!this.#needsCertificate) return this.resolve(this.#given, nodeId, dataFolder);
    const { issueCertificate } = await import("../../security/tls/issuing.ts");
    const validity = { nowMs: systemClock.wallMs(), days: CERTIFICATE_DAYS };
    keys ??= Promise.all(
      ["kaas test CA", "broker"].map((commonName) => issueCertificate({ commonName, issuer: null, ...validity })),
    )
      .then(([ca, { key }]) => ({ ca, key }));
    const { ca: issuer, key } = await keys;
    const { config, registry } = this.resolve({ ...this.#given, "ssl.keystore.key": key }, nodeId, dataFolder);
    const listeners = planListeners(config, Deno.hostname());
    const advertised = "problems" in listeners ? [] : listeners.map(({ advertisedHost }) => advertisedHost);
    const hosts = [...new Set([...advertised, "localhost", "127.0.0.1", "::1"])];
    const { cert } = await issueCertificate({ commonName: "broker", hosts, issuer, key, ...validity });
    this.caCertificate = issuer.cert;
    return { config: config.with({ "ssl.keystore.certificate.chain": cert + issuer.cert }), registry };
  }
}

/** @throws {Error} */
function aclOf(
  { principal, operation, prefixed, deny, cluster, ...names }: Params<"start">["acls"][number],
  at: number,
): Acl {
  const resources = Object.entries({ ...names, ...cluster && { cluster: CLUSTER } });
  if (resources.length !== 1) throw new Error(`acls[${at}]: give one of topic, group, transactionalId and cluster`);
  const [[type, name]] = resources as [Acl["type"], string][];
  const acl: Acl = {
    principal: principal.includes(":") ? principal : `User:${principal}`,
    host: WILDCARD,
    type,
    name,
    patternType: prefixed ? "prefix" : "literal",
    operation,
    permission: deny ? "Deny" : "Allow",
  };
  const problem = aclProblem(acl);
  if (problem !== null) throw new Error(`acls[${at}]: ${problem}`);
  return acl;
}
