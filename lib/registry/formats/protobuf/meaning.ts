/** What a `.proto` file declares, without the order and the spelling in which clients differ. */

import type { Registry } from "@bufbuild/protobuf";
import type * as wkt from "@bufbuild/protobuf/wkt";
import { declarationsOf, type Part } from "./declarations.ts";
import type { ProtoFile } from "./parser.ts";
import { positionedIn } from "./positions.ts";
import { interpretedOptions, isInOneof, writtenOption } from "./printer.ts";

/** Confluent keeps its own options, which hold the tags that rules encrypt by. */
const CUSTOM_OPTION = /^\((?!\.?confluent\.)/;

/** Returns a line for each declaration. */
export function meaningOf(file: ProtoFile, registry: Registry, withCustomOptions: boolean): string {
  return declarationsOf(file.proto).map(({ fullName, part }) => {
    const options = [...interpretedOptions(part, registry), ...file.options.get(part)?.map(writtenOption) ?? []]
      .filter((option) => withCustomOptions || !CUSTOM_OPTION.test(option));
    // The values of a repeated option keep their order.
    const byName = Map.groupBy(options, (option) => option.split(" ", 1)[0]);
    return JSON.stringify([fullName, part.$typeName, factsOf(part, file), sorted([...byName.values()])]);
  }).sort().join("\n");
}

/** Returns what a part says besides its name, its options and its children. */
function factsOf(part: Part, file: ProtoFile): unknown[] {
  if ("messageType" in part) {
    const { syntax, edition, dependency, publicDependency, messageType } = part;
    const imports = [dependency, publicDependency.map((at) => dependency[at])].map((some) =>
      sorted([...new Set(some)])
    );
    return [syntax, edition, imports, namesOf(messageType)];
  }
  if ("field" in part) {
    const members = part.field.filter(isInOneof).map(({ name, oneofIndex }) => [name, part.oneofDecl[oneofIndex].name]);
    return [namesOf(positionedIn(part, file)), sorted(members), reservedIn(part), rangesOf(part.extensionRange)];
  }
  if ("typeName" in part) {
    const { number, label, type, typeName, extendee, jsonName, proto3Optional, defaultValue } = part;
    const givenDefault = Object.hasOwn(part, "defaultValue") && defaultValue;
    return [number, label, type, typeName, extendee, jsonName, proto3Optional, givenDefault];
  }
  // The first value is the default.
  if ("value" in part) return [part.value[0].name, reservedIn(part)];
  if ("inputType" in part) return [part.inputType, part.outputType, part.clientStreaming, part.serverStreaming];
  return "number" in part ? [part.number] : [];
}

function reservedIn({ reservedRange, reservedName }: wkt.DescriptorProto | wkt.EnumDescriptorProto) {
  return [rangesOf(reservedRange), sorted(reservedName)];
}

function rangesOf(ranges: readonly { start: number; end: number }[]): string[] {
  return sorted(ranges.map(({ start, end }) => [start, end]));
}

function namesOf(messages: readonly wkt.DescriptorProto[]): string[] {
  return messages.map(({ name }) => name);
}

function sorted(items: readonly unknown[]): string[] {
  return items.map((item) => JSON.stringify(item)).sort();
}
