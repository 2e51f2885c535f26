/**
 * Stores delegation tokens (KIP-48) in `DATA/__cluster/tokens.json`. A token's password is the HMAC of its id under
 * `delegation.token.secret.key`, and is not stored. Principals are `User:NAME`, and times are wall-clock ms.
 */

import type { Buffer } from "node:buffer";
import * as z from "zod";
import { ErrorCode, type Refusal, refuse } from "../../base/errors.ts";
import { StateFile, type StateOptions } from "../../volume/state/state_file.ts";
import { digest, hmac } from "../sasl/scram.ts";

const tokenSchema = z.object({
  id: z.string(),
  owner: z.string(),
  requester: z.string(),
  renewers: z.array(z.string()),
  issuedMs: z.number(),
  expiresMs: z.number(),
  /** The latest expiry that a renewal can set. */
  maxMs: z.number(),
});
const fileSchema = z.looseObject({ version: z.literal(1), tokens: z.array(tokenSchema) });

export type DelegationToken = z.infer<typeof tokenSchema>;

const NO_TOKENS: z.infer<typeof fileSchema> = { version: 1, tokens: [] };

/** About 1,400 tokens. Creating one's own takes no right, so no owner may fill the file. */
const MAX_CHARACTERS_PER_OWNER = 256 * 1024;

/** An expired token is still known for this long, which is the interval of Kafka's sweep. */
const KEPT_MS = 3_600_000;

/** Keeps the tokens in sync with their file. */
export class TokenStore {
  readonly file: StateFile<typeof NO_TOKENS>;
  #byId = new Map<string, { readonly token: DelegationToken; readonly fingerprint: string }>();

  constructor(options: StateOptions, private readonly secretKey: string) {
    this.file = new StateFile(options, {
      name: "tokens.json",
      isPrivate: true,
      initial: NO_TOKENS,
      fallback: NO_TOKENS,
      parse: (json) => fileSchema.parse(json),
      apply: ({ tokens }) => {
        const known = (id: string) => this.#byId.get(id)?.fingerprint ?? fingerprintOf(this.hmacOf(id));
        this.#byId = new Map(tokens.map((token) => [token.id, { token, fingerprint: known(token.id) }]));
      },
    });
  }

  /** Returns all tokens, including expired ones. */
  all(): DelegationToken[] {
    return Array.from(this.#byId.values(), ({ token }) => token);
  }

  get(id: string): DelegationToken | undefined {
    return this.#byId.get(id)?.token;
  }

  withHmac(hmac: Uint8Array): DelegationToken | undefined {
    const wanted = fingerprintOf(hmac);
    return this.#byId.values().find(({ fingerprint }) => fingerprint === wanted)?.token;
  }

  hmacOf(id: string): Buffer {
    return hmac("SCRAM-SHA-512", this.secretKey, id);
  }

  /** Adds a token and removes expired ones, early if their room is needed. Resolves to null when that is durable. */
  add(token: DelegationToken): Promise<Refusal | null> {
    return this.alter(() => {
      for (const keptMs of [KEPT_MS, 0]) {
        const tokens = [...this.all().filter(({ expiresMs }) => expiresMs + keptMs > token.issuedMs), token];
        const own = tokens.filter(({ owner }) => owner === token.owner);
        if (JSON.stringify(own).length <= MAX_CHARACTERS_PER_OWNER) return tokens;
      }
      return refuse(ErrorCode.POLICY_VIOLATION, "the owner has too many tokens");
    });
  }

  /** Replaces the tokens. `alter` is called when this store has the latest. Resolves to null when that is durable. */
  alter(alter: () => DelegationToken[] | Refusal): Promise<Refusal | null> {
    return this.file.alter((stored) => {
      const tokens = alter();
      return Array.isArray(tokens) ? { ...stored, tokens } : tokens;
    });
  }
}

/** Comparing hashes reveals nothing about an HMAC through timing. */
function fingerprintOf(hmac: Uint8Array): string {
  return digest("SCRAM-SHA-256", hmac).toString("base64");
}
