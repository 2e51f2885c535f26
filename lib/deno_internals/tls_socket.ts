/** What the listeners need of `node:net` and `node:tls` beyond their documented interfaces. Written for Deno 2.9. */

import type { Server, Socket as TcpSocket } from "node:net";
import type { TLSSocket } from "node:tls";

/**
 * Whether the runtime checks that a peer has the key of a certificate of X.509 version 1, which the usual
 * `openssl x509 -req` produces. Earlier releases accept any signature.
 */
export const checksVersion1 = Deno.version.deno.localeCompare("2.9.10", "en", { numeric: true }) >= 0;

/** All sockets of this thread read into these. Each chunk is passed on before the next is read. */
const ENCRYPTED = new Uint8Array(64 * 1024);
const DECRYPTED = new Uint8Array(128 * 1024);
/** The runtime keeps, for each connection, a buffer as large as the most that it has decrypted at once. */
const DECRYPT_BYTES = 16 * 1024;

/** The runtime's internal side of a TCP or TLS socket. */
interface Handle {
  onread?(data: unknown): void;
  receive?(encrypted: Uint8Array): void;
  useUserBuffer(buffer: Uint8Array): void;
  readStop(): void;
  readStart(): void;
  getPeerCertificateChain(): { readonly certificates: Uint8Array[] } | null | undefined;
}

function handleOf(socket: TcpSocket): Handle {
  return Reflect.get(socket, "_handle");
}

/**
 * Makes a listening server accept again. After one failure to accept, such as EMFILE, the runtime stops watching the port
 * and reports nothing. Listening again on the same handle keeps the socket, and the clients that wait in its backlog.
 */
export function resumeAccepting(server: Server, backlog: number): void {
  const handle: { listen(backlog: number): number } = Reflect.get(server, "_handle");
  handle.listen(backlog);
}

/** Returns the peer's certificates in DER, its own first. Unlike `getPeerCertificate`, this parses none of them. */
export function peerCertificates(socket: TLSSocket): Uint8Array[] {
  return handleOf(socket).getPeerCertificateChain()?.certificates ?? [];
}

/** Returns the means to stop reading under a TLS socket. A paused TLS socket keeps reading into memory, without limit. */
export function flowControlOf(tcp: TcpSocket): { pause(): void; resume(): void } {
  const handle = handleOf(tcp);
  return { pause: () => handle.readStop(), resume: () => handle.readStart() };
}

/** Lets empty writes finish, which they never do on the runtime's TLS socket. `node:http` ends some responses with one. */
export function finishEmptyWrites(socket: TLSSocket): void {
  const write = socket._write.bind(socket);
  socket._write = (bytes, encoding, done) => bytes.length > 0 ? write(bytes, encoding, done) : done();
}

export interface ReadOptions {
  /** Gets decrypted bytes, which are valid only during the call. */
  onData(bytes: Uint8Array): void;
  /** Rate-limits the handshake. All input waits for this, since any chunk may trigger the expensive cryptography. */
  turn(): Promise<void>;
}

/**
 * Does what the option `onread` would, which the runtime ignores for a wrapped socket. Without it, each read allocates and
 * fills two buffers. If the runtime's internals are not the known ones, does nothing, and the socket emits `data` as usual.
 */
export function takeOverReads(socket: TLSSocket, tcp: TcpSocket, { onData, turn }: ReadOptions): void {
  const outer = handleOf(tcp);
  const inner = handleOf(socket);
  const symbols = Object.getOwnPropertySymbols(socket);
  const [buffer, callback] = ["kBuffer", "kBufferCb"].map((name) => symbols.find((one) => one.description === name));
  const { onread } = outer;
  const { receive } = inner;
  if (!buffer || !callback || !onread || !receive) return;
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
  Object.assign(socket, { [buffer]: DECRYPTED, [callback]: (count: number) => onData(DECRYPTED.subarray(0, count)) });
}
