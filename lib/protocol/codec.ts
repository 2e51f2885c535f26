/**
 * Decodes and encodes declared messages. The code for each (message, version) is compiled on first use and cached on
 * the message.
 *
 * Callers must first check that the message supports a version received from a client.
 */

import { assert } from "../base/errors.ts";
import { compileDecoder, type Decoder } from "./compile_decoder.ts";
import { compileEncoder, type Encoder } from "./compile_encoder.ts";
import { MalformedFrame } from "./malformed_frame.ts";
import type { Cursor } from "./primitives.ts";
import type { Message } from "./schema.ts";
import { Writer } from "./writer.ts";

export { MalformedFrame };

/**
 * Decodes `bytes` from `offset` to the end as `version` of `message`.
 *
 * Fields of kind `records` are views into `bytes`; all others are copies.
 *
 * @throws MalformedFrame when the message is invalid or has trailing bytes.
 */
export function decode<Value, Input>(
  message: Message<Value, Input>,
  version: number,
  bytes: Uint8Array,
  offset = 0,
): Value {
  const cursor = { position: offset };
  const value = decodeAt(message, version, bytes, cursor);
  if (cursor.position !== bytes.length) {
    const left = bytes.length - cursor.position;
    throw new MalformedFrame(`${message.name} v${version}: ${left} bytes are left over`, cursor.position);
  }
  return value;
}

/**
 * Decodes like {@link decode} but ignores trailing bytes. Used for data whose later versions only append fields.
 *
 * @throws MalformedFrame when the bytes do not start with a valid message.
 */
export function decodeIgnoringTrailing<Value, Input>(
  message: Message<Value, Input>,
  version: number,
  bytes: Uint8Array,
  offset = 0,
): Value {
  return decodeAt(message, version, bytes, { position: offset });
}

/**
 * Encodes `value` as `version` of `message` and appends it to `writer`.
 *
 * @throws UnencodableValue for a value that the protocol cannot carry.
 */
export function encode<Value, Input>(
  message: Message<Value, Input>,
  version: number,
  value: Input,
  writer: Writer,
): void {
  let encoder = message.encoders[version] as Encoder<Input> | undefined;
  if (encoder === undefined) {
    assert(message.hasVersion(version), `${message.name} has no version ${version}`);
    encoder = compileEncoder<Input>(message, version);
    message.encoders[version] = encoder;
  }
  encoder(value, writer);
}

const scratch = new Writer();

/**
 * Returns an int16 `prefix`, by default the version, followed by the encoded value. Kafka keeps data outside requests
 * in this form. The message must have no field of kind `records`.
 *
 * @throws UnencodableValue for a value that the protocol cannot carry.
 */
export function encodePrefixed<Value, Input>(
  message: Message<Value, Input>,
  version: number,
  value: NoInfer<Input>,
  prefix = version,
): Uint8Array {
  scratch.reset();
  scratch.int16(prefix);
  encode(message, version, value, scratch);
  return scratch.bytes.slice(0, scratch.position);
}

/** Returns the prefix that {@link encodePrefixed} has written. @throws MalformedFrame if there is none */
export function prefixOf(bytes: Uint8Array): number {
  if (bytes.length < 2) throw new MalformedFrame("unexpected end of data", bytes.length);
  return bytes[0] << 8 | bytes[1];
}

/** Like {@link decodeIgnoringTrailing}, from the position of a cursor. Updates the cursor. */
export function decodeAt<Value, Input>(
  message: Message<Value, Input>,
  version: number,
  bytes: Uint8Array,
  cursor: Cursor,
): Value {
  let decoder = message.decoders[version] as Decoder<Value> | undefined;
  if (decoder === undefined) {
    assert(message.hasVersion(version), `${message.name} has no version ${version}`);
    decoder = compileDecoder<Value>(message, version);
    message.decoders[version] = decoder;
  }
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  try {
    return decoder(bytes, view, cursor);
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    throw new MalformedFrame(`${message.name} v${version}: unexpected end of data`, bytes.length, { cause: error });
  }
}
