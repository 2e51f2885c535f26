/**
 * Reads the keys and certificates of a PKCS#12 file (RFC 7292), with node-forge's ciphers. That library's own reader
 * refuses secret entries and passwords beyond ASCII, and encodes certificates anew, which can break their signatures.
 */

import { Buffer } from "node:buffer";
import { createHmac } from "node:crypto";
// @ts-types="npm:@types/node-forge@1.3.14"
import forge from "node-forge";
import { type Asn1, contentOf, membersOf, oidOf, parseDer, toDer, toPem } from "./der.ts";

const { oids } = forge.pki;
const MAC_DIGESTS = ["sha1", "sha256", "sha384", "sha512", "md5"] as const;
/** Bounds the time that a damaged file can take. Common tools use 2,048 to 600,000. */
const MAX_MAC_ITERATIONS = 10_000_000;
/** The purpose for which a key is derived from the password. */
const MAC_KEY = 3;

/** Returns the content as PEM. Other kinds of entries are left out. @throws if the file or the password is wrong */
export function pkcs12AsPem(file: Uint8Array, password: string): string {
  const [, authenticated, mac] = membersOf(parseDer(file));
  const content = octetsOf(valueOf(authenticated));
  if (mac !== undefined) verifyMac(mac, content, password);
  return membersOf(parseDer(content)).flatMap((safe) => bagsOf(safe, password)).map((bag) => {
    const value = valueOf(bag);
    switch (typeOf(bag)) {
      case oids.keyBag:
        return toPem("PRIVATE KEY", toDer(value));
      case oids.pkcs8ShroudedKeyBag:
        return decryptedKey(value, password);
      case oids.certBag:
        return typeOf(value) === oids.x509Certificate ? toPem("CERTIFICATE", octetsOf(valueOf(value))) : "";
      default:
        return "";
    }
  }).join("");
}

/** Decrypts a key of PKCS#8, and returns it as PEM. @throws if the key or the password is wrong */
export function decryptedKey(encrypted: Asn1, password: string): string {
  const [algorithm, data] = membersOf(encrypted);
  return toPem("PRIVATE KEY", toDer(decrypt(algorithm, data, password)));
}

function bagsOf(safe: Asn1, password: string): Asn1[] {
  if (typeOf(safe) === oids.data) return membersOf(parseDer(octetsOf(valueOf(safe))));
  const [, encrypted] = membersOf(valueOf(safe));
  const [, algorithm, data] = membersOf(encrypted);
  return membersOf(decrypt(algorithm, data, password));
}

function decrypt(algorithm: Asn1, data: Asn1, password: string): Asn1 {
  const scheme = typeOf(algorithm);
  // PBES2 takes the password in UTF-8. The older schemes take UTF-16, as a string is.
  const secret = scheme === oids.pkcs5PBES2 ? forge.util.encodeUtf8(password) : password;
  // The type definitions lack `pbe`.
  const { pbe } = forge.pki as unknown as {
    pbe: { getCipher(scheme: string, parameters: Asn1, password: string): forge.cipher.BlockCipher };
  };
  const cipher = pbe.getCipher(scheme, membersOf(algorithm)[1], secret);
  cipher.update(bufferOf(octetsOf(data)));
  if (!cipher.finish()) throw new Error("cannot decrypt");
  return parseDer(Buffer.from(cipher.output.getBytes(), "latin1"));
}

function verifyMac(mac: Asn1, content: Buffer, password: string): void {
  const [digestInfo, salt, count] = membersOf(mac);
  const [algorithm, expected] = membersOf(digestInfo);
  const name = MAC_DIGESTS.find((one) => oids[one] === typeOf(algorithm));
  const iterations = count === undefined ? 1 : parseInt(contentOf(count).toString("hex"), 16);
  if (name === undefined || !(iterations <= MAX_MAC_ITERATIONS)) throw new Error("the MAC is not supported");
  const digest = forge.md[name].create();
  const key = forge.pkcs12
    .generateKey(password, bufferOf(contentOf(salt)), MAC_KEY, iterations, digest.digestLength, digest);
  const found = createHmac(name, Buffer.from(key.getBytes(), "latin1")).update(content).digest();
  if (!found.equals(contentOf(expected))) throw new Error("the MAC is wrong");
}

/** Most structures of the format are an object identifier, followed by a value with an explicit tag. */
function typeOf(typed: Asn1): string {
  return oidOf(membersOf(typed)[0]);
}

function valueOf(typed: Asn1): Asn1 {
  return membersOf(membersOf(typed)[1])[0];
}

/** Returns an octet string, which BER may split into parts. */
function octetsOf(node: Asn1): Buffer {
  return Array.isArray(node.value) ? Buffer.concat(node.value.map(octetsOf)) : contentOf(node);
}

function bufferOf(bytes: Buffer): forge.util.ByteStringBuffer {
  return forge.util.createBuffer(bytes.toString("latin1"));
}
