/** The arithmetic of SCRAM (RFC 5802), for servers and clients. */

import { Buffer } from "node:buffer";
import { createHash, createHmac, randomBytes, timingSafeEqual } from "node:crypto";

/** The mechanisms, each with its number in Kafka's protocol. */
export const scramMechanisms = {
  "SCRAM-SHA-256": { code: 1, hash: "sha256", bytes: 32 },
  "SCRAM-SHA-512": { code: 2, hash: "sha512", bytes: 64 },
} as const;

export type ScramMechanism = keyof typeof scramMechanisms;

/** The keys of {@link scramMechanisms}. */
export const scramMechanismNames = Object.keys(scramMechanisms) as ScramMechanism[];

/** Kafka's limits. The minimum is also the default. */
export const MIN_ITERATIONS = 4096;
export const MAX_ITERATIONS = 16384;

/** What a server keeps instead of a password. All strings are base64. */
export interface ScramCredential {
  readonly salt: string;
  readonly storedKey: string;
  readonly serverKey: string;
  readonly iterations: number;
}

/** A hashed password. The hash suffices to authenticate, and so is never stored. */
export interface SaltedPassword {
  readonly salt: Uint8Array;
  readonly iterations: number;
  readonly saltedPassword: Uint8Array;
}

export function isScramMechanism(name: string): name is ScramMechanism {
  return Object.hasOwn(scramMechanisms, name);
}

/** Returns the mechanism that has this number in Kafka's protocol. */
export function scramMechanismOf(code: number): ScramMechanism | undefined {
  return scramMechanismNames.find((name) => scramMechanisms[name].code === code);
}

/** Hashes a password on another thread. Like Kafka, it does not normalize the password. */
export async function saltPassword(
  mechanism: ScramMechanism,
  password: string,
  salt: Uint8Array = saltFrom(randomBytes(32)),
  iterations = MIN_ITERATIONS,
): Promise<SaltedPassword> {
  const key = await crypto.subtle.importKey("raw", new TextEncoder().encode(password), "PBKDF2", false, ["deriveBits"]);
  const bits = scramMechanisms[mechanism].bytes * 8;
  const algorithm = { name: "PBKDF2", hash: `SHA-${bits}`, salt: new Uint8Array(salt), iterations };
  return { salt, iterations, saltedPassword: new Uint8Array(await crypto.subtle.deriveBits(algorithm, key, bits)) };
}

/** Formats random bytes like the salts of Kafka's tools, so that a fake salt cannot be recognized. */
export function saltFrom(bytes: Buffer): Buffer {
  return Buffer.from(BigInt.asUintN(130, BigInt(`0x${bytes.toString("hex")}`)).toString(36));
}

/** Derives the credential to store. */
export function credentialOf(mechanism: ScramMechanism, salted: SaltedPassword): ScramCredential {
  return {
    salt: Buffer.from(salted.salt).toString("base64"),
    storedKey: digest(mechanism, hmac(mechanism, salted.saltedPassword, "Client Key")).toString("base64"),
    serverKey: hmac(mechanism, salted.saltedPassword, "Server Key").toString("base64"),
    iterations: salted.iterations,
  };
}

/** Returns whether a credential was made from this password. Hashes on another thread. */
export async function isPasswordOf(
  mechanism: ScramMechanism,
  credential: ScramCredential,
  password: string,
): Promise<boolean> {
  const salted = await saltPassword(mechanism, password, fromBase64(credential.salt), credential.iterations);
  return isSameSecret(fromBase64(credentialOf(mechanism, salted).storedKey), fromBase64(credential.storedKey));
}

export function hmac(mechanism: ScramMechanism, key: Uint8Array | string, data: Uint8Array | string): Buffer {
  return createHmac(scramMechanisms[mechanism].hash, key).update(data).digest();
}

export function digest(mechanism: ScramMechanism, data: Uint8Array | string): Buffer {
  return createHash(scramMechanisms[mechanism].hash).update(data).digest();
}

export function xor(a: Uint8Array, b: Uint8Array): Buffer {
  return Buffer.from(a.map((byte, at) => byte ^ b[at]));
}

/** Compares in a time that depends only on the lengths. */
export function isSameSecret(a: Uint8Array, b: Uint8Array): boolean {
  // Copied, since older runtimes ignore the offset of a view.
  return a.length === b.length && timingSafeEqual(new Uint8Array(a), new Uint8Array(b));
}

export function fromBase64(text: string): Buffer {
  return Buffer.from(text, "base64");
}

/** Returns 256 unpredictable bits as text. */
export function randomText(): string {
  return randomBytes(32).toString("hex");
}

/** Normalizing sorts combining marks in quadratic time: a name that fills a frame would stall the process. */
const MAX_PREPARED_LENGTH = 256;

/** The mapping and normalization of SASLprep (RFC 4013). Some clients apply it, and Java's does not. */
export function saslPrep(text: string): string {
  if (text.length > MAX_PREPARED_LENGTH) return text;
  return text.replace(/\p{Default_Ignorable_Code_Point}/gu, "").replace(/\p{Zs}/gu, " ").normalize("NFKC");
}
