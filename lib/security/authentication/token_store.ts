/**
 * Stores delegation tokens (KIP-48) in `DATA/__cluster/tokens.json`. A token's password is the HMAC of its id under
 * `delegation.token.secret.key`, and is not stored. Principals are `User:NAME`, and times are wall-clock ms.
 *
 * A token holds only while its owner and requester have the lineages (`user_store.ts`) that they had at its creation.
 * So deleting a user ends the tokens in the same step, whichever tool does it, and a new user of that name does not
 * inherit them.
 */

import type { Buffer } from "node:buffer";
import * as z from "zod";
import { limitReached } from "../../base/client.ts";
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
  /** Keyed hashes of the lineages that the token depends on. */
  lineages: z.array(z.string()).optional(),
  /** Keyed hashes of the passwords, which tokens of kaas 0.6.0 have in place of `lineages`. Only read. */
  credentials: z.array(z.string()).optional(),
});
const fileSchema = z.looseObject({ version: z.literal(1), tokens: z.array(tokenSchema) });

export type DelegationToken = z.infer<typeof tokenSchema>;

/** The texts that a user's tokens depend on. */
export interface UserSecrets {
  /** These change when the user is deleted, or when a password in the settings changes. */
  readonly lineages: readonly string[];
  /** These change with each password. */
  readonly credentials: readonly string[];
}

const NO_TOKENS: z.infer<typeof fileSchema> = { version: 1, tokens: [] };

/** About 3,600 tokens. Users need no ACL to create their own tokens, so this keeps one user from filling the file. */
const MAX_CHARACTERS_PER_OWNER = 1024 * 1024;
/** How much of an owner's limit the names of renewers may take. The client chooses their length. */
const MAX_RENEWER_CHARACTERS = 256 * 1024;

const MAX_RENEWERS = 100;

/** Keeps the tokens in sync with their file. */
export class TokenStore {
  readonly file: StateFile<typeof NO_TOKENS>;
  #byId = new Map<string, { readonly token: DelegationToken; readonly fingerprint: string }>();

  /** @param keptMs how long an expired token is still known */
  constructor(
    private readonly options: StateOptions,
    private readonly secretKey: string,
    private readonly secretsOf: (user: string) => UserSecrets,
    private readonly keptMs: number,
  ) {
    this.file = new StateFile(options, {
      name: "tokens.json",
      isLarge: true,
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

  /** Returns all tokens, including expired and revoked ones. */
  all(): DelegationToken[] {
    return Array.from(this.#byId.values(), ({ token }) => token);
  }

  /** Returns a token unless it is revoked, or has expired so long ago that it is no longer known. */
  get(id: string): DelegationToken | undefined {
    const token = this.#byId.get(id)?.token;
    if (token === undefined || token.expiresMs + this.keptMs <= this.options.clock.wallMs()) return undefined;
    const kind = token.lineages ? "lineages" : "credentials";
    if (!token[kind]?.length) return token;
    const present = this.#hashesOf(token, kind);
    return token[kind].every((one) => present.includes(one)) ? token : undefined;
  }

  #hashesOf({ owner, requester }: DelegationToken, kind: keyof UserSecrets): string[] {
    return [...new Set([owner, requester].flatMap((id) => this.secretsOf(id.slice("User:".length))[kind]))]
      .map((secret) => hmac("SCRAM-SHA-256", this.secretKey, secret).toString("base64", 0, 12));
  }

  withHmac(hmac: Uint8Array): DelegationToken | undefined {
    const wanted = fingerprintOf(hmac);
    return this.get(this.#byId.values().find(({ fingerprint }) => fingerprint === wanted)?.token.id ?? "");
  }

  hmacOf(id: string): Buffer {
    return hmac("SCRAM-SHA-512", this.secretKey, id);
  }

  /** Adds a token and removes expired ones, early if their room is needed. Resolves to null when that is durable. */
  async add(given: DelegationToken): Promise<Refusal | null> {
    if (given.renewers.length > MAX_RENEWERS) {
      limitReached("the bound on delegation tokens");
      return refuse(ErrorCode.POLICY_VIOLATION, "too many renewers");
    }
    const token = { ...given, lineages: this.#hashesOf(given, "lineages") };
    return await this.alter(() => {
      for (const keptMs of [this.keptMs, 0]) {
        const isKept = ({ id, owner, expiresMs }: DelegationToken) =>
          expiresMs + keptMs > token.issuedMs && (keptMs > 0 || owner !== token.owner || this.get(id) !== undefined);
        const tokens = [...this.all().filter(isKept), token];
        const own = tokens.filter(({ owner }) => owner === token.owner);
        const renewers = JSON.stringify(own.flatMap(({ renewers }) => renewers));
        if (JSON.stringify(own).length <= MAX_CHARACTERS_PER_OWNER && renewers.length <= MAX_RENEWER_CHARACTERS) {
          return tokens;
        }
      }
      limitReached("the bound on delegation tokens");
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
