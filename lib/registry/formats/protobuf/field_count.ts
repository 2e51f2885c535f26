/** With default values, a message of two bytes can have hundreds of fields. The library has no limit for that. */

import { type DescEnum, type DescMessage, fromBinary, type Registry } from "@bufbuild/protobuf";
import { BinaryReader, WireType } from "@bufbuild/protobuf/wire";
import { AnySchema } from "@bufbuild/protobuf/wkt";

/** Each message repeats its names in JSON, so this many characters of them count as a further field. */
const CHARACTERS_PER_FIELD = 32;

const enumWeights = new WeakMap<DescEnum, number>();

/** Calls `spend` with the fields that decoding a message would make. @throws {Error} for malformed data */
export function countFields(
  type: DescMessage,
  reader: BinaryReader,
  registry: Registry,
  spend: (count: number) => void,
): void {
  spend(type.fields.reduce((sum, field) => sum + weightOf(field) + enumWeightOf(field.enum), 1));
  const fields = new Map(type.fields.map((field) => [field.number, field]));
  while (reader.pos < reader.len) {
    const [number, wireType] = reader.tag();
    if (wireType === WireType.EndGroup) return;
    const field = fields.get(number) ?? registry.getExtensionFor(type, number);
    const start = reader.pos;
    if (!field?.message) reader.skip(wireType, number);
    else if (wireType === WireType.StartGroup) countFields(field.message, reader, registry, spend);
    else {
      for (const bytes of field.fieldKind === "map" ? mapValues(reader.bytes()) : [reader.bytes()]) {
        const { message, value } = unpacked(field.message, bytes, registry);
        countFields(message, new BinaryReader(value), registry, spend);
      }
    }
    spend(
      (reader.pos - start) * enumWeightOf(field?.enum) +
        (field?.kind === "extension" ? weightOf({ name: field.typeName }) : 0),
    );
  }
}

function* mapValues(entry: Uint8Array): Iterable<Uint8Array> {
  // An entry without a value stands for an empty message.
  yield new Uint8Array();
  for (const reader = new BinaryReader(entry); reader.pos < reader.len;) {
    const [number, wireType] = reader.tag();
    if (number === 2) yield reader.bytes();
    else reader.skip(wireType, number);
  }
}

/** Returns the content of an `Any`, and any other message as it is. */
function unpacked(
  message: DescMessage,
  value: Uint8Array,
  registry: Registry,
): { message: DescMessage; value: Uint8Array } {
  const any = message.typeName === AnySchema.typeName ? fromBinary(AnySchema, value) : undefined;
  const inner = any && registry.getMessage(any.typeUrl.split("/").at(-1)!);
  return inner ? unpacked(inner, any.value, registry) : { message, value };
}

function weightOf({ name }: { readonly name: string }): number {
  return Math.ceil(name.length / CHARACTERS_PER_FIELD);
}

function enumWeightOf(type: DescEnum | undefined): number {
  if (!type) return 0;
  if (!enumWeights.has(type)) {
    enumWeights.set(
      type,
      type.values.reduce((most, one) => Math.max(most, weightOf(one)), 0),
    );
  }
  return enumWeights.get(type)!;
}
