/** Decompression into the caller's memory, which the documented functions of `node:zlib` cannot do. */

import { Buffer } from "node:buffer";

/** The undocumented members of a zlib stream that `gunzipSync` and its siblings are built on. */
interface ZlibEngine {
  _outBuffer: Uint8Array;
  _chunkSize: number;
  _outOffset: number;
  _maxOutputLength: number;
  _handle: { reset(): void; close(): void };
  readonly _finishFlushFlag: number;
  removeAllListeners(event: string): void;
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

/** A decoder keeps the memory that it has used, so one that has produced more than this is not kept. */
const MAX_REUSED_BYTES = 64 * 1024;

/** Returns a {@link decodeSync} that uses a decoder again. Making a new one takes longer than decoding a small input. */
export function reusingDecoder(
  create: () => unknown,
): (bytes: Uint8Array, output: Uint8Array, maxBytes: number) => Uint8Array {
  let spare: ZlibEngine | null = null;
  return (bytes, output, maxBytes) => {
    const engine = spare ?? create() as ZlibEngine;
    const handle = engine._handle;
    spare = null;
    engine._outOffset = 0;
    engine._maxOutputLength = maxBytes;
    // Decoding adds a listener. It ends by closing the handle, and taking it from the stream.
    const { close } = handle;
    handle.close = () => {};
    try {
      const result = decodeSync(engine, bytes, output);
      if (result.length <= MAX_REUSED_BYTES) spare = engine;
      return result;
    } finally {
      handle.close = close;
      if (spare === null) handle.close();
      else {
        (engine._handle = handle).reset();
        engine.removeAllListeners("error");
      }
    }
  };
}
