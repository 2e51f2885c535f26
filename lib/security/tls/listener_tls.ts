/**
 * The key, trusted CAs and revocation lists of one listener. Each follows its files independently. Content that
 * is not valid fails the start; later it is logged, and the previous content stays in use.
 */

import { Buffer } from "node:buffer";
import { Mutex } from "../../base/async/mutex.ts";
import type { Clock } from "../../base/clock.ts";
import { errorText, type LogFields, type Logger } from "../../base/observability/logger.ts";
import type { ListenerSecurity } from "../../config/listener_security.ts";
import { requireCheckable } from "../../network/tls_support.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { LARGE_FILE_MIB } from "../../volume/disk/input_file.ts";
import type { CertificateStore } from "./certificate_watch.ts";
import { Certificate, isStillTrusted, revokedIds, trustedPart, verifiedPath } from "./certificates.ts";
import { certificatesIn, type Identity, identityIn, storeAsPem } from "./key_stores.ts";
import { type PrincipalMapper, principalMapper } from "./principal_names.ts";
import { TlsPolicy } from "./tls_policy.ts";

export interface TlsEnvironment {
  readonly disk: Pick<Disk, "readFile">;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A client whose certificate was accepted. */
export interface CertifiedClient {
  /** The result of the mapping rules. */
  readonly name: string | null;
  readonly certificate: Certificate;
  /** Returns false once the certificate is revoked, or its CA is no longer trusted. */
  isValid(): boolean;
}

/** Something that is read from files. */
interface Source {
  readonly title: string;
  readonly paths: readonly string[];
  /** Puts the files' content into effect. @throws {Error} if it is invalid */
  apply(files: Uint8Array[]): void;
  applied?: Buffer;
  problem?: string | undefined;
}

export class ListenerTls {
  /** These are replaced, never changed. */
  identity!: Identity;
  policy!: TlsPolicy;
  caCerts: readonly Certificate[] = [];
  revoked: ReadonlySet<string> = new Set();
  readonly #sources: Source[];
  readonly #nameOf: PrincipalMapper;
  readonly #reloads = new Mutex();
  readonly #renewalListeners: (() => void)[] = [];

  private constructor(
    readonly security: ListenerSecurity,
    private readonly environment: TlsEnvironment,
    validatesBrokers: boolean,
  ) {
    const hasTrustStore = security.get("ssl.truststore.location") || security.get("ssl.truststore.certificates");
    this.#nameOf = principalMapper(security.get("ssl.principal.mapping.rules"));
    this.#sources = [this.#keyStore()];
    if (security.clientAuth !== "none") this.#sources.push(this.#trustStore(), this.#revocations());
    else if (validatesBrokers && hasTrustStore) this.#sources.push(this.#trustStore());
  }

  /**
   * Reads the files.
   * @param validatesBrokers whether {@link knownIssuers} is needed
   * @throws {Error} if a file or setting is not usable
   */
  static async load(
    security: ListenerSecurity,
    environment: TlsEnvironment,
    validatesBrokers = false,
  ): Promise<ListenerTls> {
    const tls = new ListenerTls(security, environment, validatesBrokers);
    const problems = await tls.reload();
    if (problems.length > 0) throw new Error(problems.join("; "));
    const { unwanted } = tls.policy;
    const warn = (message: string, fields: LogFields) =>
      environment.logger.warn(message, { listener: security.name, ...fields });
    if (unwanted.length > 0) {
      warn(
        "ssl.cipher.suites cannot influence the negotiation: clients that prefer these suites are refused; list " +
          "the suites, or restrict the clients too. kaas's brokers and commands always prefer AES-256",
        { suites: unwanted.join() },
      );
    }
    return tls;
  }

  /** The certificates of both stores, in PEM. */
  get knownIssuers(): string[] {
    return [this.identity.cert, ...this.caCerts.map(({ pem }) => pem)];
  }

  /** The health port, the console and the registry serve a listener's certificates too. */
  get stores(): CertificateStore[] {
    const source = `listener ${this.security.name}`;
    return [
      { source, use: "served", pem: () => this.identity.cert },
      { source, use: "trusted", pem: () => this.caCerts.map(({ pem }) => pem).join("") },
    ];
  }

  /** Puts changed files into effect. Resolves to the problems of the files that were refused. */
  reload(): Promise<string[]> {
    return this.#reloads.run(async () => {
      for (const source of this.#sources) await this.#reload(source);
      return this.#sources.flatMap(({ problem }) => problem ?? []);
    });
  }

  /** Calls `listener` whenever {@link identity} has been replaced. */
  onRenewal(listener: () => void): void {
    this.#renewalListeners.push(listener);
  }

  /** Validates the certificates that a client has presented, in DER. @throws {Error} with the reason */
  verify(chain: readonly Uint8Array[]): CertifiedClient {
    const presented = chain.map((der) => new Certificate(der));
    const path = verifiedPath(presented, this, this.environment.clock.wallMs());
    const needed = trustedPart(path, presented);
    return {
      name: this.#nameOf(path[0].subject),
      certificate: path[0],
      isValid: () => isStillTrusted(path, needed, this),
    };
  }

  async #reload(source: Source): Promise<void> {
    const { disk, logger } = this.environment;
    const listener = this.security.name;
    try {
      const files = await Promise.all(source.paths.map((path) => disk.readFile(path)));
      if (files.some(({ length }) => length > LARGE_FILE_MIB * 2 ** 20)) {
        throw new Error(`it is larger than the limit of ${LARGE_FILE_MIB} MiB`);
      }
      const content = Buffer.concat(files);
      if (!source.applied?.equals(content)) {
        source.apply(files);
        if (source.applied) logger.info("TLS files reloaded", { listener, files: source.paths.join() });
      }
      source.applied = content;
      source.problem = undefined;
    } catch (error) {
      const problem = `listener ${listener}: ${[source.title, ...source.paths].join(" ")}: ${
        errorText(error, { forPeople: true })
      }`;
      if (source.applied) logger.error("TLS files refused; keeping the previous ones", { problem });
      source.problem = problem;
    }
  }

  #keyStore(): Source {
    const { security, environment: { clock } } = this;
    const isInline = security.prefers("ssl.keystore.key", "ssl.keystore.location");
    const paths = [security.get("ssl.keystore.location"), security.get("ssl.keystore.key.location")];
    return {
      title: "key store",
      paths: isInline ? [] : paths.filter((path): path is string => Boolean(path)),
      apply: (files) => {
        const texts = isInline
          ? [security.get("ssl.keystore.certificate.chain"), security.get("ssl.keystore.key")]
          : files.map((file) => storeAsPem(file, security.get("ssl.keystore.password")));
        const identity = identityIn(texts.join("\n"), security.get("ssl.key.password"), clock.wallMs());
        const policy = new TlsPolicy(security.get("ssl.enabled.protocols"), security.get("ssl.cipher.suites"), [
          identity.keyType,
        ]);
        requireCheckable(identity.certificate.der);
        this.policy = policy;
        this.identity = identity;
        for (const listener of this.#renewalListeners) listener();
      },
    };
  }

  #trustStore(): Source {
    const { security, environment: { logger } } = this;
    const isInline = security.prefers("ssl.truststore.certificates", "ssl.truststore.location");
    return {
      title: "trust store",
      paths: isInline ? [] : [security.get("ssl.truststore.location")!],
      apply: ([file]) => {
        this.caCerts = certificatesIn(
          isInline
            ? security.get("ssl.truststore.certificates")!
            : storeAsPem(file, security.get("ssl.truststore.password")),
        );
        for (const { subject, unsupportedAsIssuer, needsLongDigest } of this.caCerts) {
          if (unsupportedAsIssuer === null && !needsLongDigest) continue;
          logger.warn("a CA of the trust store is not fully supported; its clients may be refused", {
            listener: security.name,
            problem: `certificate ${subject} ${
              unsupportedAsIssuer ?? "has a P-521 key, and must not sign with SHA-256"
            }`,
          });
        }
      },
    };
  }

  #revocations(): Source {
    const path = this.security.get("ssl.crl.location");
    return {
      title: "revocation list",
      paths: path ? [path] : [],
      apply: ([file]) => this.revoked = path ? revokedIds(file) : new Set(),
    };
  }
}
