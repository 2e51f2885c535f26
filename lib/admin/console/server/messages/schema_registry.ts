/** Decodes the wire format of Confluent's Schema Registry: a zero byte, a 32-bit schema ID, and the data. */

import { Buffer } from "node:buffer";
import type { Payload } from "../../api.ts";

interface Registered {
  readonly schema: string;
  readonly schemaType?: "AVRO" | "PROTOBUF" | "JSON";
  readonly references?: readonly { readonly subject: string; readonly version: number }[];
}

interface Decoder {
  readonly format: Payload["format"];
  toJson(data: Buffer): string;
}

const PREFIX_BYTES = 5;
const TIMEOUT_MS = 3000;
const MAX_SCHEMAS = 1000;
const MAX_REFERENCES = 100;
/** Any binary data can look like an ID. This many recent failures suspend lookups in the registry. */
const MAX_FAILURES = 20;
const FAILURE_MS = 10_000;

export class SchemaRegistry {
  readonly #decoders = new Map<number, Promise<Decoder>>();
  readonly #base: string;
  readonly #headers: Record<string, string> = {};
  #failures = 0;

  /** @param url may hold a user and a password */
  constructor(url: string) {
    const { origin, pathname, username, password } = new URL(url);
    this.#base = origin + pathname.replace(/\/$/, "");
    const login = Buffer.from(decodeURIComponent(`${username}:${password}`)).toString("base64");
    if (username !== "") this.#headers.authorization = `Basic ${login}`;
  }

  /** Returns nothing if the data is in another format. @throws {Error} if it cannot be decoded */
  async decode(bytes: Uint8Array): Promise<Pick<Payload, "format" | "text"> | undefined> {
    if (bytes.length < PREFIX_BYTES || bytes[0] !== 0) return;
    const data = Buffer.from(bytes);
    const id = data.readInt32BE(1);
    if (id <= 0) return;
    try {
      const { format, toJson } = await (this.#decoders.get(id) ?? this.#add(id));
      return { format, text: toJson(data.subarray(PREFIX_BYTES)) };
    } catch (cause) {
      throw new Error(`cannot decode with schema ${id}`, { cause });
    }
  }

  #add(id: number): Promise<Decoder> {
    if (this.#failures >= MAX_FAILURES) throw new Error("too many lookups have failed; try again later");
    if (this.#decoders.size >= MAX_SCHEMAS) this.#decoders.clear();
    const decoder = this.#load(id);
    this.#decoders.set(id, decoder);
    decoder.catch(() => {
      this.#failures++;
      setTimeout(() => {
        this.#failures--;
        this.#decoders.delete(id);
      }, FAILURE_MS);
    });
    return decoder;
  }

  async #load(id: number): Promise<Decoder> {
    const registered = await this.#get(`schemas/ids/${id}`);
    if (registered.schemaType === "JSON") {
      return {
        format: "JSON Schema",
        toJson(data) {
          JSON.parse(data.toString());
          return data.toString();
        },
      };
    }
    const schemas = await this.#withReferences(registered, new Set());
    return registered.schemaType === "PROTOBUF"
      ? { format: "Protobuf", toJson: (await import("./protobuf.ts")).protobufDecoder(schemas) }
      : { format: "Avro", toJson: (await import("./avro.ts")).avroDecoder(schemas) };
  }

  /** Returns the schema's dependencies, followed by the schema. */
  async #withReferences({ schema, references }: Registered, seen: Set<string>): Promise<string[]> {
    const schemas: string[] = [];
    for (const { subject, version } of references ?? []) {
      const path = `subjects/${encodeURIComponent(subject)}/versions/${Number(version)}`;
      if (seen.size > MAX_REFERENCES) throw new Error("the schema has too many references");
      if (!seen.has(path)) schemas.push(...await this.#withReferences(await this.#get(path), seen.add(path)));
    }
    return [...schemas, schema];
  }

  async #get(path: string): Promise<Registered> {
    const response = await fetch(`${this.#base}/${path}`, {
      headers: this.#headers,
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`the registry responded with HTTP status ${response.status}`);
    return JSON.parse(text);
  }
}
