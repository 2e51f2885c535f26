/**
 * Listening sockets with TLS. A socket is accepted before its handshake, so that connection limits apply first. Each
 * handshake uses the listener's current key.
 */

import { once } from "node:events";
import { type AddressInfo, createServer, type Socket as TcpSocket } from "node:net";
import { createSecureContext, type SecureContext, type SecureVersion, TLSSocket } from "node:tls";
import type { AcceptedSocket, Acceptor, ListenerAddress } from "../../network/server/listener.ts";
import { listenOn } from "../../network/server/listener_sockets.ts";
import type { TlsHandshake, TlsSession } from "../../network/server/login.ts";
import { StreamSocket } from "../../network/stream_socket.ts";
import { hasFullTls, peerChain } from "../../network/tls_support.ts";
import type { ListenerTls } from "./listener_tls.ts";

/** Sockets that may wait for the broker to start. */
const MAX_WAITING = 4096;
/** All sockets of this thread read into these. Each chunk is passed on before the next is read. */
const [ENCRYPTED, DECRYPTED] = [new Uint8Array(64 * 1024), new Uint8Array(128 * 1024)];
/** The runtime keeps, for each connection, a buffer as large as the most that it has decrypted at once. */
const DECRYPT_BYTES = 16 * 1024;

/**
 * Binds an address.
 * @param admitsBrokers whether a handshake without a client certificate must be able to finish
 * @throws {Error} if binding fails, or the runtime cannot enforce the settings
 */
export async function listenWithTls(
  { hostname, port }: ListenerAddress,
  backlog: number,
  tls: ListenerTls,
  admitsBrokers: boolean,
): Promise<Acceptor[]> {
  // Plain sockets find out which addresses the host stands for.
  const results = await Promise.allSettled(
    listenOn(hostname, port).map((probe) => {
      probe.close();
      return bindTls(probe.addr, backlog, tls, admitsBrokers);
    }),
  );
  const acceptors = results.flatMap((result) => result.status === "fulfilled" ? [result.value] : []);
  const failure = results.find((result) => result.status === "rejected");
  if (failure === undefined) return acceptors;
  for (const acceptor of acceptors) acceptor.close();
  throw failure.reason;
}

async function bindTls(
  { hostname, port }: Deno.NetAddr,
  backlog: number,
  tls: ListenerTls,
  admitsBrokers: boolean,
): Promise<Acceptor> {
  if (!hasFullTls) {
    return bindBasicTls({ hostname, port, tcpBacklog: backlog }, tls);
  }
  const handshakes = new Handshakes(tls, admitsBrokers);
  const waiting: TcpSocket[] = [];
  let arrival = Promise.withResolvers<Error | null>();
  const server = createServer({ pauseOnConnect: true, allowHalfOpen: true }, (socket) => {
    socket.on("error", () => socket.destroy());
    if (waiting.push(socket) > MAX_WAITING) waiting.shift()!.destroy();
    arrival.resolve(null);
  });
  await once(server.listen({ host: hostname, port, backlog }), "listening");
  server.on("error", (error) => arrival.resolve(error));
  return {
    addr: server.address() as AddressInfo,
    async accept() {
      while (waiting.length === 0) {
        arrival = Promise.withResolvers();
        const error = await arrival.promise;
        if (error !== null) throw error;
      }
      return handshakes.socketOf(waiting.shift()!);
    },
    close() {
      server.close();
      for (const socket of waiting.splice(0)) socket.destroy();
      arrival.resolve(new Error("the listener is closed"));
    },
  };
}

/** The TLS handshakes of one listener. */
class Handshakes {
  #current: Pick<ListenerTls, "identity" | "authorities"> & { context: SecureContext } | null = null;

  constructor(private readonly tls: ListenerTls, private readonly admitsBrokers: boolean) {}

  socketOf(tcp: TcpSocket): AcceptedSocket {
    let stream: StreamSocket | undefined;
    return {
      remoteAddr: { hostname: tcp.remoteAddress ?? "", port: tcp.remotePort },
      setNoDelay: (enabled) => tcp.setNoDelay(enabled),
      setKeepAlive: (enabled) => tcp.setKeepAlive(enabled),
      secure: async (turn) => {
        await turn();
        if (tcp.destroyed) throw new Error("the connection is closed");
        const { clientAuth } = this.tls.security;
        const serverCertificate = this.tls.identity.certificate.der;
        const socket = new TLSSocket(tcp, {
          isServer: true,
          secureContext: this.#context(),
          requestCert: clientAuth !== "none",
          // Only so that a client without a certificate gets an alert that says so.
          rejectUnauthorized: clientAuth === "required" && !this.admitsBrokers,
        });
        stream = streamOf(socket, tcp, turn);
        await new Promise((resolve, reject) => {
          const closed = () => reject(new Error("the connection is closed"));
          socket.once("secure", resolve).once("error", reject).once("end", closed).once("close", closed);
        });
        return { serverCertificate, ...this.#sessionOf(socket) };
      },
      takesTurns: true,
      read: (into) => stream!.read(into),
      write: (bytes) => stream!.write(bytes),
      close: () => stream ? stream.close() : tcp.destroy(),
    };
  }

  #context(): SecureContext {
    const { identity, authorities, security } = this.tls;
    if (this.#current?.identity !== identity || this.#current.authorities !== authorities) {
      const versions = security.get("ssl.enabled.protocols").toSorted() as SecureVersion[];
      const context = createSecureContext({
        cert: identity.cert,
        key: identity.key,
        ca: authorities.map(({ pem }) => pem),
        minVersion: versions[0],
        maxVersion: versions.at(-1),
      });
      this.#current = { identity, authorities, context };
    }
    return this.#current.context;
  }

  #sessionOf(socket: TLSSocket): Omit<TlsSession, "serverCertificate"> {
    const { security } = this.tls;
    const suites = security.get("ssl.cipher.suites");
    const { standardName } = socket.getCipher();
    if (suites.length > 0 && !suites.includes(standardName)) {
      throw new Error(`${standardName} is not in ssl.cipher.suites`);
    }
    // A session resumed from another listener can bring certificates that this listener has not asked for.
    const clientChain = security.clientAuth === "none" ? [] : peerChain(socket);
    return { clientChain, serverName: socket.servername || null };
  }
}

/** The runtime's internal side of a TCP or TLS socket. */
interface Handle {
  onread?(data: unknown): void;
  receive?(encrypted: Uint8Array): void;
  useUserBuffer(buffer: Uint8Array): void;
  readStop(): void;
  readStart(): void;
}

/**
 * Works around two traits of the runtime. A paused TLS socket keeps reading into memory, without limit, unless its TCP
 * handle is stopped. And each read allocates and fills two buffers, since the option `onread` is ignored for a wrapped
 * socket. This function does what that option would, if the runtime's internals are the known ones.
 *
 * During the handshake, all input waits for a `turn`. The client decides which of its bytes sets off the expensive part.
 */
function streamOf(socket: TLSSocket, tcp: TcpSocket, turn: () => Promise<void>): StreamSocket {
  const [outer, inner]: Handle[] = [tcp, socket].map((one) => Reflect.get(one, "_handle"));
  const stream = new StreamSocket(socket, { pause: () => outer.readStop(), resume: () => outer.readStart() });
  const symbols = Object.getOwnPropertySymbols(socket);
  const [buffer, callback] = ["kBuffer", "kBufferCb"].map((name) => symbols.find((one) => one.description === name));
  const [{ onread }, { receive }] = [outer, inner];
  if (!buffer || !callback || !onread || !receive) return stream;
  outer.useUserBuffer(ENCRYPTED);
  outer.onread = (data) => onread.call(outer, data ?? ENCRYPTED);
  const decrypt = (bytes: Uint8Array) => {
    for (let at = 0; at < bytes.length && !socket.destroyed; at += DECRYPT_BYTES) {
      receive.call(inner, bytes.subarray(at, at + DECRYPT_BYTES));
    }
  };
  const held: Uint8Array[] = [];
  const release = () => {
    if (!socket.destroyed) outer.readStart();
    for (const bytes of held.splice(0)) decrypt(bytes);
  };
  let isSecure = false;
  socket.once("secure", () => isSecure = true);
  inner.receive = (bytes) => {
    if (isSecure && held.length === 0) return decrypt(bytes);
    outer.readStop();
    if (held.push(new Uint8Array(bytes)) === 1) turn().then(release).catch((error) => socket.destroy(error));
  };
  inner.useUserBuffer(DECRYPTED);
  Object.assign(socket, {
    [buffer]: DECRYPTED,
    [callback]: (count: number) => stream.receive(DECRYPTED.subarray(0, count)),
  });
  return stream;
}

/** For runtimes whose `node:tls` cannot serve, such as Deno 2.6. Only encrypts, and binds again for a new key. */
function bindBasicTls(address: Deno.ListenTlsOptions, tls: ListenerTls): Acceptor {
  const { security } = tls;
  if (
    security.clientAuth !== "none" || security.get("ssl.cipher.suites").length > 0 ||
    security.get("ssl.enabled.protocols").length < 2
  ) {
    throw new Error(
      `ssl.client.auth, ssl.cipher.suites and ssl.enabled.protocols need Deno 2.9, and this is ${Deno.version.deno}`,
    );
  }
  const listen = (port: number) => {
    const { cert, key, certificate } = tls.identity;
    return { listener: Deno.listenTls({ ...address, port, cert, key }), serverCertificate: certificate.der };
  };
  let bound: ReturnType<typeof listen> | null = listen(address.port!);
  const { addr } = bound.listener;
  const close = () => {
    bound?.listener.close();
    bound = null;
  };
  tls.onRenewal(close);
  return {
    addr,
    close,
    async accept() {
      const { listener, serverCertificate } = bound ??= listen(addr.port);
      const socket = await listener.accept().catch((error) => {
        throw bound === null ? new Deno.errors.ConnectionAborted() : error;
      });
      const secure: TlsHandshake = async (turn) => {
        await turn();
        await socket.handshake();
        return { clientChain: [], serverCertificate, serverName: null };
      };
      return Object.assign(socket, { secure });
    },
  };
}
