/** Calls of a schema registry, written as "METHOD PATH". */

import assert from "node:assert/strict";
import { ANONYMOUS_PRINCIPAL } from "../../../lib/base/principal.ts";
import type { Schemas } from "../../../lib/broker/schemas/schemas.ts";
import type { RegistryCall, RegistryReply } from "../../../lib/registry/api.ts";

/** Returns an Avro record. A field whose type is a list has the default null. */
export function record(name: string, types: Record<string, unknown> = {}) {
  const fields = Object.entries(types).map(([name, type]) => ({
    name,
    type,
    ...Array.isArray(type) && { default: null },
  }));
  return { type: "record", name, fields };
}

/** Returns a request body with this schema, which is serialized as JSON unless it is a string. */
export function submitted(schema: unknown, more = {}) {
  return { schema: typeof schema === "string" ? schema : JSON.stringify(schema), ...more };
}

/** Returns the `references` field of a request, with one reference. */
export function uses(name: string, subject: string, version = 1) {
  return { references: [{ name, subject, version }] };
}

export class Rest {
  private constructor(private readonly send: (call: RegistryCall) => Promise<RegistryReply>) {}

  static at(url: string, given: Record<string, string> = {}, client?: Deno.HttpClient): Rest {
    return new Rest(async ({ method, path, body }) => {
      const request = { method, client, body: body || null, headers: { "content-type": "application/json", ...given } };
      const response = await fetch(url + path, request);
      return { status: response.status, body: await response.text() };
    });
  }

  /** For a broker in this process. */
  static of({ schemas }: { readonly schemas: Schemas }, clientHost = "::1"): Rest {
    return new Rest(async (call) =>
      (await schemas.service()).call(call, { principal: ANONYMOUS_PRINCIPAL, clientHost })
    );
  }

  async call(line: string, input?: unknown) {
    const [method, path] = line.split(" ");
    const { status, body } = await this.send({ method, path, body: JSON.stringify(input) ?? "" });
    return { status, json: JSON.parse(body) };
  }

  async ok(line: string, input?: unknown) {
    const { status, json } = await this.call(line, input);
    assert.equal(status, 200, `${line}: ${json.message}`);
    return json;
  }

  async is(line: string, expected: unknown): Promise<void> {
    assert.deepEqual(await this.ok(line), expected, line);
  }

  async refuses(code: number, line: string, input?: unknown, message = /./): Promise<void> {
    const { status, json } = await this.call(line, input);
    assert.deepEqual(
      [status, json.error_code],
      [Number(`${code}`.slice(0, 3)), code],
      `${line} ${message}: ${json.message}`,
    );
    assert.match(json.message, message);
  }

  /** Resolves to the ID. */
  async register(subject: string, schema: unknown, more = {}): Promise<number> {
    return (await this.ok(`POST /subjects/${encodeURIComponent(subject)}/versions`, submitted(schema, more))).id;
  }
}

/** Checks that a packaged broker supports all schema types. Registers one subject per type. */
export async function checkRegistry(url: string): Promise<void> {
  const rest = Rest.at(url);
  const proto = 'import "google/type/color.proto"; message A { optional google.type.Color a = 1 [deprecated = true]; }';
  const schemas = {
    AVRO: ['"int"', '"string"'],
    JSON: [{ $schema: "http://json-schema.org/draft-04/schema#", enum: [1] }, { type: "string" }],
    PROTOBUF: [proto, "message B {}"],
  };
  for (const [schemaType, [first, second]] of Object.entries(schemas)) {
    const id = await rest.register(schemaType, first, { schemaType });
    assert.equal((await rest.ok(`GET /schemas/ids/${id}?format=serialized`)).schemaType, schemaType);
    await rest.refuses(40901, `POST /subjects/${schemaType}/versions`, submitted(second, { schemaType }));
  }
}
