import assert from "node:assert/strict";
import { encodeSpans, withAttributes } from "../../../../lib/base/observability/otlp/otlp_encoding.ts";

Deno.test("A client's push may have thousands of metrics, but not a megabyte of empty fields", () => {
  // An empty resource and an empty scope.
  const push = (count: number) => withAttributes(Uint8Array.fromHex("0a040a001200".repeat(count)), {});
  assert.ok(push(10_000) !== null);
  assert.ok(push(170_000) === null);
});

Deno.test("A client cannot give its metrics the broker's identity", () => {
  const forged = { "service.name": "kaas", "service.instance.id": "0", "kaas.cluster.id": "c", principal: "admin" };
  assert.deepEqual(
    withAttributes(encodeSpans({ ...forged, team: "a" }, []), { principal: "eve" })?.toHex(),
    encodeSpans({ team: "a", principal: "eve" }, []).toHex(),
  );
});
