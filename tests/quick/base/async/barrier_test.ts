import assert from "node:assert/strict";
import { Barrier } from "../../../../lib/base/async/barrier.ts";
import { nextTurn } from "../../../../lib/base/clock.ts";
import { ManualClock } from "../../storage/support.ts";

function tasks() {
  const clock = new ManualClock();
  const barrier = new Barrier(clock);
  const passed: string[] = [];
  return {
    clock,
    start(name: string) {
      const approach = Promise.withResolvers<void>();
      barrier.after(() => approach.promise).then(() => passed.push(name), () => passed.push(`${name} failed`));
      return approach;
    },
    /** Returns the tasks that have gone on since the last call. */
    passed: () => nextTurn().then(() => passed.splice(0).sort()),
  };
}

Deno.test("Barrier releases its tasks when the last one has arrived or failed", async () => {
  const { start, passed } = tasks();
  const [a, b, c] = ["a", "b", "c"].map(start);
  a.resolve();
  b.reject(new Error("no space"));
  assert.deepEqual(await passed(), ["b failed"]);
  c.resolve();
  assert.deepEqual(await passed(), ["a", "c"]);
});

Deno.test("Barrier waits for a hung task only once, and lets it pass at once when it arrives", async () => {
  const { clock, start, passed } = tasks();
  const hung = start("hung");
  start("a").resolve();
  assert.deepEqual(await passed(), []);
  clock.advance(200);
  assert.deepEqual(await passed(), ["a"]);
  start("b").resolve();
  assert.deepEqual(await passed(), ["b"]);
  start("c");
  hung.resolve();
  assert.deepEqual(await passed(), ["hung"]);
});
