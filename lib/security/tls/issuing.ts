/** Issues certificates. The keys are RSA, which every Kafka client supports. */

import { generateKeyPair, randomBytes } from "node:crypto";
import { isIP } from "node:net";
// @ts-types="npm:@types/node-forge@1.3.14"
import forge from "node-forge";

/** A certificate chain, its own certificate first, and its unencrypted private key. Both are PEM. */
export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

export interface CertificateRequest {
  readonly commonName: string;
  /** The names and addresses of a server. Without any, the certificate is only for a client. */
  readonly hosts?: readonly string[];
  /** Null to create a CA. */
  readonly issuer: KeyPair | null;
  /** The key of a certificate that is being renewed, in PEM. By default, a key is created. */
  readonly key?: string;
  readonly nowMs: number;
  readonly days: number;
}

/** Certificates are backdated, for machines whose clocks are behind. */
const BACKDATED_MS = 3_600_000;

/** Creates a key and its certificate. @throws {Error} if the issuer's key is not RSA */
export async function issueCertificate(
  { commonName, hosts = [], issuer, key: keptKey, nowMs, days }: CertificateRequest,
): Promise<KeyPair> {
  const { pki, md, asn1 } = forge;
  const key = keptKey ?? await newKey();
  const { n, e } = pki.privateKeyFromPem(key);
  const cert = pki.createCertificate();
  const signer = issuer === null ? cert : pki.certificateFromPem(issuer.cert);
  cert.publicKey = pki.setRsaPublicKey(n, e);
  cert.serialNumber = `01${randomBytes(15).toString("hex")}`;
  cert.validity = { notBefore: new Date(nowMs - BACKDATED_MS), notAfter: new Date(nowMs + days * 86_400_000) };
  cert.setSubject([{ name: "commonName", value: commonName, valueTagClass: asn1.Type.UTF8 as number }]);
  cert.setIssuer(signer.subject.attributes);
  const altNames = hosts.map((host) => isIP(host) ? { type: 7, ip: host } : { type: 2, value: host });
  cert.setExtensions([
    { name: "basicConstraints", critical: true, cA: issuer === null },
    { name: "subjectKeyIdentifier" },
    ...issuer === null ? [{ name: "keyUsage", critical: true, keyCertSign: true, cRLSign: true }] : [
      { name: "keyUsage", critical: true, digitalSignature: true, keyEncipherment: true },
      { name: "extKeyUsage", clientAuth: true, serverAuth: hosts.length > 0 },
      { name: "authorityKeyIdentifier", keyIdentifier: signer.generateSubjectKeyIdentifier().getBytes() },
    ],
    ...hosts.length > 0 ? [{ name: "subjectAltName", altNames }] : [],
  ]);
  cert.sign(pki.privateKeyFromPem(issuer?.key ?? key), md.sha256.create());
  return { cert: pki.certificateToPem(cert).replaceAll("\r", ""), key };
}

/** Packs a key pair of {@link issueCertificate} as a PKCS#12 key store, with a cipher that every Java version reads. */
export function toPkcs12({ cert, key }: KeyPair, friendlyName: string, password: string): Uint8Array {
  const { pki, pkcs12, asn1, util } = forge;
  const options = { algorithm: "3des", friendlyName } as const;
  const store = pkcs12.toPkcs12Asn1(pki.privateKeyFromPem(key), pki.certificateFromPem(cert), password, options);
  return util.binary.raw.decode(asn1.toDer(store).getBytes());
}

function newKey(): Promise<string> {
  return new Promise((resolve, reject) =>
    generateKeyPair("rsa", {
      modulusLength: 2048,
      publicKeyEncoding: { type: "spki", format: "pem" },
      privateKeyEncoding: { type: "pkcs8", format: "pem" },
    }, (error, _publicKey, key) => error ? reject(error) : resolve(key))
  );
}
