import assert from "node:assert/strict";
import { sleep } from "../../../../lib/base/clock.ts";
import { CleanerPace } from "../../../../lib/storage/compaction/cleaner_thread_pace.ts";
import { ManualClock } from "../support.ts";

function paceOf(clock: ManualClock, bytesPerSecond = () => Number.MAX_VALUE): CleanerPace {
  return new CleanerPace({ clock, bytesPerSecond, yieldFor: (owedMs) => sleep(clock, owedMs) });
}

/** How long a rest takes, with the clock moved until it ends. */
async function rest(pace: CleanerPace, clock: ManualClock): Promise<number> {
  const beganMs = clock.nowMs;
  let isOver = false;
  const resting = pace.pause().then(() => isOver = true);
  for (let i = 0; i < 1_000 && !isOver; i++) {
    clock.advance(i === 0 ? 0 : 1);
    await null;
    await null;
    await null;
  }
  await resting;
  return clock.nowMs - beganMs;
}

/** How long work may go on until a rest is due. */
function slice(pace: CleanerPace, clock: ManualClock): number {
  const beganMs = clock.nowMs;
  while (!pace.isDue()) clock.nowMs += 0.25;
  return clock.nowMs - beganMs;
}

Deno.test("The cleaner yields after each time slice, and does not sleep below its rate limit", async () => {
  const clock = new ManualClock();
  const pace = paceOf(clock);
  assert.ok(pace.isDue());
  for (let i = 0; i < 5; i++) assert.deepEqual([await rest(pace, clock), slice(pace, clock)], [0, 5]);
});

Deno.test("The cleaner's time slice can change while it runs", async () => {
  const clock = new ManualClock();
  let runMs = 0.5;
  const turns: number[] = [];
  const pace = new CleanerPace({
    clock,
    bytesPerSecond: () => 1_000,
    runMs: () => runMs,
    yieldFor: (owedMs) => void turns.push(owedMs),
  });
  await pace.pause();
  assert.equal(slice(pace, clock), 0.5);
  runMs = 2;
  await pace.pause();
  assert.equal(slice(pace, clock), 2);
  pace.moved(50);
  assert.ok(pace.isDue());
  await pace.pause();
  assert.deepEqual(turns, [0, 0, 50], "what is owed is passed in the same way");
});

Deno.test("The cleaner obeys its byte rate limit, which can change while it runs", async () => {
  const clock = new ManualClock();
  let limit = 1_000;
  const pace = paceOf(clock, () => limit);
  const beganMs = clock.nowMs;
  for (let i = 0; i < 20; i++) {
    pace.moved(100);
    while (pace.isDue()) await rest(pace, clock);
  }
  assert.ok(Math.abs(clock.nowMs - beganMs - 2_000) <= 5, `${clock.nowMs - beganMs} ms for 2,000 bytes`);
  limit = 10_000;
  const laterMs = clock.nowMs;
  for (let i = 0; i < 20; i++) {
    pace.moved(100);
    while (pace.isDue()) await rest(pace, clock);
  }
  assert.ok(clock.nowMs - laterMs <= 210, `${clock.nowMs - laterMs} ms`);
});

Deno.test("The throttled cleaner sleeps in short steps, so that it can be cancelled", async () => {
  const clock = new ManualClock();
  const pace = paceOf(clock, () => 1);
  pace.moved(1_000_000);
  assert.ok(await rest(pace, clock) <= 101);
  assert.ok(pace.isDue());
});
