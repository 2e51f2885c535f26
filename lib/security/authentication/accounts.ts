/** Checks passwords against users and delegation tokens. An unknown name takes the same steps as a known one. */

import { FairMutex } from "../../base/async/mutex.ts";
import { limitReached } from "../../base/client.ts";
import type { Clock } from "../../base/clock.ts";
import { type Principal, userPrincipal } from "../../base/principal.ts";
import {
  credentialOf,
  digest,
  hmac,
  isPasswordOf,
  isSameSecret,
  MIN_ITERATIONS,
  randomText,
  saltFrom,
  saltPassword,
  saslPrep,
  type ScramCredential,
  type ScramMechanism,
  scramMechanismNames,
} from "../sasl/scram.ts";
import { LoginFailure, type ScramAccount } from "../sasl/server.ts";
import type { TokenStore } from "./token_store.ts";
import type { UserStore } from "./user_store.ts";

/** What a client has proved. */
export interface LoginProof {
  readonly principal: Principal;
  /** Wall-clock time at which the client's token expires. */
  readonly expiresMs?: number;
  /** Returns false once the credential has been changed, removed or revoked. */
  isValid?(): boolean;
  /** Replaces {@link isValid} for a Kafka connection that has authenticated, which a new password must not end. */
  keepsConnection?(): boolean;
}

export interface AccountsOptions {
  readonly clock: Clock;
  readonly users: UserStore;
  readonly tokens: TokenStore | null;
}

/** A client that is authenticating. */
export interface LoginAttempt {
  readonly clientHost: string;
  /** Aborted when the client disconnects. */
  readonly signal?: AbortSignal;
}

/** With more passwords waiting to be hashed, an address that already has one in the queue is refused. */
const MAX_WAITING_HASHES = 8192;
/** The maximum length of name and password together. Both stay in memory while they wait to be hashed. */
const MAX_PLAIN_LENGTH = 8192;

export class Accounts {
  /** The key of fake salts. Salts that clients see must not differ between brokers or restarts. */
  saltKey: Uint8Array | string = randomText();
  /** Passwords are hashed one at a time, because hashing shares its threads with the volume. */
  readonly #hashes = new FairMutex();
  #waitingHashes = 0;
  /** The users of `sasl.users`, by mechanism and name. */
  readonly #configured = new Map<string, ScramCredential>();

  constructor(private readonly options: AccountsOptions) {}

  /** Adds a user from the settings. {@link saltKey} must be set. */
  async configure(name: string, password: string): Promise<void> {
    for (const mechanism of scramMechanismNames) {
      const salted = await saltPassword(mechanism, password, this.#saltOf(mechanism, name));
      this.#configured.set(`${mechanism} ${name}`, credentialOf(mechanism, salted));
    }
  }

  /** Returns a user's credential: that of the settings only if none was ever stored. */
  credential(name: string, mechanism: ScramMechanism): ScramCredential | null {
    const { users } = this.options;
    if (users.knows(name)) return users.credential(name, mechanism);
    return this.#configured.get(`${mechanism} ${name}`) ?? null;
  }

  /** Returns the account of a user. */
  user(mechanism: ScramMechanism, given: string): ScramAccount<LoginProof> {
    const prepared = saslPrep(given);
    const name = this.credential(given, mechanism) === null ? prepared : given;
    const madeUp = this.#madeUp(mechanism, prepared);
    const credential = this.credential(name, mechanism);
    if (credential === null) return { credential: madeUp, proof: null };
    const isValid = () => this.credential(name, mechanism)?.storedKey === credential.storedKey;
    const { users } = this.options;
    const lineage = users.lineage(name, mechanism);
    // A password of the settings has no lineage.
    const keepsConnection = () =>
      lineage === null ? !users.wasDeleted(name) : users.lineage(name, mechanism) === lineage;
    return { credential, proof: { principal: userPrincipal(name), isValid, keepsConnection } };
  }

  /** Returns the account of a delegation token. @throws {LoginFailure} */
  async token(mechanism: ScramMechanism, id: string, applicant: LoginAttempt): Promise<ScramAccount<LoginProof>> {
    const { tokens, clock } = this.options;
    const token = tokens?.get(id);
    // Tokens get their own fake salts. If users shared them, a comparison would reveal which users exist.
    const label = `\0token ${id}`;
    if (!tokens || !token) return { credential: this.#madeUp(mechanism, label), proof: null };
    const password = tokens.hmacOf(id).toString("base64");
    const salted = await this.#hash(() => saltPassword(mechanism, password, this.#saltOf(mechanism, label)), applicant);
    const principal = userPrincipal(token.owner.slice("User:".length), true);
    const isValid = () => (tokens.get(id)?.expiresMs ?? 0) > clock.wallMs();
    return { credential: credentialOf(mechanism, salted), proof: { principal, expiresMs: token.expiresMs, isValid } };
  }

  /**
   * Checks a password that was sent as it is.
   * @param configured the passwords that the settings have for this name
   * @param only the one mechanism whose credentials count, if not all do
   * @throws {LoginFailure}
   */
  async checkPassword(
    name: string,
    password: string,
    configured: readonly string[],
    applicant: LoginAttempt,
    only?: ScramMechanism,
  ): Promise<LoginProof> {
    if (name.length + password.length > MAX_PLAIN_LENGTH) throw new LoginFailure("the name or password is too long");
    const hashed = (text: string) => digest("SCRAM-SHA-256", text);
    if (configured.some((one) => isSameSecret(hashed(one), hashed(password)))) {
      // Queue behind this address's earlier attempts, so that their failures count first. Otherwise the right guess in
      // a burst of any size would succeed before the rate limit applies.
      if (this.#hashes.isBusy(applicant.clientHost)) await this.#hash(() => Promise.resolve(), applicant);
      return { principal: userPrincipal(name) };
    }
    const strong = this.user("SCRAM-SHA-512", name);
    const weak = this.user("SCRAM-SHA-256", name);
    const mechanism = only ?? (weak.proof && !strong.proof ? "SCRAM-SHA-256" : "SCRAM-SHA-512");
    const { credential, proof } = mechanism === "SCRAM-SHA-256" ? weak : strong;
    for (const spelling of new Set([password, saslPrep(password)])) {
      const isRight = await this.#hash(() => isPasswordOf(mechanism, credential, spelling), applicant);
      if (isRight && proof?.isValid?.()) return proof;
    }
    throw proof || configured.length > 0 ? new LoginFailure("wrong password", name) : new LoginFailure("unknown user");
  }

  #hash<T>(hash: () => Promise<T>, { clientHost, signal }: LoginAttempt): Promise<T> {
    if (this.#waitingHashes >= MAX_WAITING_HASHES && this.#hashes.isBusy(clientHost)) {
      limitReached("the bound on waiting passwords");
      throw new LoginFailure("too many concurrent authentications");
    }
    this.#waitingHashes++;
    const unlessGone = () => signal?.aborted ? Promise.reject(new LoginFailure("the client disconnected")) : hash();
    return this.#hashes.run(clientHost, unlessGone).finally(() => this.#waitingHashes--);
  }

  #saltOf(mechanism: ScramMechanism, name: string) {
    return saltFrom(hmac(mechanism, this.saltKey, name));
  }

  #madeUp(mechanism: ScramMechanism, name: string): ScramCredential {
    const salt = this.#saltOf(mechanism, name).toString("base64");
    return { salt, storedKey: salt, serverKey: salt, iterations: MIN_ITERATIONS };
  }
}
