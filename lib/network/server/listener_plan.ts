/**
 * Derives a broker's bind and advertised addresses from its settings. Pure: nothing is bound here.
 *
 * Invariants: listener names are unique. Every advertised address belongs to a listener and is not a wildcard. An
 * advertised port 0 means the port that is actually bound.
 */

import { isWildcard } from "../../base/ip_address.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { listenerPattern } from "../../config/broker_settings.ts";
import { securityProblems } from "../../config/listener_security.ts";
import type { ListenerAddress } from "./listener.ts";

/**
 * Returns the listeners configured by `listeners`, `advertised.listeners` and `listener.security.protocol.map`. A
 * wildcard listener without an advertised address advertises `hostname`.
 */
export function planListeners(config: BrokerConfig, hostname: string): ListenerAddress[] | { problems: string[] } {
  const problems: string[] = [];
  const listeners = endpointsOf("listeners", config.get("listeners"), problems);
  const advertised = endpointsOf("advertised.listeners", config.get("advertised.listeners") ?? [], problems);
  // Kafka's quorum listeners are often unprotected, since clients cannot use them, so kaas must not serve them.
  const quorum = config.get("controller.listener.names").map((name) => name.toUpperCase());
  for (const endpoints of [listeners, advertised]) {
    for (const name of endpoints.keys()) if (quorum.includes(name.toUpperCase())) endpoints.delete(name);
  }
  if (listeners.size === 0) problems.push("listeners: expected at least one NAME://HOST:PORT");
  const bound = new Map<string, string>();
  for (const [name, { host, port }] of listeners) {
    const address = `${host}:${port}`;
    if (port !== 0 && bound.has(address)) {
      problems.push(`listeners: ${bound.get(address)} and ${name} both use ${address}`);
    }
    bound.set(address, name);
  }
  for (const [name, { host }] of advertised) {
    if (!listeners.has(name)) {
      problems.push(
        `advertised.listeners: no listener is named ${name}, expected ${[...listeners.keys()].join(" or ")}`,
      );
    }
    if (host !== "" && isWildcard(host)) {
      problems.push(`advertised.listeners: clients cannot connect to ${name}://${host}, expected a name or an address`);
    }
  }
  problems.push(...securityProblems(config));
  if (problems.length > 0) return { problems };
  return [...listeners].map(([name, { host, port }]) => {
    const endpoint = advertised.get(name);
    return {
      name,
      hostname: host,
      port,
      advertisedHost: endpoint?.host || (isWildcard(host) ? hostname : host),
      advertisedPort: endpoint === undefined || endpoint.port === 0 ? null : endpoint.port,
    };
  });
}

interface Endpoint {
  readonly host: string;
  readonly port: number;
}

function endpointsOf(setting: string, entries: readonly string[], problems: string[]): Map<string, Endpoint> {
  const endpoints = new Map<string, Endpoint>();
  for (const entry of entries) {
    const match = listenerPattern.exec(entry);
    if (match === null) {
      problems.push(`${setting}: ${JSON.stringify(entry)} is not accepted, expected NAME://HOST:PORT`);
      continue;
    }
    const [, name, host, port] = match;
    if (Number(port) > 65535) problems.push(`${setting}: port ${port} of ${name} is not accepted, expected 0 to 65535`);
    if (endpoints.has(name)) problems.push(`${setting}: ${name} is listed twice, expected unique names`);
    endpoints.set(name, { host: host.replace(/^\[(.*)\]$/, "$1"), port: Number(port) });
  }
  return endpoints;
}
