/** Each topic stays spread over the brokers, whatever happens to them. */

import assert from "node:assert/strict";
import { planAssignment, type PlannedTopic } from "../../../../lib/cluster/controller/assignment_plan.ts";
import type { Assignment, PartitionAssignment } from "../../../../lib/cluster/membership/assignment.ts";
import { seeds } from "../../../support/seeds.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";

class PlannedCluster {
  readonly brokers = [0, 1, 2].map(brokerAt);
  readonly topics: PlannedTopic[] = [];
  assignment: Assignment | null = null;
  /** The leader that was chosen for all partitions of topic `t0`. */
  pinnedTo: string | undefined;

  get serving(): string[] {
    return this.brokers.filter(({ alive, draining }) => alive && !draining).map(({ id }) => id);
  }

  addTopic(partitionCount: number, replicationFactor = 1): void {
    this.topics.push({ name: `t${this.topics.length}`, topicId: "", revision: 0, partitionCount, replicationFactor });
  }

  /** Plans and carries out moves until none is left. Returns how often a partition changed its leader. */
  settle(movesAtOnce = 8): number {
    for (let plans = 0, moves = 0;; plans++) {
      assert.ok(plans < 1000, "the moves never end");
      const before = this.assignment?.partitions ?? [];
      const released = before.filter(({ moveTo }) => moveTo).map((entry) => ({ ...entry, why: "closed" as const }));
      const next = planAssignment({
        previous: this.assignment,
        topics: this.topics,
        coordinators: [],
        brokers: this.brokers.map((one) => ({ ...one, released: released.filter(({ broker }) => broker === one.id) })),
        controller: { name: "kaas-0", epoch: 1 },
        wallMs: 0,
        epochOnDisk: () => -1,
        mayBeLed: () => false,
        wanted: (topic) => topic === "t0" && this.pinnedTo ? [this.pinnedTo] : undefined,
        leaderChoices: [],
        movesAtOnce,
        isStuck: () => false,
        balance: { by: "count", releases: 0 },
        costOf: () => 1,
      });
      if (next === null) return moves;
      moves += before.filter(({ broker }, at) => next.partitions[at].broker !== broker).length;
      this.assignment = next;
    }
  }

  /** Returns the partitions of each topic. */
  byTopic(): PartitionAssignment[][] {
    return [...Map.groupBy(this.assignment!.partitions, ({ topic }) => topic).values()];
  }

  countsIn(entries: readonly PartitionAssignment[]): number[] {
    return this.serving.map((id) => entries.filter(({ broker }) => broker === id).length);
  }

  assertEven(seed: number): void {
    for (const entries of [...this.byTopic(), this.assignment!.partitions]) {
      const counts = this.countsIn(entries);
      assert.equal(counts.reduce((sum, count) => sum + count), entries.length);
      assert.ok(Math.max(...counts) - Math.min(...counts) <= 1, `seed ${seed}: led ${counts.join("/")}`);
    }
  }
}

function brokerAt(nodeId: number) {
  return { id: `kaas-${nodeId}`, alive: true, draining: false, gone: false, brokerEpoch: 1, changes: 0 };
}

/** One broker fails, is drained, comes back or is added. */
function change({ brokers, serving }: PlannedCluster, random: SeededRandom): void {
  const broker = random.pick(brokers);
  if (random.chance(0.1)) brokers.push(brokerAt(brokers.length));
  else if (!serving.includes(broker.id)) restart(broker);
  else if (serving.length > 1) Object.assign(broker, random.chance(0.5) ? { alive: false } : { draining: true });
}

function restart(broker: ReturnType<typeof brokerAt>): void {
  Object.assign(broker, { alive: true, draining: false, brokerEpoch: broker.brokerEpoch + 1 });
}

Deno.test("After brokers join or leave, leaders are balanced per topic and overall, with few moves", () => {
  for (const seed of seeds(40)) {
    const random = new SeededRandom(seed);
    const cluster = new PlannedCluster();
    for (let step = 0; step < 25; step++) {
      if (step === 0 || random.chance(0.3)) cluster.addTopic(random.pick([1, 2, 3, 7, 12, 25]));
      assert.equal(cluster.settle(), 0, "a new topic moves nothing");
      const before = cluster.serving.length;
      change(cluster, random);
      const moves = cluster.settle(random.pick([1, 8]));
      cluster.assertEven(seed);
      // One broker's share has to move.
      const share = Math.ceil(cluster.assignment!.partitions.length / Math.max(before, cluster.serving.length));
      assert.ok(moves <= 1.25 * share + 2, `seed ${seed}: ${moves} moves for a share of ${share}`);
    }
  }
});

Deno.test("Preferred leaders are balanced per topic once all brokers are back, also after scaling", () => {
  for (const seed of seeds(40)) {
    const random = new SeededRandom(seed);
    const cluster = new PlannedCluster();
    for (let step = 0; step < 12; step++) {
      cluster.addTopic(random.pick([1, 3, 12]), random.between(1, 3));
      change(cluster, random);
      cluster.settle();
    }
    cluster.brokers.forEach(restart);
    if (cluster.brokers.length > 3 && random.chance(0.5)) {
      Object.assign(cluster.brokers[0], { alive: false, gone: true });
    }
    cluster.settle();
    cluster.assertEven(seed);
    for (const [at, entries] of cluster.byTopic().entries()) {
      for (const { broker, replicas = [broker] } of entries) {
        assert.deepEqual([replicas[0], new Set(replicas).size], [broker, cluster.topics[at].replicationFactor]);
      }
    }
  }
});

Deno.test("After a rolling restart, leaders are balanced, and replica lists and manual leaders are unchanged", () => {
  const cluster = new PlannedCluster();
  cluster.pinnedTo = "kaas-1";
  for (const replicationFactor of [1, 1, 1, 2, 3]) cluster.addTopic(12, replicationFactor);
  cluster.settle();
  const lists = () => cluster.assignment!.partitions.map(({ replicas }) => replicas);
  const before = lists();
  for (const broker of cluster.brokers) {
    broker.draining = true;
    cluster.settle(1);
    restart(broker);
    cluster.settle();
  }
  const spreads = cluster.byTopic().map((entries) => cluster.countsIn(entries).join("/"));
  assert.deepEqual(spreads, ["0/12/0", "4/4/4", "4/4/4", "4/4/4", "4/4/4"]);
  assert.deepEqual(lists(), before);
});
