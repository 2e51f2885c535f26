/** In a steady cluster, the planner skips the settled partitions. */

import assert from "node:assert/strict";
import { planAssignment, type PlanInput } from "../../../../lib/cluster/controller/assignment_plan.ts";
import type { Assignment, PartitionAssignment } from "../../../../lib/cluster/membership/assignment.ts";
import { indexOf } from "../../../../lib/cluster/membership/partition_index.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";

Deno.test("Incremental plans skip partitions, and equal the full plan", () => {
  const random = new SeededRandom(1);
  const chance = (probability: number) => random.next() < probability;
  const brokers = [0, 1, 2, 3].map((at) => ({
    id: `kaas-${at}`,
    alive: true,
    gone: false,
    draining: false,
    brokerEpoch: 1,
    changes: 0,
  }));
  const topics = [1, 2, 3].map((at) => ({
    name: `t${at}`,
    topicId: "",
    partitionCount: 6,
    replicationFactor: at,
    revision: 0,
  }));
  const rounds = 2000;
  let previous: Assignment | null = null;
  let shortened = 0;
  for (let round = 0; round < rounds; round++) {
    for (const broker of brokers) {
      if (chance(broker.alive ? 0.01 : 0.1)) broker.alive = !broker.alive;
      if (chance(broker.draining ? 0.1 : 0.01)) broker.draining = !broker.draining;
      if (chance(0.01)) broker.brokerEpoch++;
      broker.gone = !broker.alive && (broker.gone || chance(0.1));
    }
    for (const topic of topics) {
      if (chance(0.01)) topic.partitionCount++;
      if (chance(0.01)) Object.assign(topic, { topicId: `${round}`, partitionCount: 6 });
    }
    const entries: PartitionAssignment[] = [...previous?.partitions ?? [], ...previous?.coordinators ?? []];
    const released = entries.filter(({ moveTo }) => chance(moveTo ? 0.6 : 0.01))
      .map((entry) => ({ ...entry, why: chance(0.9) ? "closed" as const : "stalled" as const }));
    const chosen = entries.filter(() => chance(0.005));
    const replicas = [0, 1].slice(round % 2).map((next) => brokers[(round + next) % 4].id);
    let visits = 0;
    const input: PlanInput = {
      previous,
      topics: chance(0.01) ? topics.slice(0, -1) : topics,
      coordinators: [{ name: "groups", partitionCount: 3 }],
      brokers: brokers.map((one) => ({ ...one, released: released.filter(({ broker }) => broker === one.id) })),
      controller: { name: "kaas-0", epoch: 1 },
      wallMs: round * 60_000,
      epochOnDisk: () => -1,
      mayBeLed: () => false,
      wanted(topic, partition) {
        visits++;
        return chosen.some((one) => one.topic === topic && one.partition === partition) ? replicas : undefined;
      },
      movesAtOnce: 3,
      isStuck: () => false,
      balance: { by: "count", releases: Math.floor(round / 100) },
      costOf: () => 1,
    };
    const next = planAssignment({ ...input, leaderChoices: chosen });
    if (visits < entries.length) shortened++;
    assert.deepEqual(next, planAssignment(input), `round ${round}`);
    // As the assignment file does, derive each index from the last.
    if (next && previous) indexOf(next.partitions, indexOf(previous.partitions));
    previous = next ?? previous;
  }
  assert.ok(shortened > rounds / 2, `${shortened}`);
});
