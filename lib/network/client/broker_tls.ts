/** Opens a TLS connection to another broker. */

import { once } from "node:events";
import { connect } from "node:tls";
import { BROKER_SERVER_NAME, UntrustedBroker } from "../server/login.ts";
import { StreamSocket } from "../stream_socket.ts";
import { hasFullTls } from "../tls_support.ts";

/**
 * The log-in that follows depends on the certificate (see `cluster_secret.ts`), so it suffices that the other side has
 * its key. Deno 2.6 checks that only together with the issuer, which must then be public or among `authorities` (PEM).
 * @param authorities null for a port that this process has bound, where nobody can be in between
 * @throws {UntrustedBroker}
 * @throws {Error} if the connection fails
 */
export async function connectToBroker(
  host: string,
  port: number,
  authorities: readonly string[] | null,
  signal: AbortSignal,
) {
  const trust = hasFullTls || authorities === null
    ? { rejectUnauthorized: false }
    : { rejectUnauthorized: true, ca: [...authorities], checkServerIdentity: () => undefined };
  const stream = connect({ host, port, servername: BROKER_SERVER_NAME, ...trust });
  const socket = new StreamSocket(stream.setNoDelay(true));
  try {
    await once(stream, "secureConnect", { signal });
    // After a failed handshake, Deno 2.6 reports a connection without a certificate.
    const raw = stream.getPeerCertificate()?.raw;
    if (!raw?.length) throw new UntrustedBroker();
    return { socket, serverCertificate: new Uint8Array(raw) };
  } catch (error) {
    socket.close();
    throw error;
  }
}
