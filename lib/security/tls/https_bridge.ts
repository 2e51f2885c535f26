/**
 * TLS for the console and the health port, where the runtime's HTTPS server would ignore the settings or refuse the
 * certificate. That server takes only real sockets, so the decrypted bytes reach it through a pair on loopback.
 */

import { Duplex } from "node:stream";
import { createSecureContext, TLSSocket } from "node:tls";
import type { KeyPair } from "./issuing.ts";
import { TlsPolicy } from "./tls_policy.ts";

/** Returns the plain side of a client's connection, before the handshake. Closing either side closes the other. */
export async function decrypted(socket: Deno.Conn, { cert, key }: KeyPair, policy: TlsPolicy): Promise<Deno.Conn> {
  const [near, far] = await socketPair();
  // The runtime buffers without limit what it has decrypted, so the client is held back before that.
  const inner = streamOf(near);
  const outer = streamOf(socket, () => new Promise((resolve) => inner.write("", resolve)));
  const tls = new TLSSocket(outer, {
    isServer: true,
    secureContext: createSecureContext({ cert, key, ...policy.versions }),
  });
  const close = () => [tls, outer, inner].forEach((one) => one.destroy());
  for (const one of [tls, outer, inner]) one.on("error", close).on("close", close);
  let isAllowed = false;
  tls.once("secure", () => (isAllowed = !policy.unwanted.includes(tls.getCipher().standardName)) || close());
  tls.on("data", (bytes) => isAllowed && inner.write(bytes)).on("end", close);
  inner.on("end", () => isAllowed ? tls.end(close) : close()).pipe(tls, { end: false });
  return far;
}

async function socketPair(): Promise<[Deno.Conn, Deno.Conn]> {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const near = await Deno.connect(listener.addr as Deno.ConnectOptions);
  const far = await listener.accept().catch(() => null);
  // Another local process may have been faster.
  if (far?.remoteAddr.port === near.localAddr.port && far.remoteAddr.hostname === near.localAddr.hostname) {
    return [near, far];
  }
  far?.close();
  near.close();
  throw new Error("cannot make a pair of sockets");
}

function streamOf(socket: Deno.Conn, beforeRead?: () => Promise<unknown>): Duplex {
  const buffer = new Uint8Array(16 * 1024);
  const writeAll = async (bytes: Uint8Array) => {
    for (let at = 0; at < bytes.length;) at += await socket.write(bytes.subarray(at));
  };
  return new Duplex({
    read() {
      Promise.resolve(beforeRead?.()).then(() => socket.read(buffer))
        .then((count) => this.push(count === null ? null : buffer.slice(0, count)), (error) => this.destroy(error));
    },
    write: (bytes, _encoding, done) => void writeAll(bytes).then(() => done(), done),
  }).on("close", () => socket.close());
}
