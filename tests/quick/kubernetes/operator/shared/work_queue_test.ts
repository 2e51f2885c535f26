import assert from "node:assert/strict";
import { WorkQueue } from "../../../../../lib/kubernetes/operator/shared/work_queue.ts";
import { settled } from "../../../../support/kubernetes/fake_kube.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";

function world(run: (key: string) => Promise<void>) {
  const clock = new SimulatedClock();
  const failures: string[] = [];
  const onFailure = (key: string, error: unknown) => void failures.push(`${key}: ${(error as Error).message}`);
  const queue = new WorkQueue({ clock, random: new SeededRandom(1), run, onFailure });
  queue.start();
  const pass = async (ms: number) => {
    const step = ms / 500 > 50 ? ms / 500 : 50;
    for (let passed = 0; passed < ms; passed += step) {
      clock.advance(step);
      await settled();
    }
  };
  return { queue, failures, pass };
}

Deno.test("WorkQueue processes a repeatedly added key once, and again if it is added while in progress", async () => {
  const done: string[] = [];
  const gate = Promise.withResolvers<void>();
  const { queue, pass } = world(async (key) => {
    done.push(key);
    if (done.length === 1) await gate.promise;
  });
  for (const key of ["a", "a", "b", "a"]) queue.add(key);
  await pass(100);
  queue.add("a");
  gate.resolve();
  await pass(500);
  assert.deepEqual(done, ["a", "b", "a"]);
  await queue.stop();
});

Deno.test("WorkQueue retries a failing key with backoff, reports it once, and processes other keys", async () => {
  const done: string[] = [];
  const { queue, failures, pass } = world((key) => {
    done.push(key);
    return key === "bad" ? Promise.reject(new Error("no")) : Promise.resolve();
  });
  queue.add("bad");
  queue.add("good");
  await pass(600_000);
  const tries = done.filter((key) => key === "bad").length;
  assert.ok(tries > 10 && tries < 30, `${tries} tries in ten minutes`);
  assert.equal(done.filter((key) => key === "good").length, 1);
  assert.deepEqual(failures, ["bad: no"]);
  queue.add("bad");
  await pass(100);
  assert.equal(done.filter((key) => key === "bad").length, tries + 1, "a change is a reason to try at once");
  await queue.stop();
  await pass(600_000);
  assert.equal(done.filter((key) => key === "bad").length, tries + 1, "nothing is done after the end");
});

Deno.test("WorkQueue.addIdle() queues a key after changed keys, and does not shorten its backoff", async () => {
  const done: string[] = [];
  const { queue, pass } = world((key) => {
    done.push(key);
    return key === "bad" ? Promise.reject(new Error("no")) : Promise.resolve();
  });
  for (const key of ["x", "y", "z"]) queue.addIdle(key);
  queue.add("z");
  queue.add("urgent");
  await pass(500);
  assert.deepEqual(done, ["z", "urgent", "x", "y"]);
  queue.add("bad");
  await pass(100);
  queue.addIdle("bad");
  await pass(200);
  assert.equal(done.filter((key) => key === "bad").length, 1);
  await queue.stop();
});
