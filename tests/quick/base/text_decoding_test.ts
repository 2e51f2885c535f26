import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { decodeText, utf8Chunks } from "../../../lib/base/text_decoding.ts";

const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text}`, "utf16le");

/** Decodes a stream that arrives byte by byte. */
async function streamed(bytes: Uint8Array): Promise<string> {
  const chunks = ReadableStream.from(Array.from(bytes, (byte) => Uint8Array.of(byte)));
  return Buffer.concat(await Array.fromAsync(utf8Chunks(chunks))).toString();
}

Deno.test("A file may hold U+FFFD itself, in every encoding", async () => {
  for (const text of ["a\ufffd\n😀\ufffd", ""]) {
    for (const bytes of [Buffer.from(text), Buffer.from(`\ufeff${text}`), utf16(text), utf16(text).swap16()]) {
      assert.equal(decodeText(bytes), text);
      assert.equal(await streamed(bytes), text);
    }
  }
});

Deno.test("Bytes that do not decode are refused with their line, also after a real U+FFFD", async () => {
  const start = "\ufffd\n";
  const files = [
    ...[[0xe4, 0x0a], [0xef, 0xbf, 0x0a], [0xef, 0xbf], [0]].map((bad) => Buffer.from([...Buffer.from(start), ...bad])),
    utf16(`${start}\ud800\n`),
    utf16(`${start}\ud800`).swap16(),
    utf16(`${start}a`).subarray(0, -1),
  ];
  for (const bytes of files) {
    assert.throws(() => decodeText(bytes), /line 2 is not UTF-8/, bytes.toString("hex"));
    await assert.rejects(streamed(bytes), /not UTF-8/, bytes.toString("hex"));
  }
});
