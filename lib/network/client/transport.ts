/** Opens the sockets of client connections. */

import type { HostAndPort } from "../../base/ip_address.ts";
import type { Socket } from "../server/connection.ts";

/** Where another broker is reached. */
export interface InterBrokerAddress extends HostAndPort {
  readonly interBroker?: "plain" | "tls";
  /** The issuers to trust, in PEM; see `broker_tls.ts`. */
  readonly caCerts?: readonly string[] | null | undefined;
}

/** Connects without TLS. @throws {Error} */
export async function connectTcp({ host, port }: HostAndPort): Promise<Socket> {
  const socket = await Deno.connect({ hostname: host, port });
  socket.setNoDelay(true);
  return socket;
}

/**
 * Connects to a broker of this cluster. Its certificate is DER, or null without TLS.
 * @throws {UntrustedBroker | Error}
 */
export async function connectInterBroker(
  { host, port, interBroker, caCerts = [] }: InterBrokerAddress,
  signal: AbortSignal,
): Promise<{ socket: Socket; serverCertificate: Uint8Array | null }> {
  if (interBroker !== "tls") return { socket: await connectTcp({ host, port }), serverCertificate: null };
  return await (await import("./broker_tls.ts")).connectToBroker(host, port, caCerts, signal);
}
