/**
 * A Protobuf schema. Data begins with the position of its message in the file: a count and indexes, or 0 for the first
 * message. JSON is Protobuf's own, with the field names of the schema.
 */

import { type DescFile, type DescMessage, type FileRegistry, fromBinary, fromJson, toBinary } from "@bufbuild/protobuf";
import { BinaryReader, BinaryWriter } from "@bufbuild/protobuf/wire";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import {
  type EncodingChoice,
  type JsonForm,
  MAX_PROBLEMS,
  type ParsedSchema,
  SchemaError,
  type SchemaSource,
  type TextForm,
  workLimit,
} from "../parsed_schema.ts";
import { declarationsOf } from "./declarations.ts";
import { evolutionProblems, messagesOf } from "./evolution.ts";
import { exactJson } from "./exact_json.ts";
import { countFields } from "./field_count.ts";
import { Linker } from "./linker.ts";
import { meaningOf } from "./meaning.ts";
import { messageJson } from "./message_json.ts";
import type { ProtoFile } from "./parser.ts";
import { isEntry, positionedDescriptor, positionedIn } from "./positions.ts";
import { printProto } from "./printer.ts";

/** What Confluent's clients call the file of a schema. */
const ROOT_NAME = "default";

export class ProtobufSchema implements ParsedSchema {
  readonly #file: ProtoFile;
  readonly #registry: FileRegistry;
  readonly #root: DescFile;

  constructor(private readonly source: SchemaSource) {
    const { file, registry } = new Linker(source.imports).linkRoot(ROOT_NAME, source.text);
    this.#file = file;
    this.#registry = registry;
    this.#root = registry.getFile(ROOT_NAME)!;
  }

  get recordNames(): string[] {
    return messagesOf(this.#root).map(({ typeName }) => typeName);
  }

  print(form: TextForm): string {
    if (form !== "serialized" && form !== "padded") return printProto(this.#file, this.#registry, form);
    return toBinary(FileDescriptorProtoSchema, positionedDescriptor(this.#file, form === "padded")).toBase64();
  }

  meaning(withCustomOptions = true): string {
    return meaningOf(this.#file, this.#registry, withCustomOptions);
  }

  withImpliedEntries(): ProtobufSchema | undefined {
    const messages = declarationsOf(this.#file.proto).flatMap(({ part }) => "field" in part ? [part] : []);
    if (!messages.some((one) => positionedIn(one, { impliedEntries: new Set() }).some(isEntry))) return undefined;
    if (!messages.some((one) => positionedIn(one, this.#file).some(isEntry))) return this;
    const file = { ...this.#file, impliedEntries: new Set(messages.filter(isEntry)) };
    return new ProtobufSchema({ ...this.source, text: printProto(file, this.#registry, "plain") });
  }

  problemsReading(writer: this): string[] {
    return evolutionProblems(this.#root, writer.#root).take(MAX_PROBLEMS).toArray();
  }

  decode(data: Uint8Array, form: JsonForm = "portable"): string {
    const registry = this.#registry;
    const reader = new BinaryReader(data);
    // The serializer of KafkaJS writes no position. Its data starts with a field's tag, which is at least 8.
    const indexed = this.#indexedMessage(reader);
    const type = indexed ?? (data[0] < 8 ? undefined : this.#root.messages[0]);
    if (!type) throw new SchemaError("the schema has no such message type");
    const bytes = data.subarray(indexed ? reader.pos : 0);
    countFields(type, new BinaryReader(bytes), registry, workLimit("fields"));
    return messageJson(type, fromBinary(type, bytes), registry, form);
  }

  messageOf(data: Uint8Array): string | undefined {
    const type = this.#indexedMessage(new BinaryReader(data));
    return type === this.#root.messages[0] ? undefined : type?.typeName;
  }

  encode(json: string, { message }: EncodingChoice = {}): Uint8Array {
    const type = messagesOf(this.#root).find(({ name, typeName }) => [undefined, name, typeName].includes(message));
    if (!type) throw new SchemaError(`the schema has no message ${message ?? "type"}`);
    const indexes: number[] = [];
    for (let one: DescMessage | undefined = type; one; one = one.parent) {
      const siblings = one.parent ? positionedIn(one.parent.proto, this.#file) : one.file.proto.messageType;
      indexes.unshift(siblings.indexOf(one.proto));
    }
    const writer = new BinaryWriter();
    for (const number of `${indexes}` === "0" ? [0] : [indexes.length, ...indexes]) writer.sint32(number);
    const registry = this.#registry;
    return writer.raw(toBinary(type, fromJson(type, exactJson(type, json, registry), { registry }))).finish();
  }

  #indexedMessage(reader: BinaryReader): DescMessage | undefined {
    const next = () => reader.pos < reader.len ? reader.sint32() : -1;
    const depth = next();
    let type: DescMessage | undefined = this.#root.messages[depth > 0 ? next() : depth];
    for (let level = 1; type && level < depth; level++) {
      const wanted: unknown = positionedIn(type.proto, this.#file)[next()];
      type = type.nestedMessages.find(({ proto }) => proto === wanted);
    }
    return type;
  }
}
