/**
 * The authentication of one connection: its TLS handshake, its SASL exchanges, and how long they hold.
 *
 * Invariants:
 * - Until a session exists, only ApiVersions and the SASL requests are served, and their size and time are bounded.
 * - A failure is final, and all failures of a mechanism look the same to the client.
 * - Re-authentication (KIP-368) changes neither the mechanism nor the user.
 */

import { type Clock, sleep, type Timer } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { Actor, Audit } from "../../base/observability/audit.ts";
import type { ReportLimit } from "../../base/observability/limit_hits.ts";
import { errorText, type LogFields } from "../../base/observability/logger.ts";
import { ANONYMOUS_PRINCIPAL, type Principal } from "../../base/principal.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { listenerSecurities, type ListenerSecurity } from "../../config/listener_security.ts";
import { type Connection, LAST_REPLIES_MS } from "../../network/server/connection.ts";
import { BROKER_SERVER_NAME, type Login, type SaslReply, type TlsHandshake } from "../../network/server/login.ts";
import { apiVersionsRequest } from "../../protocol/messages/api_versions.ts";
import { saslAuthenticateRequest } from "../../protocol/messages/sasl_authenticate.ts";
import { saslHandshakeRequest } from "../../protocol/messages/sasl_handshake.ts";
import { claimOf, LoginFailure, LoginUnavailable, type SaslExchange, userOfClaim } from "../sasl/server.ts";
import type { LoginAttempt, LoginProof } from "./accounts.ts";
import { BROKER_MECHANISM } from "./cluster_secret.ts";
import { FailedLogins, TooManyFailures } from "./failed_logins.ts";
import type { PendingLogins } from "./pending_logins.ts";

const LOGIN_APIS = [apiVersionsRequest, saslHandshakeRequest, saslAuthenticateRequest].map(({ apiKey }) => apiKey);
/** An authentication takes at most five requests. */
const MAX_REQUESTS_BEFORE_LOGIN = 16;
/** Enough for an authentication with a client certificate and SCRAM. */
const MAX_TURNS_WITH_PRIORITY = 10;

/** What the connections of one listener share. */
export interface ListenerLogins {
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly audit: Audit;
  readonly reportLimit?: ReportLimit;
  readonly security: ListenerSecurity;
  readonly pending: PendingLogins;
  readonly failures: FailedLogins;
  /** The authentications whose {@link ConnectionLogin.recheck} is called periodically. */
  readonly revocable: Set<ConnectionLogin>;
  /** Validates a client's certificates. @throws {Error} */
  certify(chain: readonly Uint8Array[]): LoginProof;
  /** Begins an exchange of an enabled mechanism. */
  exchange(
    mechanism: string,
    first: string,
    serverCertificate: Uint8Array | null,
    applicant: LoginAttempt,
  ): SaslExchange<LoginProof>;
}

interface Session {
  readonly proof: LoginProof;
  /** Null without SASL. */
  readonly mechanism: string | null;
  /** Monotonic time after which the client must have authenticated again. */
  readonly endsMs: number;
}

const ANONYMOUS_SESSION: Session = { proof: { principal: ANONYMOUS_PRINCIPAL }, mechanism: null, endsMs: Infinity };

export class ConnectionLogin implements Login {
  #session: Session | null = null;
  /** The SASL exchange in progress. */
  #attempt:
    | { readonly mechanism: string; readonly isBare: boolean; claim?: string; steps?: SaslExchange<LoginProof> }
    | null = null;
  #certificate: LoginProof | null = null;
  #serverCertificate: Uint8Array | null = null;
  /** Set if the client has come without a required certificate. */
  #mustBeBroker = false;
  #earlyRequests = 0;
  #turns = 0;
  #deadline: Timer | null = null;
  /** When the authentication must be over, in monotonic ms. */
  #deadlineMs = Infinity;
  readonly #closed = new AbortController();

  constructor(private readonly connection: Connection, private readonly shared: ListenerLogins) {
    const { security, pending, config } = shared;
    if (security.protocol === "PLAINTEXT") {
      this.#session = ANONYMOUS_SESSION;
      return;
    }
    pending.add(connection);
    this.#closeIn(config.get("connection.authentication.timeout.ms"));
  }

  get expectsBareToken(): boolean {
    return this.#attempt !== null && this.#attempt.isBare;
  }

  get isInExchange(): boolean {
    return this.#attempt !== null;
  }

  get principal(): Principal | undefined {
    return this.#session?.proof.principal;
  }

  get isPending(): boolean {
    return this.#session === null;
  }

  get isAuthenticated(): boolean {
    return this.#session !== null && this.#session !== ANONYMOUS_SESSION && isInForce(this.#session);
  }

  async secure(handshake: TlsHandshake): Promise<void> {
    const { security } = this.shared;
    try {
      const { clientChain, serverCertificate, serverName } = await handshake(() => this.#turn());
      this.#serverCertificate = serverCertificate;
      if (clientChain.length > 0) {
        await this.#turn();
        this.#certificate = this.shared.certify(clientChain);
      }
      this.#mustBeBroker = security.clientAuth === "required" && this.#certificate === null;
      if (this.#mustBeBroker && !(security.isInterBroker && serverName === BROKER_SERVER_NAME)) {
        throw new Error("no certificate");
      }
      if (this.#mustBeBroker || security.hasSasl) return;
      this.#begin(this.#certificate ? { ...ANONYMOUS_SESSION, proof: this.#certificate } : ANONYMOUS_SESSION);
    } catch (error) {
      const reason = errorText(error, { forPeople: true });
      if (/InvalidContentType|wrong version number/i.test(reason)) this.#wrongListener("the client does not use TLS");
      // A disconnect during the handshake is not audited, because TCP health checks do that.
      else if (!/is closed$|eof$|ECONNRESET/.test(reason)) {
        this.#audit("authentication failed", { mechanism: "TLS", reason });
      }
      this.connection.close("TLS handshake failed");
    }
  }

  admitsFrame(bytes: number): boolean {
    return this.#session !== null || this.shared.pending.allowsLength(this.connection, bytes);
  }

  reserveFrame(bytes: number, granted: () => void): boolean {
    return this.#session !== null || this.shared.pending.admitsFrame(this.connection, bytes, granted);
  }

  principalFor(apiKey: number): Principal | null {
    const session = this.#session;
    if (session === ANONYMOUS_SESSION) return ANONYMOUS_PRINCIPAL;
    if (session === null) {
      if (LOGIN_APIS.includes(apiKey) && ++this.#earlyRequests <= MAX_REQUESTS_BEFORE_LOGIN) return ANONYMOUS_PRINCIPAL;
      this.#audit("authentication failed", { reason: "a request arrived before authentication" });
      return null;
    }
    const isCurrent = session.endsMs === Infinity || this.shared.clock.monotonicMs() < session.endsMs;
    if (isCurrent || LOGIN_APIS.includes(apiKey)) return session.proof.principal;
    this.#audit("session ended", { reason: "the client did not authenticate again in time" });
    return null;
  }

  async chooseMechanism(mechanism: string, apiVersion: number) {
    const { security } = this.shared;
    const mechanisms = this.#mustBeBroker ? [] : security.mechanisms;
    const isBroker = mechanism === BROKER_MECHANISM && security.isInterBroker;
    if (!isBroker && !security.hasSasl) return { errorCode: ErrorCode.ILLEGAL_SASL_STATE, mechanisms };
    if (!isBroker && !mechanisms.includes(mechanism)) {
      await this.#fail(
        new LoginFailure(mechanism === "GSSAPI" ? "kaas does not have Kerberos (GSSAPI)" : "mechanism not enabled"),
      );
      return { errorCode: ErrorCode.UNSUPPORTED_SASL_MECHANISM, mechanisms };
    }
    if (this.#attempt !== null || (apiVersion === 0 && this.#session !== null)) {
      await this.#fail(new LoginFailure("unexpected SaslHandshake"));
      return { errorCode: ErrorCode.ILLEGAL_SASL_STATE, mechanisms: [] };
    }
    this.#attempt = { mechanism, isBare: apiVersion === 0 };
    return { errorCode: ErrorCode.NONE, mechanisms };
  }

  async authenticate(token: Uint8Array, clientId: string | null): Promise<SaslReply> {
    const { security } = this.shared;
    const attempt = this.#attempt;
    if (attempt === null) {
      if (this.#session === null) {
        await this.#fail(new LoginFailure("SaslAuthenticate came before SaslHandshake"));
        this.connection.close("authentication failed");
      }
      return refusal(ErrorCode.ILLEGAL_SASL_STATE, "no SASL exchange is in progress");
    }
    const { mechanism } = attempt;
    try {
      if (token.length > security.get("sasl.server.max.receive.size")) throw new LoginFailure("SASL message too large");
      await this.#turn();
      const message = new TextDecoder().decode(token);
      const applicant = { clientHost: this.connection.clientHost, signal: this.#closed.signal };
      const steps = attempt.steps ??= this.shared.exchange(mechanism, message, this.#serverCertificate, applicant);
      // Exempt from the limit on failed authentications: the cluster secret and OAuth tokens, which cannot be guessed,
      // and re-authentication, which must not fail because of other clients at the same address.
      const isExempt = mechanism === BROKER_MECHANISM || mechanism === "OAUTHBEARER" ||
        this.principal?.byToken === false;
      const next = () => this.#withoutDeadline(steps.next(message));
      const claim = attempt.claim ??= claimOf(mechanism, message);
      const user = userOfClaim(mechanism, claim);
      const limited = () =>
        this.shared.failures.attempt(
          { ...applicant, claim, user, clientId, hidesPassword: mechanism !== "PLAIN" },
          next,
          ({ done }) => done!,
        );
      const step = await (isExempt ? next() : limited());
      return step.done ? success(step.value.reply, this.#accept(mechanism, step.value.proof)) : success(step.value, 0);
    } catch (error) {
      await this.#fail(error instanceof LoginFailure ? error : new LoginFailure(errorText(error)));
      // Clients try again after a disconnect, but take SASL_AUTHENTICATION_FAILED as final.
      const isTemporary = error instanceof TooManyFailures || error instanceof LoginUnavailable;
      if (attempt.isBare || isTemporary) this.connection.close("authentication failed");
      return refusal(
        ErrorCode.SASL_AUTHENTICATION_FAILED,
        `Authentication failed: invalid credentials for ${mechanism}`,
      );
    }
  }

  sawTls(): void {
    this.#wrongListener("the client uses TLS");
  }

  /** Ends the connection if its credential or certificate no longer holds. */
  recheck(): void {
    if (isInForce(this.#session) && this.#certificate?.isValid?.() !== false) return;
    this.#audit("session ended", { reason: "the credential was removed or revoked" });
    this.#end();
  }

  close(): void {
    // The default reason captures a stack trace.
    this.#closed.abort("closed");
    this.#leavePending();
    this.shared.revocable.delete(this);
  }

  /** Waits for the next expensive step. @throws {Error} if the connection has closed */
  async #turn(): Promise<void> {
    // A client can ask for turns without end, with a handshake in many pieces or by authenticating again.
    const hasPriority = this.#turns > 0 && this.#turns < MAX_TURNS_WITH_PRIORITY;
    this.#turns++;
    const turn = this.shared.pending.turn(this.connection, hasPriority);
    await (this.#turns <= MAX_TURNS_WITH_PRIORITY ? this.#withoutDeadline(turn) : turn);
    if (this.#closed.signal.aborted) throw new Error("the connection is closed");
  }

  /** Pauses the authentication timeout while the client waits for the broker. */
  async #withoutDeadline<T>(wait: Promise<T>): Promise<T> {
    const leftMs = this.#deadlineMs - this.shared.clock.monotonicMs();
    this.#deadline?.cancel();
    try {
      return await wait;
    } finally {
      if (this.#deadline !== null) this.#closeIn(Math.max(0, leftMs));
    }
  }

  #closeIn(ms: number): void {
    const { clock, reportLimit } = this.shared;
    this.#deadlineMs = clock.monotonicMs() + ms;
    this.#deadline?.cancel();
    this.#deadline = clock.schedule(Math.ceil(ms), () => {
      reportLimit?.("connection.authentication.timeout.ms", this.connection.clientHost);
      this.connection.close("authentication timed out");
    });
  }

  /** Starts a SASL session. Returns its lifetime in ms, or 0 for none. @throws {LoginFailure} */
  #accept(mechanism: string, proof: LoginProof): number {
    const { security, clock } = this.shared;
    const before = this.#session;
    if (before?.mechanism && (before.mechanism !== mechanism || before.proof.principal.id !== proof.principal.id)) {
      throw new LoginFailure("re-authentication with another user or mechanism", proof.principal.name);
    }
    if (proof.isValid?.() === false || this.#certificate?.isValid?.() === false) {
      throw new LoginFailure("the credential is no longer valid", proof.principal.name);
    }
    const limitMs = proof.principal.isBroker ? 0 : security.get("connections.max.reauth.ms", mechanism);
    const lifetimeMs = Math.max(
      1,
      Math.floor(Math.min(limitMs > 0 ? limitMs : Infinity, (proof.expiresMs ?? Infinity) - clock.wallMs())),
    );
    this.#attempt = null;
    this.#begin({ proof, mechanism, endsMs: clock.monotonicMs() + lifetimeMs });
    return lifetimeMs < Number.MAX_SAFE_INTEGER ? lifetimeMs : 0;
  }

  #begin(session: Session): void {
    if (this.#closed.signal.aborted) return;
    const again = this.#session !== null || undefined;
    this.#session = session;
    this.#leavePending();
    if (session === ANONYMOUS_SESSION || session.proof.principal.isBroker) return;
    this.shared.revocable.add(this);
    const byToken = session.proof.principal.byToken || undefined;
    this.shared.audit.loggedIn(this.#actor(), { mechanism: session.mechanism ?? "TLS", byToken, again });
  }

  /** Resolves when the failure may be answered. No further request starts. */
  async #fail({ message: reason, user }: LoginFailure): Promise<void> {
    const { clock, config } = this.shared;
    this.#audit("authentication failed", { mechanism: this.#attempt?.mechanism, user: user ?? undefined, reason });
    await sleep(clock, config.get("connection.failed.authentication.delay.ms"), this.#closed.signal).catch(() => {});
    this.#end();
  }

  #end(): void {
    this.#session = this.#attempt = null;
    this.shared.revocable.delete(this);
    this.connection.finish(LAST_REPLIES_MS);
  }

  #leavePending(): void {
    this.#deadline?.cancel();
    this.#deadline = null;
    this.shared.pending.delete(this.connection);
  }

  #wrongListener(reason: string): void {
    const { config, security } = this.shared;
    const fitting = listenerSecurities(config).filter(({ hasTls }) => hasTls !== security.hasTls);
    this.#audit("connection closed: wrong listener", {
      reason,
      meant: fitting.map(({ name }) => name).join() || "none",
    });
  }

  #audit(message: string, fields: LogFields): void {
    this.shared.audit.denied(message, this.#actor(), fields);
  }

  #actor(): Actor {
    const { clientHost, listener } = this.connection;
    return { clientHost, listener, principal: this.principal };
  }
}

function isInForce(session: Session | null): boolean {
  return (session?.proof.keepsConnection?.() ?? session?.proof.isValid?.()) !== false;
}

function success(message: string, sessionLifetimeMs: number): SaslReply {
  return {
    errorCode: ErrorCode.NONE,
    errorMessage: null,
    authBytes: new TextEncoder().encode(message),
    sessionLifetimeMs,
  };
}

function refusal(errorCode: ErrorCode, errorMessage: string): SaslReply {
  return { errorCode, errorMessage, authBytes: new Uint8Array(), sessionLifetimeMs: 0 };
}
