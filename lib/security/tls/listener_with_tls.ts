/**
 * Listening sockets with TLS. A socket is accepted before its handshake, so that connection limits apply first. Each
 * handshake uses the listener's current key.
 */

import { once } from "node:events";
import { type AddressInfo, createServer, type Socket as TcpSocket } from "node:net";
import { createSecureContext, type SecureContext, TLSSocket } from "node:tls";
import { FairCache } from "../../base/client.ts";
import { isVersion3, Transcript } from "../../network/key_proof.ts";
import type { AcceptedSocket, Acceptor, ListenerAddress } from "../../network/server/listener.ts";
import { listenOn } from "../../network/server/listener_sockets.ts";
import type { TlsHandshake } from "../../network/server/login.ts";
import { StreamSocket } from "../../network/stream_socket.ts";
import { hasFullTls, peerChain, REISSUE_ADVICE } from "../../network/tls_support.ts";
import type { ListenerTls } from "./listener_tls.ts";

/** Sockets that may wait for the broker to start. */
const MAX_WAITING = 4096;
const MAX_ADDRESSES = 10_000;
/** All sockets of this thread read into these. Each chunk is passed on before the next is read. */
const ENCRYPTED = new Uint8Array(64 * 1024);
const DECRYPTED = new Uint8Array(128 * 1024);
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
  #current: Pick<ListenerTls, "identity" | "authorities"> & Record<"usual" | "tls12", SecureContext> | null = null;
  /** By address: whether its latest failure calls for TLS 1.2, in which a version 1 certificate can be checked. */
  readonly #needsTls12 = new FairCache<boolean>(MAX_ADDRESSES);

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
        const { der: serverCertificate, isVersion3 } = this.tls.identity.certificate;
        const host = tcp.remoteAddress ?? "";
        // The certificates of a broker and of its clients usually come from the same recipe.
        const isTls12 = clientAuth !== "none" && (this.#needsTls12.get(host) ?? !isVersion3);
        const socket = new TLSSocket(tcp, {
          isServer: true,
          secureContext: this.#contexts()[isTls12 ? "tls12" : "usual"],
          requestCert: clientAuth !== "none",
          // Only so that a client without a certificate gets an alert that says so.
          rejectUnauthorized: clientAuth === "required" && !this.admitsBrokers,
        });
        const watch = clientAuth === "none" ? null : new KeyWatch(socket, tcp);
        stream = streamOf(socket, tcp, turn, watch);
        await new Promise((resolve, reject) => {
          const closed = () => reject(new Error("the connection is closed"));
          socket.once("secure", resolve).once("error", reject).once("end", closed).once("close", closed);
        }).catch((error) => {
          if (isTls12 && /version|protocol|incompatible/i.test(error.message)) this.#needsTls12.set(host, false);
          throw error;
        });
        // A session resumed from another listener can bring certificates that this listener has not asked for.
        const clientChain = watch === null ? [] : peerChain(socket);
        if (watch?.release(clientChain[0]) === false) throw this.#unproved(socket, host, clientChain);
        this.tls.policy.check(socket.getCipher().standardName);
        return { serverCertificate, clientChain, serverName: socket.servername || null };
      },
      takesTurns: true,
      read: (into) => stream!.read(into),
      write: (bytes) => stream!.write(bytes),
      close: () => stream ? stream.close() : tcp.destroy(),
    };
  }

  #contexts() {
    const { identity, authorities, policy: { versions } } = this.tls;
    if (this.#current?.identity !== identity || this.#current.authorities !== authorities) {
      const options = { cert: identity.cert, key: identity.key, ca: authorities.map(({ pem }) => pem), ...versions };
      const tls12 = createSecureContext({ ...options, maxVersion: versions.minVersion });
      this.#current = { identity, authorities, usual: createSecureContext(options), tls12 };
    }
    return this.#current;
  }

  /** Returns why a version 1 certificate is refused, and prepares for the client's next attempt. @throws {Error} */
  #unproved(socket: TLSSocket, host: string, chain: readonly Uint8Array[]): Error {
    const { subject } = this.tls.verify(chain).certificate;
    if (socket.getProtocol() === "TLSv1.2") {
      return new Error(`the client does not have the key of certificate ${subject}`);
    }
    this.#needsTls12.set(host, true);
    const next = this.tls.policy.versions.minVersion === "TLSv1.2"
      ? "this address gets from now on"
      : `is not enabled; ${REISSUE_ADVICE}`;
    return new Error(`certificate ${subject} is of X.509 version 1 and needs TLS 1.2, which ${next}`);
  }
}

/**
 * Passes on the broker's side of a handshake, and records both sides; see `key_proof.ts`. The last flight has the
 * session ticket, and is held back until the client's key is proved. So a resumed session of TLS 1.2 needs no new proof.
 */
class KeyWatch {
  /** Null until {@link begin}, which needs the runtime's internals to be the known ones, and after the handshake. */
  #transcript: Transcript | null = null;
  readonly #inner: Handle;

  constructor(private readonly socket: TLSSocket, private readonly tcp: TcpSocket) {
    this.#inner = Reflect.get(socket, "_handle");
  }

  begin(): void {
    if (this.#inner.attachJsStream?.() !== 0) return;
    this.#transcript = new Transcript();
    const { onerror } = this.#inner;
    this.#inner.onerror = (...args) => {
      // The alert tells the client what is wrong.
      this.#send();
      onerror.apply(this.#inner, args);
    };
  }

  /** Called when the runtime has processed bytes of the handshake. */
  received(bytes: Uint8Array): void {
    this.#transcript?.record("client", bytes);
    this.#send();
  }

  /** After the handshake: returns whether the client has the key of its certificate, and if so ends the watch. */
  release(certificate: Uint8Array | undefined): boolean {
    const { socket } = this;
    const transcript = this.#transcript;
    const isProved = certificate === undefined || isVersion3(certificate) ||
      (transcript !== null && socket.getProtocol() === "TLSv1.2" &&
        (this.#inner.isSessionReused() || transcript.proves("client", certificate)));
    if (!isProved || transcript === null) return isProved;
    this.#transcript = null;
    this.#inner.attach(Reflect.get(this.tcp, "_handle"));
    this.#inner.readBuffer(new Uint8Array());
    return true;
  }

  #send(): void {
    if (this.#transcript === null || this.socket.destroyed) return;
    // A failure right after the client's last message must not let the ticket out either.
    if (this.#inner.getPeerCertificateChain() != null && !this.#inner.isSessionReused()) return;
    const bytes = this.#inner.drainEncOut();
    this.#transcript.record("server", bytes);
    if (bytes.length > 0) this.tcp.write(bytes);
  }
}

/** The runtime's internal side of a TCP or TLS socket. */
interface Handle {
  onread?(data: unknown): void;
  receive?(encrypted: Uint8Array): void;
  useUserBuffer(buffer: Uint8Array): void;
  readStop(): void;
  readStart(): void;
  onerror(...args: unknown[]): void;
  /** Sends the encrypted output to a TCP handle, or keeps it for `drainEncOut`. */
  attach(tcp: Handle): number;
  attachJsStream?(): number;
  drainEncOut(): Uint8Array;
  readBuffer(encrypted: Uint8Array): void;
  isSessionReused(): boolean;
  getPeerCertificateChain(): unknown;
}

/**
 * Works around two traits of the runtime. A paused TLS socket keeps reading into memory, without limit, unless its TCP
 * handle is stopped. And each read allocates and fills two buffers, since the option `onread` is ignored for a wrapped
 * socket. This function does what that option would, if the runtime's internals are the known ones.
 *
 * During the handshake, all input waits for a `turn`. The client decides which of its bytes sets off the expensive part.
 */
function streamOf(socket: TLSSocket, tcp: TcpSocket, turn: () => Promise<void>, watch: KeyWatch | null): StreamSocket {
  const [outer, inner]: Handle[] = [tcp, socket].map((one) => Reflect.get(one, "_handle"));
  const stream = new StreamSocket(socket, { pause: () => outer.readStop(), resume: () => outer.readStart() });
  const symbols = Object.getOwnPropertySymbols(socket);
  const [buffer, callback] = ["kBuffer", "kBufferCb"].map((name) => symbols.find((one) => one.description === name));
  const { onread } = outer;
  const { receive } = inner;
  if (!buffer || !callback || !onread || !receive) return stream;
  watch?.begin();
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
    for (const bytes of held.splice(0)) {
      decrypt(bytes);
      watch?.received(bytes);
    }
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
  if (security.clientAuth !== "none" || tls.policy.isRestricted) {
    throw new Error(
      `ssl.client.auth, ssl.cipher.suites and ssl.enabled.protocols need Deno 2.9, and this is ${Deno.version.deno}; make the executable with npx -y deno@2.9.6 task compile`,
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
