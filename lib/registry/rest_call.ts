/** One call of the REST API: its parameters, its caller's rights, and the forms of its answer. */

import { nextTurn } from "../base/clock.ts";
import type { AclOperation } from "../security/authorization/acl.ts";
import type { Access } from "../security/authorization/authorizer.ts";
import { refuseAtBound, refuseCall } from "./api.ts";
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
  /** From the path's prefix `/contexts/NAME`. */
  readonly context: string;
  readonly query: URLSearchParams;
  readonly body: string;
}

/** Methods throw `RegistryError`. */
export class RestCall {
  constructor(readonly registry: Registry, readonly access: Access, readonly request: RestRequest) {}

  flag(name: string): boolean {
    return this.request.query.get(name)?.toLowerCase() === "true";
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
    refuseCall("DENIED", `This needs the right ${operation} on ${topic ? `the topic ${topic}` : "the cluster"}`);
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
  version(withDeleted = this.flag("deleted")): StoredVersion {
    return this.registry.version(this.subject("Describe"), this.versionNumber!, withDeleted);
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
    return refuseCall("DENIED", `This needs the right Describe on a subject of schema ${id}`);
  }

  submission(operation: AclOperation): Submission {
    const subject = this.subject(operation);
    const body = parseBody.schema(this.request.body);
    const requireVisible = (one: string) => this.require("Describe", one);
    for (const reference of body.references ?? []) requireVisible(referencedSubject(reference.subject, subject));
    return { subject, body, normalizes: this.flag("normalize"), requireVisible };
  }

  /** Returns a test for the parameter `subjectPrefix` and the caller's rights. */
  subjectFilter(defaultPrefix: string): (subject: string) => boolean {
    const { query, context: outer } = this.request;
    const prefix = splitSubject(query.get("subjectPrefix") ?? (outer === DEFAULT_CONTEXT ? defaultPrefix : ""), outer);
    return (subject) => {
      const { context, name } = splitSubject(subject);
      return [EVERY_CONTEXT, context].includes(prefix.context) && name.startsWith(prefix.name) && this.sees(subject);
    };
  }

  /** Returns a `RegisteredSchema` as JSON, with its text in the requested `format`. */
  describe(version: StoredVersion): string | Promise<string> {
    const { registry } = this;
    const form = this.request.query.get("format");
    if (form !== "serialized" && form !== "resolved") {
      return versionJson(version, registry.store.contentText(version.schema));
    }
    const content = registry.store.contentOf(version.schema);
    return registry.print(version, form, (one) => this.require("Describe", one))
      .then((schema) => versionJson(version, JSON.stringify({ ...content, schema })));
  }

  /** Returns as JSON the page that `offset` and `limit` select from the items of all sources. Lets other work run. */
  async page<Source, Item>(
    sources: readonly Source[],
    itemsOf: (source: Source) => readonly Item[],
    jsonOf: (item: Item) => string = JSON.stringify,
  ): Promise<string> {
    const { query } = this.request;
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

  #namedScope(): string {
    return checkedScope(qualifiedSubject(this.request.segments[0] ?? "", this.request.context));
  }
}

/** Joins a version and the JSON of its content, which need not be parsed for that. */
export function versionJson(
  { subject, version, schema, createdMs, isDeleted }: StoredVersion,
  content: string,
): string {
  return `{"subject":${JSON.stringify(subject)},"version":${version},"id":${schema.id},"guid":"${schema.guid}",` +
    `"ts":${createdMs},"deleted":${isDeleted},${content.slice(1)}`;
}

function checkedScope(scope: string): string {
  const isValid = scope.length <= MAX_NAME_LENGTH && !/[\p{Cc}\p{Cs}]|^:\*/u.test(scope) &&
    scope === qualifiedSubject(scope);
  return isValid ? scope : refuseCall(
    "INVALID_SUBJECT",
    `a subject has one context, up to ${MAX_NAME_LENGTH} characters, and no control characters`,
  );
}
