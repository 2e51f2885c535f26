/**
 * Prints a descriptor as a `.proto` file. Records name their message by its position, so no form changes the order of
 * messages, including those that maps and groups imply, and an entry that has a position is printed as a message.
 */

import { create, type Registry, toBinary } from "@bufbuild/protobuf";
import { toText } from "@bufbuild/protobuf/txtpb";
import { BinaryReader } from "@bufbuild/protobuf/wire";
import * as wkt from "@bufbuild/protobuf/wkt";
import { MAX_EXPANDED_LENGTH, type TextForm, workLimit } from "../parsed_schema.ts";
import { optionsSchemaOf, type Part } from "./declarations.ts";
import { countFields } from "./field_count.ts";
import { FieldLabel, FieldType, jsonNameOf, MAX_FIELD_NUMBER, type ProtoFile, type WrittenOption } from "./parser.ts";
import { positionedIn } from "./positions.ts";

type Field = wkt.FieldDescriptorProto;

/** Deeper blocks are not indented further, which would multiply the size of a file. */
const MAX_INDENTS = 12;
/** As text, each byte of a list in an option may become a line with the name of the list. */
const MAX_OPTION_BYTES = 32 << 10;

export function printProto(file: ProtoFile, registry: Registry, form: TextForm): string {
  return new Printer(file, registry, form).print();
}

/** The messages of a file or message, and how many of them have been printed. */
class Scope {
  printed = 0;
  readonly #indexes: ReadonlyMap<string, number>;

  constructor(
    readonly fullName: string,
    readonly messages: readonly wkt.DescriptorProto[],
    private readonly positioned = new Set<wkt.DescriptorProto>(),
  ) {
    this.#indexes = new Map(messages.map(({ name }, index) => [`${fullName}.${name}`, index]));
  }

  /** Returns the index of the message that a map or group declares, or −1. */
  impliedBy({ name, typeName, type, label }: Field): number {
    const index = this.#indexes.get(typeName) ?? -1;
    const message = this.messages[index];
    const isMap = message?.options?.mapEntry && !this.positioned.has(message) && label === FieldLabel.REPEATED &&
      message.name === `${jsonNameOf(`_${name}`)}Entry`;
    return index >= this.printed && (isMap || type === FieldType.GROUP) ? index : -1;
  }
}

class Printer {
  readonly #lines: string[] = [];
  readonly #spend = workLimit("characters with full names", MAX_EXPANDED_LENGTH);
  #depth = 0;

  constructor(private readonly file: ProtoFile, private readonly registry: Registry, private readonly form: TextForm) {}

  print(): string {
    const { proto } = this.file;
    const { syntax, edition, dependency, publicDependency, weakDependency } = proto;
    this.#line(
      syntax === "editions" ? `edition = "${wkt.Edition[edition].slice(-4)}";` : `syntax = "${syntax || "proto2"}";`,
    );
    if (proto.package) this.#line(`package ${proto.package};`);
    this.#gap();
    const kindOf = (at: number) =>
      publicDependency.includes(at) ? "public " : weakDependency.includes(at) ? "weak " : "";
    const imports = [...dependency, ...this.file.missingImports].map((name, at) =>
      `import ${kindOf(at)}${quoted(name)};`
    );
    for (const line of this.#ordered([...new Set(imports)], String)) this.#line(line);
    this.#gap();
    this.#optionLines(proto);
    this.#types(new Scope(proto.package && `.${proto.package}`, proto.messageType), proto);
    for (const service of proto.service) {
      this.#block(`service ${service.name}`, service, () => service.method.forEach((method) => this.#method(method)));
    }
    return `${this.#lines.join("\n").trimEnd()}\n`;
  }

  #line(text: string): void {
    this.#spend(text.length);
    this.#lines.push("  ".repeat(Math.min(this.#depth, MAX_INDENTS)) + text);
  }

  #gap(): void {
    if (/[;}]$/.test(this.#lines.at(-1)!)) this.#lines.push("");
  }

  #block(head: string, owner: Part | null, content?: () => void): void {
    this.#line(`${head} {`);
    this.#depth++;
    if (owner) this.#optionLines(owner);
    content?.();
    this.#depth--;
    if (this.#lines.at(-1) === "") this.#lines.pop();
    this.#line("}");
  }

  #ordered<T>(items: readonly T[], keyOf: (item: T) => string | number): readonly T[] {
    if (this.form !== "normalized") return items;
    return items.toSorted((a, b) => keyOf(a) < keyOf(b) ? -1 : Number(keyOf(a) > keyOf(b)));
  }

  #types(scope: Scope, { enumType, extension }: wkt.DescriptorProto | wkt.FileDescriptorProto): void {
    this.#gap();
    for (const field of extension) {
      this.#messagesBefore(scope.impliedBy(field), scope);
      this.#block(`extend ${field.extendee}`, null, () => this.#field(field, scope));
    }
    this.#messagesBefore(scope.messages.length, scope);
    for (const type of enumType) {
      this.#block(`enum ${type.name}`, type, () => {
        this.#reserved(type, 0);
        // The first value is the default.
        for (const value of this.#ordered(type.value, (one) => one === type.value[0] ? -Infinity : one.number)) {
          this.#line(`${value.name} = ${value.number}${bracketed(this.#options(value))};`);
        }
      });
    }
  }

  #messagesBefore(index: number, scope: Scope): void {
    while (scope.printed < index) this.#nextMessage(`message ${scope.messages[scope.printed].name}`, scope);
  }

  #nextMessage(head: string, outer: Scope): void {
    const message = outer.messages[outer.printed++];
    const scope = new Scope(
      `${outer.fullName}.${message.name}`,
      message.nestedType,
      new Set(positionedIn(message, this.file)),
    );
    const implying = message.field.filter((field) => scope.impliedBy(field) >= 0).values();
    const hasGroups = message.field.some(({ type }) => type === FieldType.GROUP);
    const fields = this.#ordered(message.field, ({ number }) => hasGroups ? 0 : number)
      .map((field) => scope.impliedBy(field) >= 0 ? implying.next().value! : field);
    this.#block(head, message, () => {
      this.#reserved(message, 1);
      for (const { start, end } of message.extensionRange) {
        this.#line(`extensions ${start} to ${end > MAX_FIELD_NUMBER ? "max" : end - 1};`);
      }
      for (
        const [owner, members] of Map.groupBy(fields, (one) => isInOneof(one) ? message.oneofDecl[one.oneofIndex] : one)
      ) {
        this.#messagesBefore(members.map((field) => scope.impliedBy(field)).find((index) => index >= 0) ?? -1, scope);
        if ("number" in owner) this.#field(owner, scope);
        else this.#block(`oneof ${owner.name}`, owner, () => members.forEach((field) => this.#field(field, scope)));
      }
      this.#types(scope, message);
    });
  }

  /** @param pastEnd 1 if the ranges exclude their ends */
  #reserved({ reservedRange, reservedName }: wkt.DescriptorProto | wkt.EnumDescriptorProto, pastEnd: number): void {
    for (const { start, end } of this.#ordered<{ start: number; end: number }>(reservedRange, ({ start }) => start)) {
      this.#line(`reserved ${start}${end - pastEnd > start ? ` to ${end - pastEnd}` : ""};`);
    }
    for (const name of this.#ordered(reservedName, String)) {
      this.#line(`reserved ${this.file.proto.syntax === "editions" ? name : quoted(name)};`);
    }
    this.#gap();
  }

  #field(field: Field, scope: Scope): void {
    const { name, type, jsonName, defaultValue } = field;
    const options = this.#options(field);
    if (jsonName && jsonName !== jsonNameOf(name)) options.unshift(`json_name = ${quoted(jsonName)}`);
    if (Object.hasOwn(field, "defaultValue")) {
      const text = type === FieldType.STRING
        ? quoted(defaultValue)
        : type === FieldType.BYTES
        ? `"${defaultValue}"`
        : defaultValue;
      options.unshift(`default = ${text}`);
    }
    const isProto2 = ["", "proto2"].includes(this.file.proto.syntax);
    const hasLabel = field.label !== FieldLabel.OPTIONAL || field.proto3Optional || (isProto2 && !isInOneof(field));
    const label = hasLabel ? `${FieldLabel[field.label].toLowerCase()} ` : "";
    const tail = `= ${field.number}${bracketed(options)}`;
    const implied = scope.messages[scope.impliedBy(field)];
    if (!implied) return this.#line(`${label}${this.#typeOf(field)} ${name} ${tail};`);
    if (type === FieldType.GROUP) return this.#nextMessage(`${label}group ${implied.name} ${tail}`, scope);
    scope.printed++;
    this.#line(`map<${implied.field.map((one) => this.#typeOf(one)).join(", ")}> ${name} ${tail};`);
  }

  #typeOf(field: Field): string {
    return (this.form === "plain" && this.file.spellings.get(field)) || field.typeName ||
      FieldType[field.type].toLowerCase();
  }

  #method(method: wkt.MethodDescriptorProto): void {
    const input = `${method.clientStreaming ? "stream " : ""}${method.inputType}`;
    const output = `${method.serverStreaming ? "stream " : ""}${method.outputType}`;
    const head = `rpc ${method.name} (${input}) returns (${output})`;
    if (this.#options(method).length === 0) this.#line(`${head};`);
    else this.#block(head, method);
  }

  #optionLines(part: Part): void {
    for (const option of this.#options(part)) this.#line(`option ${option};`);
    this.#gap();
  }

  /** Returns each option as `NAME = VALUE`. */
  #options(part: Part): string[] {
    const written = this.#ordered(this.file.options.get(part) ?? [], ({ path }) => `${path}`);
    return [...interpretedOptions(part, this.registry), ...written.map(writtenOption)];
  }
}

/** Returns each option in a descriptor as `NAME = VALUE`. The name of a custom option is in parentheses. */
export function interpretedOptions(part: Part, registry: Registry): string[] {
  if (!part.options) return [];
  const schema = optionsSchemaOf(part);
  const bytes = toBinary(schema, part.options);
  workLimit(`bytes in the options of ${part.name}`, MAX_OPTION_BYTES)(bytes.length);
  countFields(schema, new BinaryReader(bytes), registry, workLimit("fields in an option"));
  // The text format has a line for each value, and indents those inside messages.
  return toText(schema, part.options, { registry }).trim().split(/\n(?=[\w[])/).filter(Boolean).map((option) =>
    option.replace(/^\[(.*?)\]/, "($1)").replace(":", " =").replace(/(?<=\{)\n *|\n *(?=\})/g, " ").replace(
      /\n */g,
      ", ",
    )
  );
}

export function writtenOption({ path, value }: WrittenOption): string {
  return `${path.join(".")} = ${value}`;
}

export function isInOneof(field: Field): boolean {
  return Object.hasOwn(field, "oneofIndex") && !field.proto3Optional;
}

function bracketed(options: readonly string[]): string {
  return options.length === 0 ? "" : ` [${options.join(", ")}]`;
}

function quoted(value: string): string {
  return toText(wkt.StringValueSchema, create(wkt.StringValueSchema, { value })).slice("value: ".length, -1) || '""';
}
