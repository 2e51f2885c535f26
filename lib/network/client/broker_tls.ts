/** Opens TLS connections to brokers, for callers that assess the certificate themselves. */

import { once } from "node:events";
import { connect, type ConnectionOptions } from "node:tls";
import type { HostAndPort } from "../../base/ip_address.ts";
import { BROKER_SERVER_NAME, UntrustedBroker } from "../server/login.ts";
import { StreamSocket } from "../stream_socket.ts";
import { hasFullTls, peerChain, requireCheckable } from "../tls_support.ts";

/**
 * The authentication that follows depends on the certificate (see `cluster_secret.ts`), so it suffices that the other
 * side has its key. Deno 2.6 checks that only together with the issuer, which must then be public or among `caCerts`
 * (PEM).
 * @param caCerts null for a port that this process has bound, where nobody can be in between
 * @throws {UntrustedBroker}
 * @throws {Error} if the connection fails
 */
export async function connectToBroker(
  host: string,
  port: number,
  caCerts: readonly string[] | null,
  signal: AbortSignal,
) {
  const { socket, chain } = await connectWithProof({ host, port, servername: BROKER_SERVER_NAME }, caCerts, signal);
  return { socket, serverCertificate: chain[0] };
}

/**
 * Connects to a server that proves to have the key of the first certificate in `chain`. Nothing else is checked, except
 * on Deno 2.6; see {@link connectToBroker}.
 * @throws {UntrustedBroker | Error}
 */
export async function connectWithProof(
  options: ConnectionOptions & HostAndPort,
  caCerts: readonly string[] | null,
  signal: AbortSignal,
) {
  const trust = hasFullTls || caCerts === null
    ? { rejectUnauthorized: false }
    : { rejectUnauthorized: true, ca: [...caCerts], checkServerIdentity: () => undefined };
  const stream = connect({ ...options, ...trust });
  const socket = new StreamSocket(stream.setNoDelay(true));
  try {
    await once(stream, "secureConnect", { signal });
    const chain = hasFullTls ? peerChain(stream, Infinity) : [new Uint8Array(stream.getPeerCertificate()?.raw ?? [])];
    // After a failed handshake, Deno 2.6 reports a connection without a certificate.
    if (!chain[0]?.length) throw new UntrustedBroker();
    if (caCerts !== null) requireCheckable(chain[0]);
    return { socket, chain, suite: hasFullTls ? stream.getCipher().standardName : "" };
  } catch (error) {
    socket.close();
    throw error;
  }
}
