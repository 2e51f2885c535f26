/** Reads key stores and trust stores, PEM, PKCS#12 or JKS. No error quotes their content or a password. */

import { Buffer } from "node:buffer";
import { createPrivateKey, createPublicKey, type KeyObject } from "node:crypto";
import jks from "jks-js";
import { decodePem } from "../../base/text_decoding.ts";
import { MIN_RSA_BITS, REISSUE_ADVICE } from "../../network/tls_support.ts";
import { Certificate } from "./certificates.ts";
import { parseDer, pemBlocks, toPem } from "./der.ts";
import type { KeyPair } from "./issuing.ts";
import { decryptedKey, pkcs12AsPem } from "./pkcs12.ts";

/** A key pair that has been checked. */
export interface Identity extends KeyPair {
  readonly certificate: Certificate;
  /** As in the names of cipher suites. */
  readonly keyType: "RSA" | "ECDSA";
}

/** The first bytes of Java's own formats. */
const Magic = { jks: "feedfeed", jceks: "cececece" };
/** The label for a key of a JKS file that is still encrypted. */
const JKS_KEY = "JKS PRIVATE KEY";
/** The curves with which the runtime can sign. */
const CURVES = /^(prime256v1|secp384r1|secp521r1|p-?(256|384|521))$/i;

/** Returns the content of a store as PEM. @throws {Error} */
export function storeAsPem(file: Uint8Array, password: string | null): string {
  const bytes = Buffer.from(file);
  const magic = bytes.toString("hex", 0, 4);
  if (magic === Magic.jks) return jksAsPem(bytes, password ?? "");
  if (magic === Magic.jceks) {
    throw new Error(
      "JCEKS is not supported; convert it: " +
        "keytool -importkeystore -srckeystore FILE.jceks -destkeystore FILE.p12 -deststoretype PKCS12",
    );
  }
  const text = decodePem(bytes);
  if (text.includes("-----BEGIN ")) return text;
  try {
    return pkcs12AsPem(bytes, password ?? "");
  } catch {
    throw new Error("it is not PEM, PKCS#12 or JKS, or its password is wrong");
  }
}

/** As in Java, a store can be read without its password, and a key may have a password of its own. */
function jksAsPem(bytes: Buffer, password: string): string {
  const certificate = ({ value }: { value: Buffer }) => toPem("CERTIFICATE", value);
  const key = (encrypted: Buffer) => {
    try {
      return jks.decrypt(encrypted, password);
    } catch {
      return toPem(JKS_KEY, encrypted);
    }
  };
  try {
    const entries = jks.parseJks(bytes, password);
    // Chains come first, so that they stay in order.
    return [
      ...entries.flatMap((one) => "chain" in one ? [key(one.protectedPrivateKey), ...one.chain.map(certificate)] : []),
      ...entries.flatMap((one) => "cert" in one ? certificate(one.cert) : []),
    ].join("");
  } catch {
    throw new Error("the JKS file is damaged, or its password is wrong");
  }
}

/** Returns the certificates in PEM text. @throws {Error} if there are none */
export function certificatesIn(pem: string): Certificate[] {
  const certificates = pemBlocks(pem, "CERTIFICATE").map(({ der }) => new Certificate(der));
  if (certificates.length === 0) throw new Error("it has no certificate");
  return certificates;
}

/** Returns the key pair in PEM text. @throws {Error} unless the key has a certificate that is valid now */
export function identityIn(pem: string, keyPassword: string | null, nowMs: number): Identity {
  const certificates = certificatesIn(pem);
  const key = privateKeyIn(pem, keyPassword);
  const type = key.asymmetricKeyType;
  const isUsable = type === "ed25519" || (type === "ec" && CURVES.test(key.asymmetricKeyDetails!.namedCurve!)) ||
    (type === "rsa" && key.asymmetricKeyDetails!.modulusLength! >= MIN_RSA_BITS);
  if (!isUsable) {
    throw new Error(
      `the key is not RSA of ${MIN_RSA_BITS} bits or more, EC on a NIST curve, or Ed25519; ${REISSUE_ADVICE}`,
    );
  }
  const publicKey = createPublicKey(key).export({ type: "spki", format: "der" });
  const certificate = certificates.find((one) => one.publicKey.equals(publicKey));
  if (certificate === undefined) throw new Error("the key does not belong to the certificate");
  if (!certificate.isValidAt(nowMs)) throw new Error("the certificate has expired or is not valid yet");
  return {
    certificate,
    keyType: type === "rsa" ? "RSA" : "ECDSA",
    cert: [...new Set([certificate, ...certificates].map((one) => one.pem))].join(""),
    key: key.export({ type: "pkcs8", format: "pem" }).toString(),
  };
}

function privateKeyIn(pem: string, password: string | null): KeyObject {
  const [block] = pemBlocks(pem, "PRIVATE KEY");
  if (block === undefined) throw new Error("it has no private key");
  try {
    if (block.label === JKS_KEY) return createPrivateKey(jks.decrypt(block.der, password ?? ""));
    if (block.text.includes("DEK-Info:")) return createPrivateKey({ key: block.text, passphrase: password ?? "" });
    if (!block.label.startsWith("ENCRYPTED")) return createPrivateKey(toPem(block.label, block.der));
    // The runtime lacks the older encryption schemes, which Java's keys use.
    return createPrivateKey(decryptedKey(parseDer(block.der), password ?? ""));
  } catch {
    throw new Error(
      `ssl.key.password is wrong, or the private key is malformed or of an unsupported type; for the latter, ${REISSUE_ADVICE}`,
    );
  }
}
