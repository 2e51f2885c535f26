/** One call of the REST API: its parameters, its caller's rights, and the forms of its answer. */

import { nextTurn } from "../base/clock.ts";
import type { AclOperation } from "../security/authorization/acl.ts";
import type { Access } from "../security/authorization/authorizer.ts";
import { ignoreMissing, refuseAtBound, refuseCall, type SchemaContent } from "./api.ts";
import { parseBody } from "./bodies.ts";
import { MAX_NAME_LENGTH } from "./formats/parsed_schema.ts";
import { LATEST, type Registry, type Submission } from "./registry.ts";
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

  /** Returns the subject in the path, or the subject that it is an alias of. */
  subject(operation: AclOperation): string {
    const named = this.#namedScope();
    const alias = this.registry.store.settingsOf(named).config?.alias;
    const subject = alias ? checkedScope(referencedSubject(alias, named)) : named;
    if (splitSubject(subject).name === "" || subject.startsWith(GLOBAL_SCOPE)) {
      refuseCall("INVALID_SUBJECT", `'${subject}' is not a subject`);
    }
    // Otherwise the owner of an alias could direct the changes of an administrator to any subject.
    if (alias && operation === "Delete") refuseCall("NOT_PERMITTED", `${named} is an alias of ${subject}`);
    this.require(operation, subject);
    return subject;
  }

  /** Requires a right on a subject, or else on the cluster. */
  require(operation: AclOperation, subject?: string): void {
    const topic = subject && topicOfSubject(subject);
    if (this.access.allows(operation, topic ? "topic" : "cluster", topic)) return;
    refuseCall("DENIED", `This needs the permission ${operation} on ${topic ? `the topic ${topic}` : "the cluster"}`);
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
    return this.#inAnyContext((subject) => this.registry.version(subject, this.versionNumber!, this.flag("deleted")));
  }

  /** Returns the version of the path's subject that has the schema in the body. */
  lookUp(): Promise<StoredVersion> {
    return this.#inAnyContext((subject) => this.registry.lookUp(this.submission(subject), this.flag("deleted")));
  }

  /** Returns the visible versions of the schema with an ID, at least one. Those of the parameter `subject` come first. */
  versionsOfId(): StoredVersion[] {
    const { segments: [id], query, context: outer } = this.request;
    const { context, name } = splitSubject(query.get("subject") ?? "", outer);
    const schemas = this.registry.store.schemasWith(Number(id));
    const own = schemas.find((one) => one.context === context)?.versions ?? [];
    if (name === "") return this.visible(own);
    const isNamed = ({ subject }: StoredVersion) => splitSubject(subject).name === name;
    // A consumer that knows no contexts finds a schema that was imported into one.
    const others = context === DEFAULT_CONTEXT ? schemas.map(({ versions }) => versions) : [];
    const versions = [own, ...others].find((some) => some.some(isNamed)) ?? own;
    return this.visible([...new Set([...versions.filter(isNamed), ...versions])]);
  }

  /** Returns those versions of the path's schema that the caller may see, at least one. */
  visible(versions: readonly StoredVersion[]): StoredVersion[] {
    const [id] = this.request.segments;
    if (versions.length === 0) refuseCall("NO_SCHEMA", `Schema ${id} not found`);
    const visible = versions.filter(({ subject }) => this.sees(subject));
    if (visible.length > 0) return visible;
    // The audit trail names the subject, and the refusal does not.
    this.access.allows("Describe", "topic", topicOfSubject(versions[0].subject));
    return refuseCall("DENIED", `This needs the permission Describe on a subject of schema ${id}`);
  }

  submission(subject: string): Submission {
    const body = parseBody.schema(this.request.body);
    const requireVisible = (one: string) => this.require("Describe", one);
    for (const reference of body.references ?? []) requireVisible(referencedSubject(reference.subject, subject));
    const normalizes = this.flag("normalize");
    // The Java client sends a text. With `normalize`, it takes Protobuf message indexes from the normalized text, in
    // which map entries do not count. See `formats/protobuf/positions.ts`.
    const countsEntries = { text: !normalizes, descriptor: !this.flag("skipsMapEntries") };
    return { subject, body, normalizes, countsEntries, requireVisible };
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
      this.require("Describe", subject);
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
   * Runs `find` on the path's subject. As in Confluent's registry, if that finds nothing and the call names no context,
   * tries the subjects of the same name in the other contexts.
   */
  async #inAnyContext(find: (subject: string) => StoredVersion | Promise<StoredVersion>): Promise<StoredVersion> {
    const { registry: { store }, request: { segments, context } } = this;
    const subject = this.subject("Describe");
    try {
      return await find(subject);
    } catch (error) {
      ignoreMissing(error);
      const namesContext = context !== undefined || segments[0].startsWith(":.");
      for (const other of namesContext ? [] : store.subjectsNamed(subject).filter((one) => this.sees(one))) {
        const found = await Promise.try(find, other).catch(ignoreMissing);
        // Skip a match whose ID the subject also uses in the default context: consumers would get the wrong schema.
        const rival = found && store.schemaAt(DEFAULT_CONTEXT, found.schema.id);
        if (found && !rival?.versions.some((one) => one.subject === subject)) return found;
        await nextTurn();
      }
      throw error;
    }
  }

  #namedScope(): string {
    return checkedScope(qualifiedSubject(this.request.segments[0] ?? "", this.request.context));
  }
}

function checkedScope(scope: string): string {
  const isValid = scope.length <= MAX_NAME_LENGTH && !/[\p{Cc}\p{Cs}]|^:\*/u.test(scope) &&
    scope === qualifiedSubject(scope);
  return isValid ? scope : refuseCall(
    "INVALID_SUBJECT",
    `a subject has one context, up to ${MAX_NAME_LENGTH} characters, and no control characters`,
  );
}
