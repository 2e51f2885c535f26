/** Decompression into the caller's memory, which the documented functions of `node:zlib` cannot do. */

import { Buffer } from "node:buffer";

/** The undocumented members of a zlib stream that `gunzipSync` and its siblings are built on. */
interface ZlibEngine {
  _outBuffer: Uint8Array;
  _chunkSize: number;
  readonly _finishFlushFlag: number;
  _processChunk(input: Uint8Array, flushFlag: number): Uint8Array;
}

/**
 * Decodes all of `bytes`, as `gunzipSync` does. If the result fits `output`, it is a view of `output`.
 * @param decoder an unused stream, such as that of `createGunzip`
 * @throws {Error} if the input is malformed, or the result exceeds the decoder's `maxOutputLength`
 */
export function decodeSync(decoder: unknown, bytes: Uint8Array, output?: Uint8Array): Uint8Array {
  const engine = decoder as ZlibEngine;
  if (output !== undefined) {
    engine._outBuffer = Buffer.from(output.buffer, output.byteOffset, output.length);
    engine._chunkSize = output.length;
  }
  return engine._processChunk(bytes, engine._finishFlushFlag);
}
