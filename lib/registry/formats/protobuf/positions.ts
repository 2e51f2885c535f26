/**
 * A record names its message by its position in the schema, and clients disagree on whether the entry of a map has one.
 * Python counts the messages of its descriptor, with the entries. Java counts those that the text declares.
 *
 * So the stored text decides, and an ID fixes the positions: an entry has a position only if the text declares it as a
 * message. Descriptors are served with the other entries last, where they move nothing.
 */

import { create } from "@bufbuild/protobuf";
import * as wkt from "@bufbuild/protobuf/wkt";
import type { ProtoFile } from "./parser.ts";

type Message = wkt.DescriptorProto;

export function isEntry({ options }: Message): boolean {
  return options?.mapEntry === true;
}

/** Returns the nested messages in the order of their positions. Entries after the last of them need none. */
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
