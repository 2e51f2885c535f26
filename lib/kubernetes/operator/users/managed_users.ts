/**
 * Puts the credentials, ACLs and quotas of KafkaUsers into the stores that brokers read.
 *
 * `DATA/__cluster/configs/kafka_users.json` records which of the three each resource manages. A part is recorded before
 * it is set, and forgotten after it is removed, so a user loses its access even if no controller saw its deletion.
 * Parts that a resource never had are not touched.
 */

import * as z from "zod";
import { ErrorCode, KafkaError, type Refusal } from "../../../base/errors.ts";
import { userPrincipal } from "../../../base/principal.ts";
import { type CredentialChange, UserStore } from "../../../security/authentication/user_store.ts";
import { type Acl, aclKey } from "../../../security/authorization/acl.ts";
import { AclStore } from "../../../security/authorization/acl_store.ts";
import { QuotaStore } from "../../../security/quotas/quota_store.ts";
import { quotaKinds, type QuotaValues } from "../../../security/quotas/quota_table.ts";
import {
  credentialOf,
  isPasswordOf,
  saltPassword,
  type ScramMechanism,
  scramMechanismNames,
} from "../../../security/sasl/scram.ts";
import { StateFile, type StateOptions } from "../../../volume/state/state_file.ts";

/** In the order in which they are set: a user can authenticate only after its limits are in place. */
const parts = ["acls", "quotas", "login"] as const;

const managedUserSchema = z.looseObject({
  resource: z.string(),
  /** Tells a resource from a deleted one of the same name. */
  uid: z.string().optional(),
  username: z.string(),
  parts: z.array(z.enum(parts)),
  isSuspended: z.boolean(),
});
const fileSchema = z.looseObject({ version: z.literal(1), users: z.array(managedUserSchema) });
const NO_CLAIMS = { version: 1 as const, users: [] };

type ManagedUser = z.infer<typeof managedUserSchema>;

type Stores = { readonly acls: AclStore; readonly quotas: QuotaStore; readonly users: UserStore };

/** What a resource asks for. An absent part is not managed. */
export interface DesiredUser {
  readonly username: string;
  readonly acls?: readonly Acl[];
  readonly quotas?: QuotaValues;
  /** A password that cannot be read is null, which keeps the stored credential. */
  readonly login?: { readonly mechanism: ScramMechanism; readonly password: string | null } | "certificate";
}

/** Changes are durable when they resolve. Methods throw `DiskError`, or `KafkaError` if a store refuses. */
export class ManagedUsers {
  readonly #file: StateFile<z.infer<typeof fileSchema>>;
  #claims = new Map<string, ManagedUser>();
  /** The stores outlive a reconcile, so that they notice when a file is removed. */
  #stores: Stores | null = null;
  #areStale = false;

  constructor(private readonly options: StateOptions, private readonly isActive = () => true) {
    this.#file = new StateFile<z.infer<typeof fileSchema>>(options, {
      name: "kafka_users.json",
      initial: NO_CLAIMS,
      fallback: NO_CLAIMS,
      parse: (json) => fileSchema.parse(json),
      apply: ({ users }) => this.#claims = new Map(users.map((claim) => [claim.resource, claim])),
    });
  }

  /** Rereads the volume, which clients may have changed. Returns the names of the resources that manage something. */
  async refresh(): Promise<string[]> {
    this.#areStale = true;
    await this.#file.load();
    return [...this.#claims.keys()];
  }

  /** Applies a resource, and removes what it no longer asks for. */
  async set(resource: string, wanted: DesiredUser, uid?: string): Promise<void> {
    const { username } = wanted;
    const managed = parts.filter((part) => wanted[part] !== undefined);
    const before = await this.#claimOf(resource);
    if (before !== undefined) await this.#release(before, before.username === username ? managed : []);
    const isRecreated = before?.uid !== undefined && before.uid !== uid && !before.isSuspended;
    if (isRecreated && before.username === username && before.parts.includes("login")) {
      // Nobody saw the deletion, which must still end the user's connections.
      this.#areStale = true;
      await this.#put("login", wanted, true);
    }
    await this.#record(
      resource,
      managed.length > 0 ? { resource, uid, username, parts: managed, isSuspended: false } : undefined,
    );
    for (const part of managed) await this.#put(part, wanted);
  }

  /** Stops managing a resource's user until the next {@link set}. Deleting the resource then keeps the user. */
  async suspend(resource: string): Promise<void> {
    const claim = await this.#claimOf(resource);
    await this.#record(resource, claim && { ...claim, isSuspended: true });
  }

  /** Removes what a resource has managed, unless it was suspended. `wasSuspended` defaults to the recorded state. */
  async remove(resource: string, wasSuspended?: boolean): Promise<void> {
    const claim = await this.#claimOf(resource);
    if (claim !== undefined && !(wasSuspended ?? claim.isSuspended)) await this.#release(claim, []);
    await this.#record(resource, undefined);
  }

  async #claimOf(resource: string): Promise<ManagedUser | undefined> {
    await this.#file.load();
    return this.#claims.get(resource);
  }

  async #record(resource: string, claim: ManagedUser | undefined): Promise<void> {
    if (JSON.stringify(claim) === JSON.stringify(this.#claims.get(resource))) return;
    const others = (users: ManagedUser[]) => users.filter((one) => one.resource !== resource);
    throwIf(await this.#file.alter((file) => ({ ...file, users: others(file.users).concat(claim ?? []) })));
  }

  async #release({ username, parts }: ManagedUser, kept: ManagedUser["parts"]): Promise<void> {
    for (const part of parts.filter((part) => !kept.includes(part)).reverse()) {
      // No resync follows a removal, so it must see the latest state.
      this.#areStale = true;
      await this.#put(part, { username });
    }
  }

  async #put(part: typeof parts[number], wanted: DesiredUser, deletesFirst = false): Promise<void> {
    const { acls, quotas, users } = await this.#currentStores();
    const store = { acls, quotas, login: users }[part];
    assertNotLost(store, part);
    const change = part === "acls"
      ? aclChange(acls, wanted)
      : part === "quotas"
      ? quotaChange(quotas, wanted)
      : await loginChange(users, wanted, deletesFirst);
    if (change === null) return;
    await store.reload();
    assertNotLost(store, part);
    // After a long wait, a successor may have removed this user.
    if (!this.isActive()) throw new KafkaError(ErrorCode.NOT_CONTROLLER, "this controller is no longer active");
    throwIf(await change());
    this.options.logger.unfiltered().info("user changed by a KafkaUser", {
      audit: "change",
      user: wanted.username,
      part,
    });
  }

  async #currentStores(): Promise<Stores> {
    if (this.#stores === null) this.#stores = await this.#load();
    else if (this.#areStale) await Promise.all(Object.values(this.#stores).map((store) => store.reload()));
    this.#areStale = false;
    return this.#stores;
  }

  async #load(): Promise<Stores> {
    const { options } = this;
    const users = new UserStore(options);
    await users.reload();
    return { users, acls: await AclStore.load(options), quotas: await QuotaStore.load(options, users.quotas()) };
  }
}

/** Null if the store already has what is wanted. */
type Change = (() => Promise<Refusal | null>) | null;

function aclChange(store: AclStore, { username, acls = [] }: DesiredUser): Change {
  const { id } = userPrincipal(username);
  const present = new Set(store.acls.filter(({ principal }) => principal === id).map(aclKey));
  if (present.symmetricDifference(new Set(acls.map(aclKey))).size === 0) return null;
  return () => store.alter((all) => [...all.filter(({ principal }) => principal !== id), ...acls]);
}

function quotaChange(store: QuotaStore, { username: user, quotas = new Map() }: DesiredUser): Change {
  const present = store.table.valuesOf({ user });
  if (quotaKinds.every((kind) => present.get(kind) === quotas.get(kind))) return null;
  const changes = quotaKinds.map((key) => ({ key, value: quotas.get(key) ?? 0, remove: !quotas.has(key) }));
  return () => store.alter((table) => table.altered({ user }, changes));
}

/** @param deletesFirst deletes the credentials in the same write, so that the right password is never refused */
async function loginChange(
  store: UserStore,
  { username: name, login }: DesiredUser,
  deletesFirst: boolean,
): Promise<Change> {
  // Only the name of a user with a certificate has this form.
  if (login === "certificate" || name.startsWith("CN=")) {
    const isRevoked = login === undefined;
    return store.isRevoked(name) === isRevoked ? null : () => store.setRevoked(name, isRevoked);
  }
  if (login?.password === null && !deletesFirst) return null;
  const changes: CredentialChange[] = [];
  for (const mechanism of scramMechanismNames) {
    const present = store.credential(name, mechanism);
    const isKept = mechanism === login?.mechanism && !deletesFirst;
    if (present !== null && !isKept) changes.push({ name, mechanism, credential: null });
    if (mechanism !== login?.mechanism || login.password === null) continue;
    if (present === null || !isKept || !await isPasswordOf(mechanism, present, login.password)) {
      changes.push({
        name,
        mechanism,
        credential: credentialOf(mechanism, await saltPassword(mechanism, login.password)),
      });
    }
  }
  return changes.length === 0 ? null : () => store.alter(() => changes);
}

/** Running brokers still hold a lost file's content in memory. A write from here would discard that content. */
function assertNotLost({ isLost }: Stores[keyof Stores], part: typeof parts[number]): void {
  if (!isLost) return;
  const file = part === "login" ? "credentials.json" : `${part}.json`;
  throw new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, `${file} is damaged or gone; change it through a broker first`);
}

function throwIf(refusal: Refusal | null): void {
  if (refusal !== null) throw new KafkaError(refusal.errorCode, refusal.message);
}
