/** Turns the security settings of a Kafka client, under Kafka's names, into what a connection needs. */

import { fileURLToPath } from "node:url";
import type { Connect } from "../../network/client/connection.ts";
import { connectTcp } from "../../network/client/transport.ts";
import { authenticate, type SaslCredentials } from "../../security/sasl/client.ts";
import { jaasOptions } from "../../security/sasl/jaas.ts";
import { isScramMechanism } from "../../security/sasl/scram.ts";

/** As in Kafka's `client.properties`. `sasl.username` and `sasl.password` replace the options of `sasl.jaas.config`. */
export type ClientSettings = Record<string, string | undefined>;

const TOKEN_TIMEOUT_MS = 15_000;

/** Reads the files that the settings name, and returns how to connect. @throws {Error} without quoting a secret */
export async function secureConnector(settings: ClientSettings): Promise<Connect> {
  const protocol = (settings["security.protocol"] ?? "PLAINTEXT").toUpperCase();
  if (!/^(SASL_)?(PLAINTEXT|SSL)$/.test(protocol)) throw new Error(`security.protocol ${protocol} is not known`);
  const tls = protocol.endsWith("SSL") ? await tlsOf(settings) : null;
  const credentials = protocol.startsWith("SASL") ? saslOf(settings) : undefined;
  return async ({ host, port }) => ({
    socket: await (tls ? Deno.connectTls({ ...tls, hostname: host, port }) : connectTcp({ host, port })),
    hasTls: tls !== null,
    logIn: credentials && (async (exchange) => await authenticate(exchange, await credentials())),
  });
}

async function tlsOf(settings: ClientSettings) {
  const { certificatesIn, identityIn, storeAsPem } = await import("../../security/tls/key_stores.ts");
  const read = async <T>(store: string, inline: string[], parse: (pem: string) => T) => {
    const own = (...names: string[]) => names.flatMap((name) => settings[`ssl.${store}.${name}`] || []);
    const paths = own("location", "key.location");
    try {
      const files = await Promise.all(paths.map((path) => Deno.readFile(path)));
      const texts = paths.length > 0
        ? files.map((file) => storeAsPem(file, own("password")[0] ?? null))
        : own(...inline);
      return texts.length > 0 ? parse(texts.join("\n")) : undefined;
    } catch (cause) {
      throw new Error(`cannot use the ${[store, ...paths].join(" ")}`, { cause });
    }
  };
  const password = settings["ssl.key.password"] ?? null;
  const identity = await read("keystore", ["certificate.chain", "key"], (pem) => identityIn(pem, password, Date.now()));
  return {
    caCerts: (await read("truststore", ["certificates"], certificatesIn))?.map(({ pem }) => pem),
    ...identity && { cert: identity.cert, key: identity.key },
    unsafelyDisableHostnameVerification: settings["ssl.endpoint.identification.algorithm"] === "",
  };
}

/** The result is called for each log-in, since tokens expire. */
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
  if (!user || !password) throw new Error(`${mechanism} needs a user name and a password`);
  return () => Promise.resolve({ mechanism, user, password, isDelegationToken: jaas.get("tokenauth") === "true" });
}

/** Reads an OAuth token from a file, or requests one with the client credentials grant (KIP-768). */
async function tokenOf(settings: ClientSettings, jaas: ReadonlyMap<string, string>): Promise<string> {
  const url = settings["sasl.oauthbearer.token.endpoint.url"];
  if (!url) throw new Error("OAUTHBEARER needs --token-file or sasl.oauthbearer.token.endpoint.url");
  if (url.startsWith("file:")) return (await Deno.readTextFile(fileURLToPath(url))).trim();
  const id = settings["sasl.oauthbearer.client.credentials.client.id"] ?? jaas.get("clientId") ?? "";
  const secret = settings["sasl.oauthbearer.client.credentials.client.secret"] ?? jaas.get("clientSecret") ?? "";
  const scope = settings["sasl.oauthbearer.scope"] ?? jaas.get("scope");
  const response = await fetch(url, {
    method: "POST",
    headers: { authorization: `Basic ${btoa(`${encodeURIComponent(id)}:${encodeURIComponent(secret)}`)}` },
    body: new URLSearchParams({ grant_type: "client_credentials", ...scope && { scope } }),
    signal: AbortSignal.timeout(TOKEN_TIMEOUT_MS),
  });
  const token = (await response.json().catch(() => null))?.access_token;
  if (typeof token !== "string") throw new Error(`the token endpoint gave no token (HTTP status ${response.status})`);
  return token;
}
