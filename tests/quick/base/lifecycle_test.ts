/** The order in which components start and stop, and repeating timers. */
import assert from "node:assert/strict";
import { repeat, sleep } from "../../../lib/base/clock.ts";
import { type Component, inOrder, Rollback, stopOnFailure } from "../../../lib/base/lifecycle.ts";
import { drainEventLoop } from "../../support/event_loop.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";

/** Returns the components a, b and c, which record their calls in `events` and throw at those in `failing`. */
function components(events: string[], ...failing: string[]): Component[] {
  const step = (event: string) => () => {
    events.push(event);
    if (failing.includes(event)) throw new Error(event);
  };
  return ["a", "b", "c"].map((name) => ({ start: step(`start ${name}`), stop: step(`stop ${name}`) }));
}

Deno.test("Components start in order and stop once, in reverse, even if one fails to stop", async () => {
  const events: string[] = [];
  const all = inOrder(...components(events, "stop b", "stop a"));
  await all.start();
  await assert.rejects(all.stop(), /stop b/);
  await assert.rejects(all.stop(), /stop b/);
  assert.deepEqual(events, ["start a", "start b", "start c", "stop c", "stop b", "stop a"]);
});

Deno.test("A failed start stops all components and reports its own error", async () => {
  const events: string[] = [];
  const all = inOrder(...components(events, "start b", "stop c"));
  await assert.rejects(stopOnFailure(all, all.start), /start b/);
  assert.deepEqual(events, ["start a", "start b", "stop c", "stop b", "stop a"]);
});

Deno.test("A rollback stops its components in reverse and keeps the start's error, unless it was committed", async () => {
  const events: string[] = [];
  const start = async (work: () => Promise<void>) => {
    await using rollback = new Rollback();
    for (const component of components(events, "stop b")) rollback.add(component);
    await work();
    rollback.commit();
  };
  await start(() => Promise.resolve());
  await assert.rejects(start(() => Promise.reject(new Error("no volume"))), /no volume/);
  assert.deepEqual(events, ["stop c", "stop b", "stop a"]);
});

Deno.test("No component starts after a stop", async () => {
  const events: string[] = [];
  const all = inOrder(...components(events));
  await Promise.all([all.start(), all.stop()]);
  assert.deepEqual(events, ["start a", "stop c", "stop b", "stop a"]);
});

Deno.test("A repeating timer waits for each run, and can be cancelled during one", async () => {
  const clock = new SimulatedClock();
  const startMs = clock.monotonicMs();
  const runs: number[] = [];
  const timer = repeat(clock, 10, () => {
    runs.push(clock.monotonicMs() - startMs);
    return sleep(clock, 25);
  });
  const pass = async (ms: number) => {
    for (let step = 0; step < ms; step++) {
      clock.advance(1);
      await drainEventLoop();
    }
  };
  await pass(50);
  timer.cancel();
  await pass(100);
  assert.deepEqual(runs, [10, 45]);
});
