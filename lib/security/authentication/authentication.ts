/** Finds out who the clients of a process are, on its Kafka listeners and its HTTP endpoints. */

import { runAsClient } from "../../base/client.ts";
import { type Clock, repeat, sleep, type Timer } from "../../base/clock.ts";
import type { Audit } from "../../base/observability/audit.ts";
import type { ReportLimit } from "../../base/observability/limit_hits.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { ANONYMOUS_PRINCIPAL, type Principal, userPrincipal } from "../../base/principal.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { listenerSecurities, type ListenerSecurity } from "../../config/listener_security.ts";
import type { Connection } from "../../network/server/connection.ts";
import type { Login } from "../../network/server/login.ts";
import { realDisk } from "../../volume/disk/real_disk.ts";
import type { StateOptions } from "../../volume/state/state_file.ts";
import { jaasOptions } from "../sasl/jaas.ts";
import { credentialOf, fromBase64, isScramMechanism, type ScramMechanism, scramMechanismNames } from "../sasl/scram.ts";
import {
  checkAuthorizationId,
  LoginFailure,
  parseBearer,
  parsePlain,
  type SaslExchange,
  scramExchange,
} from "../sasl/server.ts";
import type { ListenerTls } from "../tls/listener_tls.ts";
import { Accounts, type LoginAttempt, type LoginProof } from "./accounts.ts";
import { BROKER_MECHANISM, BROKER_SCRAM, type ClusterSecret, principalOfBrokerLogin } from "./cluster_secret.ts";
import { ConnectionLogin, type ListenerLogins } from "./connection_login.ts";
import { FailedLogins } from "./failed_logins.ts";
import type { OAuthValidator } from "./oauth.ts";
import { PendingLogins } from "./pending_logins.ts";
import { TokenStore, type UserSecrets } from "./token_store.ts";
import { UserStore } from "./user_store.ts";

/**
 * Interval between checks that the credentials of open connections are still valid. Together with the polling of files,
 * a change takes effect within a second.
 */
const RECHECK_MS = 250;
/** Connections checked per turn of the event loop. Thousands at once would hold up requests for milliseconds. */
const RECHECKS_PER_TURN = 500;
const RELOAD_MS = 500;

export interface AuthenticationOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly stateFiles: StateOptions;
  readonly config: BrokerConfig;
  readonly audit: Audit;
  readonly reportLimit?: ReportLimit;
  readonly secret: ClusterSecret;
  /** The TLS files of the listeners that have TLS. */
  readonly tls: readonly ListenerTls[];
  /** In a dedicated controller: returns the SASL mechanisms that the brokers enable. */
  brokerMechanisms?(): readonly string[];
}

/** Authenticates the clients of a process. Nobody can authenticate before `start`. */
export class Authentication {
  readonly users: UserStore;
  /** Null unless `delegation.token.secret.key` is set. */
  readonly tokens: TokenStore | null;
  readonly #securities: readonly ListenerSecurity[];
  readonly #listeners: ReadonlyMap<string, ListenerLogins>;
  readonly #oauth = new Map<ListenerSecurity, OAuthValidator>();
  readonly #revocable = new Set<ConnectionLogin>();
  readonly accounts: Accounts;
  readonly #failures: FailedLogins;
  readonly #timers: Timer[] = [];

  constructor(private readonly options: AuthenticationOptions) {
    const { config, clock, stateFiles } = options;
    const secretKey = config.get("delegation.token.secret.key");
    this.users = new UserStore(stateFiles);
    const keptMs = config.get("delegation.token.expiry.check.interval.ms");
    this.tokens = secretKey ? new TokenStore(stateFiles, secretKey, (user) => this.#secretsOf(user), keptMs) : null;
    this.#failures = new FailedLogins(clock, config.get("max.failed.authentication.rate"));
    this.accounts = new Accounts({ clock, users: this.users, tokens: this.tokens });
    this.#securities = listenerSecurities(config);
    this.#listeners = new Map(this.#securities.map((security) => [security.name, this.#loginsOf(security)]));
  }

  /** Whether any listener authenticates clients. HTTP endpoints must then authenticate too. */
  get isSecured(): boolean {
    return this.#securities.some(({ hasSasl, clientAuth }) => hasSasl || clientAuth !== "none");
  }

  /** Why listeners cannot authenticate their clients at present. */
  get problems(): string[] {
    return [...this.#oauth.values()].flatMap(({ problem }) => problem ?? []);
  }

  get isStarting(): boolean {
    return this.#oauth.values().some(({ isStarting }) => isStarting);
  }

  /** Reads users, tokens and keys, and starts to follow them. @throws {Error} if the volume cannot be used */
  async start(): Promise<void> {
    const { clock, logger, config, secret, tls } = this.options;
    await Promise.all([this.users.reload(), this.tokens?.file.load()]);
    if (this.#securities.some(({ hasSasl }) => hasSasl)) this.accounts.saltKey = await secret.derive("salts");
    // Commands on this machine authenticate with the secret, and cannot create it.
    if (this.isSecured || config.get("authorizer.class.name")) await secret.derive("brokers");
    for (const [option, password] of jaasOptions(config.get("sasl.users") ?? "")) {
      if (option.startsWith("user_") && password !== "") {
        await this.accounts.configure(option.slice("user_".length), password);
      }
    }
    for (const security of this.#securities) {
      if (security.hasTls && security.clientAuth === "none" && security.get("ssl.client.auth") !== "none") {
        logger.warn(
          "ssl.client.auth applies to a SASL_SSL listener only if it is set with that listener's listener.name prefix",
          {
            listener: security.name,
          },
        );
      }
      if (!security.mechanisms.includes("OAUTHBEARER")) continue;
      const { OAuthValidator } = await import("./oauth.ts");
      this.#oauth.set(security, new OAuthValidator(security, { disk: realDisk, clock, logger }));
    }
    for (const part of this.#parts()) part.start();
    this.#timers.push(...tls.map((one) => repeat(clock, RELOAD_MS, () => one.reload())));
    if (this.isSecured) {
      this.#timers.push(repeat(clock, RECHECK_MS, () => this.#recheck()));
    }
  }

  stop(): void {
    for (const timer of this.#timers) timer.cancel();
    for (const part of this.#parts()) part.stop();
  }

  /** Creates the authentication state of a new connection. */
  loginOf(connection: Connection): Login {
    return new ConnectionLogin(connection, this.#listeners.get(connection.listener.name)!);
  }

  /** Returns the TLS files of a listener; by default, of the first that has TLS. */
  tlsOf(listener?: string): ListenerTls | undefined {
    return this.options.tls.find(({ security }) => listener === undefined || security.name === listener);
  }

  /** Reads all TLS files now. Resolves to the problems of the files that were refused. */
  async reloadTls(): Promise<string[]> {
    return (await Promise.all(this.options.tls.map((one) => one.reload()))).flat();
  }

  /**
   * Checks an HTTP Authorization header: Basic against the users, Bearer like OAUTHBEARER. Resolves to null if the
   * header is missing, or after a delay if it is wrong. Only failures are audited.
   */
  async httpPrincipal(authorization: string | null, clientHost: string): Promise<Principal | null> {
    return authorization ? (await this.httpLogin(authorization, clientHost))?.principal ?? null : null;
  }

  /** Like {@link httpPrincipal}. The proof also says how long a session may last. Only these listeners count. */
  async httpLogin(
    authorization: string,
    clientHost: string,
    listeners = this.#securities,
    colonsInName = 0,
  ): Promise<LoginProof | null> {
    const { audit, clock, config, reportLimit } = this.options;
    try {
      return await runAsClient(
        clientHost,
        () => this.#httpProof(authorization, clientHost, listeners, colonsInName),
        reportLimit,
      );
    } catch (error) {
      if (!(error instanceof LoginFailure)) throw error;
      audit.denied(
        "authentication failed",
        { clientHost },
        { mechanism: "HTTP", user: error.user ?? undefined, reason: error.message },
      );
      await sleep(clock, config.get("connection.failed.authentication.delay.ms"));
      return null;
    }
  }

  async #httpProof(
    authorization: string,
    clientHost: string,
    listeners: readonly ListenerSecurity[],
    colonsInName: number,
  ): Promise<LoginProof> {
    const [, scheme = "", value] = /^(basic|bearer) +([\w.~+/-]+=*)$/i.exec(authorization) ?? [];
    if (scheme.toLowerCase() === "bearer") {
      const validators = [...this.#oauth].filter(([own]) => listeners.some(({ name }) => name === own.name));
      return await Promise.any(validators.map(([, validator]) => validator.validate(value))).catch(
        ({ errors }) => {
          throw errors[0] ?? new LoginFailure("no listener has OAUTHBEARER");
        },
      );
    }
    // The scheme itself ends the name at the first colon, but Kafka's names may have more.
    const parts = fromBase64(value ?? "").toString().split(":");
    const name = parts.splice(0, colonsInName + 1).join(":");
    const password = parts.join(":");
    if (name === "" || password === "") throw new LoginFailure("malformed Authorization header");
    const configured = listeners.flatMap((security) => configuredPasswords(security, name));
    // Accept only the stored credentials that a Kafka listener would: all with PLAIN, else those of enabled mechanisms.
    const enabled = [...listeners.flatMap(({ mechanisms }) => mechanisms), ...this.options.brokerMechanisms?.() ?? []];
    // Without a SASL listener, setting `sasl.enabled.mechanisms` still lets a metrics scraper use a password.
    const { config } = this.options;
    if (enabled.length === 0 && config.given()["sasl.enabled.mechanisms"]) {
      enabled.push(...config.get("sasl.enabled.mechanisms"));
    }
    const accepted = scramMechanismNames.filter((one) => enabled.includes(one) || enabled.includes("PLAIN"));
    if (accepted.length === 0) throw new LoginFailure("no listener takes passwords");
    const only = accepted.length === 1 ? accepted[0] : undefined;
    return await this.#failures.attempt(
      { clientHost, claim: value, user: name },
      () => this.accounts.checkPassword(name, password, configured, { clientHost }, only),
    );
  }

  #secretsOf(user: string): UserSecrets {
    const plain = this.#securities.flatMap((security) => configuredPasswords(security, user));
    const keyOf = (mechanism: ScramMechanism) => this.accounts.credential(user, mechanism)?.storedKey;
    const each = (textOf: typeof keyOf) => [...scramMechanismNames.flatMap((one) => textOf(one) ?? []), ...plain];
    return { credentials: each(keyOf), lineages: each((one) => this.users.lineage(user, one) ?? keyOf(one)) };
  }

  async #recheck(): Promise<void> {
    let count = 0;
    for (const login of this.#revocable) {
      login.recheck();
      if (++count % RECHECKS_PER_TURN === 0) await sleep(this.options.clock, 1);
    }
  }

  #parts() {
    return [this.users, ...this.tokens ? [this.tokens.file] : [], ...this.#oauth.values()];
  }

  #loginsOf(security: ListenerSecurity): ListenerLogins {
    const { clock, config, audit } = this.options;
    return {
      clock,
      config,
      audit,
      security,
      reportLimit: this.options.reportLimit,
      pending: new PendingLogins(
        clock,
        config.get("max.unauthenticated.connections"),
        security.get("sasl.server.max.receive.size"),
        this.options.reportLimit,
      ),
      failures: this.#failures,
      revocable: this.#revocable,
      certify: (chain) => this.#certify(security, chain),
      exchange: (...given) => this.#exchange(security, ...given),
    };
  }

  #certify(security: ListenerSecurity, chain: readonly Uint8Array[]): LoginProof {
    const { name, certificate: { subject, commonName }, isValid: isTrusted } = this.tlsOf(security.name)!.verify(chain);
    if (this.users.isRevoked(subject)) throw new Error(`the KafkaUser of ${subject} has been deleted`);
    const isValid = () => isTrusted() && !this.users.isRevoked(subject);
    // With SASL, the certificate does not name the user.
    if (security.hasSasl) return { principal: ANONYMOUS_PRINCIPAL, isValid };
    if (name === null) throw new Error(`ssl.principal.mapping.rules give no name for ${subject}`);
    const userOf = () => this.users.userOfCommonName(commonName ?? "") ?? name;
    const principal = userPrincipal(userOf());
    return { principal, isValid: () => isValid() && userOf() === principal.name };
  }

  async *#exchange(
    security: ListenerSecurity,
    mechanism: string,
    first: string,
    serverCertificate: Uint8Array | null,
    applicant: LoginAttempt,
  ): SaslExchange<LoginProof> {
    const { accounts } = this;
    if (mechanism === BROKER_MECHANISM) {
      return yield* scramExchange(BROKER_SCRAM, first, async (name) => ({
        credential: credentialOf(BROKER_SCRAM, await this.options.secret.brokerKey(serverCertificate)),
        proof: { principal: principalOfBrokerLogin(name) },
      }));
    }
    if (isScramMechanism(mechanism)) {
      return yield* scramExchange(
        mechanism,
        first,
        async (name, isToken) =>
          isToken ? await accounts.token(mechanism, name, applicant) : accounts.user(mechanism, name),
      );
    }
    if (mechanism === "PLAIN") {
      const { name, password } = parsePlain(first);
      return {
        proof: await accounts.checkPassword(name, password, configuredPasswords(security, name), applicant),
        reply: "",
      };
    }
    const { authorizationId, token } = parseBearer(first);
    const proof = await this.#oauth.get(security)!.validate(token);
    checkAuthorizationId(authorizationId, proof.principal.name);
    return { proof, reply: "" };
  }
}

/** Returns the password, if any, that `sasl.jaas.config` has for a user. */
function configuredPasswords(security: ListenerSecurity, name: string): string[] {
  const password = jaasOptions(security.get("sasl.jaas.config", "PLAIN") ?? "").get(`user_${name}`);
  return password && security.mechanisms.includes("PLAIN") ? [password] : [];
}
