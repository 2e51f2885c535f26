/** What the settings say about the security of listeners. Pure: no file is read here. */

import { type ListenerSettingName, saslMechanisms } from "./authentication_settings.ts";
import type { BrokerConfig } from "./broker_config.ts";
import { isForListener, scopeOf } from "./listener_scope.ts";
import type { BrokerSettingValue } from "./settings.ts";

const protocols = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/** The security settings of one listener. */
export class ListenerSecurity {
  readonly protocol: string;
  readonly hasTls: boolean;
  readonly hasSasl: boolean;
  /** Null for a custom name without an entry in the map. */
  readonly #namedProtocol: string | null;
  readonly #scope: string;

  constructor(private readonly config: BrokerConfig, readonly name: string) {
    const key = name.toUpperCase();
    this.#scope = scopeOf(name);
    this.#namedProtocol = protocolMap(config).get(key) ?? (protocols.includes(key) ? key : null);
    this.protocol = this.#namedProtocol ?? "PLAINTEXT";
    this.hasTls = this.protocol.endsWith("SSL");
    this.hasSasl = this.protocol.startsWith("SASL");
  }

  /** Returns the value for a mechanism of this listener, or else for the listener, or else for the broker. */
  get<K extends ListenerSettingName>(name: K, mechanism = ""): BrokerSettingValue<K> {
    const own = this.#own(name, mechanism) ?? this.#own(name);
    return (own ?? this.config.get(name)) as BrokerSettingValue<K>;
  }

  /** Returns whether the first of two alternatives applies. A value for this listener wins over one for the broker. */
  prefers(first: ListenerSettingName, second: ListenerSettingName): boolean {
    return Boolean(this.#own(first) || (!this.#own(second) && this.get(first)));
  }

  /** The enabled SASL mechanisms. */
  get mechanisms(): readonly string[] {
    return this.hasSasl ? this.get("sasl.enabled.mechanisms") : [];
  }

  /** `none`, `requested` or `required`. SASL_SSL ignores the broker's value (KIP-684). */
  get clientAuth(): string {
    if (!this.hasTls) return "none";
    return this.hasSasl ? String(this.#own("ssl.client.auth") ?? "none") : this.get("ssl.client.auth");
  }

  /** Whether this is the inter-broker listener. */
  get isInterBroker(): boolean {
    return interBrokerListener(this.config)?.name === this.name;
  }

  /** Whether a client can be served without proving who it is. */
  get admitsAnonymous(): boolean {
    return !this.hasSasl && this.clientAuth !== "required";
  }

  /** Returns what is missing or wrong. */
  problems(): string[] {
    const needs: string[] = [];
    const need = (mechanism: string, ...names: ListenerSettingName[]) => {
      if (!names.some((name) => String(this.get(name, mechanism) ?? ""))) needs.push(names.join(" or "));
    };
    if (!protocols.includes(this.protocol)) {
      needs.push(`one of ${protocols.join(", ")} in listener.security.protocol.map`);
    }
    if (this.#namedProtocol === null && this.#mayBeMeantSecure()) {
      needs.push("an entry in listener.security.protocol.map, since other settings configure TLS or SASL");
    }
    if (this.hasTls) need("", "ssl.keystore.location", "ssl.keystore.key");
    if (this.hasTls) need("", "ssl.enabled.protocols");
    if (this.clientAuth !== "none") need("", "ssl.truststore.location", "ssl.truststore.certificates");
    if (this.hasSasl) need("", "sasl.enabled.mechanisms");
    if (this.mechanisms.includes("OAUTHBEARER")) {
      need("OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url");
      for (const claim of ["audience", "issuer"] as const) {
        if (this.get(`sasl.oauthbearer.allow.unverified.${claim}`, "OAUTHBEARER")) continue;
        need("OAUTHBEARER", `sasl.oauthbearer.expected.${claim}`);
      }
    }
    return needs.map((what) => `listeners: ${this.name} uses ${this.protocol} and needs ${what}`);
  }

  /** Returns whether a setting with this scope is read for this listener. */
  uses(scope: string, setting: string): boolean {
    if (!(setting.startsWith("ssl.") ? this.hasTls : this.hasSasl)) return false;
    const isPerMechanism = /^connections\.|^sasl\.(jaas|oauthbearer|server\.callback)\./.test(setting);
    return scope === this.#scope ||
      (isPerMechanism && saslMechanisms.some((mechanism) => scope === scopeOf(this.name, mechanism)));
  }

  /** A forgotten or misspelled entry in the map must not leave a listener open. */
  #mayBeMeantSecure(): boolean {
    const signs = ["ssl.keystore.location", "ssl.keystore.key", "sasl.enabled.mechanisms", "sasl.jaas.config"] as const;
    return /^sasl/i.test(this.name) || signs.some((name) => this.config.layersOf(name)[0]?.layer === "static") ||
      protocolMap(this.config).entries().some(([name, protocol]) => protocol !== name && protocol !== "PLAINTEXT");
  }

  #own(name: string, mechanism = "") {
    return this.config.scoped.get(mechanism ? scopeOf(this.name, mechanism) : this.#scope)?.get(name);
  }
}

/** Returns the protocols by listener name, in upper case. The last entry for a name counts. */
function protocolMap(config: BrokerConfig): Map<string, string> {
  const pairs = config.get("listener.security.protocol.map").toUpperCase().split(",").map((pair) => pair.split(":"));
  return new Map(pairs.map(([name, protocol = ""]) => [name.trim(), protocol.trim()]));
}

/** Returns the security settings of each listener that serves clients, in order. */
export function listenerSecurities(config: BrokerConfig): ListenerSecurity[] {
  const quorum = config.get("controller.listener.names").map((name) => name.toUpperCase());
  return config.get("listeners").map((entry) => new ListenerSecurity(config, entry.split(":")[0]))
    .filter(({ name }) => !quorum.includes(name.toUpperCase()));
}

/** Returns the inter-broker listener; undefined if the settings name a listener that does not exist. */
export function interBrokerListener(config: BrokerConfig): ListenerSecurity | undefined {
  const protocol = config.get("security.inter.broker.protocol");
  const wanted = config.get("inter.broker.listener.name") ?? (protocol === "PLAINTEXT" ? null : protocol);
  return listenerSecurities(config).find(({ name }) => wanted === null || scopeOf(name) === scopeOf(wanted));
}

/** Returns the problems of all listeners, including unread settings, which were meant to protect something. */
export function securityProblems(config: BrokerConfig): string[] {
  const listeners = listenerSecurities(config);
  const problems = listeners.flatMap((listener) => listener.problems());
  if (listeners.length > 0 && interBrokerListener(config) === undefined) {
    problems.push(`inter.broker.listener.name: expected ${listeners.map(({ name }) => name).join(" or ")}`);
  }
  if (config.get("sasl.users") && !listeners.some(({ hasSasl }) => hasSasl)) {
    problems.push("sasl.users: no listener asks for a password; check listeners and listener.security.protocol.map");
  }
  const secured = listeners.filter(({ hasTls }) => hasTls);
  const isUndecided = ({ name, hasSasl }: ListenerSecurity) =>
    hasSasl && !config.scoped.get(scopeOf(name))?.has("ssl.client.auth");
  if (config.get("ssl.client.auth") === "required" && secured.length > 0 && secured.every(isUndecided)) {
    problems.push(
      `ssl.client.auth: no listener would ask for certificates, since SASL_SSL ignores it, as in Kafka; set listener.name.${
        secured[0].name.toLowerCase()
      }.ssl.client.auth to required or none`,
    );
  }
  for (const [scope, values] of config.scoped) {
    if (isForListener(`listener.name.${scope}.`, config.get("controller.listener.names"))) continue;
    for (const name of values.keys().filter((name) => !listeners.some((listener) => listener.uses(scope, name)))) {
      problems.push(
        `listener.name.${scope}.${name}: no listener uses it; check listeners and listener.security.protocol.map`,
      );
    }
  }
  return problems;
}
