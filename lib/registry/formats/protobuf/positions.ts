/**
 * A record identifies its Protobuf message type by that type's position in the schema (Confluent's *message index*).
 * Each `map<…>` field implies a nested *entry* message, and clients disagree on whether entries have a position. Python
 * counts the messages of its descriptor, including the entries. Java counts the messages that the text declares.
 *
 * So the stored text decides, and a schema ID fixes the positions: an entry has a position only if the text declares it
 * as a message. Descriptors are served with the other entries last, where they shift no other message.
 */

import { create } from "@bufbuild/protobuf";
import * as wkt from "@bufbuild/protobuf/wkt";
import type { ProtoFile } from "./parser.ts";

type Message = wkt.DescriptorProto;

export function isEntry({ options }: Message): boolean {
  return options?.mapEntry === true;
}

/** Returns the nested messages in the order of their positions. Omits trailing map entries, which shift nothing. */
export function positionedIn(
  { nestedType }: Message,
  { impliedEntries }: Pick<ProtoFile, "impliedEntries">,
): Message[] {
  const declared = nestedType.filter((one) => !impliedEntries.has(one));
  return declared.slice(0, declared.findLastIndex((one) => !isEntry(one)) + 1);
}

/**
 * Returns the descriptor in which each message is at its position.
 * @param pads whether an empty message follows each entry that has a position, for clients that never count entries
 */
export function positionedDescriptor(file: ProtoFile, pads: boolean): wkt.FileDescriptorProto {
  const padded = (one: Message) =>
    pads && isEntry(one) ? [one, create(wkt.DescriptorProtoSchema, { name: `${one.name}_Position` })] : [one];
  const arranged = (message: Message): Message => {
    const positioned = positionedIn(message, file);
    const others = new Set(message.nestedType).difference(new Set(positioned));
    return { ...message, nestedType: [...positioned.flatMap(padded), ...others].map(arranged) };
  };
  return { ...file.proto, messageType: file.proto.messageType.map(arranged) };
}
