/**
 * Listening sockets with TLS. A socket is accepted before its handshake, so that connection limits apply first. Each
 * handshake uses the listener's current key.
 */

import { once } from "node:events";
import { type AddressInfo, createServer, type Socket as TcpSocket } from "node:net";
import { createSecureContext, type SecureContext, TLSSocket } from "node:tls";
import { addressesToBind } from "../../base/listener_sockets.ts";
import { flowControlOf, resumeAccepting, takeOverReads } from "../../deno_internals/tls_socket.ts";
import type { AcceptedSocket, Acceptor, ListenerAddress } from "../../network/server/listener.ts";
import type { TlsHandshake } from "../../network/server/login.ts";
import { StreamSocket } from "../../network/stream_socket.ts";
import { hasFullTls, peerChain, requireCheckable } from "../../network/tls_support.ts";
import type { ListenerTls } from "./listener_tls.ts";

/** Sockets that may wait for the broker to start. */
const MAX_WAITING = 4096;
/** The longest pause in accepting once file descriptors are available again. */
const RESUME_ACCEPTING_MS = 250;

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
  const results = await Promise.allSettled(
    addressesToBind(hostname, port).map((address) => bindTls(address, backlog, tls, admitsBrokers)),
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
  // No event tells that accepting has failed. `Deno.listen` would, but its sockets lack the handle for `takeOverReads`.
  const resuming = setInterval(() => resumeAccepting(server, backlog), RESUME_ACCEPTING_MS);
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
      clearInterval(resuming);
      server.close();
      for (const socket of waiting.splice(0)) socket.destroy();
      arrival.resolve(new Error("the listener is closed"));
    },
  };
}

/** The TLS handshakes of one listener. */
class Handshakes {
  #current: Pick<ListenerTls, "identity" | "caCerts"> & { readonly context: SecureContext } | null = null;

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
        stream = new StreamSocket(socket, flowControlOf(tcp));
        takeOverReads(socket, tcp, { onData: (bytes) => stream!.receive(bytes), turn });
        await new Promise((resolve, reject) => {
          const closed = () => reject(new Error("the connection is closed"));
          socket.once("secure", resolve).once("error", reject).once("end", closed).once("close", closed);
        });
        // A session resumed from another listener can bring certificates that this listener has not asked for.
        const clientChain = clientAuth === "none" ? [] : peerChain(socket);
        if (clientChain.length > 0) requireCheckable(clientChain[0]);
        this.tls.policy.check(socket.getCipher().standardName);
        return { serverCertificate, clientChain, serverName: socket.servername || null };
      },
      takesTurns: true,
      read: (into) => stream!.read(into),
      write: (bytes) => stream!.write(bytes),
      close: () => stream ? stream.close() : tcp.destroy(),
    };
  }

  #context(): SecureContext {
    const { identity, caCerts, policy: { versions } } = this.tls;
    if (this.#current?.identity !== identity || this.#current.caCerts !== caCerts) {
      const options = { cert: identity.cert, key: identity.key, ca: caCerts.map(({ pem }) => pem), ...versions };
      this.#current = { identity, caCerts, context: createSecureContext(options) };
    }
    return this.#current.context;
  }
}

/** For runtimes whose `node:tls` cannot serve, such as Deno 2.6. Only encrypts, and binds again for a new key. */
function bindBasicTls(address: Deno.ListenTlsOptions, tls: ListenerTls): Acceptor {
  const { security } = tls;
  if (security.clientAuth !== "none" || tls.policy.isRestricted) {
    throw new Error(
      `ssl.client.auth, ssl.cipher.suites and ssl.enabled.protocols need Deno 2.9, and this is ${Deno.version.deno}; make the executable with npx -y deno@2.9.11 task compile`,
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
