import assert from "node:assert/strict";
import { contentOf, versionOf } from "../../../../lib/admin/check_volume/content.ts";

Deno.test("versionOf() returns the version of a check-volume test file, or null if it is truncated or mixed", () => {
  for (const version of [0, 1, 6, 7, 4_000_000_000]) assert.equal(versionOf(contentOf(version)), version);
  const a = contentOf(3);
  const b = contentOf(4);
  const mixed = b.slice();
  mixed.set(a.subarray(0, 2000));
  const tail = b.slice();
  tail.set(a.subarray(2000, 2004), b.byteLength - 4);
  for (const bytes of [new Uint8Array(), a.subarray(0, 4), a.subarray(0, 1000), a.subarray(0, 1001), mixed, tail]) {
    assert.equal(versionOf(bytes), null);
  }
  assert.equal(versionOf(new Uint8Array(4096)), null);
});
