import assert from "node:assert/strict";
import { assertValidStep } from "../../../../lib/cluster/controller/assignment_invariants.ts";
import {
  planAssignment,
  type PlanInput,
  type PlannedBroker,
} from "../../../../lib/cluster/controller/assignment_plan.ts";
import type { Assignment } from "../../../../lib/cluster/membership/assignment.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";

function broker(id: string, facts: Partial<PlannedBroker> = {}): PlannedBroker {
  return { id, alive: true, draining: false, brokerEpoch: 1, released: [], changes: 0, ...facts };
}

function topic(name: string, partitionCount: number, topicId = `id of ${name}`) {
  return { name, topicId, partitionCount, revision: 0 };
}

function plan(previous: Assignment | null, facts: Partial<PlanInput>): Assignment | null {
  return planAssignment({
    previous,
    topics: [],
    coordinators: [],
    brokers: [],
    controller: { name: "kaas-0", epoch: 1 },
    wallMs: 0,
    epochOnDisk: () => -1,
    mayBeLed: () => false,
    wanted: () => undefined,
    movesAtOnce: 1,
    isStuck: () => false,
    balance: { by: "count", releases: 0 },
    costOf: () => 1,
    ...facts,
  });
}

function planned(previous: Assignment | null, facts: Partial<PlanInput>): Assignment {
  const next = plan(previous, facts);
  assert.ok(next !== null, "nothing changes");
  return next;
}

/** `topic/partition=broker@epoch>target` of every entry. */
function shown(assignment: Assignment): string {
  return assignment.partitions
    .map(({ topic, partition, broker, epoch, moveTo }) =>
      `${topic}/${partition}=${broker}@${epoch}${moveTo === undefined ? "" : `>${moveTo}`}`
    ).join(" ");
}

Deno.test("New partitions go to the least loaded brokers, with epoch 0", () => {
  const next = planned(null, { topics: [topic("a", 4)], brokers: [broker("x"), broker("y")] });
  assert.equal(shown(next), "a/0=x@0 a/1=y@0 a/2=x@0 a/3=y@0");
});

Deno.test("An unassigned partition gets an epoch above those of its segments", () => {
  const next = planned(null, { topics: [topic("a", 1)], brokers: [broker("x")], epochOnDisk: () => 7 });
  assert.equal(shown(next), "a/0=x@8");
});

Deno.test("A partition with segments stays unassigned while a broker may still lead it", () => {
  const facts = { topics: [topic("a", 2)], brokers: [broker("x")], epochOnDisk: (_: string, p: number) => p - 1 };
  const first = planned(null, { ...facts, mayBeLed: () => true });
  assert.equal(shown(first), "a/0=x@0");
  assert.equal(shown(planned(first, facts)), "a/0=x@0 a/1=x@1");
});

Deno.test("Unchanged inputs leave the assignment unchanged", () => {
  const facts = { topics: [topic("a", 4)], brokers: [broker("x"), broker("y")] };
  assert.equal(plan(planned(null, facts), facts), null);
});

Deno.test("The assignment does not change without a live broker", () => {
  const first = planned(null, { topics: [topic("a", 2)], brokers: [broker("x")] });
  assert.equal(plan(first, { topics: [], brokers: [] }), null);
  assert.equal(plan(first, { topics: [topic("b", 2)], brokers: [broker("x", { alive: false })] }), null);
});

Deno.test("The partitions of a dead broker go to the others under the next epoch, the rest stays", () => {
  const first = planned(null, { topics: [topic("a", 4)], brokers: [broker("x"), broker("y")] });
  const next = planned(first, { topics: [topic("a", 4)], brokers: [broker("x", { alive: false }), broker("y")] });
  assert.equal(shown(next), "a/0=y@1 a/1=y@0 a/2=y@1 a/3=y@0");
});

Deno.test("A broker with a new session keeps its partitions under the next epoch", () => {
  const first = planned(null, { topics: [topic("a", 2)], brokers: [broker("x"), broker("y")] });
  const next = planned(first, { topics: [topic("a", 2)], brokers: [broker("x", { brokerEpoch: 2 }), broker("y")] });
  assert.equal(shown(next), "a/0=x@1 a/1=y@0");
});

Deno.test("A draining broker's partitions move one at a time, each after it was closed", () => {
  const topics = [topic("a", 2)];
  const draining = broker("x", { draining: true });
  const other = broker("y");
  let assignment = planned(null, { topics, brokers: [broker("x")] });
  assert.equal(shown(assignment), "a/0=x@0 a/1=x@0");
  assignment = planned(assignment, { topics, brokers: [draining, other] });
  assert.equal(shown(assignment), "a/0=x@0>y a/1=x@0");
  assert.equal(plan(assignment, { topics, brokers: [draining, other] }), null, "it waits for the first to be closed");
  const closed = { ...draining, released: [{ topic: "a", partition: 0, epoch: 0, why: "closed" as const }] };
  assignment = planned(assignment, { topics, brokers: [closed, other] });
  assert.equal(shown(assignment), "a/0=y@1 a/1=x@0>y");
});

Deno.test("The only broker keeps its partitions when it drains", () => {
  const topics = [topic("a", 2)];
  const first = planned(null, { topics, brokers: [broker("x")] });
  assert.equal(shown(planned(first, { topics, brokers: [broker("x", { draining: true })] })), "a/0=x@0 a/1=x@0");
});

Deno.test("A move is cancelled if its target dies, and the closed partition reopens under the next epoch", () => {
  const topics = [topic("a", 1)];
  const draining = broker("x", { draining: true });
  const moving = planned(planned(null, { topics, brokers: [broker("x")] }), {
    topics,
    brokers: [draining, broker("y")],
  });
  assert.equal(shown(moving), "a/0=x@0>y");
  const dead = broker("y", { alive: false });
  assert.equal(shown(planned(moving, { topics, brokers: [broker("x"), dead] })), "a/0=x@0");
  const closed = broker("x", { released: [{ topic: "a", partition: 0, epoch: 0, why: "closed" }] });
  assert.equal(shown(planned(moving, { topics, brokers: [closed, dead] })), "a/0=x@1");
});

Deno.test("A stalled partition goes to another broker, or to the same one where there is no other", () => {
  const topics = [topic("a", 1)];
  const stalled = broker("x", { released: [{ topic: "a", partition: 0, epoch: 0, why: "stalled" }] });
  const first = planned(null, { topics, brokers: [broker("x")] });
  assert.equal(shown(planned(first, { topics, brokers: [stalled, broker("y")] })), "a/0=y@1");
  assert.equal(shown(planned(first, { topics, brokers: [stalled] })), "a/0=x@1");
  assert.equal(shown(planned(first, { topics, brokers: [stalled], epochOnDisk: () => 5 })), "a/0=x@6");
});

Deno.test("A partition avoids the brokers on which it has stalled, for five minutes or until it is reassigned", () => {
  const stall = (id: string, epoch: number) =>
    broker(id, { released: [{ topic: "a", partition: 0, epoch, why: "stalled" }] });
  for (const isPreferred of [false, true]) {
    const facts = { topics: [topic("a", 3)], brokers: [broker("x"), broker("y"), broker("z")] };
    const first = planned(null, {
      ...facts,
      wanted: (_, partition) => isPreferred && partition === 0 ? ["x"] : undefined,
    });
    const second = planned(first, { ...facts, brokers: [stall("x", 0), broker("y"), broker("z")] });
    assert.match(shown(second), /^a\/0=y@1 /);
    const third = planned(second, { ...facts, brokers: [broker("x"), stall("y", 1), broker("z")] });
    assert.match(shown(third), /^a\/0=z@2 /);
    const fourth = planned(third, { ...facts, brokers: [broker("x"), broker("y"), stall("z", 2)] });
    assert.deepEqual(fourth.partitions[0].stalled?.on, ["z"], "the others get another chance");
    if (!isPreferred) continue;
    assert.match(shown(plan(third, { ...facts, wallMs: 299_000 }) ?? third), /^a\/0=z@2 /);
    assert.match(shown(planned(third, { ...facts, wallMs: 300_000, movesAtOnce: 8 })), /^a\/0=z@2>x /);
    assert.match(shown(planned(third, { ...facts, wanted: () => ["x"], movesAtOnce: 8 })), /^a\/0=z@2>x /);
  }
});

/** Plans for 100 rounds in which everything stalls on `x`. Returns the last assignment and the number of stalls. */
function withSickBroker(first: Assignment, facts: Pick<PlanInput, "topics" | "brokers">) {
  let assignment = first;
  let stalls = 0;
  for (let round = 0; round < 100; round++) {
    const brokers = facts.brokers.map((one): PlannedBroker => ({
      ...one,
      released: assignment.partitions.filter(({ broker, moveTo }) => broker === one.id && (broker === "x" || moveTo))
        .map(({ topic, partition, epoch }) => ({
          topic,
          partition,
          epoch,
          why: one.id === "x" ? "stalled" : "closed",
        })),
    }));
    stalls += brokers[0].released.length;
    assignment = plan(assignment, { ...facts, brokers }) ?? assignment;
  }
  return { assignment, stalls };
}

Deno.test("A stalled partition leaves its replica list if no other broker there is alive", () => {
  const facts = { topics: [topic("a", 1)], brokers: [broker("x"), broker("y", { alive: false }), broker("z")] };
  const { assignment } = withSickBroker(planned(null, { ...facts, wanted: () => ["x", "y"] }), facts);
  assert.equal(shown(assignment), "a/0=z@1");
});

Deno.test("Leadership moves outside the replica list after a partition has stalled on every replica", () => {
  const topics = [topic("a", 1)];
  let assignment = planned(null, {
    topics,
    brokers: [broker("x"), broker("y"), broker("z")],
    wanted: () => ["x", "y"],
  });
  for (const epoch of [0, 1]) {
    const released = [{ topic: "a", partition: 0, epoch, why: "stalled" as const }];
    assignment = planned(assignment, { topics, brokers: ["x", "y", "z"].map((id) => broker(id, { released })) });
  }
  assert.equal(shown(assignment), "a/0=z@2");
});

Deno.test("New partitions are spread evenly after stalls on most brokers", () => {
  const brokers = [broker("x"), broker("y"), broker("z")];
  const first = planned(null, { topics: [topic("a", 3)], brokers });
  const partitions = first.partitions.map((one) => ({ ...one, stalled: { on: ["x", "y"], atMs: 0 } }));
  const next = planned({ ...first, partitions }, { topics: [topic("a", 3), topic("b", 3)], brokers, movesAtOnce: 0 });
  assert.match(shown(next), /b\/0=x@0 b\/1=y@0 b\/2=z@0$/);
});

Deno.test("Balancing moves nothing to a broker on which all partitions stall", () => {
  const facts = { topics: [topic("a", 30)], brokers: [broker("x"), broker("y"), broker("z")] };
  assert.equal(withSickBroker(planned(null, facts), facts).stalls, 10, "only its own");
});

Deno.test("A joining broker receives partitions a few at a time, until the cluster is balanced", () => {
  const topics = [topic("a", 6)];
  const first = planned(null, { topics, brokers: [broker("x")] });
  const next = planned(first, { topics, brokers: [broker("x"), broker("y")], movesAtOnce: 2 });
  assert.equal(shown(next), "a/0=x@0>y a/1=x@0>y a/2=x@0 a/3=x@0 a/4=x@0 a/5=x@0");
});

Deno.test("A manually chosen leader stays, whatever the load, and comes back when its broker does", () => {
  const topics = [topic("a", 2)];
  const both = [broker("x"), broker("y")];
  const first = planned(null, { topics, brokers: both, wanted: () => ["x"] });
  assert.equal(shown(first), "a/0=x@0 a/1=x@0");
  const without = planned(first, { topics, brokers: [broker("x", { alive: false }), broker("y")] });
  assert.equal(shown(without), "a/0=y@1 a/1=y@1");
  const back = planned(without, { topics, brokers: [broker("x", { brokerEpoch: 2 }), broker("y")], movesAtOnce: 2 });
  assert.equal(shown(back), "a/0=y@1>x a/1=y@1>x");
});

Deno.test("A topic that was recreated under its old name starts from scratch", () => {
  const first = planned(null, { topics: [topic("a", 1)], brokers: [broker("x"), broker("y")] });
  const dead = [broker("x", { alive: false }), broker("y")];
  const second = planned(first, { topics: [topic("a", 1)], brokers: dead });
  assert.equal(shown(second), "a/0=y@1");
  assert.equal(shown(planned(second, { topics: [topic("a", 2, "another")], brokers: dead })), "a/0=y@0 a/1=y@0");
});

Deno.test("A deleted topic leaves the assignment", () => {
  const brokers = [broker("x")];
  const first = planned(null, { topics: [topic("a", 1), topic("b", 1)], brokers });
  assert.equal(shown(planned(first, { topics: [topic("b", 1)], brokers })), "b/0=x@0");
});

Deno.test("Under random events, each change raises the epoch by one, live leaders close first, and the cluster ends balanced", () => {
  for (let seed = 1; seed <= 200; seed++) {
    const random = new SeededRandom(seed);
    const pick = (n: number) => Math.floor(random.next() * n);
    const ids = ["u", "v", "w"];
    const brokers = new Map(ids.map((id) => [id, broker(id)]));
    const topics = [topic("a", 5), topic("b", 4)];
    let assignment: Assignment | null = null;
    const step = () => {
      const next = plan(assignment, { topics, brokers: [...brokers.values()], movesAtOnce: 1 + pick(3) });
      for (const entry of next?.partitions ?? []) {
        const before: Assignment["partitions"][number] | undefined = assignment?.partitions
          .find(({ topic, partition }) => topic === entry.topic && partition === entry.partition);
        if (before === undefined) continue;
        const message: string = `seed ${seed}: ${shown(assignment!)} → ${shown(next!)}`;
        assert.ok(entry.epoch === before.epoch || entry.epoch === before.epoch + 1, message);
        if (entry.broker === before.broker) continue;
        assert.equal(entry.epoch, before.epoch + 1, message);
        const former = brokers.get(before.broker)!;
        const gaveUp = former.released.some(({ topic, partition, epoch }) =>
          topic === before.topic && partition === before.partition && epoch === before.epoch
        );
        const brokerEpoch = assignment!.brokers.find(({ id }) => id === before.broker)?.brokerEpoch;
        assert.ok(
          !former.alive || gaveUp || former.brokerEpoch !== brokerEpoch,
          `taken from a live broker, ${message}`,
        );
      }
      assignment = next ?? assignment;
      for (const [id, one] of brokers) {
        if (!one.alive) continue;
        const released = (assignment?.partitions ?? [])
          .filter(({ broker, moveTo }) => broker === id && moveTo !== undefined && random.next() < 0.7)
          .map(({ topic, partition, epoch }) => ({ topic, partition, epoch, why: "closed" as const }));
        brokers.set(id, { ...one, released });
      }
    };
    for (let turn = 0; turn < 40; turn++) {
      const id = ids[pick(3)];
      const one = brokers.get(id)!;
      const what = pick(5);
      if (what === 0) {
        brokers.set(id, {
          ...one,
          alive: !one.alive,
          released: [],
          brokerEpoch: one.brokerEpoch + (one.alive ? 0 : 1),
        });
      }
      if (what === 1) brokers.set(id, { ...one, draining: !one.draining });
      if (what === 2) brokers.set(id, { ...one, brokerEpoch: one.brokerEpoch + 1, released: [] });
      step();
    }
    for (const id of ids) brokers.set(id, { ...brokers.get(id)!, alive: true, draining: false });
    for (let turn = 0; turn < 80; turn++) step();
    const counts = ids.map((id) => assignment!.partitions.filter(({ broker }) => broker === id).length);
    assert.deepEqual(counts, [3, 3, 3], `seed ${seed}: ${shown(assignment!)}`);
  }
});

Deno.test("A stuck partition move does not block the other moves of a drain", () => {
  const topics = [topic("a", 3)];
  const brokers = [broker("x", { draining: true }), broker("y")];
  const moving = planned(planned(null, { topics, brokers: [broker("x")] }), { topics, brokers });
  assert.equal(shown(moving), "a/0=x@0>y a/1=x@0 a/2=x@0");
  const isStuck = ({ partition }: { partition: number }) => partition === 0;
  assert.equal(shown(planned(moving, { topics, brokers, isStuck })), "a/0=x@0>y a/1=x@0>y a/2=x@0");
});

Deno.test("Balancing by load moves the heaviest partitions that reduce the imbalance, and tolerates a small imbalance", () => {
  const topics = [topic("a", 6)];
  const x = broker("x");
  const y = broker("y");
  const start = planned(null, { topics, brokers: [x] });
  const load = { by: "load", releases: 0 } as const;
  const costs = [100, 40, 5, 5, 1, 1];
  const facts = { topics, brokers: [x, y], balance: load, costOf: (_: string, p: number) => costs[p], movesAtOnce: 9 };
  const next = planned(start, facts);
  // 152 in all: a/0 would leave y with more than x, a/1 does not, and then 112 : 40 takes what is left.
  assert.equal(shown(next), "a/0=x@0 a/1=x@0>y a/2=x@0>y a/3=x@0>y a/4=x@0>y a/5=x@0>y");
  const even = { ...facts, costOf: (_: string, p: number) => p < 3 ? 10 : 9 };
  const split: Assignment = {
    ...start,
    brokers: [...start.brokers, { id: "y", health: "alive", lastSeen: "", brokerEpoch: 1 }],
    partitions: start.partitions.map((entry) => ({ ...entry, broker: entry.partition < 3 ? "x" : "y" })),
  };
  assert.equal(shown(planned(split, even)), "a/0=x@0 a/1=x@0 a/2=x@0 a/3=y@0 a/4=y@0 a/5=y@0");
  assert.deepEqual(planned(split, even).balance, load, "the assignment says what it was planned by");
});

Deno.test("Balancing by load does not oscillate under constant load", () => {
  const random = new SeededRandom(7);
  for (let round = 0; round < 50; round++) {
    const topics = [topic("a", 24)];
    const costs = Array.from({ length: 24 }, () => 1 + Math.floor(random.next() ** 3 * 50));
    const brokers = [broker("x"), broker("y"), broker("z")];
    const facts = {
      topics,
      brokers,
      balance: { by: "load" as const, releases: 0 },
      costOf: (_: string, p: number) => costs[p],
    };
    let assignment = planned(null, { topics, brokers: [broker("x")] });
    let moves = 0;
    for (let next = plan(assignment, facts); next !== null; next = plan(assignment, facts)) {
      // Each move is carried out before the next one is planned.
      assignment = {
        ...next,
        partitions: next.partitions.map(({ moveTo, ...entry }) => ({ ...entry, broker: moveTo ?? entry.broker })),
      };
      assert.ok(moves++ < 60, `round ${round} does not come to rest`);
    }
  }
});

Deno.test("A request to reset manually chosen leaders is applied once", () => {
  const topics = [topic("a", 2)];
  const brokers = [broker("x"), broker("y")];
  const chosen = planned(null, { topics, brokers, wanted: () => ["x"] });
  assert.equal(shown(chosen), "a/0=x@0 a/1=x@0");
  assert.equal(plan(chosen, { topics, brokers }), null, "what was chosen stays");
  const balance = { by: "count", releases: 1 } as const;
  const released = planned(chosen, { topics, brokers, balance });
  assert.equal(shown(released), "a/0=x@0>y a/1=x@0");
  assert.ok(released.partitions.every(({ preferred }) => preferred === undefined));
  const again = planned(released, {
    topics,
    brokers,
    balance,
    wanted: (_, partition) => partition === 1 ? ["x"] : undefined,
  });
  assert.equal(again.partitions[1].preferred, "x", "what is chosen later counts again");
});

/** Plans until nothing changes. Every broker closes at once what is to move. */
function settled(previous: Assignment | null, facts: Partial<PlanInput>): Assignment {
  for (let round = 0; round < 100; round++) {
    const released = previous?.partitions.filter(({ moveTo }) => moveTo).map((one) => ({
      ...one,
      why: "closed" as const,
    }));
    const next = plan(previous, {
      ...facts,
      brokers: facts.brokers!.map((one) => ({ ...one, released: released ?? [] })),
    });
    if (next === null) return previous!;
    previous = next;
  }
  throw new Error(`partitions keep moving: ${shown(previous!)}`);
}

/** Brokers named by letters; upper case for dead ones. */
function brokersOf(letters: string, gone = false): PlannedBroker[] {
  return [...letters].map((one) => broker(one.toLowerCase(), { alive: one >= "a", gone: gone && one < "a" }));
}

const listed = (count: number, replicationFactor: number) => [{ ...topic("a", count), replicationFactor }];
const lists = ({ partitions }: Assignment) =>
  partitions.map(({ broker, replicas = [] }) => `${broker}:${replicas.join("")}`).join(" ");

Deno.test("A replica list is unchanged while leadership moves within it, out of it, and back to the preferred replica", () => {
  let assignment: Assignment | null = null;
  for (const [letters, leader] of [["xyz", "x"], ["Xzy", "y"], ["XYz", "z"], ["Xyz", "y"], ["xyz", "x"]]) {
    assignment = settled(assignment, { topics: listed(1, 2), brokers: brokersOf(letters) });
    assert.equal(lists(assignment), `${leader}:xy`, letters);
  }
});

Deno.test("A permanently lost broker is replaced in a replica list as soon as another is available", () => {
  const topics = listed(1, 2);
  const first = settled(null, { topics, brokers: brokersOf("xy") });
  const short = settled(first, { topics, brokers: brokersOf("Xy", true) });
  assert.equal(lists(short), "y:xy");
  assert.equal(lists(settled(short, { topics, brokers: brokersOf("Xyz", true) })), "z:zy");
});

Deno.test("Changes of topics, of a chosen leader or of the controller move no other partition", () => {
  for (const replicationFactor of [1, 3]) {
    const brokers = brokersOf("xyz");
    const all = [..."abcdefghi"].map((name) => ({ ...topic(name, 1), replicationFactor }));
    const first = settled(null, { topics: all, brokers });
    const topics = all.filter((_, at) => first.partitions[at].broker !== "x");
    const uneven = settled(first, { topics, brokers });
    const leadersAfter = (facts: Partial<PlanInput>) =>
      settled(uneven, { topics, brokers, ...facts }).partitions.map(({ broker }) => broker).join("");
    assert.equal(leadersAfter({}), "yzyzyz");
    assert.equal(leadersAfter({ topics: [...topics, topic("j", 1)] }), "yzyzyzx");
    assert.equal(leadersAfter({ wanted: (name) => name === "b" ? ["z"] : undefined }), "zzyzyz");
    assert.equal(leadersAfter({ controller: { name: "other", epoch: 2 } }), "yzyzyz");
    assert.equal(leadersAfter({ balance: { by: "count", releases: 0, requests: 1 } }), "xxyzyz");
  }
});

Deno.test("A restarted broker is the preferred leader again once the cluster is quiet, or after an election", () => {
  const facts = { topics: listed(4, 2), brokers: brokersOf("xy"), awaitsQuiet: true, leaderChoices: [] };
  const away = settled(settled(null, facts), { ...facts, brokers: brokersOf("Xy") });
  const restarted = { ...facts, brokers: [broker("x", { brokerEpoch: 2 }), broker("y")] };
  const back = settled(away, restarted);
  assert.equal(lists(back), "y:xy y:yx y:xy y:yx");
  const elected = planned(back, {
    ...restarted,
    wanted: (_, partition) => partition === 0 ? ["x", "y"] : undefined,
    movesAtOnce: 0,
  });
  assert.equal(lists(settled(elected, restarted)), "x:xy y:yx y:xy y:yx");
  assert.equal(lists(settled(back, { ...restarted, awaitsQuiet: false })), "x:xy y:yx x:xy y:yx");
});

Deno.test("While rebalances are deferred, partitions return only on request", () => {
  const facts = { topics: listed(4, 2), brokers: brokersOf("xy"), defersRebalance: true, leaderChoices: [] };
  for (const absence of [{ alive: false }, { draining: true }]) {
    const back = settled(
      settled(settled(null, facts), { ...facts, brokers: [broker("x", absence), broker("y")] }),
      facts,
    );
    assert.equal(lists(back), "y:xy y:yx y:xy y:yx");
    // The request for an election is withdrawn once it is recorded, which may be long before its move.
    const elected = planned(back, {
      ...facts,
      wanted: (_, partition) => partition === 0 ? ["x", "y"] : undefined,
      movesAtOnce: 0,
    });
    assert.equal(lists(settled(elected, facts)), "x:xy y:yx y:xy y:yx");
    for (const cause of [{ defersRebalance: false }, { balance: { by: "count", releases: 0, requests: 1 } }] as const) {
      assert.equal(lists(settled(planned(back, { ...facts, ...cause }), facts)), "x:xy y:yx x:xy y:yx");
    }
  }
});

Deno.test("A broker on which all partitions stalled gets its share again when the stalls expire", () => {
  const facts = { topics: [topic("a", 30)], brokers: brokersOf("xyz") };
  const { partitions } = settled(withSickBroker(planned(null, facts), facts).assignment, { ...facts, wallMs: 300_000 });
  assert.equal(partitions.filter(({ broker }) => broker === "x").length, 10);
});

Deno.test("Replica lists span racks", () => {
  const brokers = [..."wxyz"].map((id, at) => broker(id, { rack: at < 2 ? "left" : "right" }));
  assert.equal(lists(settled(null, { topics: listed(4, 2), brokers })), "w:wy x:xz y:yw z:zx");
});

Deno.test("Replica lists wait for enough brokers, and include a new broker", () => {
  const topics = listed(3, 2);
  const alone = settled(null, { topics, brokers: brokersOf("x") });
  assert.equal(lists(alone), "x: x: x:");
  const two = settled(alone, { topics, brokers: brokersOf("xy") });
  const three = settled(two, { topics, brokers: brokersOf("xyz") });
  assert.equal(lists(three), "z:zy y:yx x:xy");
});

Deno.test("Under random broker events, replica lists keep their length and contain the leaders, and moves finish", () => {
  for (let seed = 0; seed < 100; seed++) {
    const random = new SeededRandom(seed);
    const topics = [...listed(7, 2 + seed % 2), topic("b", 4)];
    let assignment = settled(null, { topics, brokers: brokersOf("vwxyz") });
    for (let step = 0; step < 10; step++) {
      const states = [{}, {}, { draining: true }, { alive: false }, { alive: false, gone: true }];
      const brokers = [broker("v"), ...[..."wxyz"].map((id) => broker(id, random.pick(states)))];
      const balance = { by: random.pick(["count", "load"] as const), releases: step >> 2 };
      assignment = settled(assignment, { topics, brokers, balance, costOf: (_, partition) => 1 + partition });
      const able = brokers.filter(({ alive, draining }) => alive && !draining).map(({ id }) => id);
      for (const { broker, replicas = [] } of assignment.partitions.slice(0, 7)) {
        assert.equal(new Set(replicas).size, 2 + seed % 2, `seed ${seed}`);
        assert.ok(able.includes(broker), `seed ${seed}`);
        assert.equal(replicas.includes(broker), replicas.some((id) => able.includes(id)), `seed ${seed}`);
      }
    }
  }
});

Deno.test("assertValidStep() rejects assignment changes that would break leader fencing", () => {
  const brokers = [broker("x"), broker("y"), broker("z", { alive: false })];
  const previous = planned(null, {
    topics: [{ name: "a", topicId: "id", partitionCount: 2, revision: 0 }],
    brokers,
    firstLeaderEpoch: 5,
  });
  const entry = previous.partitions.find(({ broker }) => broker === "x")!;
  const step = (change: object) => () =>
    assertValidStep(previous, { ...previous, assignmentVersion: 2, partitions: [{ ...entry, ...change }] }, brokers);
  assert.doesNotThrow(step({ moveTo: "y" }));
  assert.throws(step({ broker: "y" }), /needs a new epoch/);
  assert.throws(step({ epoch: 4 }), /must not fall/);
  assert.throws(step({ broker: "y", epoch: 6 }), /must release it first/);
  assert.throws(step({ broker: "z", epoch: 6 }), /must be alive/);
  assert.throws(() => assertValidStep(previous, previous, brokers), /version must rise/);
});

Deno.test("Assignment planning does not throw on a corrupt previous assignment or corrupt broker state", () => {
  const random = new SeededRandom(1);
  const topics = [{ name: "a", topicId: "id", partitionCount: 5, revision: 0 }];
  const valid = planned(null, { topics, brokers: [broker("x"), broker("y")] });
  const anyId = () => random.pick(["x", "y", "unknown"]);
  const garbled = <T>(value: T, changes: Partial<T>[]): T =>
    random.chance(0.3) ? { ...value, ...random.pick(changes) } : value;
  for (let round = 0; round < 5000; round++) {
    const partitions = valid.partitions.map((entry) =>
      garbled(entry, [
        { partition: random.below(7) },
        { topic: "other" },
        { broker: anyId() },
        { moveTo: anyId() },
        { replicas: [anyId(), anyId()] },
        { epoch: random.pick([7, 2 ** 53]) },
      ])
    );
    const sessions = valid.brokers.map((session) => garbled(session, [{ id: anyId() }, { brokerEpoch: undefined }]));
    const previous = garbled<Assignment>({ ...valid, partitions, brokers: sessions }, [
      { topics: undefined },
      { controllerEpoch: 99 },
    ]);
    const released = [{ ...random.pick(partitions), why: random.pick(["closed", "stalled"] as const) }];
    const brokers = ["x", "y"].map((id) =>
      garbled(broker(id, { released }), [{ id: anyId() }, { alive: false }, { draining: true }, { brokerEpoch: 0 }])
    );
    plan(previous, { topics, brokers, leaderChoices: [] });
  }
});
