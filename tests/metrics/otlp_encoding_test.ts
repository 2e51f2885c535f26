import assert from "node:assert/strict";
import { withAttributes } from "../../lib/observability/otlp/otlp_encoding.ts";

Deno.test("A client's push may have thousands of metrics, but not a megabyte of empty fields", () => {
  // An empty resource and an empty scope.
  const push = (count: number) => withAttributes(Uint8Array.fromHex("0a040a001200".repeat(count)), {});
  assert.ok(push(10_000) !== null);
  assert.ok(push(170_000) === null);
});
