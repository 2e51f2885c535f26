/** The assignor `uniform`: complete, balanced, and sticky. */

import assert from "node:assert/strict";
import { assignUniformly } from "../../../../../../lib/coordinator/groups/consumer/assignors/uniform.ts";
import type { AssignorMember } from "../../../../../../lib/coordinator/groups/membership/assignor.ts";
import type { TopicPartitions } from "../../../../../../lib/coordinator/groups/membership/topic_partitions.ts";
import { SeededRandom } from "../../../../../support/simulation/seeded_random.ts";
import { assertComplete, loadOf, member, randomTopics, shown, withTargets } from "./assignors_world.ts";

Deno.test("The uniform assignor gives a single member all partitions", () => {
  const assignment = assignUniformly([member("a", ["t", "u"])], new Map([["t", 2], ["u", 1]]));
  assert.deepEqual(shown(assignment.get("a")), { t: [0, 1], u: [0] });
});

Deno.test("The uniform assignor balances many small topics to within one partition per member", () => {
  const topics = Array.from({ length: 10 }, (_, at) => `t${at}`);
  const members = ["a", "b", "c"].map((id) => member(id, topics));
  const assignment = assertComplete(assignUniformly, members, new Map(topics.map((topic) => [topic, 1])));
  assert.deepEqual([...assignment.values()].map(loadOf).sort(), [3, 3, 4]);
});

Deno.test("The uniform assignor moves only the partitions that a new member gets", () => {
  const before = [member("a", ["t"]), member("b", ["t"])];
  const counts = new Map([["t", 12]]);
  const first = assignUniformly(before, counts);
  const second = assignUniformly([...withTargets(before, first), member("c", ["t"])], counts);
  assert.equal(loadOf(second.get("c")), 4);
  assert.equal(moved(first, second), 4);
});

Deno.test("The uniform assignor moves only the partitions of a member that has left", () => {
  const members = ["a", "b", "c"].map((id) => member(id, ["t"]));
  const counts = new Map([["t", 12]]);
  const first = assignUniformly(members, counts);
  const second = assignUniformly(withTargets(members.slice(1), first), counts);
  assert.equal(loadOf(second.get("b")), 6);
  assert.equal(moved(first, second), 4);
});

Deno.test("The uniform assignor balances members with different subscriptions", () => {
  const members = [member("all", ["t", "u"]), member("only-t", ["t"]), member("only-u", ["u"])];
  const assignment = assertComplete(assignUniformly, members, new Map([["t", 2], ["u", 4]]));
  assert.deepEqual([...assignment.values()].map(loadOf), [2, 2, 2]);
});

Deno.test("The uniform assignor is complete and balanced for random groups, and a second run moves nothing", () => {
  for (let seed = 0; seed < 300; seed++) {
    const random = new SeededRandom(seed);
    let topics = randomTopics(random);
    let last = new Map<string, TopicPartitions>();
    for (let round = 0; round < 4; round++) {
      const isUniform = random.chance(0.4);
      const members = Array.from({ length: random.between(1, 8) }, () => {
        const mine = [...topics.keys()].filter(() => isUniform || random.chance(0.6));
        return member(`m${random.below(12)}`, mine);
      });
      const distinct = withTargets([...new Map(members.map((one) => [one.memberId, one])).values()], last);
      last = assertComplete(assignUniformly, distinct, topics);
      assertBalanced(distinct, last);
      assert.equal(moved(last, assignUniformly(withTargets(distinct, last), topics)), 0);
      if (random.chance(0.5)) topics = randomTopics(random);
    }
  }
});

function assertBalanced(members: readonly AssignorMember[], assignment: ReadonlyMap<string, TopicPartitions>): void {
  for (const rich of members) {
    for (const topic of assignment.get(rich.memberId)!.keys()) {
      for (const poor of members) {
        if (!poor.topicIds.includes(topic)) continue;
        const difference = loadOf(assignment.get(rich.memberId)) - loadOf(assignment.get(poor.memberId));
        assert.ok(difference < 2, `${topic} could move from ${rich.memberId} to ${poor.memberId}`);
      }
    }
  }
}

/** How many partitions have another owner than before. */
function moved(before: ReadonlyMap<string, TopicPartitions>, after: ReadonlyMap<string, TopicPartitions>): number {
  let count = 0;
  for (const [memberId, partitions] of after) {
    for (const [topic, indexes] of partitions) {
      for (const index of indexes) if (!before.get(memberId)?.get(topic)?.has(index)) count++;
    }
  }
  return count;
}
