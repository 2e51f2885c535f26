/** Parses a `.proto` file into a descriptor, in the order that protoc gives. `linker.ts` resolves its names and options. */

import { create } from "@bufbuild/protobuf";
import * as wkt from "@bufbuild/protobuf/wkt";
import { SchemaError } from "../parsed_schema.ts";
import { Tokens } from "./tokens.ts";

export const FieldType = wkt.FieldDescriptorProto_Type;
export const FieldLabel = wkt.FieldDescriptorProto_Label;
export const MAX_FIELD_NUMBER = 2 ** 29 - 1;
const MAX_INT32 = 2 ** 31 - 1;
const SCALAR = /^(double|float|bool|string|bytes|([us]?int|s?fixed)(32|64))$/;

/** `(a.b).c = 1` has the path `["(a.b)", "c"]`. The value is in the text format. */
export interface WrittenOption {
  readonly path: readonly string[];
  readonly value: string;
}

/** A descriptor, and what it cannot hold. The keys of the maps are parts of the descriptor. */
export interface ProtoFile {
  readonly proto: wkt.FileDescriptorProto;
  /** The options that have not been interpreted. */
  readonly options: Map<object, WrittenOption[]>;
  /** The types of fields as they were written. */
  readonly spellings: Map<object, string>;
  /** The entries that `map<…>` implies, as opposed to those that the file declares. */
  readonly impliedEntries: Set<wkt.DescriptorProto>;
  /** The imports that the linker has not found, and has taken out of the descriptor. */
  readonly missingImports: string[];
}

export function protoFileOf(proto: wkt.FileDescriptorProto): ProtoFile {
  return { proto, options: new Map(), spellings: new Map(), impliedEntries: new Set(), missingImports: [] };
}

/** Returns a field's default name in JSON. */
export function jsonNameOf(name: string): string {
  return name.replace(/_+(.?)/g, (_, letter) => letter.toUpperCase());
}

/** @throws {SchemaError} */
export function parseProto(text: string): ProtoFile {
  return new Parser(new Tokens(text)).file();
}

class Parser {
  readonly #proto = create(wkt.FileDescriptorProtoSchema);
  readonly #file = protoFileOf(this.#proto);

  constructor(private readonly tokens: Tokens) {}

  file(): ProtoFile {
    const { tokens } = this;
    const proto = this.#proto;
    if (tokens.accept("syntax") || tokens.accept("edition")) this.#syntax();
    while (tokens.next !== "") {
      if (tokens.accept(";")) continue;
      if (tokens.accept("message")) proto.messageType.push(this.#message(tokens.name()));
      else if (tokens.accept("enum")) proto.enumType.push(this.#enum());
      else if (tokens.accept("service")) proto.service.push(this.#service());
      else if (tokens.accept("extend")) this.#extend(proto.extension, proto.messageType);
      else {
        if (tokens.accept("option")) this.#option(proto);
        else if (tokens.accept("import")) this.#import();
        else if (proto.package === "" && tokens.accept("package")) proto.package = tokens.fullName();
        else tokens.fail("a message, an enum or another declaration");
        tokens.expect(";");
      }
    }
    return this.#file;
  }

  #syntax(): void {
    this.tokens.expect("=");
    const name = this.tokens.string();
    if (name === "2023" || name === "2024") {
      this.#proto.syntax = "editions";
      this.#proto.edition = wkt.Edition[`EDITION_${name}`];
    } else if (name === "proto3") this.#proto.syntax = name;
    else if (name !== "proto2") throw new SchemaError(`unknown syntax or edition ${name}`);
    this.tokens.expect(";");
  }

  #import(): void {
    const { dependency, publicDependency, weakDependency } = this.#proto;
    if (this.tokens.accept("public")) publicDependency.push(dependency.length);
    else if (this.tokens.accept("weak")) weakDependency.push(dependency.length);
    dependency.push(this.tokens.string());
  }

  /** Parses braces with the options of `owner`, and with statements. */
  #block(owner: object, statement: () => void): void {
    const { tokens } = this;
    tokens.expect("{");
    while (!tokens.accept("}")) {
      if (tokens.accept("option")) {
        this.#option(owner);
        tokens.expect(";");
      } else if (!tokens.accept(";")) statement();
    }
  }

  #option(owner: object): void {
    const { tokens } = this;
    const path: string[] = [];
    do {
      const isCustom = tokens.accept("(");
      path.push(isCustom ? `(${tokens.fullName()})` : tokens.name());
      if (isCustom) tokens.expect(")");
    } while (tokens.accept("."));
    tokens.expect("=");
    const { options } = this.#file;
    if (!options.has(owner)) options.set(owner, []);
    options.get(owner)!.push({ path, value: tokens.value() });
  }

  #inlineOptions(owner: object): void {
    if (!this.tokens.accept("[")) return;
    do this.#option(owner); while (this.tokens.accept(","));
    this.tokens.expect("]");
  }

  #message(name: string): wkt.DescriptorProto {
    const { tokens } = this;
    const message = create(wkt.DescriptorProtoSchema, { name });
    this.#block(message, () => {
      if (tokens.accept("message")) message.nestedType.push(this.#message(tokens.name()));
      else if (tokens.accept("enum")) message.enumType.push(this.#enum());
      else if (tokens.accept("extend")) this.#extend(message.extension, message.nestedType);
      else if (tokens.accept("oneof")) this.#oneof(message);
      else if (tokens.accept("reserved")) {
        for (const { start, end } of this.#ranges(1, MAX_FIELD_NUMBER, message.reservedName)) {
          message.reservedRange.push(create(wkt.DescriptorProto_ReservedRangeSchema, { start, end: end + 1 }));
        }
      } else if (tokens.accept("extensions")) {
        for (const { start, end } of this.#ranges(1, MAX_FIELD_NUMBER)) {
          message.extensionRange.push(create(wkt.DescriptorProto_ExtensionRangeSchema, { start, end: end + 1 }));
        }
      } else message.field.push(this.#field(message.nestedType));
    });
    const taken = new Set([...message.field, ...message.oneofDecl].map(({ name }) => name));
    for (const field of message.field.filter(({ proto3Optional }) => proto3Optional)) {
      let name = field.name.replace(/^_?/, "_");
      while (taken.has(name)) name = `X${name}`;
      taken.add(name);
      field.oneofIndex = message.oneofDecl.push(create(wkt.OneofDescriptorProtoSchema, { name })) - 1;
    }
    return message;
  }

  #oneof({ field, oneofDecl, nestedType }: wkt.DescriptorProto): void {
    const oneof = create(wkt.OneofDescriptorProtoSchema, { name: this.tokens.name() });
    const oneofIndex = oneofDecl.push(oneof) - 1;
    const countBefore = field.length;
    this.#block(oneof, () => field.push(Object.assign(this.#field(nestedType, true), { oneofIndex })));
    if (field.length === countBefore) throw new SchemaError(`the oneof ${oneof.name} has no fields`);
  }

  #extend(extensions: wkt.FieldDescriptorProto[], messages: wkt.DescriptorProto[]): void {
    const extendee = this.tokens.fullName();
    this.#block({}, () => extensions.push(Object.assign(this.#field(messages), { extendee })));
  }

  /** A map or a group adds its type to `messages`. */
  #field(messages: wkt.DescriptorProto[], isInOneof = false): wkt.FieldDescriptorProto {
    const { tokens } = this;
    const { syntax } = this.#proto;
    const labels = (["REPEATED", "OPTIONAL", "REQUIRED"] as const).slice(0, { editions: 1, proto3: 2 }[syntax]);
    const label = labels.find((one) => !isInOneof && tokens.accept(one.toLowerCase()));
    const type = tokens.fullName();
    const entryFields = type === "map" && !label && !isInOneof && tokens.accept("<") && this.#entryFields();
    const name = tokens.name();
    if (syntax === "" && !label && !isInOneof && !entryFields) throw new SchemaError(`${name}: proto2 needs a label`);
    tokens.expect("=");
    const isGroup = type === "group" && syntax === "";
    const field = fieldOf(isGroup ? name.toLowerCase() : name, tokens.integer(1, MAX_FIELD_NUMBER), type);
    if (label) field.label = FieldLabel[label];
    if (label === "OPTIONAL" && syntax === "proto3") field.proto3Optional = true;
    this.#inlineOptions(field);
    if (isGroup) {
      messages.push(this.#message(name));
      return Object.assign(field, { type: FieldType.GROUP, typeName: name });
    }
    tokens.expect(";");
    if (!entryFields) return field;
    const typeName = `${jsonNameOf(`_${name}`)}Entry`;
    const entry = create(wkt.DescriptorProtoSchema, {
      name: typeName,
      field: entryFields,
      options: { mapEntry: true },
    });
    messages.push(entry);
    this.#file.impliedEntries.add(entry);
    return Object.assign(field, { label: FieldLabel.REPEATED, typeName });
  }

  #entryFields(): wkt.FieldDescriptorProto[] {
    const { tokens } = this;
    if (!SCALAR.test(tokens.next) || /double|float|bytes/.test(tokens.next)) tokens.fail("the type of a map's key");
    const key = fieldOf("key", 1, tokens.name());
    tokens.expect(",");
    const value = fieldOf("value", 2, tokens.fullName());
    tokens.expect(">");
    return [key, value];
  }

  /** Returns inclusive ranges, and adds names to `names`. The options of extension ranges only instruct compilers. */
  #ranges(min: number, max: number, names?: string[]): { start: number; end: number }[] {
    const { tokens } = this;
    const ranges = [];
    do {
      if (names && !/^[-\d]/.test(tokens.next)) {
        names.push(this.#proto.syntax === "editions" ? tokens.name() : tokens.string());
        continue;
      }
      const start = tokens.integer(min, max);
      ranges.push({
        start,
        end: !tokens.accept("to") ? start : tokens.accept("max") ? max : tokens.integer(start, max),
      });
    } while (tokens.accept(","));
    this.#inlineOptions({});
    tokens.expect(";");
    return ranges;
  }

  #enum(): wkt.EnumDescriptorProto {
    const { tokens } = this;
    const type = create(wkt.EnumDescriptorProtoSchema, { name: tokens.name() });
    this.#block(type, () => {
      if (tokens.accept("reserved")) {
        for (const range of this.#ranges(~MAX_INT32, MAX_INT32, type.reservedName)) {
          type.reservedRange.push(create(wkt.EnumDescriptorProto_EnumReservedRangeSchema, range));
        }
        return;
      }
      const value = create(wkt.EnumValueDescriptorProtoSchema, { name: tokens.name() });
      tokens.expect("=");
      value.number = tokens.integer(~MAX_INT32, MAX_INT32);
      this.#inlineOptions(value);
      tokens.expect(";");
      type.value.push(value);
    });
    return type;
  }

  #service(): wkt.ServiceDescriptorProto {
    const { tokens } = this;
    const service = create(wkt.ServiceDescriptorProtoSchema, { name: tokens.name() });
    this.#block(service, () => {
      tokens.expect("rpc");
      const method = create(wkt.MethodDescriptorProtoSchema, { name: tokens.name() });
      tokens.expect("(");
      if (tokens.accept("stream")) method.clientStreaming = true;
      method.inputType = tokens.fullName();
      for (const token of [")", "returns", "("]) tokens.expect(token);
      if (tokens.accept("stream")) method.serverStreaming = true;
      method.outputType = tokens.fullName();
      tokens.expect(")");
      if (!tokens.accept(";")) this.#block(method, () => tokens.fail("an option"));
      service.method.push(method);
    });
    return service;
  }
}

function fieldOf(name: string, number: number, type: string): wkt.FieldDescriptorProto {
  return create(wkt.FieldDescriptorProtoSchema, {
    name,
    number,
    jsonName: jsonNameOf(name),
    label: FieldLabel.OPTIONAL,
    ...SCALAR.test(type) ? { type: FieldType[type.toUpperCase() as keyof typeof FieldType] } : { typeName: type },
  });
}
