/** What the runtime's TLS can do. Loaded only if TLS is used. */

import { TLSSocket } from "node:tls";
import { limitReached } from "../base/client.ts";
import { checksVersion1, peerCertificates } from "../deno_internals/tls_socket.ts";

/** False on Deno 2.6, whose `node:tls` cannot serve, nor check that an unvalidated server has its private key. */
export const hasFullTls = "getPeerX509Certificate" in TLSSocket.prototype;

/** The runtime fails every handshake with a shorter key. */
export const MIN_RSA_BITS = 2048;

/** How to get a certificate that works everywhere. */
export const REISSUE_ADVICE = "make a new one with kaas certificates create DIR --host HOST, or with " +
  "openssl req -x509 -newkey rsa:2048 -noenc -CA ca.crt -CAkey ca.key -days 365 -subj /CN=HOST " +
  "-addext subjectAltName=DNS:HOST -addext basicConstraints=CA:FALSE -keyout new.key -out new.crt";

/** Further certificates of a peer are ignored. */
const MAX_CHAIN_LENGTH = 8;
/** Parsing takes time in proportion to the size. Eight certificates with keys of 4,096 bits take 12 KB. */
const MAX_CHAIN_BYTES = 16 * 1024;

/** Returns whether a certificate (DER) is of X.509 version 3. */
export function isVersion3(certificate: Uint8Array): boolean {
  const contentOf = (at: number) => at + 2 + (certificate[at + 1] < 0x80 ? 0 : certificate[at + 1] - 0x80);
  const start = contentOf(contentOf(0));
  return certificate.subarray(start, start + 5).toHex() === "a003020102";
}

/** @throws {Error} if the runtime would let anybody pass for the owner of this certificate (DER) */
export function requireCheckable(certificate: Uint8Array): void {
  if (checksVersion1 || isVersion3(certificate)) return;
  throw new Error(`a certificate of X.509 version 1 needs Deno 2.9.10 or later; ${REISSUE_ADVICE}`);
}

/**
 * Returns the peer's certificates in DER, its own first.
 * @throws {Error} if they are too large
 */
export function peerChain(socket: TLSSocket, maxBytes = MAX_CHAIN_BYTES): Uint8Array[] {
  const chain = peerCertificates(socket).slice(0, MAX_CHAIN_LENGTH);
  const bytes = chain.reduce((sum, { length }) => sum + length, 0);
  if (bytes > maxBytes) {
    limitReached("the bound on certificate chains");
    throw new Error(`the certificates take ${bytes} bytes, and ${maxBytes} are allowed`);
  }
  return chain;
}
