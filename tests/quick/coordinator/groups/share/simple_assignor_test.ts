import assert from "node:assert/strict";
import { assignSimply } from "../../../../../lib/coordinator/groups/share/simple_assignor.ts";
import { seeds } from "../../../../support/seeds.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { loadOf, member, randomTopics, shown, withTargets } from "../consumer/assignors/assignors_world.ts";

Deno.test("The simple assignor balances members and partitions, and leaves a balanced share group unchanged", () => {
  for (const seed of seeds(100)) {
    const random = new SeededRandom(seed);
    const topics = randomTopics(random).set("t", 1);
    const total = topics.values().reduce((sum, count) => sum + count);
    let assignment = assignSimply([], topics);
    for (let round = 0; round < 4; round++) {
      const members = Array.from(
        { length: random.between(1, 30) },
        (_, at) => member(`m${at + round}`, [...topics.keys()]),
      );
      assignment = assignSimply(withTargets(members, assignment), topics);
      const loads = Array.from(assignment.values(), loadOf);
      assert.ok(Math.min(...loads) >= Math.max(1, Math.max(...loads) - 1), `seed ${seed}: ${loads}`);
      for (const [topic, count] of topics) {
        for (let index = 0; index < count; index++) {
          const sharers = [...assignment.values()].filter((one) => one.get(topic)?.has(index));
          assert.equal(sharers.length, Math.ceil(members.length / total), `seed ${seed}`);
        }
      }
      assert.deepEqual(assignSimply(withTargets(members, assignment), topics), assignment, `seed ${seed}`);
    }
  }
});

Deno.test("The simple assignor gives members with different subscriptions partitions of each of their topics", () => {
  const assignment = assignSimply([member("a", ["t", "u"]), member("b", ["t"])], new Map([["t", 1], ["u", 2]]));
  assert.deepEqual(Array.from(assignment.values(), shown), [{ t: [0], u: [0, 1] }, { t: [0] }]);
});
