/**
 * The registry's state: entries in a journal, and indexes of them in memory. Texts stay in the journal, and no schema is
 * parsed here, so none can keep the state from loading.
 *
 * Invariants:
 * - the indexes show only what is durable;
 * - an ID keeps its entry for ever; the permanent deletion of its last version erases only the content;
 * - a crash may keep just the first entries of a change, so a counter precedes its schema, and a schema its version.
 */

import { Buffer } from "node:buffer";
import { currentClient, limitReached, NO_CLIENT } from "../base/client.ts";
import { yieldToEventLoop } from "../base/clock.ts";
import { MemoryPool, MemoryReservation } from "../base/memory_budget.ts";
import { array, bool, bytes, int32, int64, string } from "../protocol/schema.ts";
import { entryType } from "../storage/journal/entry_type.ts";
import type { Journal, JournalEntry } from "../storage/journal/journal.ts";
import { refuseCall, type SchemaContent } from "./api.ts";
import type { Config } from "./bodies.ts";
import { DEFAULT_CONTEXT, splitSubject } from "./subjects.ts";

const schemaEntry = entryType(
  0,
  "Schema",
  { context: string(), id: int32() },
  {
    guid: string(),
    textHash: string(),
    contractHash: string(),
    uses: array(string()),
    recordNames: array(string()),
    /** JSON; empty once it is erased. */
    content: bytes(),
  },
);
const versionEntry = entryType(
  1,
  "Version",
  { subject: string(), version: int32() },
  { id: int32(), isDeleted: bool(), createdMs: int64(), isImported: bool().tagged(0, 0) },
);
const settingsEntry = entryType(2, "Settings", { scope: string() }, { json: bytes() });
/** The highest ID of a context, less the IDs that had been skipped by then. */
const counterEntry = entryType(3, "Counter", { context: string() }, { count: int64() });
/** The IDs that repairs have skipped. */
const repairsEntry = entryType(4, "Repairs", {}, { count: int64() });

/** The memory of an entry in the journal's map and in the indexes, beyond its own bytes. */
const ENTRY_BYTES = 500;
/** Schemas never expire, so they must leave room for groups and transactions. */
const PART_OF_POOL = 1 / 2;
const ENTRIES_PER_TURN = 1000;

/** What makes two schemas the same. */
export interface Identity {
  /** The hash of the type, the reprinted text and the references. */
  readonly textHash: string;
  /** The hash of the metadata and the rules. */
  readonly contractHash: string;
}

export interface StoredSchema extends Identity {
  readonly context: string;
  readonly id: number;
  readonly guid: string;
  /** The {@link versionKey} of each reference. Erased with the content. */
  uses: readonly string[];
  /** Empty if all were deleted permanently. */
  readonly versions: StoredVersion[];
}

export interface StoredVersion {
  readonly subject: string;
  readonly version: number;
  readonly schema: StoredSchema;
  readonly createdMs: number;
  isDeleted: boolean;
  /** Whether another registry has printed its text. */
  isImported?: boolean;
}

/** What a scope sets itself. */
export interface ScopeSettings {
  readonly config?: Config;
  readonly mode?: string;
}

export function versionKey({ subject, version }: Pick<StoredVersion, "subject" | "version">): string {
  return `${subject}/${version}`;
}

/** Changes are durable when they resolve, and must not overlap. They throw `KafkaError` or `RegistryError`. */
export class SchemaStore {
  /** Each subject's versions, oldest first. */
  readonly #bySubject = new Index<string, StoredVersion>();
  /** The subjects outside the default context, by their names without the prefix. */
  readonly #subjectsByName = new Map<string, Set<string>>();
  readonly #byId = new Index<number, StoredSchema>();
  /** Each context starts at ID 1, so searching `#byId` would make loading quadratic. */
  readonly #byContext = new Map<string, Map<number, StoredSchema>>();
  readonly #byGuid = new Index<string, StoredSchema>();
  readonly #byText = new Index<string, StoredSchema>();
  readonly #byUse = new Map<string, Set<StoredSchema>>();
  readonly #settings = new Map<string, ScopeSettings>();
  readonly #counters = new Map<string, number>();
  /** The registry's share of the memory pool. No single client may use all of it. */
  readonly #part: MemoryPool;
  /** The registry's memory is reserved twice: in the whole pool, and in `#part`. */
  readonly #reservations: readonly MemoryReservation[];
  #subjects: readonly string[] = [];
  #skippedByRepairs = 0;
  #revision = 0;

  /** @param journal null for an empty store. Only an owner's journal takes changes */
  constructor(
    private readonly journal: Pick<Journal, "entries" | "get"> & Partial<Journal> | null,
    private readonly pool: MemoryPool,
    private readonly skippedByRestores = 0,
  ) {
    this.#part = new MemoryPool(PART_OF_POOL * pool.limitBytes);
    this.#reservations = [pool, this.#part].map((one) => new MemoryReservation(one));
  }

  /** Builds the indexes. */
  async load(): Promise<void> {
    const versions = [];
    let count = 0;
    let total = 0;
    for (const entry of this.journal!.entries()) {
      const version = versionEntry.decode(entry);
      if (version) versions.push(version);
      else this.#loadEntry(entry);
      total += sizeOf(entry);
      if (++count % ENTRIES_PER_TURN === 0) await yieldToEventLoop();
    }
    for (const { key, value } of versions) {
      this.#indexVersion(key, value);
      if (++count % ENTRIES_PER_TURN === 0) await yieldToEventLoop();
    }
    this.#subjects = [...this.#bySubject.keys()].sort();
    for (const one of this.#reservations) one.resize(total, NO_CLIENT);
  }

  /** Gives the memory back to the pool. */
  release(): void {
    for (const one of this.#reservations) one.release();
  }

  /** All subjects in order, also soft-deleted subjects. Later changes do not show in the result. */
  get subjects(): readonly string[] {
    return this.#subjects;
  }

  /** The scopes that have a config or a mode. */
  get scopes(): string[] {
    return [...this.#settings.keys()];
  }

  /** Rises with each change after which the lookup of a known ID or GUID may have another answer. */
  get revision(): number {
    return this.#revision;
  }

  /** Returns the subjects that have this name in a context other than the default. */
  subjectsNamed(name: string): string[] {
    return [...this.#subjectsByName.get(name) ?? []].sort();
  }

  /** Oldest first, with the soft-deleted versions. */
  versionsOf(subject: string): readonly StoredVersion[] {
    return this.#bySubject.of(subject);
  }

  /** Returns the schemas with this ID or GUID, in all contexts. */
  schemasWith(id: number | string): readonly StoredSchema[] {
    return typeof id === "number" ? this.#byId.of(id) : this.#byGuid.of(id);
  }

  /** Returns the schemas of all contexts, also those whose content is erased. */
  schemas(): StoredSchema[] {
    return [...this.#byContext.values()].flatMap((byId) => [...byId.values()]);
  }

  schemaAt(context: string, id: number): StoredSchema | undefined {
    return this.#byContext.get(context)?.get(id);
  }

  /** Returns the schema of this identity, if that has a version. */
  schemaLike(context: string, identity: Identity): StoredSchema | undefined {
    return this.#byText.of(identity.textHash)
      .find((one) => one.context === context && isSameSchema(one, identity) && one.versions.length > 0);
  }

  /** Returns the versions that refer to a version. */
  referrersOf(version: StoredVersion): StoredVersion[] {
    return [...this.#byUse.get(versionKey(version)) ?? []].flatMap(({ versions }) => versions);
  }

  settingsOf(scope: string): ScopeSettings {
    return this.#settings.get(scope) ?? {};
  }

  /** Returns a {@link SchemaContent} as JSON. @throws {RegistryError} if the content has been erased */
  contentText(schema: StoredSchema): string {
    return utf8.decode(this.#stored(schema).content) || refuseCall("NO_SCHEMA", `Schema ${schema.id} not found`);
  }

  contentOf(schema: StoredSchema): SchemaContent {
    return JSON.parse(this.contentText(schema));
  }

  recordNamesOf(schema: StoredSchema): readonly string[] {
    return this.#stored(schema).recordNames;
  }

  /** Returns an ID above all that the context has had, also in a part of the journal that is lost. */
  nextId(context: string): number {
    let id = (this.#counters.get(context) ?? 0) + this.#skipped + 1;
    // The loss of generation.json lowers the skipped count.
    while (this.schemaAt(context, id)) id++;
    return id;
  }

  /** Keeps new schemas from getting this ID, or a lower one. */
  async reserve(context: string, id: number): Promise<void> {
    const entry = this.#counterUpTo({ context, id });
    await this.#append([entry]);
    this.#loadEntry(entry);
  }

  /** Adds a version, and its schema unless that has other versions. */
  async add(version: StoredVersion, content: SchemaContent, recordNames: readonly string[]): Promise<void> {
    const { schema, subject } = version;
    const entries = [
      ...schema.versions.length > 0 ? [] : [
        this.#counterUpTo(schema),
        schemaEntry.encode(schema, { ...schema, recordNames, content: Buffer.from(JSON.stringify(content)) }),
      ],
      versionEntry.encode(version, { ...version, id: schema.id }),
    ];
    await this.#append(entries);
    if (this.#byId.has(schema.id) || this.#byGuid.has(schema.guid)) this.#revision++;
    // The sort takes linear time, since only the last name is out of order.
    if (!this.#bySubject.has(subject)) this.#subjects = [...this.#subjects, subject].sort();
    for (const entry of entries) this.#loadEntry(entry);
  }

  async update(
    versions: readonly StoredVersion[],
    changes: Pick<StoredVersion, "isDeleted" | "isImported">,
  ): Promise<void> {
    await this.#append(versions.map((one) => versionEntry.encode(one, { ...one, id: one.schema.id, ...changes })));
    for (const version of versions) Object.assign(version, changes);
    this.#revision++;
  }

  /** Removes versions of one subject permanently. */
  async remove(versions: readonly StoredVersion[]): Promise<void> {
    const [{ subject }] = versions;
    const removed = new Set(versions);
    const unused = new Set(
      versions.map(({ schema }) => schema).filter((one) => one.versions.every((own) => removed.has(own))),
    );
    await this.#append([
      ...versions.map((one) => versionEntry.encode(one, null)),
      ...Array.from(
        unused,
        (one) => schemaEntry.encode(one, { ...one, uses: [], recordNames: [], content: new Uint8Array() }),
      ),
    ]);
    this.#revision++;
    for (const one of versions) one.schema.versions.splice(one.schema.versions.indexOf(one), 1);
    for (const schema of unused) this.#setUses(schema, []);
    const left = this.versionsOf(subject).filter((one) => !removed.has(one));
    if (left.length > 0) return void this.#bySubject.set(subject, left);
    this.#bySubject.delete(subject);
    const { name } = splitSubject(subject);
    const sameName = this.#subjectsByName.get(name);
    if (sameName?.delete(subject) && sameName.size === 0) this.#subjectsByName.delete(name);
    this.#subjects = this.#subjects.filter((one) => one !== subject);
  }

  async setSettings(scope: string, settings: ScopeSettings): Promise<void> {
    const isEmpty = settings.config === undefined && settings.mode === undefined;
    if (isEmpty && !this.#settings.has(scope)) return;
    await this.#append([
      settingsEntry.encode({ scope }, isEmpty ? null : { json: Buffer.from(JSON.stringify(settings)) }),
    ]);
    if (isEmpty) this.#settings.delete(scope);
    else this.#settings.set(scope, settings);
  }

  get #skipped(): number {
    return this.skippedByRestores + this.#skippedByRepairs;
  }

  #counterUpTo({ context, id }: Pick<StoredSchema, "context" | "id">): JournalEntry {
    return counterEntry.encode({ context }, { count: Math.max(this.#counters.get(context) ?? 0, id - this.#skipped) });
  }

  #stored(schema: StoredSchema) {
    return schemaEntry.decode(this.journal!.get(schemaEntry.encode(schema, null).key)!)!.value;
  }

  async #append(entries: readonly JournalEntry[]): Promise<void> {
    const { pool, journal } = this;
    const growth = entries.reduce((sum, entry) => sum + sizeOf(entry) - sizeOf(journal!.get(entry.key)), 0);
    const part = this.#part;
    const isFull = growth > Math.max(0, Math.min(part.roomFor(currentClient()), part.limitBytes - part.usedBytes));
    if (isFull) limitReached("client.memory.max.bytes");
    if (isFull || !pool.admits(currentClient(), growth)) {
      refuseCall("NOT_PERMITTED", "the registry is full: delete schemas permanently, or raise client.memory.max.bytes");
    }
    await journal!.append!(entries);
    if (journal!.failure === null) this.#reservations.forEach((one) => one.resize(one.bytes + growth));
  }

  #loadEntry(entry: JournalEntry): void {
    const schema = schemaEntry.decode(entry);
    if (schema) return this.#indexSchema(schema.key, schema.value);
    const version = versionEntry.decode(entry);
    if (version) return this.#indexVersion(version.key, version.value);
    const settings = settingsEntry.decode(entry);
    if (settings) this.#settings.set(settings.key.scope, JSON.parse(utf8.decode(settings.value.json)));
    const counter = counterEntry.decode(entry);
    if (counter) this.#counters.set(counter.key.context, counter.value.count);
    this.#skippedByRepairs = repairsEntry.decode(entry)?.value.count ?? this.#skippedByRepairs;
  }

  #indexSchema(
    { context, id }: Pick<StoredSchema, "context" | "id">,
    { guid, textHash, contractHash, uses }: Identity & Pick<StoredSchema, "guid" | "uses">,
  ): void {
    // An import may bring back an erased schema.
    const erased = this.schemaAt(context, id);
    if (erased) return this.#setUses(erased, uses);
    const schema = { context, id, guid, textHash, contractHash, uses: [], versions: [] };
    this.#byId.add(id, schema);
    this.#byContext.set(context, (this.#byContext.get(context) ?? new Map()).set(id, schema));
    this.#byGuid.add(guid, schema);
    this.#byText.add(textHash, schema);
    this.#setUses(schema, uses);
  }

  #setUses(schema: StoredSchema, uses: readonly string[]): void {
    for (const key of schema.uses) {
      const users = this.#byUse.get(key);
      if (users?.delete(schema) && users.size === 0) this.#byUse.delete(key);
    }
    schema.uses = uses;
    for (const key of uses) this.#byUse.set(key, (this.#byUse.get(key) ?? new Set<StoredSchema>()).add(schema));
  }

  #indexVersion(
    { subject, version }: Pick<StoredVersion, "subject" | "version">,
    { id, isDeleted, isImported, createdMs }: { id: number } & Omit<StoredVersion, "subject" | "version" | "schema">,
  ): void {
    const { context, name } = splitSubject(subject);
    const schema = this.schemaAt(context, id);
    // A repair has lost the schema.
    if (!schema) return;
    const stored = { subject, version, schema, createdMs, isDeleted, isImported };
    const isInOrder = (this.versionsOf(subject).at(-1)?.version ?? 0) < version;
    schema.versions.push(stored);
    this.#bySubject.add(subject, stored);
    if (context !== DEFAULT_CONTEXT) {
      this.#subjectsByName.set(name, (this.#subjectsByName.get(name) ?? new Set<string>()).add(subject));
    }
    if (!isInOrder) this.#bySubject.get(subject)!.sort((a, b) => a.version - b.version);
  }
}

/** Returns the entry that leaves out the next IDs of all contexts, for a journal that no store has loaded yet. */
export function entrySkippingIds(journal: Pick<Journal, "get">, count: number): JournalEntry {
  const former = journal.get(repairsEntry.encode({}, null).key);
  return repairsEntry.encode({}, { count: count + (former ? repairsEntry.decode(former)!.value.count : 0) });
}

/** Returns every ID that a journal has given out, in less time than loading a store takes. */
export function schemaIdsIn(entries: Iterable<JournalEntry>): Pick<StoredSchema, "context" | "id">[] {
  return Iterator.from(entries).flatMap((entry) => [schemaEntry.decode(entry)?.key ?? []].flat()).toArray();
}

export function isSameSchema(a: Identity, b: Identity): boolean {
  return a.textHash === b.textHash && a.contractHash === b.contractHash;
}

const utf8 = new TextDecoder();

function sizeOf(entry: JournalEntry | undefined): number {
  return entry?.value ? ENTRY_BYTES + entry.key.length + entry.value.length : 0;
}

/** A map with several values for a key. */
class Index<Key, Value> extends Map<Key, Value[]> {
  of(key: Key): readonly Value[] {
    return this.get(key) ?? [];
  }

  add(key: Key, value: Value): void {
    if (!this.get(key)?.push(value)) this.set(key, [value]);
  }
}
