/** The console's logins. No password is kept. A session ends with the credential that it was opened with. */

import { limitReached } from "../../../base/client.ts";
import type { Principal } from "../../../base/principal.ts";
import type { LoginProof } from "../../../security/authentication/accounts.ts";
import { randomText } from "../../../security/sasl/scram.ts";

const LIFETIME_MS = 12 * 3_600_000;
const MAX_PER_USER = 32;

export class Sessions {
  readonly #byToken = new Map<string, LoginProof & { readonly expiresMs: number }>();

  /** Returns the token of a new session. At the limit, the user's oldest session ends. */
  open(proof: LoginProof): string {
    const own = [...this.#byToken.keys()].filter((token) => this.principalOf(token)?.id === proof.principal.id);
    if (own.length >= MAX_PER_USER) {
      this.close(own[0]);
      limitReached("the bound on console sessions", proof.principal.id);
    }
    const token = randomText();
    this.#byToken.set(token, { ...proof, expiresMs: Math.min(proof.expiresMs ?? Infinity, Date.now() + LIFETIME_MS) });
    return token;
  }

  /** Null unless the session is still valid. */
  principalOf(token: string): Principal | null {
    const proof = this.#byToken.get(token);
    if (proof && Date.now() < proof.expiresMs && proof.isValid?.() !== false) return proof.principal;
    this.close(token);
    return null;
  }

  close(token: string): void {
    this.#byToken.delete(token);
  }
}
