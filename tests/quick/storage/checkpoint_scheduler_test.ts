import assert from "node:assert/strict";
import { nextTurn } from "../../../lib/base/clock.ts";
import { CheckpointScheduler } from "../../../lib/storage/checkpoint_scheduler.ts";
import { ManualClock } from "./support.ts";

const MIB = 1024 * 1024;

/** Returns logs with so many MiB after their checkpoints, under a budget of 30 MiB. */
function scheduled(...sizes: number[]) {
  const clock = new ManualClock();
  const scheduler = new CheckpointScheduler(clock, 30 * MIB);
  const logs = sizes.map((size) => ({
    uncheckpointedBytes: size * MIB,
    checkpointBytes: 100,
    attempts: 0,
    outcome: Promise.resolve(true),
    tidy: () => Promise.resolve(),
    async checkpoint() {
      this.attempts++;
      if (!await this.outcome) return false;
      this.uncheckpointedBytes = 0;
      scheduler.count(this, -size * MIB);
      return true;
    },
  }));
  for (const log of logs) scheduler.count(log, log.uncheckpointedBytes);
  const attemptsAfter = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 100) {
      clock.advance(100);
      await nextTurn();
    }
    return logs.map(({ attempts }) => attempts);
  };
  return { logs, attemptsAfter };
}

Deno.test("Over the budget, the largest logs write checkpoints, and the others follow when they are quiet", async () => {
  const { attemptsAfter } = scheduled(7, 9, 6, 8, 6, 6, 1 / 32);
  assert.deepEqual(await attemptsAfter(1000), [0, 1, 0, 1, 0, 0, 0]);
  assert.deepEqual(await attemptsAfter(30_000), [1, 1, 1, 1, 1, 1, 0]);
});

Deno.test("Logs with less than 1 MiB write at most 20 checkpoints a second", async () => {
  const attempts = await scheduled(...Array(1000).fill(0.5)).attemptsAfter(1000);
  assert.equal(attempts.filter(Boolean).length, 20);
});

Deno.test("A round looks at few of 10,000 small logs, and still finds the large one among them", async () => {
  const { logs, attemptsAfter } = scheduled(...Array(10_000).fill(0.1), 12);
  let looks = 0;
  for (const log of logs) Object.defineProperty(log, "checkpointBytes", { get: () => ++looks && 100 });
  assert.equal((await attemptsAfter(100)).at(-1), 1);
  assert.ok(looks < 200, `${looks} logs`);
});

Deno.test("A busy log with a large producer snapshot does not write a checkpoint that saves little", async () => {
  const { logs, attemptsAfter } = scheduled(20, 12);
  logs[0].checkpointBytes = 4 * MIB;
  assert.deepEqual(await attemptsAfter(1000), [0, 1]);
});

Deno.test("A hung checkpoint does not stop the others, and a failed one is repeated after 30 s", async () => {
  const { logs, attemptsAfter } = scheduled(15, 15, 5);
  logs[0].outcome = new Promise(() => {});
  logs[1].outcome = Promise.resolve(false);
  assert.deepEqual(await attemptsAfter(2000), [1, 1, 0]);
  assert.deepEqual(await attemptsAfter(30_000), [1, 2, 1]);
});

Deno.test("Small logs beyond the budget do not hurry a large log, and large logs do not take their turns", async () => {
  const small = Array(400).fill(0.9);
  assert.deepEqual((await scheduled(2, ...small).attemptsAfter(100)).slice(0, 4), [0, 1, 1, 0]);
  assert.deepEqual((await scheduled(11, 11, ...small).attemptsAfter(100)).slice(0, 5), [1, 1, 1, 1, 0]);
});
