import assert from "node:assert/strict";
import { KeyedMutex, Mutex } from "../../../../lib/base/async/mutex.ts";
import { nextTurn } from "../../../../lib/base/clock.ts";

Deno.test("Mutex runs operations one at a time, also after a failure and when one queues the next", async () => {
  const mutex = new Mutex();
  const events: string[] = [];
  const first = mutex.run(async () => {
    void mutex.run(() => events.push("second"));
    await nextTurn();
    events.push("first");
    throw new Error("failed");
  });
  await first.catch(() => events.push("caller"));
  await mutex.settled;
  assert.deepEqual(events, ["first", "caller", "second"]);
  await assert.rejects(mutex.run(() => assert.fail("at once")), /at once/);
  assert.ok(mutex.isIdle);
});

Deno.test("KeyedMutex locks each key separately, and reports it busy until its last operation ends", async () => {
  const mutex = new KeyedMutex();
  const gate = Promise.withResolvers<void>();
  const first = mutex.run("a", () => gate.promise);
  const second = mutex.run("a", nextTurn);
  await mutex.run("b", nextTurn);
  gate.resolve();
  await first;
  assert.deepEqual([mutex.isBusy("a"), mutex.isBusy("b")], [true, false]);
  await second;
  assert.ok(!mutex.isBusy("a"));
});
