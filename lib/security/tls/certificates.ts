/**
 * Validates certificates (RFC 5280). The runtime's verdict cannot be used: it ignores revocation lists, and
 * accepts a session that was established at another listener.
 */

import { Buffer } from "node:buffer";
import { X509Certificate } from "node:crypto";
import { decodePem } from "../../base/text_decoding.ts";
import { isVersion3 } from "../../network/tls_support.ts";
import { meetsConstraints } from "./certificate_names.ts";
import { type Asn1, contentOf, hasTag, integerOf, membersOf, oidOf, parseDer, pemBlocks, toDer, toPem } from "./der.ts";
import { commonNameOf, distinguishedName } from "./principal_names.ts";
import { isSigned, needsLongDigest, schemeOf, unsupportedKey } from "./signatures.ts";

const KEY_USAGE = "2.5.29.15";
const ALTERNATIVE_NAMES = "2.5.29.17";
const BASIC_CONSTRAINTS = "2.5.29.19";
const NAME_CONSTRAINTS = "2.5.29.30";
const POLICIES = "2.5.29.32";
const POLICY_CONSTRAINTS = "2.5.29.36";
const EXTENDED_KEY_USAGE = "2.5.29.37";
const INHIBIT_ANY_POLICY = "2.5.29.54";
const UNDERSTOOD = [
  KEY_USAGE,
  ALTERNATIVE_NAMES,
  BASIC_CONSTRAINTS,
  NAME_CONSTRAINTS,
  POLICIES,
  POLICY_CONSTRAINTS,
  EXTENDED_KEY_USAGE,
  INHIBIT_ANY_POLICY,
];
const ANY_POLICY = "2.5.29.32.0";
const PURPOSES = { client: "1.3.6.1.5.5.7.3.2", server: "1.3.6.1.5.5.7.3.1", any: "2.5.29.37.0" };
type Role = "client" | "server";
/** RSA with MD2, MD5 and SHA-1, and ECDSA with SHA-1. */
const WEAK_SIGNATURES = ["1.2.840.113549.1.1.2", "1.2.840.113549.1.1.4", "1.2.840.113549.1.1.5", "1.2.840.10045.4.1"];
const ECDSA_WITH_SHA_256 = "1.2.840.10045.4.3.2";
/** How often the key of an untrusted certificate is tried. A peer could otherwise have each tried with all others. */
const MAX_UNTRUSTED_CHECKS = 10;
const DIGITAL_SIGNATURE = 0x80;
const CERTIFICATE_SIGNING = 0x04;

/** A parsed certificate. */
export class Certificate {
  readonly pem: string;
  readonly subject: string;
  readonly commonName: string | null;
  readonly issuer: string;
  /** The certificate's entry in a set of {@link revokedIds}. */
  readonly id: string;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** SubjectPublicKeyInfo. */
  readonly publicKey: Buffer;
  readonly #native: X509Certificate;
  readonly isVersion3: boolean;
  /**
   * Whether the certificate is in canonical DER. Anybody can re-encode a certificate so that the runtime cannot parse
   * it, and the runtime then does not check that the peer has the private key.
   */
  readonly #isCanonical: boolean;
  /**
   * Whether the certificate has the obsolete unique IDs. The runtime may not check the key of a certificate that it
   * cannot parse.
   */
  readonly #hasUniqueIds: boolean;
  readonly #signatureAlgorithm: string;
  readonly #extensions = new Map<string, { readonly isCritical: boolean; readonly der: Buffer }>();

  /** @throws {Error} if the certificate is malformed */
  constructor(readonly der: Uint8Array) {
    const whole = parseDer(der);
    const [signed, outerAlgorithm, signature, ...extra] = membersOf(whole);
    const fields = membersOf(signed).filter((field) => !hasTag(field, 0));
    const [serial, algorithm, issuer, , subject, publicKey, ...rest] = fields;
    this.pem = toPem("CERTIFICATE", der);
    this.#native = new X509Certificate(this.pem);
    this.isVersion3 = isVersion3(der);
    this.#isCanonical = extra.length === 0 && toDer(whole).equals(der) &&
      toDer(outerAlgorithm).equals(toDer(algorithm)) && hasTag(signature, "BITSTRING") && contentOf(signature)[0] === 0;
    this.#hasUniqueIds = rest.some((field) => !hasTag(field, 3));
    this.#signatureAlgorithm = oidOf(membersOf(algorithm)[0]);
    this.subject = distinguishedName(subject);
    this.commonName = commonNameOf(subject);
    this.issuer = distinguishedName(issuer);
    this.id = idOf(this.issuer, serial);
    this.notBeforeMs = Date.parse(this.#native.validFrom);
    this.notAfterMs = Date.parse(this.#native.validTo);
    this.publicKey = toDer(publicKey);
    const extensions = rest.filter((field) => hasTag(field, 3)).flatMap(membersOf).flatMap(membersOf);
    for (const [type, ...values] of extensions.map(membersOf)) {
      const isCritical = values.length > 1 && contentOf(values[0])[0] !== 0;
      this.#extensions.set(oidOf(type), { isCritical, der: contentOf(values.at(-1)) });
    }
  }

  isValidAt(nowMs: number): boolean {
    return this.notBeforeMs <= nowMs && nowMs <= this.notAfterMs;
  }

  isSignedBy(issuer: Certificate): boolean {
    if (this.issuer !== issuer.subject) return false;
    return holds(() => this.#native.verify(issuer.#native.publicKey)) || holds(() => {
      const [signed, algorithm, signature] = membersOf(parseDer(this.der));
      const scheme = schemeOf(algorithm);
      return this.#isCanonical && scheme !== null &&
        isSigned(toDer(signed), contentOf(signature).subarray(1), scheme, issuer.publicKey);
    });
  }

  /** Describes this certificate's signature if that of `issuer` is not supported in this form; otherwise null. */
  unsupportedSignature(issuer: Certificate): string | null {
    if (this.#signatureAlgorithm === ECDSA_WITH_SHA_256 && issuer.needsLongDigest) {
      return "is signed with P-521 and SHA-256, which kaas does not support; sign it again with openssl x509 -req -sha512";
    }
    if (holds(() => schemeOf(membersOf(parseDer(this.der))[1]) !== null)) return null;
    return `has a signature of type ${this.#signatureAlgorithm}, or with parameters, that kaas does not support; ` +
      "sign it again with openssl x509 -req -sha512";
  }

  /** Whether this CA's signatures can be verified only if they use SHA-384 or SHA-512. */
  get needsLongDigest(): boolean {
    return holds(() => needsLongDigest(this.publicKey));
  }

  /** Says why no certificate that this one has issued can be accepted, if that is for lack of support; otherwise null. */
  get unsupportedAsIssuer(): string | null {
    try {
      const key = unsupportedKey(this.publicKey);
      return key === null ? this.#unsupportedExtension() : `has ${key}, which kaas does not support`;
    } catch {
      return "has a malformed key";
    }
  }

  #unsupportedExtension(): string | null {
    const [type] = [...this.#extensions].find(([type, { isCritical }]) => isCritical && !UNDERSTOOD.includes(type)) ??
      [];
    return type === undefined ? null : `has the unsupported extension ${type}`;
  }

  /** The policies under which the certificate was issued. */
  get policies(): string[] {
    const extension = this.#extensions.get(POLICIES);
    return extension ? membersOf(parseDer(extension.der)).map((policy) => oidOf(membersOf(policy)[0])) : [];
  }

  /** How many certificates may follow this one before the path needs a policy, and before anyPolicy ceases to count. */
  get policyLimits(): { readonly explicit: number; readonly any: number } {
    const [constraints, inhibition] = [POLICY_CONSTRAINTS, INHIBIT_ANY_POLICY]
      .map((type) => this.#extensions.get(type)).map((one) => one?.isCritical ? parseDer(one.der) : undefined);
    const explicit = constraints && membersOf(constraints).find((field) => hasTag(field, 0));
    return { explicit: explicit ? integerOf(explicit) : Infinity, any: inhibition ? integerOf(inhibition) : Infinity };
  }

  /** The subject's alternative names. */
  get alternativeNames(): Asn1[] {
    const extension = this.#extensions.get(ALTERNATIVE_NAMES);
    return extension ? membersOf(parseDer(extension.der)) : [];
  }

  /** Returns whether this CA's name constraints allow a certificate below it. */
  permits(other: Certificate, isServer: boolean): boolean {
    const extension = this.#extensions.get(NAME_CONSTRAINTS);
    return extension === undefined || meetsConstraints(other, parseDer(extension.der), isServer);
  }

  /** Returns why this certificate is not valid at `depth` of a chain, where 0 is the leaf; or null. */
  problemAt(depth: number, isTrusted: boolean, role: Role): string | null {
    if (depth === 0 && !this.#isCanonical) return "is not in DER";
    if (depth === 0 && this.#hasUniqueIds) return "has unique IDs, which RFC 5280 forbids; issue it again";
    if (!this.isVersion3 && isTrusted) return null;
    if (!isTrusted && WEAK_SIGNATURES.includes(this.#signatureAlgorithm)) {
      return "has a weak signature; sign it again with openssl x509 -req -sha256";
    }
    const unsupported = this.#unsupportedExtension();
    if (unsupported !== null) return unsupported;
    const [usage, purposes, constraints] = [KEY_USAGE, EXTENDED_KEY_USAGE, BASIC_CONSTRAINTS]
      .map((type) => this.#extensions.get(type)).map((extension) => extension && parseDer(extension.der));
    if (purposes && !membersOf(purposes).some((purpose) => [PURPOSES[role], PURPOSES.any].includes(oidOf(purpose)))) {
      return `is not for ${role}s`;
    }
    if (usage && !(contentOf(usage)[1] & (depth === 0 ? DIGITAL_SIGNATURE : CERTIFICATE_SIGNING))) {
      return "may not sign";
    }
    if (depth === 0) return null;
    const [isCa, pathLength] = constraints ? membersOf(constraints) : [];
    if (!isCa || !hasTag(isCa, "BOOLEAN") || !contentOf(isCa)[0]) return "is not a CA";
    const maxDepth = pathLength ? integerOf(pathLength) + 1 : Infinity;
    return depth <= maxDepth ? null : "exceeds its path length constraint: too many CAs are below it";
  }
}

/** Whom a listener trusts. */
export interface Trust {
  readonly caCerts: readonly Certificate[];
  readonly revoked: ReadonlySet<string>;
}

/**
 * Returns the path from a peer's certificate, the first of `presented`, to a trusted certificate. The path continues
 * through trusted certificates, so that revoking any of them counts.
 * @throws {Error} with the reason, if there is no valid path
 */
export function verifiedPath(
  presented: readonly Certificate[],
  trust: Trust,
  nowMs: number,
  role: Role = "client",
): Certificate[] {
  const candidates = [...trust.caCerts, ...presented].filter((one) => one.isValidAt(nowMs));
  const path: Certificate[] = [];
  let checks = 0;
  for (let next: Certificate | undefined = presented[0]; next !== undefined;) {
    const certificate: Certificate = next;
    const isTrusted = isIn(trust.caCerts, certificate);
    const problem = trust.revoked.has(certificate.id)
      ? "is revoked"
      : certificate.isValidAt(nowMs)
      ? certificate.problemAt(path.length, isTrusted, role)
      : "has expired or is not valid yet";
    if (problem !== null) throw new Error(`certificate ${certificate.subject} ${problem}`);
    const outside = path.find((below, depth) => !certificate.permits(below, depth === 0 && role === "server"));
    if (outside) {
      throw new Error(`certificate ${outside.subject} has a name that ${certificate.subject} may not certify`);
    }
    path.push(certificate);
    if (isTrusted && certificate.issuer === certificate.subject) break;
    next = candidates.find((one) =>
      one.subject === certificate.issuer && !isIn(path, one) &&
      (isIn(trust.caCerts, one) || (!isTrusted && ++checks <= MAX_UNTRUSTED_CHECKS)) && certificate.isSignedBy(one)
    );
  }
  const last = path[path.length - 1];
  if (!isIn(trust.caCerts, last)) {
    const issuers = candidates.filter((one) => one.subject === last.issuer && !isIn(path, one));
    const unsupported = issuers.find((one) => one.unsupportedAsIssuer !== null);
    if (unsupported) throw new Error(`certificate ${unsupported.subject} ${unsupported.unsupportedAsIssuer}`);
    const signature = issuers.map((one) => last.unsupportedSignature(one)).find((text) => text !== null);
    if (signature) throw new Error(`certificate ${last.subject} ${signature}`);
    throw new Error(`certificate ${presented[0].subject} is not from a trusted CA`);
  }
  if (lacksRequiredPolicy(path.filter((one) => !isIn(trust.caCerts, one)))) {
    throw new Error(`certificate ${presented[0].subject} lacks a policy that its CAs require`);
  }
  return path;
}

/**
 * Returns whether a CA requires a policy, and the certificates have none in common (RFC 5280, section 6.1). Mappings of
 * policies are not followed.
 * @param path from the leaf, without the trusted certificates, whose policies do not count
 */
function lacksRequiredPolicy(path: readonly Certificate[]): boolean {
  const limits = path.map(({ policyLimits }) => policyLimits);
  if (!limits.some(({ explicit }, depth) => explicit <= depth)) return false;
  const lists = path.map(({ policies }, depth) => {
    const isInhibited = limits.some(({ any }, above) => any < above - depth);
    return policies.filter((policy) => policy !== ANY_POLICY || !isInhibited);
  });
  return !lists.flat().some((policy) => lists.every((list) => list.includes(policy) || list.includes(ANY_POLICY)));
}

/** The libraries throw for what they cannot parse or verify. */
function holds(check: () => boolean): boolean {
  try {
    return check();
  } catch {
    return false;
  }
}

/** Returns the certificates of a verified path that come from the trust store. */
export function trustedPart(path: readonly Certificate[], presented: readonly Certificate[]): Certificate[] {
  return path.filter((one, at) => at === path.length - 1 || !isIn(presented, one));
}

/**
 * Returns whether a verified path is still valid under the current CAs and revocation lists. A CA that was renewed with
 * the same subject and key still counts.
 * @param needed see {@link trustedPart}
 */
export function isStillTrusted(path: readonly Certificate[], needed: readonly Certificate[], trust: Trust): boolean {
  return !path.some(({ id }) => trust.revoked.has(id)) &&
    needed.every(({ subject, publicKey }) =>
      trust.caCerts.some((one) => one.subject === subject && one.publicKey.equals(publicKey))
    );
}

/** Returns the certificates that revocation lists name. Like a trust store, the file is trusted as it is. */
export function revokedIds(file: Uint8Array): Set<string> {
  const blocks = pemBlocks(decodePem(file), "X509 CRL").map(({ der }) => der);
  return new Set((blocks.length > 0 ? blocks : [file]).flatMap((der) => {
    const fields = membersOf(membersOf(parseDer(der))[0]);
    if (!fields.some((field) => hasTag(field, "UTCTIME") || hasTag(field, "GENERALIZEDTIME"))) {
      throw new Error("it is not a revocation list");
    }
    const [, name, entries] = fields.filter((field) => hasTag(field, "SEQUENCE"));
    const issuer = distinguishedName(name);
    return entries ? membersOf(entries).map((entry) => idOf(issuer, membersOf(entry)[0])) : [];
  }));
}

function idOf(issuer: string, serial: Asn1): string {
  return `${contentOf(serial).toString("hex")} ${issuer.toLowerCase()}`;
}

function isIn(certificates: readonly Certificate[], { pem }: Certificate): boolean {
  return certificates.some((one) => one.pem === pem);
}
