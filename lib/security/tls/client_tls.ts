/**
 * TLS for commands. The runtime's own client comes first: it is the fastest, and knows the public CAs. What it
 * refuses and Java accepts, such as a self-signed certificate or one with only a common name, is verified here instead.
 */

import { CommandFailure } from "../../base/command_errors.ts";
import { formatAddress, type HostAndPort, parseAddress } from "../../base/ip_address.ts";
import { connectWithProof } from "../../network/client/broker_tls.ts";
import type { Socket } from "../../network/server/connection.ts";
import { UntrustedBroker } from "../../network/server/login.ts";
import { hasFullTls, REISSUE_ADVICE, requireCheckable } from "../../network/tls_support.ts";
import { readInput } from "../../volume/disk/input_file.ts";
import { hostNamesOf, isForHost } from "./certificate_names.ts";
import { Certificate, verifiedPath } from "./certificates.ts";
import { certificatesIn, identityIn, storeAsPem } from "./key_stores.ts";
import { TlsPolicy } from "./tls_policy.ts";

/** Where Debian, Red Hat, SUSE, and Alpine or macOS keep the public CAs. */
const CA_BUNDLES = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/ssl/cert.pem",
];

type Settings = Readonly<Record<string, string | undefined>>;

/** Reads the files that the settings name, and returns how to connect. @throws {Error} without quoting a secret */
export async function tlsConnector(
  settings: Settings,
): Promise<(address: HostAndPort, signal: AbortSignal) => Promise<Socket>> {
  const listOf = (text = "") => text.split(/\s*,\s*/).filter(Boolean);
  const policy = new TlsPolicy(
    listOf(settings["ssl.enabled.protocols"] ?? "TLSv1.2,TLSv1.3"),
    listOf(settings["ssl.cipher.suites"]),
  );
  const password = settings["ssl.key.password"] ?? null;
  const identity = await readStore(
    settings,
    "keystore",
    ["certificate.chain", "key"],
    (pem) => identityIn(pem, password, Date.now()),
  );
  const trusted = await trustedCertificates(settings);
  const own = identity && { cert: identity.cert, key: identity.key };
  const caCerts = trusted.map(({ pem }) => pem);
  const checksHost = settings["ssl.endpoint.identification.algorithm"] !== "";
  const hasVersion1 = identity?.certificate.isVersion3 === false;
  if (identity) requireCheckable(identity.certificate.der);
  if (!hasFullTls && policy.isRestricted) throw new Error("ssl.cipher.suites and ssl.enabled.protocols need Deno 2.9");
  // Anybody can get a public certificate for some name, so without a check of the host only the trust store counts.
  const trustsPublic = checksHost || trusted.length === 0;
  let isRuntimeEnough = trustsPublic && !policy.isRestricted && !hasVersion1;

  const connect = async ({ host, port }: HostAndPort, signal: AbortSignal): Promise<Socket> => {
    if (isRuntimeEnough) {
      const socket = await Deno.connectTls({
        ...own,
        caCerts,
        hostname: host,
        port,
        unsafelyDisableHostnameVerification: !checksHost,
      });
      const error = await socket.handshake().then(() => null, (error: Error) => error);
      if (error === null) return socket;
      socket.close();
      if (!/invalid peer certificate/.test(error.message)) throw error;
    }
    const servername = parseAddress(host) === null ? host : undefined;
    const { socket, chain, suite } = await connectWithProof(
      { host, port, servername, ...own, ...policy.versions },
      caCerts,
      signal,
    );
    try {
      policy.check(suite);
      verifyServer(chain.map((der) => new Certificate(der)), trusted, trustsPublic, checksHost ? host : null);
    } catch (error) {
      socket.close();
      throw new CommandFailure(`cannot trust ${formatAddress({ host, port })}: ${(error as Error).message}`);
    }
    isRuntimeEnough = false;
    return socket;
  };
  return (address, signal) => connect(address, signal).catch((error) => Promise.reject(explained(error, address)));
}

/** Returns the certificates of the trust store. @throws {Error} */
export async function trustedCertificates(settings: Settings): Promise<Certificate[]> {
  return await readStore(settings, "truststore", ["certificates"], certificatesIn) ?? [];
}

/** @throws {Error} that says what to change */
function verifyServer(
  chain: readonly Certificate[],
  trusted: readonly Certificate[],
  trustsPublic: boolean,
  host: string | null,
): void {
  const isIssuedByTrusted = trusted.some(({ subject }) =>
    chain.some((one) => one.issuer === subject || one.subject === subject)
  );
  try {
    // Deno 2.6 shows only the first certificate, but has checked the chain.
    if (hasFullTls) {
      const caCerts = isIssuedByTrusted || !trustsPublic ? trusted : systemCaCerts();
      verifiedPath(chain, { caCerts, revoked: new Set() }, Date.now(), "server");
    }
  } catch (error) {
    const { message } = error as Error;
    throw new Error(
      `${message}${message.endsWith("trusted CA") ? `; give the certificate of ${chain[0].issuer} with --tls-ca` : ""}`,
    );
  }
  if (host === null || isForHost(chain[0], host)) return;
  throw new Error(
    `its certificate is for ${
      hostNamesOf(chain[0]).join(", ") || "other addresses"
    }; use and advertise such a name, or ${
      REISSUE_ADVICE.replaceAll("HOST", host).replace("DNS", parseAddress(host) === null ? "DNS" : "IP")
    }`,
  );
}

/**
 * Returns the public CAs of the operating system; none if it has no bundle. Deno 2.9 shows its own list only
 * with an unrestricted `--allow-sys`: it asks for the permission `ca`, which that flag does not accept.
 */
function systemCaCerts(): Certificate[] {
  for (const path of CA_BUNDLES) {
    try {
      return certificatesIn(Deno.readTextFileSync(path));
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
  }
  return [];
}

/** Replaces the runtime's words for a failed handshake. */
function explained(error: Error, address: HostAndPort): Error {
  const fatal = (why: string) => new CommandFailure(`no TLS connection to ${formatAddress(address)}: ${why}`);
  const text = `${Reflect.get(error, "code")} ${error.message}`;
  if (error instanceof CommandFailure) return error;
  if (error instanceof UntrustedBroker || /invalid peer certificate/.test(text)) {
    return fatal(
      "its certificate is not trusted; give its CA with --tls-ca. A certificate that is a CA itself, or of X.509 " +
        `version 1, needs Deno 2.9.10, or else ${REISSUE_ADVICE}`,
    );
  }
  if (/X\.509/.test(text)) return fatal(error.message);
  if (/alert|incompatible|protocol.?version/i.test(text)) {
    return fatal("the broker refused the handshake; check --tls-cert, ssl.enabled.protocols and ssl.cipher.suites");
  }
  if (/ECONNREFUSED/.test(text)) return new Error("connection refused");
  const isCutOff = /eof|end of file|ECONNRESET|corrupt|wrong version|disconnected/i.test(text);
  return isCutOff
    ? new Error("it ended the TLS handshake; does it use TLS, and accept this client certificate?")
    : error;
}

async function readStore<T>(settings: Settings, store: string, inline: string[], parse: (pem: string) => T) {
  const own = (...names: string[]) => names.flatMap((name) => settings[`ssl.${store}.${name}`] || []);
  const paths = own("location", "key.location");
  try {
    const files = await Promise.all(paths.map((path) => readInput(path)));
    const texts = paths.length > 0 ? files.map((file) => storeAsPem(file, own("password")[0] ?? null)) : own(...inline);
    return texts.length > 0 ? parse(texts.join("\n")) : undefined;
  } catch (cause) {
    throw new Error(`cannot use the ${[store, ...paths].join(" ")}`, { cause });
  }
}
