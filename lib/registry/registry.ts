/**
 * The rules of the registry, on the broker that owns its journal. Subjects are qualified, and rights have been checked.
 *
 * A change holds the lock of its scope throughout, so a new version follows the versions that it was compared with. It
 * holds the commit lock only to check what involves other subjects, and to write. So a slow schema blocks only its subject.
 */

import { KeyedMutex, Mutex } from "../base/async/mutex.ts";
import { type Clock, nextTurn } from "../base/clock.ts";
import {
  type Contract,
  MAX_IMPORTS,
  MAX_SOURCE_LENGTH,
  type Reference,
  refuseAtBound,
  refuseCall,
  RegistryCode,
  RegistryError,
  type SchemaContent,
} from "./api.ts";
import type { Config, SchemaBody } from "./bodies.ts";
import { checkRules, contractHashOf, guidOf, hashOf, mergedContract, withVersion } from "./contracts.ts";
import type { SchemaSource, TextForm } from "./formats/parsed_schema.ts";
import type { SchemaThread } from "./schema_thread.ts";
import type { ExamineOptions, SchemaWork } from "./schema_work.ts";
import {
  isSameSchema,
  type SchemaStore,
  type ScopeSettings,
  type StoredSchema,
  type StoredVersion,
  versionKey,
} from "./store.ts";
import { DEFAULT_CONTEXT, GLOBAL_SCOPE, referencedSubject, splitSubject } from "./subjects.ts";

export const LATEST = -1;
const MAX_INT32 = 2 ** 31 - 1;
/** Bounds the search among all earlier versions, and the comparisons with them. */
const COMPARISONS_MS = 30_000;

/** Throws unless the caller may read a subject. References lead to subjects that the call does not name. */
type RequireVisible = (subject: string) => void;

/** A schema that a client has sent for a subject. */
export interface Submission {
  readonly subject: string;
  readonly body: SchemaBody;
  readonly normalizes: boolean;
  readonly countsEntries: ExamineOptions["countsEntries"];
  readonly requireVisible: RequireVisible;
}

/** A submission that has been examined. */
interface Candidate {
  readonly content: SchemaContent;
  readonly source: SchemaSource;
  readonly referenced: readonly StoredVersion[];
  /** The hash to store comes first. A stored schema with any of these is the same. */
  readonly textHashes: readonly string[];
  /** The text hashes that kaas 0.2.0 would have stored, if they differ. */
  readonly formerHashes: readonly string[];
  readonly meanings: Partial<ReturnType<SchemaWork["examine"]>["meanings"]>;
  readonly recordNames: readonly string[];
  /** Why the text cannot be parsed. Only an import stores such a text, and only the same text finds it. */
  readonly refusal?: RegistryError;
}

export type VersionTest = (version: StoredVersion) => boolean;

/** Methods throw `RegistryError`. Changes are durable when they resolve, and throw `KafkaError` if the journal fails. */
export class Registry {
  readonly #scopes = new KeyedMutex();
  readonly #commits = new Mutex();
  /**
   * The hash of each schema's canonical form (see `ParsedSchema.meaning`); null if its text cannot be parsed. Computed
   * on first use and not persisted, so that a later version of kaas can recognize more texts as equivalent.
   */
  readonly #meanings = new WeakMap<StoredSchema, string | null>();
  readonly #name: string;

  constructor(
    readonly store: SchemaStore,
    private readonly thread: SchemaThread,
    private readonly clock: Clock,
    readonly owner: { readonly clusterId: string; readonly nodeId: number },
  ) {
    this.#name = `${owner.nodeId}-${clock.wallMs()}`;
  }

  /** Changes whenever the store's revision does, and each time the journal is loaded. */
  get revision(): string {
    return `${this.#name}-${this.store.revision}`;
  }

  /** Returns the config in effect. */
  configOf(scope: string): Config & { compatibility: string } {
    const configs = this.#settingsFor(scope).map(({ config }) => config).reverse();
    return Object.assign({ compatibility: "BACKWARD" }, ...configs);
  }

  /** Returns the mode in effect. */
  modeOf(scope: string): string {
    const modes = this.#settingsFor(scope).flatMap(({ mode }) => mode ?? []);
    return modes.find((mode) => mode === "READONLY_OVERRIDE") ?? modes[0] ?? "READWRITE";
  }

  /** Returns the versions that are not deleted, oldest first. */
  liveVersions(subject: string): StoredVersion[] {
    return this.store.versionsOf(subject).filter(({ isDeleted }) => !isDeleted);
  }

  /** Returns at least one version, oldest first. */
  versions(subject: string, withDeleted: boolean, isEligible: VersionTest = () => true): readonly StoredVersion[] {
    const versions = this.store.versionsOf(subject).filter((one) => (withDeleted || !one.isDeleted) && isEligible(one));
    return versions.length > 0 ? versions : refuseCall("NO_SUBJECT", `Subject '${subject}' not found.`);
  }

  version(subject: string, number: number, withDeleted: boolean, isEligible?: VersionTest): StoredVersion {
    return pick(this.versions(subject, withDeleted, isEligible), number) ??
      refuseCall("NO_VERSION", `Version ${number} not found.`);
  }

  async print(version: StoredVersion, form: TextForm, requireVisible: RequireVisible): Promise<string> {
    const source = this.#sourceOf(version.subject, this.store.contentOf(version.schema), requireVisible);
    return (await this.thread.run(source.type, "print", source, form)).value;
  }

  /** Returns the version that has the submitted schema. */
  async lookUp(submission: Submission, withDeleted: boolean, isEligible?: VersionTest): Promise<StoredVersion> {
    const { subject } = submission;
    this.versions(subject, withDeleted);
    const candidate = await this.#examine(submission);
    const { formerHashes, meanings, refusal } = candidate;
    const isShifted: VersionTest = (one) => this.#means(one, meanings.shifted, candidate);
    // A lookup also accepts the looser matches that Confluent and kaas 0.2.0 accept. A registration does not, because
    // their Protobuf message indexes may differ from the client's.
    const lastResort: VersionTest = (one) =>
      formerHashes.includes(one.schema.textHash) || (this.#normalizes(submission) && isShifted(one)) ||
      (one.isImported === true && this.#means(one, meanings.bareAndShifted, candidate));
    const versions = this.versions(subject, withDeleted, isEligible);
    const found = await this.#find(versions, submission, candidate, lastResort);
    if (found) return found;
    if (refusal) throw refusal;
    const hint = "; this client gives the messages after a map other positions than the registered text does";
    return refuseCall("NO_SCHEMA", `Schema not found${versions.some(isShifted) ? hint : ""}`);
  }

  /** Returns why a schema is incompatible with one version, or else with those that a registration would look at. */
  async check(submission: Submission, number?: number): Promise<string[]> {
    const { subject } = submission;
    const live = this.liveVersions(subject);
    const versions = number === undefined || (number === LATEST && live.length === 0)
      ? live
      : [pick(live, number) ?? refuseCall("NO_VERSION", `Version ${number} not found.`)];
    return await this.#problems(submission, await this.#examine(submission), this.#contractOf(submission), versions);
  }

  /**
   * Returns the version that has the schema, and adds that version if there is none.
   * @param requireLink throws unless the caller may add a version that refers to this subject
   */
  register(
    submission: Submission,
    requireLink: (target: string) => void,
  ): Promise<{ version: StoredVersion; isNew: boolean }> {
    const { subject, body } = submission;
    const { id = -1, version: wanted = 0 } = body;
    return this.#scopes.run(subject, async () => {
      if (id > 0) return await this.#import(submission, id);
      const live = this.liveVersions(subject);
      const contract = this.#contractOf(submission);
      const candidate = await this.#examine(submission);
      const eligible = wanted === 0 ? live : [pick(live, wanted) ?? []].flat();
      const known = await this.#find(eligible, submission, candidate);
      if (known) return { version: known, isNew: false };
      for (const target of candidate.referenced) requireLink(target.subject);
      this.#requireMode(subject, "READWRITE");
      if (this.configOf(subject).validateRules !== false) checkRules(body.ruleSet);
      const number = this.#nextVersion(subject);
      if (wanted > 0 && wanted !== number) refuseCall("INVALID_SCHEMA", `version: the next version is ${number}`);
      const problems = await this.#problems(submission, candidate, contract, live);
      if (problems.length > 0) {
        refuseCall(
          "INCOMPATIBLE",
          `The schema is incompatible with an earlier schema of "${subject}": ${problems.join("; ")}`,
        );
      }
      const content = { ...candidate.content, ...withVersion(contract, number, wanted !== 0) };
      return await this.#commit({ subject, version: number }, { ...candidate, content }, null);
    });
  }

  /** Deletes one version, or else all. Returns their numbers. A refusal names only the versions that `isVisible`. */
  delete(subject: string, number: number | undefined, isPermanent: boolean, isVisible: VersionTest): Promise<number[]> {
    const { store } = this;
    return this.#change(subject, async () => {
      this.#requireWritable(subject);
      const chosen = number === undefined
        ? this.versions(subject, true)
        : [this.version(subject, number, isPermanent || number !== LATEST)];
      const doomed = new Set(chosen.filter(({ isDeleted }) => isDeleted === isPermanent));
      const kind = number === undefined ? "SUBJECT" : "VERSION";
      const what = `Subject '${subject}'${number === undefined ? "" : ` version ${chosen[0].version}`}`;
      if (isPermanent && doomed.size < chosen.length) {
        refuseCall(`${kind}_NOT_SOFT_DELETED`, `${what} must be soft deleted first.`);
      }
      if (doomed.size === 0) {
        refuseCall(`${kind}_SOFT_DELETED`, `${what} was soft deleted; only permanent deletion is left.`);
      }
      for (const version of doomed) {
        // The records of a soft-deleted schema must stay readable.
        const referrer = store.referrersOf(version).find((one) => !doomed.has(one) && (isPermanent || !one.isDeleted));
        if (referrer) {
          const name = isVisible(referrer)
            ? `Schema ${referrer.schema.id} (${versionKey(referrer)})`
            : "Another schema";
          refuseCall("REFERENCED", `${name} has a reference to ${versionKey(version)}.`);
        }
      }
      await (isPermanent ? store.remove([...doomed]) : store.update([...doomed], { isDeleted: true }));
      if (store.versionsOf(subject).length === 0) await store.setSettings(subject, {});
      return Array.from(doomed, ({ version }) => version);
    });
  }

  /** Sets the given fields of a scope's config, and clears those that are undefined. Without `changes`, removes the config. */
  configure(scope: string, changes: Config | undefined): Promise<void> {
    return this.#change(scope, () => {
      this.#requireWritable(scope);
      const { config, mode } = this.store.settingsOf(scope);
      const fields = Object.entries(changes ? { ...config, ...changes } : {}).filter(([, value]) =>
        value !== undefined
      );
      if ({ ...this.configOf(scope), ...changes }.validateRules !== false) {
        checkRules(changes?.defaultRuleSet);
        checkRules(changes?.overrideRuleSet);
      }
      return this.store.setSettings(scope, {
        mode,
        config: fields.length > 0 ? Object.fromEntries(fields) : undefined,
      });
    });
  }

  /** Sets or removes a scope's mode. */
  setMode(scope: string, mode: string | undefined, isForced: boolean): Promise<void> {
    return this.#change(scope, () => {
      if (mode === "IMPORT" && !isForced && this.modeOf(scope) !== mode) {
        const subjects = splitSubject(scope).name === "" ? this.store.subjects : [scope];
        if (subjects.some((subject) => scopesOf(subject).includes(scope) && this.liveVersions(subject).length > 0)) {
          refuseCall("NOT_PERMITTED", "Cannot import while there are subjects, except with force=true");
        }
      }
      return this.store.setSettings(scope, { ...this.store.settingsOf(scope), mode });
    });
  }

  /** Keeps new schemas of a context from getting this ID, or a lower one. */
  reserve(context: string, id: number): Promise<void> {
    if (!(Number.isInteger(id) && id > 0 && id <= MAX_INT32)) {
      refuseCall("BAD_REQUEST", "expected an ID from 1 to 2^31-1");
    }
    return this.#commits.run(() => this.store.reserve(context, id));
  }

  #change<T>(scope: string, change: () => Promise<T>): Promise<T> {
    return this.#scopes.run(scope, () => this.#commits.run(change));
  }

  #settingsFor(scope: string): ScopeSettings[] {
    return scopesOf(scope).map((one) => this.store.settingsOf(one));
  }

  #requireWritable(scope: string): void {
    if (this.modeOf(scope).startsWith("READONLY")) {
      refuseCall("NOT_PERMITTED", `${scope || "The registry"} is in read-only mode`);
    }
  }

  #requireMode(subject: string, mode: "READWRITE" | "IMPORT"): void {
    this.#requireWritable(subject);
    if (this.modeOf(subject) === mode) return;
    const rule = mode === "IMPORT"
      ? "is not in import mode, so it takes no id"
      : "is in import mode, which needs an id";
    refuseCall("NOT_PERMITTED", `Subject ${subject} ${rule}`);
  }

  #nextVersion(subject: string): number {
    return (this.store.versionsOf(subject).at(-1)?.version ?? 0) + 1;
  }

  #latestContent(subject: string): SchemaContent | undefined {
    const latest = this.liveVersions(subject).at(-1);
    return latest && this.store.contentOf(latest.schema);
  }

  #normalizes({ subject, normalizes }: Submission): boolean {
    return normalizes || this.configOf(subject).normalize === true;
  }

  #contractOf({ subject, body }: Submission): Contract {
    return mergedContract(body, this.#latestContent(subject), this.configOf(subject));
  }

  /**
   * Finds the version that matches a candidate. Tries the same text, then an equivalent schema, then an imported schema
   * whose custom options Confluent has dropped, and then `lastResort`.
   */
  async #find(
    versions: readonly StoredVersion[],
    submission: Submission,
    candidate: Candidate,
    lastResort: VersionTest = () => false,
  ) {
    const { textHashes, meanings, refusal } = candidate;
    const contracts = [submission.body, this.#contractOf(submission)];
    const exact = matching(versions.filter(({ schema }) => textHashes.includes(schema.textHash)), contracts);
    if (exact || refusal) return exact;
    const spend = timeLimit();
    for (const version of versions.filter(({ schema }) => !this.#meanings.has(schema))) {
      spend(await this.#learnMeaning(version));
    }
    const tests: VersionTest[] = [
      (one) => this.#means(one, meanings.own, candidate),
      (one) => one.isImported === true && this.#means(one, meanings.bare, candidate),
      lastResort,
    ];
    // A permanent deletion may have come in between.
    const left = versions.filter((one) => one.schema.versions.length > 0);
    return tests.values().map((test) => matching(left.filter(test), contracts)).find(Boolean);
  }

  /**
   * Returns whether a version has this canonical hash and the candidate's references. A candidate without references
   * matches any references, because Java's generated classes inline the types that they use.
   */
  #means({ schema }: StoredVersion, meaning: string | undefined, { referenced }: Candidate): boolean {
    if (meaning === undefined || this.#meanings.get(schema) !== meaning) return false;
    return referenced.length === 0 ||
      new Set(referenced.map(versionKey)).symmetricDifference(new Set(schema.uses)).size === 0;
  }

  /** Computes and caches the hash of a version's canonical form. Resolves to the time that took, in ms. */
  async #learnMeaning({ subject, schema }: StoredVersion): Promise<number> {
    if (this.#meanings.has(schema) || schema.versions.length === 0) return 0;
    const content = this.store.contentOf(schema);
    // Skip the ACL check on references: the hash reveals nothing to a caller who does not have the whole schema.
    const source = this.#sourceOf(subject, content, () => {});
    const learned = await this.thread.run(source.type, "meaning", source).catch(invalidity);
    const isParsed = !(learned instanceof RegistryError);
    this.#meanings.set(schema, isParsed ? learned.value : null);
    return isParsed ? learned.spentMs : 0;
  }

  /** An import keeps the text byte for byte, even if it cannot be parsed, and can be repeated. */
  async #import(submission: Submission, id: number) {
    const { subject, body: { schema, metadata, ruleSet, guid, deleted, version: wanted = 0 } } = submission;
    const candidate = await this.#examine(submission, true);
    const present = this.store.versionsOf(subject)
      .findLast((one) => wanted > 0 ? one.version === wanted : one.schema.id === id && !one.isDeleted);
    const isPresent = present?.schema.id === id && hasText(present.schema, candidate) &&
      matching([present], [submission.body]);
    const revives = present?.isDeleted && !deleted;
    if (isPresent && !revives && (present.isImported || this.modeOf(subject) !== "IMPORT")) {
      return { version: present, isNew: false };
    }
    this.#requireMode(subject, "IMPORT");
    if (isPresent) {
      await this.#commits.run(() =>
        this.store.update([present], { isDeleted: present.isDeleted && !revives, isImported: true })
      );
      return { version: present, isNew: revives === true };
    }
    if (present) refuseCall("NOT_PERMITTED", `${versionKey(present)} already has another schema or ID`);
    const content = { ...candidate.content, ...schema && { schema }, metadata, ruleSet };
    const version = wanted > 0 ? wanted : this.#nextVersion(subject);
    return await this.#commit({ subject, version }, { ...candidate, content }, { id, guid });
  }

  #commit(
    place: Pick<StoredVersion, "subject" | "version">,
    candidate: Candidate,
    imported: Pick<SchemaBody, "id" | "guid"> | null,
  ) {
    const { store, clock } = this;
    return this.#commits.run(async () => {
      this.#requireMode(place.subject, imported ? "IMPORT" : "READWRITE");
      const gone = candidate.referenced.find((one) =>
        !one.schema.versions.includes(one) || (one.isDeleted && !imported)
      );
      if (gone) refuseCall("INVALID_SCHEMA", `Invalid schema: the reference ${versionKey(gone)} has been deleted`);
      const schema = this.#schemaFor(splitSubject(place.subject).context, candidate, imported ?? {});
      if (Math.max(schema.id, place.version) > MAX_INT32) {
        refuseCall("NOT_PERMITTED", "the IDs or versions are used up");
      }
      const version = { ...place, schema, createdMs: clock.wallMs(), isDeleted: false, isImported: imported !== null };
      await store.add(version, candidate.content, candidate.recordNames);
      return { version, isNew: true };
    });
  }

  /** Returns the stored schema that a candidate equals, or else a schema with an unused ID. */
  #schemaFor(
    context: string,
    candidate: Candidate,
    given: Pick<SchemaBody, "id" | "guid">,
  ): StoredSchema {
    const { store } = this;
    const { content, textHashes, referenced } = candidate;
    const identity = { textHash: textHashes[0], contractHash: contractHashOf(content) };
    const known = given.id === undefined ? store.schemaLike(context, identity) : store.schemaAt(context, given.id);
    if (known && !(hasText(known, candidate) && known.contractHash === identity.contractHash)) {
      refuseCall("NOT_PERMITTED", `ID ${known.id} belongs to another schema`);
    }
    const uses = referenced.map(versionKey);
    if (known) return { ...known, uses };
    // The same text means another schema if its references do, and MD5 collisions can be made.
    // Only the default context uses Confluent's GUIDs, so that no other context can take one of them first.
    const salts = context === DEFAULT_CONTEXT
      ? [identity.contractHash, hashOf(identity)]
      : [hashOf([context, identity])];
    const guids = given.guid ? [given.guid.toLowerCase()] : salts.map((salt) => guidOf(content, salt));
    const guid = guids.find((one) => store.schemasWith(one).every((other) => isSameSchema(other, identity))) ??
      refuseCall("NOT_PERMITTED", `GUID ${guids[0]} belongs to another schema`);
    return {
      ...identity,
      context,
      id: given.id ?? store.nextId(context),
      guid,
      uses,
      versions: [],
    };
  }

  async #examine(submission: Submission, isImport = false): Promise<Candidate> {
    const { subject, body, countsEntries, requireVisible } = submission;
    // An imported text stays as it is, so its identity must not depend on the config of a subject.
    const normalizes = !isImport && this.#normalizes(submission);
    // New metadata or rules may come without the schema.
    const given = body.schema?.trim() ? body : (body.metadata ?? body.ruleSet) && this.#latestContent(subject);
    if (!given?.schema) refuseCall("INVALID_SCHEMA", "Invalid schema: the schema is empty");
    const references = (given.references ?? []).map((one) => ({
      ...one,
      version: this.#referenced(one, subject).version,
    }));
    const sorted = references.toSorted((a, b) => a.name < b.name ? -1 : 1);
    const referenced = sorted.map((one) => this.#referenced(one, subject));
    const schemaType = given.schemaType || "AVRO";
    const source = this.#sourceOf(subject, { schemaType, schema: given.schema, references }, requireVisible);
    const examined = await this.thread.run(schemaType, "examine", source, {
      normalizes,
      countsEntries: isImport ? { text: true, descriptor: true } : countsEntries,
      maxParts: this.thread.sizes.maxParts,
    }).then(({ value }) => value, invalidity);
    const contentOf = (schema: string) => ({ schemaType, ...references.length > 0 && { references }, schema });
    const withReferences = (hash: string) =>
      hashOf([schemaType, hash, sorted, referenced.map((one) => one.schema.textHash)]);
    if (examined instanceof RegistryError) {
      const textHashes = [withReferences(hashOf({ unparsed: source.text }))];
      return {
        content: contentOf(source.text),
        source,
        referenced,
        textHashes,
        formerHashes: [],
        meanings: {},
        recordNames: [],
        refusal: examined,
      };
    }
    const { text, hashes, formerHashes, meanings, recordNames } = examined;
    const content = contentOf(text);
    // The reprinted text must be within the limits too.
    this.#sourceOf(subject, content, requireVisible);
    const textHashes = hashes.map(withReferences);
    return {
      content,
      source,
      referenced,
      textHashes,
      formerHashes: formerHashes.map(withReferences),
      meanings,
      recordNames,
    };
  }

  #referenced({ name, subject: given, version }: Reference, referrer: string): StoredVersion {
    const subject = referencedSubject(given, referrer);
    return pick(version === LATEST ? this.liveVersions(subject) : this.store.versionsOf(subject), version) ??
      refuseCall(
        "INVALID_SCHEMA",
        `Invalid schema: the reference ${name} names ${subject}/${version}, which does not exist`,
      );
  }

  #sourceOf(subject: string, root: SchemaContent, requireVisible: RequireVisible): SchemaSource {
    const imports: { name: string; text: string }[] = [];
    const seen = new Set<string>();
    let length = root.schema.length;
    const visit = (referrer: string, { references = [] }: SchemaContent) => {
      if (seen.size > MAX_IMPORTS || length > MAX_SOURCE_LENGTH) {
        refuseAtBound(
          "the size of a schema",
          "INVALID_SCHEMA",
          `Invalid schema: it may use ${MAX_IMPORTS} others, with ${MAX_SOURCE_LENGTH >> 20} MiB in all`,
        );
      }
      for (const reference of references) {
        const target = referencedSubject(reference.subject, referrer);
        const key = `${reference.name}\n${target}\n${reference.version}`;
        if (seen.has(key)) continue;
        seen.add(key);
        requireVisible(target);
        const version = this.#referenced(reference, referrer);
        const text = this.store.contentText(version.schema);
        const content: SchemaContent = JSON.parse(text);
        length += text.length;
        visit(version.subject, content);
        imports.push({ name: reference.name, text: content.schema });
      }
    };
    visit(subject, root);
    return { type: root.schemaType!, text: root.schema, imports };
  }

  /** Returns the problems with the latest of `versions` that has any, as far back as the subject's level looks. */
  async #problems(
    { subject, requireVisible }: Submission,
    { source, refusal }: Candidate,
    contract: Contract,
    versions: readonly StoredVersion[],
  ): Promise<string[]> {
    if (refusal) throw refusal;
    const { compatibility: level, compatibilityGroup, validateNewSchemas = true } = this.configOf(subject);
    if (validateNewSchemas) await this.thread.run(source.type, "checkAsNew", source);
    const groupOf = ({ metadata }: Contract) => compatibilityGroup && metadata?.properties?.[compatibilityGroup];
    const spend = timeLimit();
    for (const earlier of level === "NONE" ? [] : versions.toReversed()) {
      const { version, schema } = earlier;
      const content = this.store.contentOf(schema);
      if (groupOf(content) !== groupOf(contract)) {
        await nextTurn();
        continue;
      }
      const old = this.#sourceOf(subject, content, requireVisible);
      spend(await this.#learnMeaning(earlier));
      if (this.#meanings.get(schema) === null) {
        return [`kaas cannot parse version ${version}, so it cannot compare with it; set the level NONE`];
      }
      const compare = async (reader: SchemaSource, writer: SchemaSource, roles: string) => {
        const compared = await this.thread.run(source.type, "problems", { reader, writer });
        spend(compared.spentMs);
        return compared.value.map((one) => `${one} (${level}: ${roles})`);
      };
      const problems = [
        ...level.startsWith("FORWARD") ? [] : await compare(source, old, `the new schema reads version ${version}`),
        ...level.startsWith("BACKWARD") ? [] : await compare(old, source, `version ${version} reads the new schema`),
      ];
      if (problems.length > 0 || !level.endsWith("TRANSITIVE")) return problems;
    }
    return [];
  }
}

/** Returns a scope, and those that it falls back on. */
function scopesOf(scope: string): string[] {
  return [scope, referencedSubject("", scope), GLOBAL_SCOPE];
}

function pick(versions: readonly StoredVersion[], number: number): StoredVersion | undefined {
  return versions.findLast(({ version }) => number === LATEST || version === number);
}

function hasText({ textHash }: StoredSchema, { textHashes, formerHashes }: Candidate): boolean {
  return textHashes.includes(textHash) || formerHashes.includes(textHash);
}

/**
 * Returns the latest version whose metadata and rules equal one of `contracts`, which are tried in order. Serializers
 * do not send metadata or rules, so if the first contract has neither, this falls back to the latest version.
 */
function matching(versions: readonly StoredVersion[], contracts: readonly Contract[]): StoredVersion | undefined {
  const isAny = !contracts[0].metadata && !contracts[0].ruleSet;
  const exact = contracts.map(contractHashOf).map((hash) =>
    versions.findLast(({ schema }) => schema.contractHash === hash)
  );
  return exact.find(Boolean) ?? (isAny ? versions.at(-1) : undefined);
}

/** A `catch` handler that returns the refusal of a schema, and rethrows other errors. */
function invalidity(error: unknown): RegistryError {
  if (error instanceof RegistryError && error.code === RegistryCode.INVALID_SCHEMA) return error;
  throw error;
}

/** Returns a function that counts time, and throws `RegistryError` if more is added once {@link COMPARISONS_MS} is used up. */
function timeLimit(): (spentMs: number) => void {
  let totalMs = 0;
  return (spentMs) => {
    if (totalMs > COMPARISONS_MS) {
      const message = `Invalid schema: comparing it takes more than ${COMPARISONS_MS / 1000} s`;
      refuseAtBound("the time for a schema", "INVALID_SCHEMA", message);
    }
    totalMs += spentMs;
  };
}
