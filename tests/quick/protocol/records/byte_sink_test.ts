import assert from "node:assert/strict";
import { ByteSink } from "../../../../lib/protocol/records/byte_sink.ts";

Deno.test("ByteSink keeps the pieces that were taken, whatever is added or cleared later", () => {
  const sink = new ByteSink();
  const texts = Array.from({ length: 2000 }, (_, at) => `${at}${(at % 3 ? "x" : "é").repeat(at % 700)}`);
  texts.splice(1000, 0, "y".repeat(2 << 20));
  const taken = texts.map((text) => {
    sink.addText("dropped");
    sink.clear();
    sink.addText(text);
    return sink.take();
  });
  assert.deepEqual(taken.map((bytes) => new TextDecoder().decode(bytes)), texts);
});
