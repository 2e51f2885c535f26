/**
 * Threads of several processes join, leave, die and miss responses, while topics grow and the coordinator crashes. No task
 * is ever active twice, or twice in one process. When the trouble ends, all tasks and standbys run, evenly spread.
 */

import assert from "node:assert/strict";
import { GroupWorld, NO_DELAY } from "../../../../support/groups/group_world.ts";
import { taskNames, ToyThread } from "../../../../support/groups/streams_group_world.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { type Model, runModel } from "./model_seeds.ts";

class StreamsModel implements Model {
  readonly history: string[] = [];
  readonly #threads: ToyThread[];
  #taskCount = 0;

  constructor(readonly world: GroupWorld, readonly random: SeededRandom) {
    this.#threads = ["a1", "a2", "b1", "b2", "c1"].map((id) => new ToyThread(world, id, id[0]));
    this.#grow();
  }

  async step(): Promise<void> {
    const { world, random } = this;
    const at = random.below(this.#threads.length);
    const thread = this.#threads[at];
    const action = random.chance(0.7)
      ? "beat"
      : random.pick(["miss", "miss", "leave", "leave", "die", "grow", "crash"]);
    if (action === "beat") await thread.beat();
    else if (action === "miss") await thread.send();
    else if (action === "leave") await thread.beat({ memberEpoch: -1 });
    else if (action === "die") this.#threads[at] = new ToyThread(world, `${thread.memberId}'`, thread.processId);
    else if (action === "grow") this.#grow();
    else await world.crash();
    this.history.push(`${thread.memberId} ${action}: ${taskNames(thread.owned)}`);
    this.#check();
  }

  async end(): Promise<void> {
    for (let round = 0; round < 8; round++) {
      for (const thread of this.#threads) {
        await thread.beat();
        this.#check();
      }
      await this.world.pass(20_000);
    }
    const loads = this.#threads.map(({ owned }) => owned.get("a0")?.size ?? 0);
    assert.ok(Math.max(...loads) - Math.min(...loads) <= 1, `${loads}`);
    const all = this.#threads.flatMap(({ owned }) => taskNames(owned));
    assert.deepEqual([all.length, new Set(all).size], [2 * this.#taskCount, 2 * this.#taskCount]);
    assert.deepEqual([this.world.groups.list()[0].state, this.world.problems], ["Stable", []]);
    await this.world.stop();
  }

  #grow(): void {
    this.#taskCount += this.random.between(1, 3);
    for (const topic of ["t", "log"]) this.world.topics.set(topic, this.#taskCount);
  }

  #check(): void {
    const held = this.#threads.flatMap(({ owned, processId }) =>
      taskNames(owned).flatMap((task) => [`${task.slice(1)} in ${processId}`, ...task[0] === "a" ? [task] : []])
    );
    assert.equal(new Set(held).size, held.length, `${held}`);
  }
}

Deno.test("Under random failures, a streams task is never active twice, nor assigned twice to one process", () =>
  runModel(20, 100, async (random) => {
    const settings = {
      streams: { ...NO_DELAY.streams, standbyReplicas: 1, assignmentIntervalMs: random.pick([0, 1000]) },
    };
    return new StreamsModel(await GroupWorld.start({ seed: random.below(2 ** 31), settings }), random);
  }));
