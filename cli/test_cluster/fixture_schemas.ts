/** The schemas of a folder of fixtures, and how its records come to use them. */

import { Buffer } from "node:buffer";
import { extname, join } from "node:path";
import { type InputRecord, MARK_FIELDS, type SchemaMark } from "../../lib/admin/records/json_lines.ts";
import { type RegistryClient, restPath, SCHEMA_TYPES } from "../../lib/admin/schemas/client.ts";
import { fetchSchema } from "../../lib/admin/schemas/known_schema.ts";
import { RECORD_PARTS, schemaIdBytes, splitSchemaId } from "../../lib/registry/schema_ids.ts";
import { LARGE_FILE_MIB, readInputText } from "../../lib/volume/disk/input_file.ts";
import { about, namesIn } from "./fixture_files.ts";

interface SchemaFile {
  readonly path: string;
  readonly subject: string;
  readonly schemaType: string;
  readonly schema: string;
  /** The other files that a Protobuf schema imports. */
  readonly references: readonly { readonly name: string; readonly subject: string; readonly version: number }[];
}

export class FixtureSchemas {
  readonly #ids = new Map<string, number>();
  /** By subject. */
  #marks: Map<string, SchemaMark> | undefined;

  /** @param files each after those that it imports */
  constructor(private readonly files: readonly SchemaFile[]) {}

  /** @throws {Error} naming the file */
  static async read(folder: string): Promise<FixtureSchemas> {
    const names = await about(folder, () => namesIn(folder));
    const files: SchemaFile[] = [];
    const seen = new Set<string>();
    const subjectOf = (name: string) => name.slice(0, -extname(name).length);
    const add = async (name: string): Promise<void> => {
      if (seen.has(name)) return;
      seen.add(name);
      const path = join(folder, name);
      const schemaType = SCHEMA_TYPES[extname(name).toLowerCase()]?.toUpperCase();
      if (schemaType === undefined) throw new Error(`${path}: expected SUBJECT.avsc, SUBJECT.proto or SUBJECT.json`);
      const schema = await about(path, () => readInputText(path, LARGE_FILE_MIB));
      const imports = Array.from(schema.matchAll(/^\s*import\s+(?:public\s+)?"(.+?)"/gm), ([, imported]) => imported)
        .filter((imported) => names.includes(imported));
      for (const imported of imports) await add(imported);
      const references = imports.map((name) => ({ name, subject: subjectOf(name), version: 1 }));
      files.push({ path, subject: subjectOf(name), schemaType, schema, references });
    };
    for (const name of names) await add(name);
    return new FixtureSchemas(files);
  }

  /** @throws {Error} naming the file */
  async register(registry: RegistryClient): Promise<void> {
    for (const { path, subject, ...content } of this.files) {
      const register = () => registry.call<{ id: number }>("POST", restPath`/subjects/${subject}/versions`, content);
      this.#ids.set(subject, (await about(path, register)).id);
    }
  }

  /**
   * Marks the key and the value of a record with the IDs that their schemas have here. Text takes the schema of the
   * topic's subject. Bytes without a mark stay as they are, so that a test can have a record that cannot be decoded.
   * @throws {Error} if the record names a schema that is not among the files
   */
  async adopt(registry: RegistryClient, topic: string, record: InputRecord): Promise<void> {
    const marks = this.#marks ??= new Map(
      await Array.fromAsync(
        this.#ids,
        async ([subject, id]) => [subject, { id, digest: (await fetchSchema(registry, id, subject)).digest }] as const,
      ),
    );
    for (const part of RECORD_PARTS) {
      const content = record[part] ?? null;
      const named = record[MARK_FIELDS[part]];
      const ofTopic = marks.get(`${topic}-${part}`);
      if (named === undefined && ofTopic && typeof content === "string") {
        record[MARK_FIELDS[part]] = { ...ofTopic, decoded: true };
      }
      if (named === undefined || content === null) continue;
      const own = [ofTopic, ...marks.values()].find((one) => one?.digest === named.digest);
      if (own === undefined) {
        const source = typeof named.id === "number" ? ` with "kaas schemas show --id ${named.id}"` : "";
        throw new Error(
          `the ${part} has schema ${named.id}, which is not in the folder schemas. Export it from the records' cluster${source}, ` +
            `and save it there as ${topic}-${part}.avsc, .proto or .json, or under any other name if it is an older version`,
        );
      }
      // A GUID follows from the schema's text, and is the same everywhere.
      if (typeof named.id !== "number") continue;
      record[MARK_FIELDS[part]] = { ...named, id: own.id };
      const data = named.decoded ? undefined : splitSchemaId(Buffer.from(content))?.rest;
      if (data) record[part] = Buffer.concat([schemaIdBytes(own.id), data]);
    }
  }
}
