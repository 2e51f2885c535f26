/**
 * Checks that a TLS peer has the key of its certificate. Older Denos, such as 2.9.6, skip that check for X.509 version 1,
 * which the usual `openssl x509 -req` produces. In TLS 1.2, the peer's signature and all that it covers travel in the clear
 * (RFC 5246, sections 7.4.3 and 7.4.8), so kaas verifies the signature itself. In TLS 1.3 it cannot.
 */

import { Buffer } from "node:buffer";
import { constants, verify, X509Certificate } from "node:crypto";

/** The runtime fails every handshake with a shorter key. */
export const MIN_RSA_BITS = 2048;
const HANDSHAKE_RECORD = 22;
const Message = {
  clientHello: 1,
  serverHello: 2,
  certificate: 11,
  serverKey: 12,
  serverDone: 14,
  verify: 15,
  clientKey: 16,
};
/** Each side of a handshake is recorded up to about this size. A signature that comes later is not accepted. */
const MAX_BYTES = 64 * 1024;
/** The digests of the signature schemes: PKCS #1, ECDSA, PSS and Ed25519 (RFC 8446, section 4.2.3). */
const digestBits = new Map<number, number | null>([
  ...[[0x401, 256], [0x501, 384], [0x601, 512], [0x403, 256], [0x503, 384], [0x603, 512]] as const,
  ...[[0x804, 256], [0x805, 384], [0x806, 512], [0x807, null]] as const,
]);

/** Returns whether a certificate (DER) is of X.509 version 3. */
export function isVersion3(certificate: Uint8Array): boolean {
  const contentOf = (at: number) => at + 2 + (certificate[at + 1] < 0x80 ? 0 : certificate[at + 1] - 0x80);
  const start = contentOf(contentOf(0));
  return certificate.subarray(start, start + 5).toHex() === "a003020102";
}

/** The bytes of one handshake. */
export class Transcript {
  readonly #sent = { client: Buffer.alloc(0), server: Buffer.alloc(0) };

  record(sender: "client" | "server", bytes: Uint8Array): void {
    if (this.#sent[sender].length < MAX_BYTES) this.#sent[sender] = Buffer.concat([this.#sent[sender], bytes]);
  }

  /** Returns whether one side of a finished handshake of TLS 1.2 has signed it with the key of `certificate`. */
  proves(side: "client" | "server", certificate: Uint8Array): boolean {
    try {
      const client = messagesIn(this.#sent.client);
      const server = messagesIn(this.#sent.server);
      if (client[0][0] !== Message.clientHello || server[0][0] !== Message.serverHello) return false;
      if (side === "server") {
        const body = server.find(([type]) => type === Message.serverKey)!.subarray(4);
        const randoms = [client, server].map(([hello]) => hello.subarray(6, 38));
        // The curve's type and name, and a point with its length.
        const end = 4 + body[3];
        return isSigned([...randoms, body.subarray(0, end)], body.subarray(end), certificate);
      }
      const [hello, chain, key, proof] = client;
      const flight = server.slice(0, server.findIndex(([type]) => type === Message.serverDone) + 1);
      return chain[0] === Message.certificate && key[0] === Message.clientKey && proof[0] === Message.verify &&
        flight.length > 0 && isSigned([hello, ...flight, chain, key], proof.subarray(4), certificate);
    } catch {
      return false;
    }
  }
}

/** Returns the handshake messages, with their headers, before the first record of another type. */
function messagesIn(records: Buffer): Buffer[] {
  const fragments: Buffer[] = [];
  for (let at = 0; records[at] === HANDSHAKE_RECORD;) {
    fragments.push(records.subarray(at + 5, at += 5 + records.readUInt16BE(at + 3)));
  }
  const all = Buffer.concat(fragments);
  const messages: Buffer[] = [];
  for (let at = 0; at < all.length;) messages.push(all.subarray(at, at += 4 + all.readUIntBE(at + 1, 3)));
  return messages;
}

/** @param signature the scheme, the length, and the signature itself */
function isSigned(parts: Buffer[], signature: Buffer, certificate: Uint8Array): boolean {
  const bits = digestBits.get(signature.readUInt16BE(0));
  if (bits === undefined) return false;
  const key = new X509Certificate(certificate).publicKey;
  if (key.asymmetricKeyType === "rsa" && key.asymmetricKeyDetails!.modulusLength! < MIN_RSA_BITS) return false;
  const padding = bits !== null && signature[0] === 8 &&
    { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: bits / 8 };
  return verify(bits === null ? null : `sha${bits}`, Buffer.concat(parts), { key, ...padding }, signature.subarray(4));
}
