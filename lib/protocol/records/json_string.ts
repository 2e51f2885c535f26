/** Turns a record's bytes into a JSON string, without decoding them first. */

import type { ByteSink } from "./byte_sink.ts";

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const LONGEST_ESCAPE = 6;
/** Room is made for this many bytes at a time, since few values need the longest escape for each. */
const STEP_BYTES = 4096;
const CONTROL_ESCAPES = Array.from(
  { length: 0x20 },
  (_, code) => JSON.stringify(String.fromCharCode(code)).slice(1, -1),
);

/**
 * Appends `bytes[start, end)` in quotes, escaped as by `JSON.stringify`. Returns whether they are all ASCII. Other bytes
 * are copied unchecked.
 */
export function addJsonString(sink: ByteSink, bytes: Uint8Array, start = 0, end = bytes.length): boolean {
  let allBits = 0;
  sink.addByte(QUOTE);
  for (let at = start; at < end;) {
    const stepEnd = Math.min(end, at + STEP_BYTES);
    const out = sink.withRoom(LONGEST_ESCAPE * (stepEnd - at));
    let to = sink.length;
    for (; at < stepEnd; at++) {
      const byte = bytes[at];
      allBits |= byte;
      if (byte >= 0x20) {
        if (byte === QUOTE || byte === BACKSLASH) out[to++] = BACKSLASH;
        out[to++] = byte;
      } else for (const char of CONTROL_ESCAPES[byte]) out[to++] = char.charCodeAt(0);
    }
    sink.length = to;
  }
  sink.addByte(QUOTE);
  return allBits < 0x80;
}
