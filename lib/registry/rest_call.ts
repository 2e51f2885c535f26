/**
 * One call of the REST API: its parameters, its caller's rights, and the forms of its answer.
 *
 * Invariants:
 * - a lookup leaves its context only for what a user with AlterConfigs on the cluster has set up: an imported version,
 *   a reference or an alias. Each context has other ACLs, so its users must not answer for another context;
 * - a refusal names only the subjects that the call names, and those that the caller may describe.
 */

import { nextTurn } from "../base/clock.ts";
import type { AclOperation } from "../security/authorization/acl.ts";
import type { Access } from "../security/authorization/authorizer.ts";
import { ignoreMissing, refuseAtBound, refuseCall, RegistryError, type SchemaContent } from "./api.ts";
import { parseBody } from "./bodies.ts";
import { MAX_NAME_LENGTH } from "./formats/parsed_schema.ts";
import { LATEST, type Registry, type Submission, type VersionTest } from "./registry.ts";
import type { StoredVersion } from "./store.ts";
import {
  DEFAULT_CONTEXT,
  EVERY_CONTEXT,
  GLOBAL_SCOPE,
  qualifiedSubject,
  referencedSubject,
  splitSubject,
  topicOfSubject,
} from "./subjects.ts";

const MAX_LIST_LENGTH = 16 << 20;
const ITEMS_PER_TURN = 500;

/** The parts of a request. */
export interface RestRequest {
  /** The variable segments of the path, decoded. */
  readonly segments: readonly string[];
  /** From the path's prefix `/contexts/NAME`, if it has one. */
  readonly context: string | undefined;
  readonly query: URLSearchParams;
  readonly body: string;
}

/** Methods throw `RegistryError`. */
export class RestCall {
  /** The subjects that the answer reveals. */
  readonly revealed = new Set<string>();
  /** Whether more rights could change the schema that is found. No broker may cache such an answer. */
  hasSkippedImport = false;

  constructor(readonly registry: Registry, readonly access: Access, readonly request: RestRequest) {}

  flag(name: string): boolean {
    return this.request.query.get(name)?.toLowerCase() === "true";
  }

  refuseParameter(name: string): never {
    refuseCall("BAD_REQUEST", `kaas does not support the parameter ${name}=${this.request.query.get(name)}`);
  }

  /** Refuses the one `format` that kaas lacks. The type is read only then, since that parses the stored content. */
  checkFormat(schemaType: () => string | undefined): void {
    if (this.request.query.get("format") !== "ignore_extensions") return;
    if (schemaType() === "PROTOBUF") this.refuseParameter("format");
  }

  /** Returns the scope in the path. Everyone may describe a context, whose other rights are those on the cluster. */
  scope(operation: AclOperation): string {
    const scope = this.#namedScope();
    if (splitSubject(scope).name !== "") this.require(operation, scope);
    else if (operation !== "Describe") this.require(operation);
    return scope;
  }

  /**
   * Returns the subject in the path, or the subject that it is an alias of.
   * @param refusesAlias for deletions and imports, which the owner of an alias must not direct to another subject
   */
  subject(operation: AclOperation, refusesAlias = false): string {
    const named = this.#namedScope();
    const alias = this.registry.store.settingsOf(named).config?.alias;
    const subject = alias ? checkedScope(referencedSubject(alias, named)) : named;
    if (alias && (refusesAlias || !this.sees(subject))) {
      this.require(operation, named);
      if (!refusesAlias) this.#deny(subject, `the subject that ${named} is an alias of`);
      refuseCall("NOT_PERMITTED", `${named} is an alias of ${this.sees(subject) ? subject : "another subject"}`);
    }
    if (splitSubject(subject).name === "" || subject.startsWith(GLOBAL_SCOPE)) {
      refuseCall("INVALID_SUBJECT", `'${subject}' is not a subject`);
    }
    this.require(operation, subject);
    return subject;
  }

  /** Requires a right on a subject that the call names, or else on the cluster. */
  require(operation: AclOperation, subject?: string): void {
    const topic = subject && topicOfSubject(subject);
    if (this.access.allows(operation, topic ? "topic" : "cluster", topic)) return;
    refuseCall("DENIED", `This needs the permission ${operation} on ${topic ? `the topic ${topic}` : "the cluster"}`);
  }

  /**
   * Requires the right for a new reference or alias. Between two contexts, it lets one answer for the other, and a
   * reference also keeps its target from being deleted.
   */
  requireLink(from: string, to: string): void {
    if (splitSubject(from).context === splitSubject(to).context || this.access.allows("AlterConfigs", "cluster")) {
      return;
    }
    refuseCall("DENIED", "A reference or alias to another context needs the permission AlterConfigs on the cluster");
  }

  sees(subject: string): boolean {
    return this.access.sees("topic", topicOfSubject(subject));
  }

  /** Returns whether a list includes a version. */
  lists({ isDeleted }: Pick<StoredVersion, "isDeleted">): boolean {
    return this.flag("deletedOnly") ? isDeleted : !isDeleted || this.flag("deleted");
  }

  /** The version in the path, if there is any. */
  get versionNumber(): number | undefined {
    const text = this.request.segments.at(1)?.trim().toLowerCase();
    if (text === undefined) return undefined;
    if (text === "latest" || text === `${LATEST}`) return LATEST;
    if (/^\d+$/.test(text) && Number(text) > 0 && Number(text) < 2 ** 31) return Number(text);
    return refuseCall("INVALID_VERSION", `'${text}' is not a version: expected a number from 1 to 2^31-1, or "latest"`);
  }

  /** Returns the version that the path names. */
  version(): Promise<StoredVersion> {
    return this.#orImported((subject, isEligible) =>
      this.registry.version(subject, this.versionNumber!, this.flag("deleted"), isEligible)
    );
  }

  /** Returns the version of the path's subject that has the schema in the body. */
  lookUp(): Promise<StoredVersion> {
    return this.#orImported((subject, isEligible) =>
      this.registry.lookUp(this.submission(subject), this.flag("deleted"), isEligible)
    );
  }

  /** The parameter `subject`, whose context is the one in which an ID or GUID is looked up. */
  get subjectParameter(): { context: string; name: string } {
    return splitSubject(this.request.query.get("subject") ?? "", this.request.context);
  }

  /** Returns the visible versions of the schema with an ID, at least one. Those of the parameter `subject` come first. */
  versionsOfId(): StoredVersion[] {
    const { name } = this.subjectParameter;
    const isNamed = ({ subject }: StoredVersion) => splitSubject(subject).name === name;
    const { own, imports } = this.#versionsWith(Number(this.request.segments[0]));
    const versions = [own, ...imports].find((some) => some.some(isNamed)) ?? own;
    return this.#visible([...new Set([...versions.filter(isNamed), ...versions])]);
  }

  /** Returns the visible versions of the schemas with a GUID, at least one. */
  versionsOfGuid(): StoredVersion[] {
    const { own, imports } = this.#versionsWith(this.request.segments[0].toLowerCase());
    return this.#visible([own, ...imports].flat());
  }

  submission(subject: string): Submission {
    const body = parseBody.schema(this.request.body);
    for (const one of body.references ?? []) this.require("Describe", referencedSubject(one.subject, subject));
    const normalizes = this.flag("normalize");
    // The Java client sends a text. With `normalize`, it takes Protobuf message indexes from the normalized text, in
    // which map entries do not count. See `formats/protobuf/positions.ts`.
    const countsEntries = { text: !normalizes, descriptor: !this.flag("skipsMapEntries") };
    return { subject, body, normalizes, countsEntries, requireVisible: (one) => this.#requireReferenced(one) };
  }

  /** Returns a test for the parameter `subjectPrefix` and the caller's rights. */
  subjectFilter(defaultPrefix: string): (subject: string) => boolean {
    const { query, context: outer } = this.request;
    const prefix = splitSubject(query.get("subjectPrefix") ?? (outer === undefined ? defaultPrefix : ""), outer);
    return (subject) => {
      const { context, name } = splitSubject(subject);
      return [EVERY_CONTEXT, context].includes(prefix.context) && name.startsWith(prefix.name) && this.sees(subject);
    };
  }

  /**
   * Returns a `RegisteredSchema` as JSON, with its text in the requested `format`. If the version is in another context
   * than the client asked for, its references get a context prefix. The client would otherwise resolve them in the
   * wrong context.
   */
  async describe(version: StoredVersion, more?: object): Promise<string> {
    const { query, segments, context } = this.request;
    const isElsewhere = splitSubject(query.get("subject") ?? segments[0], context).context !== version.schema.context;
    const format = query.get("format");
    this.checkFormat(() => this.registry.store.contentOf(version.schema).schemaType);
    const isPrinted = format === "serialized" || format === "resolved";
    // `skipsMapEntries` is kaas's own, for clients that give the entries of Protobuf maps no position.
    const isPadded = format === "serialized" && this.flag("skipsMapEntries");
    const reveal = (subject: string) => {
      this.#requireReferenced(subject);
      this.revealed.add(subject);
    };
    this.revealed.add(version.subject);
    return this.versionJson(
      version,
      isPrinted ? { ...more, schema: await this.registry.print(version, isPadded ? "padded" : format, reveal) } : more,
      isElsewhere,
    );
  }

  /** Returns a `RegisteredSchema` as JSON. The stored content is parsed only if it has to change. */
  versionJson(
    { subject, version, schema, createdMs, isDeleted }: StoredVersion,
    changes?: object,
    qualifies = false,
  ): string {
    let content = this.registry.store.contentText(schema);
    qualifies ||= this.request.query.get("referenceFormat") === "qualified";
    if (changes || qualifies) {
      const stored: SchemaContent = JSON.parse(content);
      const references = stored.references?.map((one) =>
        qualifies && !one.subject.startsWith(":.") ? { ...one, subject: referencedSubject(one.subject, subject) } : one
      );
      content = JSON.stringify({ ...stored, references, ...changes });
    }
    return `{"subject":${JSON.stringify(subject)},"version":${version},"id":${schema.id},"guid":"${schema.guid}",` +
      `"ts":${createdMs},"deleted":${isDeleted},${content.slice(1)}`;
  }

  /** Returns as JSON the page that `offset` and `limit` select from the items of all sources. Lets other work run. */
  async page<Source, Item>(
    sources: readonly Source[],
    itemsOf: (source: Source) => readonly Item[],
    jsonOf: (item: Item) => string = JSON.stringify,
  ): Promise<string> {
    const { query } = this.request;
    for (const name of ["offset", "limit"]) if (!Number.isInteger(Number(query.get(name)))) this.refuseParameter(name);
    const limit = Number(query.get("limit")) > 0 ? Number(query.get("limit")) : Infinity;
    const texts: string[] = [];
    let toSkip = Number(query.get("offset"));
    let length = 0;
    for (let at = 0; at < sources.length && texts.length < limit; at++) {
      for (const item of itemsOf(sources[at])) {
        if (toSkip-- > 0 || texts.length >= limit) continue;
        texts.push(jsonOf(item));
        length += texts.at(-1)!.length;
        if (length > MAX_LIST_LENGTH) {
          refuseAtBound("registry lists", "TOO_LARGE", "the list is too long; ask for parts with offset and limit");
        }
        if (texts.length % ITEMS_PER_TURN === 0) await nextTurn();
      }
      if ((at + 1) % ITEMS_PER_TURN === 0) await nextTurn();
    }
    return `[${texts.join()}]`;
  }

  /**
   * Runs `find` on the path's subject. If that finds nothing and the call names no context, tries the imported versions
   * of the subjects of the same name in the other contexts.
   */
  async #orImported(
    find: (subject: string, isEligible?: VersionTest) => StoredVersion | Promise<StoredVersion>,
  ): Promise<StoredVersion> {
    const { registry: { store }, request: { segments, context } } = this;
    const subject = this.subject("Describe");
    try {
      return await find(subject);
    } catch (error) {
      ignoreMissing(error);
      const namesContext = context !== undefined || segments[0].startsWith(":.");
      const isEligible: VersionTest = (one) => this.#seesImport(one);
      for (const other of namesContext ? [] : store.subjectsNamed(subject)) {
        if (!store.versionsOf(other).some(isEligible)) continue;
        const found = await Promise.try(find, other, isEligible).catch(ignoreRefusal);
        // Skip a match whose ID the subject also uses in the default context: consumers would get the wrong schema.
        const rival = found && store.schemaAt(DEFAULT_CONTEXT, found.schema.id);
        if (found && !rival?.versions.some((one) => one.subject === subject)) return found;
        await nextTurn();
      }
      throw error;
    }
  }

  /** Returns the versions of an ID or GUID in the call's context, and the imported ones of each schema elsewhere. */
  #versionsWith(id: number | string) {
    const { context } = this.subjectParameter;
    const schemas = this.registry.store.schemasWith(id);
    // A consumer that knows no contexts finds a schema that was imported into one.
    const others = context === DEFAULT_CONTEXT ? schemas.filter((one) => one.context !== context) : [];
    return {
      own: schemas.filter((one) => one.context === context).flatMap(({ versions }) => versions),
      imports: others.map(({ versions }) => versions.filter((one) => this.#seesImport(one))),
    };
  }

  /** Returns whether a version of another context may answer for the default context. */
  #seesImport({ subject, isImported }: StoredVersion): boolean {
    if (!isImported) return false;
    const isSeen = this.sees(subject);
    this.hasSkippedImport ||= !isSeen;
    return isSeen;
  }

  /** Returns those versions of the path's schema that the caller may see, at least one. */
  #visible(versions: readonly StoredVersion[]): StoredVersion[] {
    const [id] = this.request.segments;
    if (versions.length === 0) refuseCall("NO_SCHEMA", `Schema ${id} not found`);
    const visible = versions.filter(({ subject }) => this.sees(subject));
    return visible.length > 0 ? visible : this.#deny(versions[0].subject, `a subject of schema ${id}`);
  }

  #requireReferenced(subject: string): void {
    if (this.access.allows("Describe", "topic", topicOfSubject(subject))) return;
    refuseCall("DENIED", "This needs the permission Describe on each subject that the schemas refer to");
  }

  /** Refuses a call that has led to a subject that the caller may not see. Only the audit trail names that subject. */
  #deny(subject: string, description: string): never {
    this.access.allows("Describe", "topic", topicOfSubject(subject));
    refuseCall("DENIED", `This needs the permission Describe on ${description}`);
  }

  #namedScope(): string {
    return checkedScope(qualifiedSubject(this.request.segments[0] ?? "", this.request.context));
  }
}

/** A `catch` handler for a search in another context, whose refusals would tell what that contains. */
function ignoreRefusal(error: unknown): undefined {
  if (!(error instanceof RegistryError && error.status < 500)) throw error;
}

function checkedScope(scope: string): string {
  const isValid = scope.length <= MAX_NAME_LENGTH && !/[\p{Cc}\p{Cs}]|^:\*/u.test(scope) &&
    scope === qualifiedSubject(scope);
  return isValid ? scope : refuseCall(
    "INVALID_SUBJECT",
    `a subject has one context, up to ${MAX_NAME_LENGTH} characters, and no control characters`,
  );
}
