/**
 * Validates the OAuth tokens of one listener (KIP-768): JWTs signed with one of the issuer's published keys.
 *
 * The keys are read periodically, and at once for a token with an unknown key, but not for each such token. A token
 * is refused for good only if the issuer's current keys are known.
 */

import { fileURLToPath } from "node:url";
import {
  createLocalJWKSet,
  errors,
  jwtVerify,
  type JWTVerifyGetKey,
  type JWTVerifyOptions,
  type JWTVerifyResult,
} from "jose";
import { repeat, type Timer } from "../../base/clock.ts";
import { errorText } from "../../base/observability/logger.ts";
import { userPrincipal } from "../../base/principal.ts";
import { decodeText } from "../../base/text_decoding.ts";
import type { ListenerSecurity } from "../../config/listener_security.ts";
import { MIN_RSA_BITS } from "../../network/tls_support.ts";
import { LoginFailure, LoginUnavailable } from "../sasl/server.ts";
import type { TlsEnvironment } from "../tls/listener_tls.ts";
import type { LoginProof } from "./accounts.ts";

const FETCH_TIMEOUT_MS = 10_000;
/** How long keys stay in use after their renewal was due. */
const GRACE_MS = 24 * 3_600_000;
/** Tokens with unknown key IDs must not make the broker flood the issuer. */
const MIN_BACKOFF_MS = 100;
const MECHANISM = "OAUTHBEARER";

type KeySet = ReturnType<typeof createLocalJWKSet>;

export class OAuthValidator {
  readonly #url: URL;
  readonly #refreshMs: number;
  readonly #backoffMs: number;
  #keys: { readonly find: KeySet; readonly readMs: number } | null = null;
  #hasReadFailed = false;
  #reading: Promise<void> | null = null;
  #fetching: AbortController | null = null;
  #demandedMs = -Infinity;
  #timer: Timer | null = null;

  constructor(private readonly security: ListenerSecurity, private readonly environment: TlsEnvironment) {
    this.#url = new URL(security.get("sasl.oauthbearer.jwks.endpoint.url", MECHANISM)!);
    this.#refreshMs = security.get("sasl.oauthbearer.jwks.endpoint.refresh.ms", MECHANISM);
    const backoffMs = security.get("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", MECHANISM);
    this.#backoffMs = Math.max(backoffMs, MIN_BACKOFF_MS);
  }

  /** Why no token can be checked at present; or null. Anybody may read this, so it leaves the URL to the log. */
  get problem(): string | null {
    if (this.#hasUsableKeys()) return null;
    const cause = this.#hasReadFailed ? "cannot be read; the log says why" : "have not been read yet";
    return `listener ${this.security.name} cannot check tokens: the OAuth issuer's keys ${cause}`;
  }

  /** Whether the first attempt to read the keys is still running. */
  get isStarting(): boolean {
    return this.#keys === null && !this.#hasReadFailed;
  }

  /** Starts to read the keys. */
  start(): void {
    void this.#refresh();
    const intervalMs = Math.min(this.#refreshMs, this.#backoffMs);
    this.#timer = repeat(this.environment.clock, intervalMs, () => this.#ageMs() >= this.#refreshMs && this.#refresh());
  }

  stop(): void {
    this.#timer?.cancel();
    this.#fetching?.abort();
  }

  /** @throws {LoginFailure} */
  async validate(token: string): Promise<LoginProof> {
    const { security } = this;
    const audience = security.get("sasl.oauthbearer.expected.audience", MECHANISM);
    const mayBeAny = (claim: "audience" | "issuer") =>
      security.get(`sasl.oauthbearer.allow.unverified.${claim}`, MECHANISM);
    const { payload } = await this.#verify(token, {
      issuer: security.get("sasl.oauthbearer.expected.issuer", MECHANISM) || (mayBeAny("issuer") ? undefined : []),
      audience: audience.length === 0 && mayBeAny("audience") ? undefined : [...audience],
      clockTolerance: security.get("sasl.oauthbearer.clock.skew.seconds", MECHANISM),
      currentDate: new Date(this.environment.clock.wallMs()),
      requiredClaims: ["exp"],
    }).catch((error) => {
      if (error instanceof LoginFailure) throw error;
      // The library's messages can quote the token.
      throw new LoginFailure(`invalid token: ${error.code ?? error.name} ${error.claim ?? ""}`.trim());
    });
    const name = payload[security.get("sasl.oauthbearer.sub.claim.name", MECHANISM)];
    if (typeof name !== "string" || name.trim() === "") throw new LoginFailure("the token names no user");
    const claimed = payload[security.get("sasl.oauthbearer.scope.claim.name", MECHANISM)];
    const scopes = typeof claimed === "string" ? claimed.split(" ") : Array.isArray(claimed) ? claimed : [];
    const missing = security.get("sasl.oauthbearer.expected.scope", MECHANISM).find((one) => !scopes.includes(one));
    if (missing !== undefined) throw new LoginFailure(`the token lacks the scope ${missing}`, name);
    return { principal: userPrincipal(name), expiresMs: payload.exp! * 1000 };
  }

  /** Tries each key that fits the token, since a key set may repeat an ID. */
  async #verify(token: string, options: JWTVerifyOptions): Promise<JWTVerifyResult> {
    try {
      return await jwtVerify(token, this.#keyFor, options);
    } catch (error) {
      if (!(error instanceof errors.JWKSMultipleMatchingKeys)) throw error;
      for await (const key of error) {
        try {
          return await jwtVerify(token, key, options);
        } catch (failure) {
          if (!(failure instanceof errors.JWSSignatureVerificationFailed)) throw failure;
        }
      }
      throw new errors.JWSSignatureVerificationFailed();
    }
  }

  readonly #keyFor: JWTVerifyGetKey = async (header, token) => {
    const find = async (): Promise<Awaited<ReturnType<KeySet>>> => {
      if (!this.#hasUsableKeys()) throw new errors.JWKSNoMatchingKey();
      try {
        const key = await this.#keys!.find(header, token);
        const { modulusLength = Infinity } = key.algorithm as { modulusLength?: number };
        if (modulusLength < MIN_RSA_BITS) throw new Error(`it has fewer than ${MIN_RSA_BITS} bits`);
        return key;
      } catch (error) {
        if (error instanceof errors.JOSEError && !(error instanceof errors.JWKSInvalid)) throw error;
        // The ID has matched a key of the set, so it is the issuer's text and not the client's.
        const name = header.kid === undefined ? `for ${header.alg}` : JSON.stringify(header.kid);
        throw new LoginFailure(`the issuer's key ${name} cannot be used: ${keyProblem(error as Error)}`);
      }
    };
    try {
      return await find();
    } catch (error) {
      if (!(error instanceof errors.JWKSNoMatchingKey)) throw error;
    }
    const nowMs = this.environment.clock.monotonicMs();
    if (this.#reading === null && nowMs - this.#demandedMs >= this.#backoffMs) {
      this.#demandedMs = nowMs;
      void this.#refresh();
    }
    await this.#reading;
    return await find().catch((error) => {
      const mayBeValid = error instanceof errors.JWKSNoMatchingKey && (this.#hasReadFailed || !this.#hasUsableKeys());
      throw mayBeValid ? new LoginUnavailable("the OAuth issuer's keys cannot be read") : error;
    });
  };

  #hasUsableKeys(): boolean {
    return this.#ageMs() <= this.#refreshMs + GRACE_MS;
  }

  #ageMs(): number {
    return this.environment.clock.monotonicMs() - (this.#keys?.readMs ?? -Infinity);
  }

  #refresh(): Promise<void> {
    const { clock, logger } = this.environment;
    return this.#reading ??= this.#read().then((text) => {
      const set = JSON.parse(text);
      const find = createLocalJWKSet(set);
      // An empty set withdraws the former keys too.
      this.#keys = set.keys.length > 0 ? { find, readMs: clock.monotonicMs() } : null;
      if (this.#keys === null) throw new Error("the key set is empty");
      this.#hasReadFailed = false;
    }).catch((error) => {
      this.#hasReadFailed = true;
      const problem = error instanceof SyntaxError ? "not JSON in UTF-8" : errorText(error);
      logger.error("cannot read the OAuth issuer's keys", { listener: this.security.name, problem });
    }).finally(() => this.#reading = null);
  }

  async #read(): Promise<string> {
    const { disk, clock } = this.environment;
    if (this.#url.protocol === "file:") return decodeText(await disk.readFile(fileURLToPath(this.#url)));
    const fetching = this.#fetching = new AbortController();
    const timeout = clock.schedule(FETCH_TIMEOUT_MS, () => fetching.abort());
    try {
      const response = await fetch(this.#url, { signal: fetching.signal, redirect: "error" });
      const text = await response.text();
      if (!response.ok) throw new Error(`HTTP status ${response.status}`);
      return text;
    } finally {
      timeout.cancel();
    }
  }
}

/** Adds the usual cause to the runtime's words for a key that it cannot import. */
function keyProblem({ name, message }: Error): string {
  if (name === "DataError") return `${message}; its numbers must be in base64url`;
  return name === "SyntaxError" ? `${message}; its key_ops may list only "verify"` : message;
}
