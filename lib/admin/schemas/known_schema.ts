/** A registered schema, ready for use. */

import { createHash } from "node:crypto";
import type { RegisteredSchema } from "../../registry/api.ts";
import { parseSchema } from "../../registry/formats/parse_schema.ts";
import type { ParsedSchema, SchemaSource } from "../../registry/formats/parsed_schema.ts";
import type { SchemaId } from "../../registry/schema_ids.ts";
import { type RegistryClient, restPath } from "./client.ts";

const DIGEST_LENGTH = 16;

export class KnownSchema {
  #digest: string | undefined;

  constructor(readonly source: SchemaSource, readonly schema: ParsedSchema) {}

  /** @throws {RegistryError} @throws {SchemaError} */
  static async of(registry: RegistryClient, registered: RegisteredSchema): Promise<KnownSchema> {
    const source = await registry.sourceOf(registered);
    return new KnownSchema(source, await parseSchema(source));
  }

  /** Is equal in all registries that have this schema. The meaning of an Avro schema includes what it refers to. */
  get digest(): string {
    const { type, imports } = this.source;
    return this.#digest ??= createHash("sha256")
      .update(JSON.stringify([type, this.schema.meaning(), type === "AVRO" ? [] : imports.map(({ text }) => text)]))
      .digest("hex").slice(0, DIGEST_LENGTH);
  }
}

/** Returns what an ID means to the readers of a subject. @throws {RegistryError} @throws {SchemaError} */
export async function fetchSchema(registry: RegistryClient, id: SchemaId, subject: string): Promise<KnownSchema> {
  const path = restPath`/schemas/${typeof id === "number" ? "ids" : "guids"}/${id}?subject=${subject}`;
  return await KnownSchema.of(registry, await registry.call<RegisteredSchema>("GET", path));
}
