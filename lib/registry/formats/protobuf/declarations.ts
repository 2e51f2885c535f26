/** The named parts of a file descriptor. */

import type { DescMessage } from "@bufbuild/protobuf";
import * as wkt from "@bufbuild/protobuf/wkt";
import { nameLimit } from "../parsed_schema.ts";

export type Part =
  | wkt.FileDescriptorProto
  | wkt.DescriptorProto
  | wkt.FieldDescriptorProto
  | wkt.OneofDescriptorProto
  | wkt.EnumDescriptorProto
  | wkt.EnumValueDescriptorProto
  | wkt.ServiceDescriptorProto
  | wkt.MethodDescriptorProto;

/**
 * A full name begins with a dot. That of a file is its package. As in Confluent's registry, and unlike in protoc, a
 * value is inside its enum, so two enums may have values of the same name.
 */
export interface Declaration {
  readonly fullName: string;
  readonly part: Part;
}

/** Lists a file, and then all its parts. @throws {SchemaError} if a name is too long */
export function declarationsOf(file: wkt.FileDescriptorProto, limited = nameLimit()): Declaration[] {
  const all: Declaration[] = [{ fullName: file.package && `.${file.package}`, part: file }];
  for (const { fullName, part } of all) {
    limited(fullName);
    for (const child of childrenOf(part)) all.push({ fullName: `${fullName}.${child.name}`, part: child });
  }
  return all;
}

export function parentOf(fullName: string): string {
  return fullName.slice(0, Math.max(0, fullName.lastIndexOf(".")));
}

/** Returns the message type of a part's options. */
export function optionsSchemaOf({ $typeName }: Part): DescMessage {
  return wkt.file_google_protobuf_descriptor.messages.find(({ typeName }) => typeName === $typeName)!.field.options
    .message!;
}

function childrenOf(part: Part): Part[] {
  if ("messageType" in part) return [...part.messageType, ...part.enumType, ...part.extension, ...part.service];
  if ("field" in part) {
    return [...part.field, ...part.oneofDecl, ...part.nestedType, ...part.enumType, ...part.extension];
  }
  return "value" in part ? part.value : "method" in part ? part.method : [];
}
