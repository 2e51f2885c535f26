/**
 * Self-verifying test file contents: a reader can tell whether a file is complete, and which version it is.
 *
 * The first 32-bit word is the size in bytes; all others hold the version. Consecutive versions differ in size, so a
 * mix of two is detected by its length or its words.
 */

/** Returns the content for `version`, a few KiB long. */
export function contentOf(version: number): Uint8Array {
  const words = new Uint32Array(1024 + (version % 7) * 512).fill(version);
  words[0] = words.byteLength;
  return new Uint8Array(words.buffer);
}

/** Returns the version of `bytes`, or null if they are incomplete or mixed. */
export function versionOf(bytes: Uint8Array): number | null {
  if (bytes.byteLength < 8 || bytes.byteLength % 4 !== 0) return null;
  const words = new Uint32Array(bytes.slice().buffer);
  if (words[0] !== bytes.byteLength) return null;
  const version = words[1];
  return words.every((word, at) => at === 0 || word === version) ? version : null;
}
