import assert from "node:assert/strict";
import { Watchdog } from "../../../../lib/base/async/watchdog.ts";
import { ManualClock } from "../../storage/support.ts";

Deno.test("Watchdog gives each operation its whole timeout, whatever became of the earlier ones", async () => {
  const clock = new ManualClock();
  const watchdog = new Watchdog(clock, 100);
  const watch = (work) => watchdog.watch(work, () => new Error("late")).catch(({ message }) => message);
  assert.equal(await watch(Promise.resolve("done")), "done");
  assert.equal(await watch(Promise.reject(new Error("failed"))), "failed");
  clock.advance(60);
  const slow = Promise.withResolvers();
  const outcomes = [watch(slow.promise), watch(new Promise(() => {}))];
  clock.advance(99);
  slow.resolve("slow");
  assert.equal(await outcomes[0], "slow");
  clock.advance(1);
  assert.equal(await outcomes[1], "late");
});
