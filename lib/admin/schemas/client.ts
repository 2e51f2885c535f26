/** A client of a schema registry: that of a kaas cluster, or any other by its URL. */

import { Buffer } from "node:buffer";
import { CommandFailure } from "../../base/command_errors.ts";
import { errorText } from "../../base/observability/logger.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import {
  CONTENT_TYPE,
  ignoreMissing,
  MAX_IMPORTS,
  refuseCall,
  type RegisteredSchema,
  type RegistryCall,
  RegistryError,
  type RegistryReply,
  type SchemaContent,
} from "../../registry/api.ts";
import type { SchemaSource } from "../../registry/formats/parsed_schema.ts";
import { referencedSubject } from "../../registry/subjects.ts";
import { call } from "../operations/call.ts";

const PAGE_SIZE = 1000;

/** The type of a schema, by the extension of its file. */
export const SCHEMA_TYPES: Readonly<Record<string, string>> = {
  ".avsc": "avro",
  ".proto": "protobuf",
  ".json": "json",
};

/** A tag for paths, which escapes the values. */
export function restPath(parts: TemplateStringsArray, ...values: (string | number | boolean)[]): string {
  return String.raw(parts, ...values.map(encodeURIComponent));
}

/** Methods throw {@link RegistryError} for a refusal, and `CommandFailure` or `KafkaError` without an answer. */
export class RegistryClient {
  constructor(private readonly send: (call: RegistryCall) => Promise<RegistryReply>) {}

  /** Uses the address and the credentials of a Kafka client. */
  static of(client: ClusterClient): RegistryClient {
    return new RegistryClient((input) => call(client, "CallRegistry", input, { subject: "schema registry" }));
  }

  /** @param url may hold a user and a password */
  static at(url: string, timeoutMs: number): RegistryClient {
    const { origin, pathname, username, password } = new URL(url);
    const login = Buffer.from(decodeURIComponent(`${username}:${password}`)).toString("base64");
    const headers = {
      "content-type": CONTENT_TYPE,
      // Confluent's registry otherwise leaves out GUIDs.
      "confluent-accept-unknown-properties": "true",
      ...username !== "" && { authorization: `Basic ${login}` },
    };
    return new RegistryClient(async ({ method, path, body }) => {
      try {
        const request = { method, headers, body: body || null, signal: AbortSignal.timeout(timeoutMs) };
        const response = await fetch(origin + pathname.replace(/\/$/, "") + path, request);
        return { status: response.status, body: await response.text() };
      } catch (error) {
        throw new CommandFailure(`cannot reach ${origin}: ${errorText(error, { forPeople: true })}`);
      }
    });
  }

  async call<T>(method: string, path: string, input?: object): Promise<T> {
    const { status, body } = await this.send({ method, path, body: JSON.stringify(input) ?? "" });
    const json = await Promise.try(() => JSON.parse(body)).catch(() => undefined);
    if (status === 200 && json !== undefined) return json;
    const what = status === 200 ? "something other than JSON" : `HTTP status ${status}`;
    throw new RegistryError(json?.error_code ?? status, json?.message ?? `the registry responded with ${what}`);
  }

  /** Returns all pages of a list of names or numbers. `path` has a query. Some registries know no pages. */
  async list<T extends string | number>(path: string): Promise<T[]> {
    const all = new Set<T>();
    for (let offset = 0; offset === all.size; offset += PAGE_SIZE) {
      for (const item of await this.#page<T>(path, offset, PAGE_SIZE)) all.add(item);
    }
    return [...all];
  }

  versions(subject: string, withDeleted = false): Promise<number[]> {
    return this.list(restPath`/subjects/${subject}/versions?deleted=${withDeleted}`);
  }

  /** Returns a version by its number, even if soft-deleted, or else the latest live version. */
  version(subject: string, version?: number): Promise<RegisteredSchema> {
    return this.call(
      "GET",
      restPath`/subjects/${subject}/versions/${version ?? "latest"}?deleted=${version !== undefined}`,
    );
  }

  /** Yields the latest version of each subject. Without a prefix, of all contexts. */
  latestVersions(
    prefix = "",
    withDeleted = false,
    withAliases = false,
  ): AsyncGenerator<RegisteredSchema & { readonly aliases?: string[] }> {
    const path = restPath`/schemas?latestOnly=true&subjectPrefix=${
      prefix || ":*:"
    }&deleted=${withDeleted}&aliases=${withAliases}`;
    return this.#schemas(path);
  }

  /** Yields all versions of the default context, also the soft-deleted ones. */
  allVersions(): AsyncGenerator<RegisteredSchema> {
    return this.#schemas("/schemas?deleted=true");
  }

  /** Returns the versions that a subject has itself. If it is an alias, the calls under `/subjects` show its target's. */
  async ownVersions(subject: string, withDeleted: boolean): Promise<RegisteredSchema[]> {
    const path = restPath`/schemas?subjectPrefix=${subject}&deleted=${withDeleted}`;
    return (await Array.fromAsync(this.#schemas(path))).filter((one) => one.subject === subject);
  }

  /** Fetches all that a schema refers to. */
  async sourceOf(root: SchemaContent & { readonly subject?: string }): Promise<SchemaSource> {
    const imports: { name: string; text: string }[] = [];
    const seen = new Set<string>();
    const visit = async ({ references }: SchemaContent, referrer: string) => {
      for (const { name, version, subject: given } of references ?? []) {
        const subject = referencedSubject(given, referrer);
        const key = `${name}\n${subject}\n${version}`;
        if (seen.has(key)) continue;
        if (seen.add(key).size > MAX_IMPORTS) throw new CommandFailure("the schema has too many references");
        const content = await this.#referenced(subject, version);
        await visit(content, subject);
        imports.push({ name, text: content.schema });
      }
    };
    await visit(root, root.subject ?? "");
    return { type: root.schemaType ?? "AVRO", text: root.schema, imports };
  }

  /** Returns the version that a reference names. Whoever makes its subject an alias must not change what it means. */
  async #referenced(subject: string, version: number): Promise<RegisteredSchema> {
    const answer = this.version(subject, version);
    if (await answer.then((one) => (one.subject ?? subject) === subject, () => false)) return answer;
    const own = await this.ownVersions(subject, true).catch(ignoreMissing);
    return own?.find((one) => one.version === version) ?? answer;
  }

  /** Yields all pages of a list of schemas, which are smaller if the schemas are large. */
  async *#schemas(path: string): AsyncGenerator<RegisteredSchema> {
    for (let offset = 0, limit = PAGE_SIZE;;) {
      try {
        const page = await this.#page<RegisteredSchema>(path, offset, limit);
        yield* page;
        if (page.length !== limit) return;
        offset += limit;
      } catch (error) {
        if (!(error instanceof RegistryError && error.status === 413) || limit === 1) throw error;
        limit /= 10;
      }
    }
  }

  async #page<T>(path: string, offset: number, limit: number): Promise<T[]> {
    const page = await this.call("GET", `${path}&offset=${offset}&limit=${limit}`);
    return Array.isArray(page)
      ? page
      : refuseCall("BAD_REQUEST", "the registry responded with something other than a list");
  }
}
