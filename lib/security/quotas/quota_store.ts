/**
 * Stores client quotas in `DATA/__cluster/configs/quotas.json`:
 * `{"version": 1, "quotas": [{"user": "alice", "clientId": null, "values": {"producer_byte_rate": 1024}}]}`.
 * Null means the default; an omitted field is not part of the entity. All brokers share the file and poll it for
 * changes. Unknown quotas (from a newer kaas) are preserved and have no effect.
 */

import * as z from "zod";
import { isRefusal, type Refusal } from "../../base/errors.ts";
import { StateFile, type StateOptions } from "../../volume/state/state_file.ts";
import {
  isQuotaKind,
  type QuotaEntity,
  type QuotaEntry,
  type QuotaKind,
  QuotaTable,
  valueProblem,
} from "./quota_table.ts";

const name = z.string().nullable().optional();
const fileSchema = z.looseObject({
  version: z.literal(1),
  hasInherited: z.boolean().optional(),
  quotas: z.array(z.looseObject({ user: name, clientId: name, ip: name, values: z.record(z.string(), z.number()) })),
});
type StoredQuotas = z.infer<typeof fileSchema>;
type StoredQuota = StoredQuotas["quotas"][number];

const NO_QUOTAS: StoredQuotas = { version: 1, quotas: [] };

/** Keeps the quota table in sync with its file. */
export class QuotaStore {
  readonly #file: StateFile<StoredQuotas>;
  #table = QuotaTable.empty;

  private constructor(options: StateOptions, private readonly inherited: readonly StoredQuota[]) {
    this.#file = new StateFile(options, {
      name: "quotas.json",
      isLarge: true,
      initial: NO_QUOTAS,
      fallback: NO_QUOTAS,
      parse: (json) => fileSchema.parse(json),
      apply: ({ quotas, hasInherited }) =>
        this.#table = QuotaTable.of([...hasInherited ? [] : inherited, ...quotas].map(knownPart)),
    });
  }

  /**
   * Reads the file.
   * @param inherited quotas from elsewhere, for entities without their own. The next change copies them into the file,
   *   and from then on only the file counts, so that they can be removed.
   * @throws {DiskError}
   */
  static async load(options: StateOptions, inherited: readonly StoredQuota[] = []): Promise<QuotaStore> {
    const store = new QuotaStore(options, inherited);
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

  /** The quotas now in effect. */
  get table(): QuotaTable {
    return this.#table;
  }

  /** Applies `alter` to the quotas on the volume. Resolves to null when the change is durable and in effect. */
  alter(alter: (present: QuotaTable) => QuotaTable | Refusal): Promise<Refusal | null> {
    return this.#file.alter(({ quotas, hasInherited }) => {
      const table = alter(this.#table);
      if (isRefusal(table)) return table;
      const known = Array.from(
        table.entries(),
        ({ entity, values }) => ({ ...entity, values: Object.fromEntries(values) }),
      );
      const foreign = quotas.map(foreignPart).filter(({ values }) => Object.keys(values).length > 0);
      if (this.inherited.length > 0) hasInherited = true;
      return { version: 1, hasInherited, quotas: [...known, ...foreign] };
    });
  }

  /** Starts polling for changes by other brokers. */
  start(): void {
    this.#file.start();
  }

  stop(): void {
    this.#file.stop();
  }
}

function knownPart({ user, clientId, ip, values }: StoredQuota): QuotaEntry {
  const known = new Map<QuotaKind, number>();
  for (const [kind, value] of Object.entries(values)) if (isKnown(kind, value)) known.set(kind, value);
  const entity: QuotaEntity = {
    ...(user === undefined ? {} : { user }),
    ...(clientId === undefined ? {} : { clientId }),
    ...(ip === undefined ? {} : { ip }),
  };
  // An entity can have several entries; see foreignPart.
  return { entity, values: known };
}

/** Returns an entry's unknown or invalid quotas, which are written back as a separate entry. */
function foreignPart(quota: StoredQuota): StoredQuota {
  return { ...quota, values: Object.fromEntries(Object.entries(quota.values).filter((entry) => !isKnown(...entry))) };
}

function isKnown(kind: string, value: number): kind is QuotaKind {
  return isQuotaKind(kind) && valueProblem(kind, value) === null;
}
