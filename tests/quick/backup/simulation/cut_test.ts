/** Cuts of brokers whose clocks differ and drift, whose messages are slow, and whose timers are late. */

import assert from "node:assert/strict";
import { afterMicrotasks, type Clock, sleep } from "../../../../lib/base/clock.ts";
import { KafkaError } from "../../../../lib/base/errors.ts";
import { cutInWindow } from "../../../../lib/broker/backup/snapshots/cluster_cut.ts";
import { CutPlanner } from "../../../../lib/broker/backup/snapshots/cut_planner.ts";
import { CommitBarrier } from "../../../../lib/storage/commit_barrier.ts";
import { forEachSeed } from "../../../support/seeds.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

const BROKERS = [0, 1, 2];
const STEP_MS = 0.25;

Deno.test("CutPlanner captures a causally consistent state, and a slow broker does not block the others", () =>
  forEachSeed(10, async (seed) => {
    const random = new SeededRandom(seed);
    const time = new SimulatedClock();
    const clocks = BROKERS.map((): Clock => {
      const offsetMs = random.next() * 1e6;
      const rate = 0.9995 + random.next() / 1000;
      return {
        wallMs: () => 0,
        monotonicMs: () => offsetMs + rate * time.monotonicMs(),
        schedule: (delayMs, fire) => time.schedule(delayMs + 3 * random.next(), fire),
      };
    });
    const barriers = clocks.map((clock) => CommitBarrier.withoutSession(clock));
    /** Broker 2 is in trouble. */
    const travel = (nodeId: number) => sleep(time, random.next() * (nodeId === 2 ? random.pick([10, 10, 300]) : 2));
    const call = <T>(nodeId: number, run: () => T | Promise<T>) =>
      travel(nodeId).then(run).finally(() => travel(nodeId));
    const planner = new CutPlanner({
      clock: clocks[0],
      nodeId: 0,
      readClock: (id) => call(id, clocks[id].monotonicMs),
    });

    /** A client writes each number when the number before has been acknowledged. */
    const visible = BROKERS.map((): number[] => []);
    const cuts: number[][] = [];
    void (async () => {
      while (cuts.length < 10) {
        await planner.atOneMoment(
          BROKERS,
          (id, window) => call(id, () => cutInWindow(barriers[id], window!, () => [...visible[id]])),
        )
          .then((parts) => cuts.push(parts.flat()), (error) => assert.ok(error instanceof KafkaError));
      }
    })();
    const isOpen = (id: number) => {
      let hasPassed = false;
      void barriers[id].pass(() => hasPassed = true);
      return hasPassed;
    };
    const heldMs = [0, 0];
    for (let next = 0; cuts.length < 10; time.advance(STEP_MS)) {
      assert.ok(time.monotonicMs() < 120_000, "cuts keep failing");
      const id = random.pick(BROKERS);
      if (isOpen(id)) visible[id].push(next++);
      for (const id of [0, 1]) heldMs[id] = isOpen(id) ? 0 : heldMs[id] + STEP_MS;
      assert.ok(Math.max(...heldMs) < 15);
      await afterMicrotasks();
    }
    for (const cut of cuts) assert.equal(cut.toSorted((a, b) => b - a)[0], cut.length - 1);
  }));
