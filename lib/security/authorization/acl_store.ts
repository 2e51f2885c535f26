/**
 * Stores ACLs in `DATA/__cluster/acls.json`, in the format of the Rust implementation with the additional key `host`:
 * `{"version": 1, "acls": [{"principal": "User:alice", "resource": {"type": "topic", "name": "orders", "patternType":
 * "literal"}, "operations": ["Read"], "permission": "Allow"}]}`.
 *
 * Nothing that kaas cannot read widens access. An unknown Allow is preserved and has no effect. An unknown Deny makes
 * the file invalid, and an invalid file is replaced by rules that deny everything.
 */

import * as z from "zod";
import type { Refusal } from "../../base/errors.ts";
import { StateFile, type StateOptions } from "../../volume/state/state_file.ts";
import {
  type Acl,
  aclKey,
  CLUSTER,
  EVERY_USER,
  operationCodes,
  parseCodeName,
  patternCodes,
  permissionCodes,
  resourceCodes,
  WILDCARD,
} from "./acl.ts";

const optional = z.string().nullish();
const entrySchema = z.looseObject({
  principal: z.string(),
  host: optional,
  resource: z.looseObject({ type: z.string(), name: optional, patternType: optional }),
  operations: z.array(z.string()),
  permission: z.string(),
});
const fileSchema = z.looseObject({ acls: z.array(entrySchema.refine(isSafe)).nullable() });

type StoredAcl = z.infer<typeof entrySchema>;
type StoredAcls = z.infer<typeof fileSchema>;

const DENY_EVERYTHING = Object.keys(resourceCodes).map((type): StoredAcl => ({
  principal: EVERY_USER,
  resource: { type, name: WILDCARD },
  operations: ["All"],
  permission: "Deny",
}));

/** Keeps the ACLs in sync with their file. */
export class AclStore {
  readonly #file: StateFile<StoredAcls>;
  #acls: readonly Acl[] = [];

  private constructor(options: StateOptions, onChange: (acls: readonly Acl[]) => void) {
    this.#file = new StateFile<StoredAcls>(options, {
      name: "acls.json",
      isLarge: true,
      isPrivate: true,
      initial: { version: 1, acls: [] },
      fallback: { version: 1, acls: DENY_EVERYTHING },
      parse: (json) => fileSchema.parse(json),
      apply: ({ acls }) => onChange(this.#acls = distinct((acls ?? []).flatMap(knownPart))),
    });
  }

  /** Reads the file. Calls `onChange` with its ACLs, and again after each change. @throws {DiskError} */
  static async load(options: StateOptions, onChange: (acls: readonly Acl[]) => void = () => {}): Promise<AclStore> {
    const store = new AclStore(options, onChange);
    await store.#file.load();
    return store;
  }

  /** Rereads the file. @throws {DiskError} */
  reload(): Promise<void> {
    return this.#file.load();
  }

  /** See {@link StateFile.isLost}. */
  get isLost(): boolean {
    return this.#file.isLost;
  }

  /** The ACLs now in effect. */
  get acls(): readonly Acl[] {
    return this.#acls;
  }

  /** Applies `alter` to the ACLs on the volume. Resolves to null when the change is durable and in effect. */
  alter(alter: (present: readonly Acl[]) => readonly Acl[]): Promise<Refusal | null> {
    return this.#file.alter((file) => ({
      ...file,
      acls: [...entriesOf(alter(this.#acls)), ...(file.acls ?? []).flatMap(foreignPart)],
    }));
  }

  /** Starts polling for changes by other processes. */
  start(): void {
    this.#file.start();
  }

  stop(): void {
    this.#file.stop();
  }
}

function distinct(acls: readonly Acl[]): Acl[] {
  return [...new Map(acls.map((acl) => [aclKey(acl), acl])).values()];
}

function entriesOf(acls: readonly Acl[]): StoredAcl[] {
  return Array.from(Map.groupBy(acls, (acl) => aclKey({ ...acl, operation: "All" })).values(), (same) => {
    const { principal, host, type, name, patternType, permission } = same[0];
    const operations = [...new Set(same.map(({ operation }) => operation))];
    return { principal, host, resource: { type, name, patternType }, operations, permission };
  });
}

function aclOf(entry: StoredAcl, operationName: string): Acl | null {
  const { resource } = entry;
  const type = parseCodeName(resourceCodes, resource.type);
  const patternType = parseCodeName(patternCodes, (resource.patternType || "literal").replace(/^prefixed$/i, "prefix"));
  const operation = parseCodeName(operationCodes, operationName);
  const permission = parseCodeName(permissionCodes, entry.permission);
  const name = type === "cluster" ? CLUSTER : resource.name;
  if (!type || !patternType || !operation || !permission || !name) return null;
  const principal = entry.principal.includes(":") ? entry.principal : `User:${entry.principal}`;
  return { principal, host: entry.host ?? WILDCARD, type, name, patternType, operation, permission };
}

function knownPart(entry: StoredAcl): Acl[] {
  return entry.operations.flatMap((operation) => aclOf(entry, operation) ?? []);
}

function foreignPart(entry: StoredAcl): StoredAcl[] {
  const operations = entry.operations.filter((operation) => aclOf(entry, operation) === null);
  return operations.length === 0 ? [] : [{ ...entry, operations }];
}

function isSafe(entry: StoredAcl): boolean {
  return parseCodeName(permissionCodes, entry.permission) === "Allow" || foreignPart(entry).length === 0;
}
