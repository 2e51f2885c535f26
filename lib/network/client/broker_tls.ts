/** Opens TLS connections to brokers, for callers that assess the certificate themselves. */

import { once } from "node:events";
import { createConnection } from "node:net";
import { Duplex } from "node:stream";
import { connect, type ConnectionOptions } from "node:tls";
import type { HostAndPort } from "../../base/ip_address.ts";
import { isVersion3, Transcript } from "../key_proof.ts";
import { BROKER_SERVER_NAME, UntrustedBroker } from "../server/login.ts";
import { StreamSocket } from "../stream_socket.ts";
import { hasFullTls, peerChain, REISSUE_ADVICE } from "../tls_support.ts";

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
  const first = await handshake({ ...options, ...trust }, signal);
  if (caCerts === null || isVersion3(first.chain[0])) return first;
  first.socket.close();
  if (!hasFullTls) throw new UntrustedBroker();
  const transcript = new Transcript();
  const socket = recordedSocket(options, transcript);
  const second = await handshake({ ...options, ...trust, socket, maxVersion: "TLSv1.2" }, signal).catch(() => null);
  if (second !== null && transcript.proves("server", second.chain[0])) return second;
  second?.socket.close();
  socket.destroy();
  throw new Error(
    `the certificate is of X.509 version 1, and possession of its key was not proved with TLS 1.2; ${REISSUE_ADVICE}`,
  );
}

async function handshake(options: ConnectionOptions, signal: AbortSignal) {
  const stream = connect(options);
  const socket = new StreamSocket(stream.setNoDelay(true));
  try {
    await once(stream, "secureConnect", { signal });
    const chain = hasFullTls ? peerChain(stream, Infinity) : [new Uint8Array(stream.getPeerCertificate()?.raw ?? [])];
    // After a failed handshake, Deno 2.6 reports a connection without a certificate.
    if (!chain[0]?.length) throw new UntrustedBroker();
    return { socket, chain, suite: hasFullTls ? stream.getCipher().standardName : "" };
  } catch (error) {
    socket.close();
    throw error;
  }
}

function recordedSocket(address: HostAndPort, transcript: Transcript): Duplex {
  const tcp = createConnection(address.port, address.host).setNoDelay(true);
  const recorded = new Duplex({
    read() {},
    write(bytes, _encoding, done) {
      transcript.record("client", bytes);
      tcp.write(bytes, done);
    },
  });
  tcp.on("data", (bytes: Uint8Array) => {
    transcript.record("server", bytes);
    recorded.push(bytes);
  }).on("error", () => tcp.destroy()).on("close", () => recorded.push(null));
  return recorded.on("close", () => tcp.destroy());
}
