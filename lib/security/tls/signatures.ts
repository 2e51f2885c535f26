/**
 * Verifies the signatures of certificates that the runtime's `X509Certificate.verify` does not know. This file only
 * reads the algorithm and its parameters: the runtime does the cryptography, or node-forge for RSA keys that are too long
 * for the runtime.
 */

import type { Buffer } from "node:buffer";
import { constants, createPublicKey, type KeyObject, verify } from "node:crypto";
// @ts-types="npm:@types/node-forge@1.3.14"
import forge from "node-forge";
import { type Asn1, contentOf, hasTag, integerOf, membersOf, oidOf, parseDer } from "./der.ts";

const RSA = "1.2.840.113549.1.1.1";
const MGF1 = "1.2.840.113549.1.1.8";
const RSA_PSS = "1.2.840.113549.1.1.10";
const EC = "1.2.840.10045.2.1";
const P_521 = "1.3.132.0.35";
const ED25519 = "1.3.101.112";
const ED448 = "1.3.101.113";
const MAX_RUNTIME_RSA_BITS = 4096;
/** A client chooses the keys of the chain that it sends, and larger numbers would let it block the event loop. */
const MAX_RSA_BITS = 8192;
const MAX_EXPONENT_BITS = 33;
const DEFAULT_SALT_BYTES = 20;

type Digest = "sha256" | "sha384" | "sha512";

/** How a certificate is signed. */
export type Scheme =
  | { readonly keyType: typeof RSA; readonly digest: Digest; readonly saltBytes?: number }
  | { readonly keyType: typeof EC; readonly digest: Digest }
  | { readonly keyType: typeof ED25519 | typeof ED448; readonly digest: null };

const SCHEMES: Readonly<Record<string, Scheme>> = {
  "1.2.840.113549.1.1.11": { keyType: RSA, digest: "sha256" },
  "1.2.840.113549.1.1.12": { keyType: RSA, digest: "sha384" },
  "1.2.840.113549.1.1.13": { keyType: RSA, digest: "sha512" },
  "1.2.840.10045.4.3.2": { keyType: EC, digest: "sha256" },
  "1.2.840.10045.4.3.3": { keyType: EC, digest: "sha384" },
  "1.2.840.10045.4.3.4": { keyType: EC, digest: "sha512" },
  [ED25519]: { keyType: ED25519, digest: null },
  [ED448]: { keyType: ED448, digest: null },
};
const DIGESTS: Readonly<Record<string, Digest>> = {
  "2.16.840.1.101.3.4.2.1": "sha256",
  "2.16.840.1.101.3.4.2.2": "sha384",
  "2.16.840.1.101.3.4.2.3": "sha512",
};

/** Returns the scheme of a signature's AlgorithmIdentifier; null if it is not supported. */
export function schemeOf(algorithm: Asn1): Scheme | null {
  const [type, parameters] = membersOf(algorithm);
  if (oidOf(type) !== RSA_PSS) return SCHEMES[oidOf(type)] ?? null;
  // RFC 4055, section 3.1. Both digests default to SHA-1.
  const [hash, mask, salt] = [0, 1, 2].map((tag) => {
    const field = membersOf(parameters).find((one) => hasTag(one, tag));
    return field && membersOf(field)[0];
  });
  if (hash === undefined || mask === undefined) return null;
  const digestOf = (identifier: Asn1): Digest | undefined => DIGESTS[oidOf(membersOf(identifier)[0])];
  const digest = digestOf(hash);
  const [maskType, maskHash] = membersOf(mask);
  if (digest === undefined || oidOf(maskType) !== MGF1 || digestOf(maskHash) !== digest) return null;
  return { keyType: RSA, digest, saltBytes: salt ? integerOf(salt) : DEFAULT_SALT_BYTES };
}

/** Describes a key (SubjectPublicKeyInfo) whose signatures cannot be verified; null for any other. */
export function unsupportedKey(publicKey: Buffer): string | null {
  const { type, parameters, bits } = partsOf(publicKey);
  if (type === RSA) {
    const { n, e } = forgeKeyOf(bits);
    if (n.bitLength() > MAX_RSA_BITS) return `an RSA key of more than ${MAX_RSA_BITS} bits`;
    return e.bitLength() > MAX_EXPONENT_BITS ? `an RSA exponent of more than ${MAX_EXPONENT_BITS} bits` : null;
  }
  if (![EC, ED25519, ED448].includes(type)) return `a key of type ${type}`;
  try {
    runtimeKeyOf(publicKey);
    return null;
  } catch {
    const curve = type === EC ? parameters && hasTag(parameters, "OID") && oidOf(parameters) : type;
    return curve ? `a key on the curve ${curve}` : "a key on an unnamed curve";
  }
}

/** Returns whether a key is on P-521. The runtime takes a SHA-256 digest for too short for that curve. */
export function needsLongDigest(publicKey: Buffer): boolean {
  const { type, parameters } = partsOf(publicKey);
  return type === EC && parameters !== undefined && hasTag(parameters, "OID") && oidOf(parameters) === P_521;
}

/** Returns whether `signature` is that of `signed`. @throws {Error} for some malformed keys and signatures */
export function isSigned(signed: Buffer, signature: Buffer, scheme: Scheme, publicKey: Buffer): boolean {
  const { type, bits } = partsOf(publicKey);
  if (type !== scheme.keyType || unsupportedKey(publicKey) !== null) return false;
  if (scheme.keyType !== RSA) return verify(scheme.digest, signed, runtimeKeyOf(publicKey), signature);
  const { digest, saltBytes: saltLength } = scheme;
  const long = forgeKeyOf(bits);
  if (long.n.bitLength() <= MAX_RUNTIME_RSA_BITS) {
    const key = createPublicKey({ key: bits, format: "der", type: "pkcs1" });
    const padding = saltLength !== undefined && { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength };
    return verify(digest, signed, { key, ...padding }, signature);
  }
  const hash = () => forge.md[digest].create();
  const padding = saltLength === undefined
    ? "RSASSA-PKCS1-V1_5"
    : forge.pss.create({ md: hash(), mgf: forge.mgf.mgf1.create(hash()), saltLength });
  const hashed = hash().update(signed.toString("latin1")).digest().getBytes();
  return long.verify(hashed, signature.toString("latin1"), padding);
}

/** A key that is marked for PSS has the same numbers as any RSA key, and counts as one. */
function partsOf(publicKey: Buffer): { type: string; parameters: Asn1 | undefined; bits: Buffer } {
  const [algorithm, key] = membersOf(parseDer(publicKey));
  const [type, parameters] = membersOf(algorithm);
  return { type: oidOf(type) === RSA_PSS ? RSA : oidOf(type), parameters, bits: contentOf(key).subarray(1) };
}

function runtimeKeyOf(publicKey: Buffer): KeyObject {
  return createPublicKey({ key: publicKey, format: "der", type: "spki" });
}

function forgeKeyOf(bits: Buffer): forge.pki.rsa.PublicKey {
  return forge.pki.publicKeyFromAsn1(parseDer(bits)) as forge.pki.rsa.PublicKey;
}
