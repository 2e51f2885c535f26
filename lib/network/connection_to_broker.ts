/** Opens a TLS connection to another broker. */

import { once } from "node:events";
import { connect } from "node:tls";
import { BROKER_SERVER_NAME } from "./login.ts";
import { StreamSocket } from "./stream_socket.ts";

/** The certificate is not validated: the log-in that follows depends on it. See `cluster_secret.ts`. @throws {Error} */
export async function connectToBroker(host: string, port: number, signal: AbortSignal) {
  const stream = connect({ host, port, servername: BROKER_SERVER_NAME, rejectUnauthorized: false });
  const socket = new StreamSocket(stream.setNoDelay(true));
  try {
    await once(stream, "secureConnect", { signal });
    const { raw } = stream.getPeerCertificate();
    if (!raw?.length) throw new Error("the other broker has no certificate");
    return { socket, serverCertificate: new Uint8Array(raw) };
  } catch (error) {
    socket.close();
    throw error;
  }
}
