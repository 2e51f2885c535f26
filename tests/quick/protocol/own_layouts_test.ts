/**
 * Holds kaas's own APIs, and its own tagged fields in Kafka's APIs, against the layouts of the previous release. Its
 * brokers run beside this version's during an upgrade, and the calls between brokers negotiate no version.
 */

import assert from "node:assert/strict";
import { array, int16, int32, message, type Shape, string, struct } from "../../../lib/protocol/schema.ts";
import { allMessages } from "./support/all_messages.ts";
import { breaches, layoutLines, RELEASED_LAYOUTS } from "./support/own_layouts.ts";

Deno.test("kaas's own APIs keep their released layouts; a new field needs a tag or a new version", () => {
  const released = Deno.readTextFileSync(RELEASED_LAYOUTS).trim().split("\n");
  assert.deepEqual(breaches(released, layoutLines(allMessages)), []);
});

Deno.test("The check of layouts refuses each change that old code would misread, and no other", () => {
  const linesOf = (shape: Shape, versions = "0") =>
    layoutLines([message({ name: "ToyRequest", apiKey: 999, type: "request", versions, flexible: "0+" }, shape)]);
  const a = int32();
  const b = array(struct({ c: string() }));
  const d = int32().tagged(0, 0);
  const isRefused = (shape: Shape, versions?: string) =>
    breaches(linesOf({ a, b, d }), linesOf(shape, versions)).length > 0;
  const breaking: Shape[] = [
    { a, b, d, added: int32() },
    { a, d },
    { b, a, d },
    { a: int16(), b, d },
    { a, b: array(struct({ c: string(), added: int32() })), d },
    { a, b: array(struct({ c: string().nullable() })), d },
    { a, b, d: int16().tagged(0, 0) },
    { a, b, d: int32().default(1).tagged(0, 0) },
    { a, b },
  ];
  assert.deepEqual(breaking.map((shape) => isRefused(shape)), breaking.map(() => true));
  assert.equal(isRefused({ a, b, d, added: int32().tagged(1, 0) }), false);
  assert.equal(isRefused({ a, b, d, added: int32().since(1) }, "0-1"), false);
});
