/** Turns the security settings of a Kafka client, under Kafka's names, into what a connection needs. */

import { Buffer } from "node:buffer";
import { fileURLToPath } from "node:url";
import { CommandFailure } from "../../base/command_errors.ts";
import type { Connect } from "../../network/client/connection.ts";
import { connectTcp } from "../../network/client/transport.ts";
import { authenticate, type SaslCredentials } from "../../security/sasl/client.ts";
import { jaasOptions } from "../../security/sasl/jaas.ts";
import { isScramMechanism } from "../../security/sasl/scram.ts";
import { readInputText } from "../../volume/disk/input_file.ts";

/** As in Kafka's `client.properties`. `sasl.username` and `sasl.password` replace the options of `sasl.jaas.config`. */
export type ClientSettings = Record<string, string | undefined>;

const TOKEN_TIMEOUT_MS = 15_000;

/** Reads the files that the settings name, and returns how to connect. @throws {Error} without quoting a secret */
export async function secureConnector(settings: ClientSettings): Promise<Connect> {
  const protocol = (settings["security.protocol"] ?? "PLAINTEXT").toUpperCase();
  if (!/^(SASL_)?(PLAINTEXT|SSL)$/.test(protocol)) throw new Error(`security.protocol ${protocol} is not known`);
  const tls = protocol.endsWith("SSL")
    ? await (await import("../../security/tls/client_tls.ts")).tlsConnector(settings)
    : null;
  const credentials = protocol.startsWith("SASL") ? saslOf(settings) : undefined;
  return async (address, signal) => ({
    socket: await (tls ?? connectTcp)(address, signal),
    hasTls: tls !== null,
    logIn: credentials && (async (exchange) => await authenticate(exchange, await credentials())),
  });
}

/** How a user reaches a listener. */
interface Login {
  readonly bootstrap: string;
  readonly hasTls: boolean;
  readonly user: string;
}

/** Returns a `client.properties` for kaas and for Java clients, which needs no other file. */
export function clientProperties(
  { bootstrap, hasTls, caCerts, user, password }: Login & { caCerts: string; password: string | null },
): string {
  const login = `username=${JSON.stringify(user)} password=${JSON.stringify(password)}`;
  return propertiesText({
    "bootstrap.servers": bootstrap,
    "security.protocol": hasTls ? "SASL_SSL" : "SASL_PLAINTEXT",
    "sasl.mechanism": "SCRAM-SHA-512",
    "sasl.jaas.config": password && `org.apache.kafka.common.security.scram.ScramLoginModule required ${login};`,
    "ssl.truststore.type": caCerts && "PEM",
    "ssl.truststore.certificates": caCerts.trim(),
  });
}

/**
 * Returns a configuration of librdkafka, as `kcat -F` reads it. That form has no escapes and no values of several lines,
 * so the CA's certificates need a file of their own.
 * @throws {CommandFailure} for a value that would be read as another
 */
export function librdkafkaProperties(
  { bootstrap, hasTls, caFile, user, password }: Login & { caFile: string | null; password: string },
): string {
  const settings = {
    "bootstrap.servers": bootstrap,
    "security.protocol": hasTls ? "SASL_SSL" : "SASL_PLAINTEXT",
    "sasl.mechanism": "SCRAM-SHA-512",
    "sasl.username": user,
    "sasl.password": password,
    ...caFile !== null && { "ssl.ca.location": caFile },
  };
  return Object.entries(settings).map(([name, value]) => {
    if (!/^\s|\s$|\p{Cc}/u.test(value)) return `${name}=${value}\n`;
    throw new CommandFailure(`in librdkafka's form, ${name} cannot have control characters, or spaces at its ends`);
  }).join("");
}

/** Formats the settings that have a value as Java properties. */
export function propertiesText(settings: Readonly<Record<string, string | null | undefined>>): string {
  // Java reads the file as ISO 8859-1.
  const escaped = (value: string) =>
    value.replaceAll("\\", "\\\\").replaceAll("\n", "\\n\\\n  ").replace(
      /^ |[^\n -~]/g,
      (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`,
    );
  return Object.entries(settings).map(([name, value]) => value ? `${name}=${escaped(value)}\n` : "").join("");
}

/** The result is called for each authentication, since tokens expire. */
function saslOf(settings: ClientSettings): () => Promise<SaslCredentials> {
  const mechanism = (settings["sasl.mechanism"] ?? "SCRAM-SHA-512").toUpperCase();
  const jaas = jaasOptions(settings["sasl.jaas.config"] ?? "");
  if (mechanism === "OAUTHBEARER") return async () => ({ mechanism, token: await tokenOf(settings, jaas) });
  if (mechanism !== "PLAIN" && !isScramMechanism(mechanism)) {
    throw new Error(
      `kaas does not have ${mechanism === "GSSAPI" ? "Kerberos (GSSAPI)" : `the mechanism ${mechanism}`}`,
    );
  }
  const [user, password] = ["username", "password"].map((name) => settings[`sasl.${name}`] ?? jaas.get(name));
  if (!user || !password) throw new Error(`${mechanism} needs a user name and a password; --username NAME asks for it`);
  return () => Promise.resolve({ mechanism, user, password, isDelegationToken: jaas.get("tokenauth") === "true" });
}

/** Reads an OAuth token from a file, or requests one with the client credentials grant (KIP-768). */
async function tokenOf(settings: ClientSettings, jaas: ReadonlyMap<string, string>): Promise<string> {
  const url = settings["sasl.oauthbearer.token.endpoint.url"];
  if (!url) throw new Error("OAUTHBEARER needs --token-file or sasl.oauthbearer.token.endpoint.url");
  if (url.startsWith("file:")) return (await readInputText(fileURLToPath(url))).trim();
  const id = settings["sasl.oauthbearer.client.credentials.client.id"] ?? jaas.get("clientId") ?? "";
  const secret = settings["sasl.oauthbearer.client.credentials.client.secret"] ?? jaas.get("clientSecret") ?? "";
  const scope = settings["sasl.oauthbearer.scope"] ?? jaas.get("scope");
  // RFC 6749 asks for the encoding, but many issuers do not undo it, so Kafka makes it a choice.
  const isEncoded = settings["sasl.oauthbearer.header.urlencode"]?.trim().toLowerCase() === "true";
  const login = [id, secret].map((part) => isEncoded ? encodeURIComponent(part) : part).join(":");
  const response = await fetch(url, {
    method: "POST",
    headers: { authorization: `Basic ${Buffer.from(login).toString("base64")}` },
    body: new URLSearchParams({ grant_type: "client_credentials", ...scope && { scope } }),
    signal: AbortSignal.timeout(TOKEN_TIMEOUT_MS),
  });
  const token = (await response.json().catch(() => null))?.access_token;
  if (typeof token !== "string") throw new Error(`the token endpoint gave no token (HTTP status ${response.status})`);
  return token;
}
