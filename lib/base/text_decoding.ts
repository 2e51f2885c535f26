/** The one place where people's files become text: UTF-8, or what a byte order mark says. Nothing is guessed or replaced. */

/** Decodes a whole file. @throws {SyntaxError} that names the line, but not the file */
export async function decodeText(bytes: Uint8Array): Promise<string> {
  const { legacyHookDecode } = await import("@exodus/bytes/encoding-lite.js");
  const text = legacyHookDecode(bytes);
  // U+FFFD stands for what did not decode. NUL is in binary files, and in UTF-16 without its mark.
  const at = text.search(/[\0\ufffd]/);
  if (at < 0) return text;
  const line = text.slice(0, at).split("\n").length;
  throw new SyntaxError(`line ${line} is not valid text; save the file with the encoding UTF-8`);
}
