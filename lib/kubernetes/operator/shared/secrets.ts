/**
 * The Secrets that the operator reads and writes, and the certificates in them. Names and keys are Strimzi's.
 *
 * A cluster has two CAs: `cluster` signs the brokers' certificate, and `clients` those of users.
 * Their Secrets have no owner, so they outlive the cluster like its volume. Existing Secrets are used as they are.
 * A CA that the operator has created is renewed with the same key, so clients may trust either certificate.
 */

import { Buffer } from "node:buffer";
import { createHash, X509Certificate } from "node:crypto";
import { errorText } from "../../../base/observability/logger.ts";
import { WARNING_MS } from "../../../security/tls/certificate_watch.ts";
import { type CertificateRequest, issueCertificate, type KeyPair } from "../../../security/tls/issuing.ts";
import { identityIn } from "../../../security/tls/key_stores.ts";
import { KubeError, type KubeObject } from "../../api.ts";
import { CLUSTER_LABEL, secrets } from "./kinds.ts";
import type { OperatorContext } from "./operator_context.ts";

const CA_DAYS = 3650;
/** Clients have this long to get the renewed certificate of a CA. */
const CA_RENEWAL_MS = 2 * 365 * 86_400_000;
const CERTIFICATE_DAYS = 365;
/** Brokers must have the renewed certificate before they would warn of the old one. */
const RENEWAL_MS = WARNING_MS + 2 * 86_400_000;
/** A hash of the issuer and names of a Secret's certificate. */
const ISSUED_FOR = "kaas.dev/issued-for";

type Texts = Readonly<Record<string, string>>;

/** A Secret is missing, unusable, or somebody else's. The message never has its content. */
export class SecretError extends Error {
  override readonly name = "SecretError";
}

/** The content of a Secret that the operator owns. `data` is in base64. */
export interface SecretContent {
  readonly data: Texts;
  readonly labels?: Texts;
  readonly annotations?: Texts;
}

/** Returns the values of a Secret, in base64. */
export function dataOf(secret: KubeObject | null): Texts {
  return (secret?.data ?? {}) as Texts;
}

/** Returns a value of a Secret as text; empty if it is missing. */
export function secretText(secret: KubeObject | null, key: string): string {
  return Buffer.from(dataOf(secret)[key] ?? "", "base64").toString();
}

/** Converts values to base64. */
export function secretData(values: Readonly<Record<string, string | Uint8Array>>): Texts {
  return Object.fromEntries(Object.entries(values).map(([key, value]) => [key, Buffer.from(value).toString("base64")]));
}

/** Returns whether a Secret belongs to a resource. The uid is ignored, since a restore from a backup changes it. */
export function belongsTo(secret: KubeObject, { apiVersion, kind, metadata: { name } }: KubeObject): boolean {
  const { ownerReferences = [] } = secret.metadata;
  return ownerReferences.some((owner) => owner.apiVersion === apiVersion && owner.kind === kind && owner.name === name);
}

/** Access to the namespace's Secrets. Every method throws {@link SecretError} and `KubeError`. */
export class Secrets {
  constructor(private readonly context: OperatorContext) {}

  get(name: string): Promise<KubeObject | null> {
    return this.context.api.get(secrets, name);
  }

  /** Returns a value that must exist. */
  async require(name: string, key: string): Promise<string> {
    const text = secretText(await this.get(name), key);
    if (text === "") throw new SecretError(`there is no Secret ${name} with a value for ${key}`);
    return text;
  }

  /** Creates or updates a Secret that is deleted together with `owner`. */
  async write(name: string, present: KubeObject | null, owner: KubeObject, content: SecretContent): Promise<void> {
    const { api, cluster } = this.context;
    const { apiVersion, kind, metadata: { name: ownerName, uid = "" } } = owner;
    if (present !== null && !belongsTo(present, owner)) {
      throw new SecretError(`the Secret ${name} exists and does not belong to this ${kind}`);
    }
    const metadata = {
      ...present?.metadata,
      name,
      labels: { ...present?.metadata.labels, ...content.labels, [CLUSTER_LABEL]: cluster },
      annotations: { ...present?.metadata.annotations, ...content.annotations },
      ownerReferences: [{ apiVersion, kind, name: ownerName, uid, controller: true }],
    };
    const secret = { ...present, apiVersion: "v1", kind: secrets.kind, metadata, data: content.data };
    if (present === null) await api.create(secrets, secret);
    else if (comparable(present) !== comparable(secret)) await api.replace(secrets, secret);
  }

  /** Returns the certificate of a CA, which is created if it does not exist. */
  async caCertificate(role: "cluster" | "clients"): Promise<string> {
    const { clock, cluster } = this.context;
    const name = `${cluster}-${role}-ca`;
    const published = await this.get(`${name}-cert`);
    if (secretText(published, "ca.crt") !== "") return await this.#renewedIfDue(name, published!);
    if (await this.get(name) === null) {
      const request = { commonName: name, issuer: null, nowMs: clock.wallMs(), days: CA_DAYS };
      const { cert, key } = await issueCertificate(request);
      // Store the certificate with the key, so that a crash before the second Secret loses nothing.
      await this.#createUnowned(name, { "ca.key": key, "ca.crt": cert });
    }
    const cert = await this.require(name, "ca.crt");
    await this.#createUnowned(`${name}-cert`, { "ca.crt": cert });
    return cert;
  }

  /** Returns a Secret's `<prefix>.crt` and `<prefix>.key`, or a new pair if they expire soon or no longer match. */
  async keyPair(
    present: KubeObject | null,
    prefix: string,
    role: "cluster" | "clients",
    subject: Pick<CertificateRequest, "commonName" | "hosts">,
  ): Promise<KeyPair & { readonly ca: string; readonly annotations: Texts }> {
    const { clock, cluster } = this.context;
    const ca = await this.caCertificate(role);
    const issuedFor = createHash("sha256").update(JSON.stringify([ca, subject])).digest("hex");
    const fields = { ca, annotations: { [ISSUED_FOR]: issuedFor } };
    const held = { cert: secretText(present, `${prefix}.crt`), key: secretText(present, `${prefix}.key`) };
    const nowMs = clock.wallMs();
    const fits = present?.metadata.annotations?.[ISSUED_FOR] === issuedFor;
    // A certificate that was issued while the clock was ahead is not valid yet.
    const isValid = [nowMs, nowMs + RENEWAL_MS].every((atMs) => keyPairProblem(held, atMs) === null);
    if (fits && isValid) return { ...held, ...fields };
    const issuer = { cert: ca, key: await this.require(`${cluster}-${role}-ca`, "ca.key") };
    const unusable = (why: string) => new SecretError(`the Secret ${cluster}-${role}-ca cannot sign: ${why}`);
    const problem = keyPairProblem(issuer, nowMs);
    if (problem !== null) throw unusable(problem);
    const issued = await issueCertificate({ ...subject, issuer, nowMs, days: CERTIFICATE_DAYS }).catch(() => null);
    if (issued === null) throw unusable("its key is not RSA");
    return { ...issued, ...fields };
  }

  async #renewedIfDue(name: string, published: KubeObject): Promise<string> {
    const { api, clock, cluster } = this.context;
    const present = secretText(published, "ca.crt");
    const nowMs = clock.wallMs();
    if (published.metadata.labels?.[CLUSTER_LABEL] !== cluster || !isCaDueForRenewal(present, name, nowMs)) {
      return present;
    }
    const key = await this.require(name, "ca.key");
    const { cert } = await issueCertificate({ commonName: name, issuer: null, key, nowMs, days: CA_DAYS });
    await api.replace(secrets, { ...published, data: { ...dataOf(published), ...secretData({ "ca.crt": cert }) } });
    return cert;
  }

  async #createUnowned(name: string, values: Texts): Promise<void> {
    const { api, cluster } = this.context;
    const metadata = { name, labels: { [CLUSTER_LABEL]: cluster } };
    await api.create(secrets, { apiVersion: "v1", kind: secrets.kind, metadata, data: secretData(values) });
  }
}

/** Returns whether a certificate ends soon, and is that of the operator's own CA of this name. */
function isCaDueForRenewal(cert: string, name: string, nowMs: number): boolean {
  try {
    const { issuer, subject, validTo } = new X509Certificate(cert);
    return subject === `CN=${name}` && issuer === subject && Date.parse(validTo) - nowMs < CA_RENEWAL_MS;
  } catch {
    return false;
  }
}

/** Returns why a key pair cannot be used at a time, or null. */
export function keyPairProblem({ cert, key }: KeyPair, atMs: number): string | null {
  try {
    identityIn(`${cert}\n${key}`, null, atMs);
    return null;
  } catch (error) {
    return errorText(error, { forPeople: true });
  }
}

/** Returns the message of an error that the resource's owner must fix. Rethrows any other. */
export function secretProblem(error: unknown): string {
  const isFinal = error instanceof KubeError && !error.isTransient && !error.isConflict;
  if (error instanceof SecretError || isFinal) return error.message;
  throw error;
}

function comparable(secret: KubeObject): string {
  const { labels = {}, annotations = {}, ownerReferences } = secret.metadata;
  const parts = [dataOf(secret), labels, annotations].map((texts) => Object.entries(texts).sort());
  return JSON.stringify([parts, ownerReferences?.[0].uid]);
}
