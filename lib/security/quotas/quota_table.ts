/**
 * The configured quotas, and Apache Kafka's rules for which one applies to a client.
 *
 * A quota is set for an entity: a user, a client id, or both. Each is a name or the default (`null`). Each quota kind
 * is resolved separately, in this order of precedence:
 *
 *     user and client id · user, default client id · user ·
 *     default user, client id · default user, default client id · default user · client id · default client id
 *
 * The parts of the matching entity determine which connections share the quota: those with the same user and client id,
 * those with the same user, or those with the same client id.
 *
 * `connection_creation_rate` alone is set for an IP address, or for the default address (KIP-612).
 */

import { ErrorCode, isRefusal, type Refusal, refuse } from "../../base/errors.ts";
import { parseAddress } from "../../base/ip_address.ts";

/** Quota kinds, and whether their values must be integers. */
const kinds = {
  producer_byte_rate: { whole: true },
  consumer_byte_rate: { whole: true },
  request_percentage: { whole: false },
  controller_mutation_rate: { whole: false },
  connection_creation_rate: { whole: true },
} as const;

export type QuotaKind = keyof typeof kinds;
export const quotaKinds = Object.keys(kinds) as readonly QuotaKind[];

/** Tolerance for integers sent as floating point. */
const WHOLE_WITHIN = 1e-6;

/** The target of a quota. Each part is a name, null for the default, or absent if it is not part of the entity. */
export interface QuotaEntity {
  readonly user?: string | null;
  readonly clientId?: string | null;
  /** Never together with another part. */
  readonly ip?: string | null;
}

/** An entity in wire format. */
export type EntityParts = readonly { readonly entityType: string; readonly entityName: string | null }[];

export type QuotaValues = ReadonlyMap<QuotaKind, number>;

/** The quotas of one entity. */
export interface QuotaEntry {
  readonly entity: QuotaEntity;
  readonly values: QuotaValues;
}

/** The quota that applies to a client. */
export interface AppliedQuota {
  /** Per second. */
  readonly rate: number;
  /** A key that is equal for all connections that share the rate. */
  readonly scope: string;
}

/** One change of an entity's quotas. */
export interface QuotaChange {
  readonly key: string;
  readonly value: number;
  readonly remove: boolean;
}

/** An immutable table of quotas by entity. */
export class QuotaTable {
  static readonly empty = new QuotaTable(new Map());
  readonly #entries: ReadonlyMap<string, QuotaEntry>;
  readonly #present = new Set<QuotaKind>();

  private constructor(entries: ReadonlyMap<string, QuotaEntry>) {
    this.#entries = entries;
    for (const { values } of entries.values()) for (const kind of values.keys()) this.#present.add(kind);
  }

  /** Creates a table. For a repeated entity, the last non-empty entry wins. */
  static of(entries: Iterable<QuotaEntry>): QuotaTable {
    const kept = [...entries].filter(({ values }) => values.size > 0);
    return new QuotaTable(new Map(kept.map((entry) => [keyOf(entry.entity), entry])));
  }

  /** Returns all entities that have quotas, in no particular order. */
  entries(): Iterable<QuotaEntry> {
    return this.#entries.values();
  }

  /** Returns the quotas set for exactly this entity. */
  valuesOf(entity: QuotaEntity): QuotaValues {
    return this.#entries.get(keyOf(entity))?.values ?? new Map();
  }

  /** Returns whether any entity has a quota of this kind. */
  has(kind: QuotaKind): boolean {
    return this.#present.has(kind);
  }

  /** Returns the quota that applies to a client, or null. */
  find(kind: QuotaKind, user: string, clientId: string): AppliedQuota | null {
    if (!this.#present.has(kind)) return null;
    for (const userPart of [user, null]) {
      const both = this.#valueOf(kind, { user: userPart, clientId }) ??
        this.#valueOf(kind, { user: userPart, clientId: null });
      if (both !== undefined) return { rate: both, scope: keyOf({ user, clientId }) };
      const rate = this.#valueOf(kind, { user: userPart });
      if (rate !== undefined) return { rate, scope: keyOf({ user }) };
    }
    const rate = this.#valueOf(kind, { clientId }) ?? this.#valueOf(kind, { clientId: null });
    return rate === undefined ? null : { rate, scope: keyOf({ clientId }) };
  }

  /** Returns the rate of new connections that applies to an address, or null. */
  findForAddress(ip: string): AppliedQuota | null {
    const kind = "connection_creation_rate";
    if (!this.#present.has(kind)) return null;
    const rate = this.#valueOf(kind, { ip }) ?? this.#valueOf(kind, { ip: null });
    return rate === undefined ? null : { rate, scope: ip };
  }

  #valueOf(kind: QuotaKind, entity: QuotaEntity): number | undefined {
    return this.#entries.get(keyOf(entity))?.values.get(kind);
  }

  /** Returns a new table with the entity's changes applied, or a refusal. */
  altered(entity: QuotaEntity, changes: readonly QuotaChange[]): QuotaTable | Refusal {
    const entry = this.entryAfter(entity, changes);
    return isRefusal(entry) ? entry : this.with([entry]);
  }

  /** Returns the entity's quotas after the changes, or a refusal. */
  entryAfter(entity: QuotaEntity, changes: readonly QuotaChange[]): QuotaEntry | Refusal {
    const values = new Map(this.valuesOf(entity));
    const named = new Set<string>();
    for (const { key, value, remove } of changes) {
      if (named.has(key)) return refuse(ErrorCode.INVALID_REQUEST, `${key} is named more than once`);
      named.add(key);
      if (remove) {
        if (isQuotaKind(key)) values.delete(key);
        continue;
      }
      if (!isQuotaKind(key)) return refuse(ErrorCode.INVALID_REQUEST, unknownKind(key));
      const fits = (key === "connection_creation_rate") === (entity.ip !== undefined);
      const problem = fits
        ? valueProblem(key, value)
        : "an IP address can only have the quota connection_creation_rate, and only IP addresses can have it";
      if (problem !== null) return refuse(ErrorCode.INVALID_REQUEST, problem);
      values.set(key, kinds[key].whole ? Math.round(value) : value);
    }
    return { entity, values };
  }

  /** Returns a new table in which these entries replace those of their entities. */
  with(changed: readonly QuotaEntry[]): QuotaTable {
    const entries = new Map(this.#entries);
    for (const entry of changed) {
      entries.delete(keyOf(entry.entity));
      if (entry.values.size > 0) entries.set(keyOf(entry.entity), entry);
    }
    return new QuotaTable(entries);
  }
}

/** Parses an entity from wire format. Returns a refusal if it is invalid. */
export function entityOf(parts: EntityParts): QuotaEntity | Refusal {
  if (parts.length === 0) return refuse(ErrorCode.INVALID_REQUEST, "the entity is empty");
  const entity: Partial<Record<keyof QuotaEntity, string | null>> = {};
  for (const { entityType, entityName } of parts) {
    const field = fieldOf(entityType);
    if (field === null) {
      return refuse(ErrorCode.INVALID_REQUEST, `quotas are for users, client ids and addresses, not for ${entityType}`);
    }
    if (entityName === "") return refuse(ErrorCode.INVALID_REQUEST, `the name of the ${entityType} is empty`);
    entity[field] = entityName;
  }
  const { ip, ...others } = entity;
  if (ip === undefined) return entity;
  if (Object.keys(others).length > 0) {
    return refuse(ErrorCode.INVALID_REQUEST, "ip cannot be combined with user or client-id");
  }
  return ip === null || parseAddress(ip) !== null
    ? entity
    : refuse(ErrorCode.INVALID_REQUEST, `${ip} is not an IP address`);
}

/** Converts an entity to wire format. */
export function partsOf({ user, clientId, ip }: QuotaEntity): { entityType: string; entityName: string | null }[] {
  const parts = [];
  if (user !== undefined) parts.push({ entityType: "user", entityName: user });
  if (clientId !== undefined) parts.push({ entityType: "client-id", entityName: clientId });
  if (ip !== undefined) parts.push({ entityType: "ip", entityName: ip });
  return parts;
}

/** Returns the entity field for a wire entity type, or null if the type is unsupported. */
export function fieldOf(entityType: string): keyof QuotaEntity | null {
  return entityType === "user" || entityType === "ip" ? entityType : entityType === "client-id" ? "clientId" : null;
}

export function isQuotaKind(key: string): key is QuotaKind {
  return Object.hasOwn(kinds, key);
}

/** Validates a quota value. Returns an error message, or null if it is valid. */
export function valueProblem(kind: QuotaKind, value: number): string | null {
  if (!(value > 0) || value === Infinity) return `${kind} must be a number greater than 0, not ${value}`;
  if (!kinds[kind].whole) return null;
  if (value > 2 ** 63) return `${kind} must fit into 64 bits`;
  if (kind === "connection_creation_rate" && value > 2 ** 31 - 1) return `${kind} must fit into 32 bits`;
  const isWhole = Math.abs(value - Math.round(value)) <= WHOLE_WITHIN && Math.round(value) > 0;
  return isWhole ? null : `${kind} must be a whole number, not ${value}`;
}

function unknownKind(key: string): string {
  return `${JSON.stringify(key)} is not a quota, expected one of ${quotaKinds.join(", ")}`;
}

/** Returns a unique key for an entity. Each part is empty (absent), "*" (default), or "=" followed by the name. */
function keyOf({ user, clientId, ip }: QuotaEntity): string {
  if (ip !== undefined) return `ip ${ip && parseAddress(ip)}`;
  return `${keyPart(user)}\0${keyPart(clientId)}`;
}

function keyPart(name: string | null | undefined): string {
  return name === undefined ? "" : name === null ? "*" : `=${name}`;
}
