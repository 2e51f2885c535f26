import assert from "node:assert/strict";
import { encodeSpans, withAttributes } from "../../../../lib/base/observability/otlp/otlp_encoding.ts";

Deno.test("A client's OTLP push may have 10,000 entries, but not a megabyte of empty ones", () => {
  // An empty resource and an empty scope.
  const push = (count: number) => withAttributes(Uint8Array.fromHex("0a040a001200".repeat(count)), {});
  assert.ok(push(10_000) !== null);
  assert.ok(push(170_000) === null);
});

Deno.test("Attributes that impersonate the broker or another principal are removed from a client's OTLP push", () => {
  const forged = { "service.name": "kaas", "service.instance.id": "0", "kaas.cluster.id": "c", principal: "admin" };
  assert.deepEqual(
    withAttributes(encodeSpans({ ...forged, team: "a" }, []), { principal: "eve" })?.toHex(),
    encodeSpans({ team: "a", principal: "eve" }, []).toHex(),
  );
});
