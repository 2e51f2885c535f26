/**
 * Resolves the imports, type names and options of `.proto` files. An import is a registered reference, or built in.
 * As in Confluent's registry, a missing import matters only if a type is missing with it.
 */

import { Buffer } from "node:buffer";
import {
  create,
  createFileRegistry,
  type FileRegistry,
  fromBinary,
  mergeFromBinary,
  toBinary,
} from "@bufbuild/protobuf";
import { fromText } from "@bufbuild/protobuf/txtpb";
import * as wkt from "@bufbuild/protobuf/wkt";
import { BASE64, nameLimit, SchemaError, type SchemaSource, workLimit } from "../parsed_schema.ts";
import { checkPart, defaultValueOf } from "./checks.ts";
import { type Declaration, declarationsOf, optionsSchemaOf, parentOf, type Part } from "./declarations.ts";
import { FieldType, parseProto, type ProtoFile, protoFileOf, type WrittenOption } from "./parser.ts";
import { printProto } from "./printer.ts";
import { standardImport } from "./standard_imports.ts";
import { unquoted } from "./tokens.ts";

/** Links one schema. Methods throw `Error` for an invalid schema. */
export class Linker {
  /** By name, each after its imports. */
  readonly #files = new Map<string, wkt.FileDescriptorProto>();
  readonly #begun = new Set<string>();
  readonly #limited = nameLimit();
  readonly #symbols = new Map<string, Declaration & { readonly file: string }>();
  /** The most fields that any message has. */
  #mostFields = 0;

  constructor(private readonly imports: SchemaSource["imports"]) {}

  /** Links the schema itself. An option that cannot be interpreted stays as it was written. */
  linkRoot(name: string, text: string): { file: ProtoFile; registry: FileRegistry } {
    const file = this.#link(name, text);
    const registry = this.#registry();
    forEachDeclaration(file.proto, (declaration) => this.#interpret(file, declaration, registry));
    return { file, registry };
  }

  #registry(...further: wkt.FileDescriptorProto[]): FileRegistry {
    return createFileRegistry(create(wkt.FileDescriptorSetSchema, { file: [...this.#files.values(), ...further] }));
  }

  /** Returns false if there is no such file. */
  #import(name: string): boolean {
    if (this.#files.has(name)) return true;
    if (this.#begun.has(name)) throw new SchemaError(`${name} imports itself`);
    const source = this.imports.findLast((one) => one.name === name)?.text ?? standardImport(name);
    if (source === undefined) return false;
    if (typeof source === "string") this.#link(name, source);
    else this.#add(protoFileOf(source));
    return true;
  }

  /** No client could load a descriptor with a missing import, so those move to `missingImports`. */
  #importAll({ proto, missingImports }: ProtoFile): void {
    const missing = new Set(proto.dependency.filter((name) => !this.#import(name)));
    if (missing.size === 0) return;
    const found = proto.dependency.filter((name) => !missing.has(name));
    const renumbered = (indexes: number[]) =>
      indexes.map((at) => found.indexOf(proto.dependency[at])).filter((at) => at >= 0);
    proto.publicDependency = renumbered(proto.publicDependency);
    proto.weakDependency = renumbered(proto.weakDependency);
    proto.dependency = found;
    missingImports.push(...missing);
  }

  #add(file: ProtoFile): void {
    const { proto } = file;
    this.#importAll(file);
    const [own, ...declarations] = declarationsOf(proto, this.#limited);
    for (let fullName = own.fullName; fullName !== ""; fullName = parentOf(fullName)) {
      declarations.push({ fullName, part: proto });
    }
    for (const { fullName, part } of declarations) {
      const former = this.#symbols.get(fullName)?.part;
      const isSharedPackage = former && "package" in former && part === proto;
      if (former && !isSharedPackage) throw new SchemaError(`${fullName.slice(1)} is defined twice`);
      this.#symbols.set(fullName, { fullName, part, file: proto.name });
      if ("field" in part) this.#mostFields = Math.max(this.#mostFields, part.field.length);
    }
    this.#files.set(proto.name, proto);
  }

  #link(name: string, text: string): ProtoFile {
    this.#begun.add(name);
    const file = parseProto(BASE64.test(text) ? this.#textOfDescriptor(name, text) : text);
    const { proto } = file;
    proto.name = name;
    this.#add(file);
    const visible = new Set([name, ...proto.dependency]);
    for (const one of visible) {
      const { dependency, publicDependency } = this.#files.get(one)!;
      for (const index of publicDependency) visible.add(dependency[index]);
    }
    forEachDeclaration(proto, (declaration) => {
      this.#resolveTypes(file, declaration, visible);
      this.#interpret(file, declaration);
    });
    forEachDeclaration(proto, ({ part }) => checkPart(part, proto.syntax === "proto3"));
    return file;
  }

  /** Converts a descriptor to `.proto` text, so that both forms pass the same checks and have the same identity. */
  #textOfDescriptor(name: string, base64: string): string {
    const proto = Object.assign(fromBinary(wkt.FileDescriptorProtoSchema, Buffer.from(base64, "base64")), { name });
    // This bounds the names before the library builds them.
    declarationsOf(proto);
    const file = protoFileOf(proto);
    this.#importAll(file);
    return printProto(file, this.#registry(proto), "plain");
  }

  #resolveTypes(
    { spellings, missingImports: [missing] }: ProtoFile,
    { fullName, part }: Declaration,
    visible: ReadonlySet<string>,
  ): void {
    const typeOf = (name: string, isWanted = (one: Part) => "field" in one || "value" in one) => {
      const symbol = this.#lookUp(name, fullName, isWanted);
      if (symbol && visible.has(symbol.file)) return symbol;
      const hint = missing === undefined ? "" : `; the import ${missing} is not among the references`;
      throw new SchemaError(`the type ${name} is not defined or imported${hint}`);
    };
    const messageOf = (name: string) => typeOf(name, (one) => "field" in one).fullName;
    if ("inputType" in part) {
      part.inputType = messageOf(part.inputType);
      part.outputType = messageOf(part.outputType);
    }
    if (!("typeName" in part)) return;
    if (part.extendee) part.extendee = messageOf(part.extendee);
    if (part.typeName === "") return;
    const type = typeOf(part.typeName);
    spellings.set(part, part.typeName);
    part.typeName = type.fullName;
    if (part.type !== FieldType.GROUP) part.type = "field" in type.part ? FieldType.MESSAGE : FieldType.ENUM;
  }

  /** Searches from the innermost scope outwards. */
  #lookUp(name: string, from: string, isWanted: (part: Part) => boolean) {
    for (let scope = from;; scope = parentOf(scope)) {
      const symbol = this.#symbols.get(name.startsWith(".") ? name : `${scope}.${name}`);
      if (symbol && isWanted(symbol.part)) return symbol;
      if (scope === "") return undefined;
    }
  }

  /** Moves written options into the descriptor. Custom options need `registry`, which needs the standard options. */
  #interpret({ proto, options }: ProtoFile, { fullName, part }: Declaration, registry?: FileRegistry): void {
    const left: WrittenOption[] = [];
    for (const { path, value } of options.get(part) ?? []) {
      const keys = path.map((step) => {
        if (!step.startsWith("(")) return step;
        const extension = registry && this.#lookUp(step.slice(1, -1), fullName, (one) => Boolean(Object(one).extendee));
        return extension && `[${extension.fullName.slice(1)}]`;
      });
      if (keys.includes(undefined)) left.push({ path, value });
      else if ("typeName" in part && `${path}` === "json_name") part.jsonName = unquoted(value);
      else if ("typeName" in part && `${path}` === "default") {
        if (proto.syntax === "proto3") throw new SchemaError("proto3 has no defaults");
        part.defaultValue = defaultValueOf(part, this.#symbols.get(part.typeName)?.part, value);
      } else {
        const text = `${keys.join(" { ")}: ${value}${" }".repeat(keys.length - 1)}`;
        // The library gives even an empty message all its fields.
        workLimit("fields in an option")(text.split(/[{<]/).length * this.#mostFields);
        if (!setOption(part, text, registry)) left.push({ path, value });
      }
    }
    if (options.has(part)) options.set(part, left);
  }
}

/** Merges an option in the text format into a part. Returns false if this version of Protobuf does not understand it. */
function setOption(part: Part, text: string, registry?: FileRegistry): boolean {
  const schema = optionsSchemaOf(part);
  try {
    const option = toBinary(schema, fromText(schema, text, { registry }));
    Object.assign(part, { options: mergeFromBinary(schema, part.options ?? create(schema), option) });
    return true;
  } catch {
    return false;
  }
}

/** Names the declaration in any error. */
function forEachDeclaration(proto: wkt.FileDescriptorProto, visit: (declaration: Declaration) => void): void {
  for (const declaration of declarationsOf(proto)) {
    try {
      visit(declaration);
    } catch (error) {
      throw new SchemaError(`${declaration.fullName.slice(1) || "the file"}: ${(error as Error).message}`);
    }
  }
}
