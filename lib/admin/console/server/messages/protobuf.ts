/** Protobuf to JSON. As in Protobuf's own JSON, 64-bit integers become strings and bytes become base64. */

import protobuf from "protobufjs";

const MAX_FIELDS = 1 << 20;
let fieldsLeft = 0;

// With default values, a message of two bytes can have hundreds of fields. protobufjs has no option for a limit.
const { setup } = protobuf.Type.prototype;
protobuf.Type.prototype.setup = function () {
  const { decode } = setup.call(this);
  this.decode = (...parameters) => {
    fieldsLeft -= this.fieldsArray.length;
    if (fieldsLeft < 0) throw new Error(`more than ${MAX_FIELDS} fields`);
    return decode.apply(this, parameters);
  };
  return this;
};

function typesIn({ nestedArray }: protobuf.NamespaceBase): protobuf.Type[] {
  return nestedArray.filter((one) => one instanceof protobuf.Type);
}

/** Reads the position of a type in its file: a count and indexes. No index means the first type. */
function indexedType(top: protobuf.NamespaceBase, reader: protobuf.Reader): protobuf.Type | undefined {
  const next = () => reader.pos < reader.len ? reader.sint32() : -1;
  const depth = next();
  let type = typesIn(top)[depth > 0 ? next() : depth];
  for (let level = 1; type && level < depth; level++) type = typesIn(type)[next()];
  return type;
}

/** Returns the decoder for the last of these `.proto` files, which may import the others. */
export function protobufDecoder(files: readonly string[]): (data: Uint8Array) => string {
  const root = new protobuf.Root();
  const imports = new Set(files.flatMap((file) => protobuf.parse(file, root, { keepCase: true }).imports ?? []));
  // Registries do not store the well-known types.
  for (const name of imports) root.addJSON(protobuf.common.get(name)?.nested ?? {});
  const own = protobuf.parse(files.at(-1)!);
  const top = own.package ? own.root.define(own.package) : own.root;
  return (data) => {
    const reader = protobuf.Reader.create(data);
    let type = indexedType(top, reader);
    // The serializer of KafkaJS writes no position. Its data starts with a field's tag, which is at least 8.
    if (!type && !(data[0] < 8)) {
      type = typesIn(top)[0];
      reader.pos = 0;
    }
    if (!type) throw new Error("the schema has no such message type");
    const resolved = root.lookupType(type.fullName);
    const options = { longs: String, enums: String, bytes: String, defaults: true, json: true };
    fieldsLeft = MAX_FIELDS;
    return JSON.stringify(resolved.toObject(resolved.decode(reader), options));
  };
}
