/**
 * Stores users in `DATA/__cluster/credentials.json`, in the format of the Rust implementation:
 * `{"version": 1, "users": [{"username": "alice", "authType": "scram-sha-512", "scram": {…}}]}`. `scram` is for
 * SCRAM-SHA-512 and `scramSha256` for SCRAM-SHA-256. Unknown keys are preserved. If the file is lost, there are no users.
 *
 * A credential has a *lineage*, which a new password keeps and a deletion ends. So a broker can tell the two apart even
 * if it has never seen the file without the user.
 */

import * as z from "zod";
import type { Refusal } from "../../base/errors.ts";
import { StateFile, type StateOptions } from "../../volume/state/state_file.ts";
import { randomText, type ScramCredential, type ScramMechanism } from "../sasl/scram.ts";

const credentialSchema = z.looseObject({
  salt: z.string(),
  storedKey: z.string(),
  serverKey: z.string(),
  iterations: z.int().positive(),
  lineage: z.string().optional(),
  /** The lineage began when the user was first stored, so it continues a password in the settings. */
  isFirst: z.boolean().optional(),
}).nullish();
const userSchema = z.looseObject({
  username: z.string(),
  scram: credentialSchema,
  scramSha256: credentialSchema,
  tlsCN: z.string().nullish(),
  /** The last credential was deleted. Without this mark, a password in the settings would count again. */
  isDeleted: z.boolean().optional(),
});
const fileSchema = z.looseObject({
  users: z.array(userSchema).nullable(),
  /** The subjects whose certificates are refused, because their KafkaUsers were deleted. */
  revokedSubjects: z.array(z.string()).optional(),
});

type StoredUser = z.infer<typeof userSchema>;
type StoredCredential = NonNullable<z.infer<typeof credentialSchema>>;

const LINEAGE_LENGTH = 12;
const NO_USERS = { version: 1, users: [] };
const quotaNames = new Map([
  ["producerMaxByteRatePerBroker", "producer_byte_rate"],
  ["consumerMaxByteRatePerBroker", "consumer_byte_rate"],
  ["requestPercentage", "request_percentage"],
]);
const keyOf = { "SCRAM-SHA-256": "scramSha256", "SCRAM-SHA-512": "scram" } as const;

/** Sets one credential of a user, or removes it if `credential` is null. */
export interface CredentialChange {
  readonly name: string;
  readonly mechanism: ScramMechanism;
  readonly credential: ScramCredential | null;
}

/** Keeps the users in sync with their file. */
export class UserStore {
  readonly #file: StateFile<z.infer<typeof fileSchema>>;
  #users = new Map<string, StoredUser>();
  #byCommonName = new Map<string, string>();
  #revokedSubjects = new Set<string>();

  /** The store is empty until {@link reload} or {@link alter} is called. */
  constructor(options: StateOptions) {
    this.#file = new StateFile<z.infer<typeof fileSchema>>(options, {
      name: "credentials.json",
      isLarge: true,
      isPrivate: true,
      initial: NO_USERS,
      fallback: NO_USERS,
      parse: (json) => fileSchema.parse(json),
      apply: ({ users, revokedSubjects }) => {
        this.#revokedSubjects = new Set(revokedSubjects);
        this.#users = new Map(users?.map((user) => [user.username, user]));
        this.#byCommonName = new Map(users?.flatMap(({ tlsCN, username }) => tlsCN ? [[tlsCN, username]] : []));
      },
    });
  }

  /** Reads the file. @throws {DiskError} */
  reload(): Promise<void> {
    return this.#file.load();
  }

  /** See {@link StateFile.isLost}. */
  get isLost(): boolean {
    return this.#file.isLost;
  }

  /** Returns the names of the users that have a SCRAM credential. */
  names(): string[] {
    return this.#users.values().filter(hasCredential).map(({ username }) => username).toArray();
  }

  /** Returns whether a user has a SCRAM credential, or has had one. */
  knows(name: string): boolean {
    return hasHadCredential(this.#users.get(name));
  }

  /** Returns whether a user's first stored credential has been deleted. */
  wasDeleted(name: string): boolean {
    const user = this.#users.get(name);
    return hasHadCredential(user) && !user?.scram?.isFirst && !user?.scramSha256?.isFirst;
  }

  /** Returns a text that stays the same until the credential is deleted; null if there is no credential. */
  lineage(name: string, mechanism: ScramMechanism): string | null {
    const credential = this.#users.get(name)?.[keyOf[mechanism]];
    return credential ? lineageOf(credential) : null;
  }

  credential(name: string, mechanism: ScramMechanism): ScramCredential | null {
    return this.#users.get(name)?.[keyOf[mechanism]] ?? null;
  }

  /** Returns the quotas that the Rust implementation has stored with its users, under Kafka's names. */
  quotas(): { user: string; values: Record<string, number> }[] {
    return [...this.#users.values()].flatMap(({ username, quotas }) => {
      // There, 0 means no limit.
      const values = Object.entries(quotas ?? {}).filter(([name, value]) => quotaNames.has(name) && Number(value) > 0)
        .map(([name, value]) => [quotaNames.get(name), Number(value)]);
      return values.length > 0 ? [{ user: username, values: Object.fromEntries(values) }] : [];
    });
  }

  /** Returns the user to whom the Rust implementation has assigned certificates with this common name. */
  userOfCommonName(commonName: string): string | null {
    return this.#byCommonName.get(commonName) ?? null;
  }

  /**
   * Applies the changes that `plan` returns. `plan` is called once this store has the latest users. Resolves to null
   * when the changes are durable and in effect in this process.
   */
  alter(plan: () => CredentialChange[] | Refusal): Promise<Refusal | null> {
    return this.#file.alter((stored) => {
      const changes = plan();
      if (!Array.isArray(changes)) return changes;
      const users = new Map(this.#users);
      for (const { name, mechanism, credential } of changes) {
        const before: StoredUser = users.get(name) ?? { username: name, authType: "scram-sha-512" };
        const next = credential ? { ...credential, ...nextLineage(before, mechanism) } : undefined;
        const user: StoredUser = { ...before, [keyOf[mechanism]]: next };
        users.set(name, { ...user, isDeleted: hasCredential(user) ? undefined : true });
      }
      return { ...stored, users: [...users.values()] };
    });
  }

  isRevoked(subject: string): boolean {
    return this.#revokedSubjects.has(subject);
  }

  /** Refuses the certificates of a subject, or accepts them again. Resolves like {@link alter}. */
  setRevoked(subject: string, isRevoked: boolean): Promise<Refusal | null> {
    return this.#file.alter((stored) => {
      const others = stored.revokedSubjects?.filter((other) => other !== subject) ?? [];
      return { ...stored, revokedSubjects: isRevoked ? [...others, subject] : others };
    });
  }

  /** Starts polling for changes by other processes. */
  start(): void {
    this.#file.start();
  }

  stop(): void {
    this.#file.stop();
  }
}

function hasCredential({ scram, scramSha256 }: StoredUser): boolean {
  return Boolean(scram ?? scramSha256);
}

function hasHadCredential(user: StoredUser | undefined): boolean {
  return user !== undefined && (hasCredential(user) || user.isDeleted === true);
}

/** The credentials of earlier versions have no lineage, so a part of their key stands for it. */
function lineageOf({ lineage, storedKey }: StoredCredential): string {
  return lineage ?? storedKey.slice(0, LINEAGE_LENGTH);
}

/** Returns the lineage of a credential that is being set. */
function nextLineage(user: StoredUser, mechanism: ScramMechanism): Pick<StoredCredential, "lineage" | "isFirst"> {
  const present = user[keyOf[mechanism]];
  if (present) return { lineage: lineageOf(present), isFirst: present.isFirst };
  return { lineage: randomText().slice(0, LINEAGE_LENGTH), isFirst: !hasHadCredential(user) || undefined };
}
