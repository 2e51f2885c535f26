/**
 * The names that commands read from a `client.properties` and from the environment. Both hold other programs' names too,
 * so only a near miss is refused: without its setting, a command could reach another cluster, or send a password openly.
 */

import { misspelledName } from "../../lib/config/settings.ts";

const SETTINGS: readonly string[] = [
  "bootstrap.servers",
  "config.providers",
  "security.protocol",
  ...["jaas.config", "mechanism", "password", "username"].map((name) => `sasl.${name}`),
  ...["client.credentials.client.id", "client.credentials.client.secret", "header.urlencode", "scope"]
    .concat("token.endpoint.url").map((name) => `sasl.oauthbearer.${name}`),
  ...["cipher.suites", "enabled.protocols", "endpoint.identification.algorithm", "key.password"]
    .map((name) => `ssl.${name}`),
  ...["certificate.chain", "key", "key.location", "location", "password"].map((name) => `ssl.keystore.${name}`),
  ...["certificates", "location", "password"].map((name) => `ssl.truststore.${name}`),
];

/** Returns whether commands read this setting. */
export function isClientSetting(name: string): boolean {
  return SETTINGS.includes(name);
}

/** Returns the name in `known` that `name` was meant to be, unless that is among the `given` names too. */
export function meantName(name: string, given: readonly string[], known = SETTINGS): string | undefined {
  return known.includes(name) ? undefined : misspelledName(name, known.filter((one) => !given.includes(one)));
}
