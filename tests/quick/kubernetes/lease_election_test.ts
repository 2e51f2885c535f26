import assert from "node:assert/strict";
import { KubeError, leases } from "../../../lib/kubernetes/api.ts";
import { LeaseElection, type LeaseElectionOptions } from "../../../lib/kubernetes/lease_election.ts";
import { FakeKube, settled } from "../../support/kubernetes/fake_kube.ts";
import { SeededRandom } from "../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";

const DURATION_MS = 6_000;

interface Spec {
  readonly holderIdentity: string;
  readonly leaseDurationSeconds: number;
  readonly leaseTransitions: number;
  readonly renewTime: string;
  readonly acquireTime: string;
}

/** One API server and one clock; candidates whose clocks do not run see time stand still. */
class World {
  readonly kube = new FakeKube();
  readonly clock = new SimulatedClock();
  readonly problems: string[] = [];

  candidate(identity: string, options: Partial<LeaseElectionOptions> = {}): LeaseElection {
    const election = new LeaseElection({
      api: this.kube.api(),
      clock: this.clock,
      random: new SeededRandom(identity.length),
      name: "kaas-controller",
      identity,
      durationMs: DURATION_MS,
      onProblem: (problem, error) => void this.problems.push(`${(error as KubeError).status} ${problem}`),
      ...options,
    });
    election.start();
    return election;
  }

  async spec(): Promise<Spec> {
    return (await this.kube.api().get(leases, "kaas-controller"))!.spec as Spec;
  }

  async alter(change: Partial<Spec>): Promise<void> {
    const found = (await this.kube.api().get(leases, "kaas-controller"))!;
    await this.kube.api().replace(leases, { ...found, spec: { ...found.spec as Spec, ...change } });
  }

  /** In small steps, as requests take their turns. */
  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 50) {
      this.clock.advance(50);
      await settled();
    }
  }
}

Deno.test("The first candidate creates the lease and renews it; the second waits", async () => {
  const world = new World();
  const one = world.candidate("one");
  await world.pass(100);
  const two = world.candidate("two");
  await world.pass(20_000);
  assert.deepEqual([one.isHeld, two.isHeld, two.holder], [true, false, "one"]);
  const { holderIdentity, leaseDurationSeconds, leaseTransitions, renewTime } = await world.spec();
  assert.deepEqual([holderIdentity, leaseDurationSeconds, leaseTransitions], ["one", 6, 0]);
  assert.match(renewTime, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z$/);
  await Promise.all([one.stop(), two.stop()]);
});

Deno.test("A released Lease keeps its duration, and is acquired at the next poll with leaseTransitions + 1", async () => {
  const world = new World();
  const one = world.candidate("one");
  const two = world.candidate("two");
  await world.pass(3_000);
  const [holder, other] = one.isHeld ? [one, two] : [two, one];
  await holder.stop();
  assert.equal(holder.isHeld, false);
  const released = await world.spec();
  assert.deepEqual([released.holderIdentity, released.leaseDurationSeconds], ["", 6]);
  await world.pass(1_500);
  assert.equal(other.isHeld, true);
  assert.equal(other.transitions, released.leaseTransitions + 1);
  await other.stop();
});

Deno.test("An unrenewed Lease is acquired after its leaseDurationSeconds, not the candidate's duration", async () => {
  const world = new World();
  const holder = world.candidate("holder");
  await world.pass(100);
  await holder.stop();
  // Another holder, with a longer lease, that renews every 4 s.
  await world.alter({ holderIdentity: "slow", leaseDurationSeconds: 6 });
  const candidate = world.candidate("candidate", { durationMs: 2_000 });
  for (let renewal = 0; renewal < 5; renewal++) {
    await world.pass(4_000);
    assert.equal(candidate.isHeld, false, "it is renewed in time");
    await world.alter({ renewTime: `2026-01-01T00:00:0${renewal}.000000Z` });
  }
  await world.pass(5_500);
  assert.equal(candidate.isHeld, false);
  await world.pass(1_500);
  assert.equal(candidate.isHeld, true);
  await candidate.stop();
});

Deno.test("A renewTime far in the past or future does not change when a Lease expires", async () => {
  for (const renewTime of ["1999-01-01T00:00:00.000000Z", "2999-01-01T00:00:00.000000Z"]) {
    const world = new World();
    const holder = world.candidate("holder");
    await world.pass(100);
    await holder.stop();
    await world.alter({ holderIdentity: "elsewhere", renewTime, acquireTime: renewTime });
    const candidate = world.candidate("candidate");
    await world.pass(5_900);
    assert.equal(candidate.isHeld, false);
    await world.pass(1_500);
    assert.equal(candidate.isHeld, true);
    await candidate.stop();
  }
});

Deno.test("A holder that cannot renew steps down before its Lease expires, and reacquires it later", async () => {
  const world = new World();
  const one = world.candidate("one");
  await world.pass(3_000);
  world.kube.failure = new KubeError(0, "NoAnswer", "away");
  await world.pass(5_100);
  assert.equal(one.isHeld, false, "two thirds of the lease are over");
  assert.equal(new Set(world.problems).size, 1);
  world.kube.failure = null;
  await world.pass(1_500);
  assert.equal(one.isHeld, true, "nobody else took it");
  world.kube.failure = new KubeError(403, "Forbidden", "no");
  await world.pass(1_500);
  assert.match(world.problems.at(-1)!, /^403 the lease kaas-controller in namespace default cannot be accessed/);
  world.kube.failure = null;
  await one.stop();
});

Deno.test("A paused holder loses its Lease; after a wall clock jump it is only uncertain until it renews", async () => {
  for (const clock of ["monotonic", "wall"] as const) {
    const world = new World();
    const base = world.clock;
    let monotonicMs = 0;
    let wallMs = 0;
    const one = world.candidate("one", {
      clock: {
        monotonicMs: () => base.monotonicMs() + monotonicMs,
        wallMs: () => base.wallMs() + wallMs,
        schedule: (ms, fire) => base.schedule(ms, fire),
      },
    });
    await world.pass(100);
    assert.equal(one.isHeld, true);
    if (clock === "monotonic") monotonicMs += 4_100;
    else wallMs += 4_100;
    assert.deepEqual([one.isHeld, one.isCertain], [clock === "wall", false]);
    await world.pass(1_500);
    assert.equal(one.isCertain, true);
    await one.stop();
  }
});

Deno.test("Exactly one of five candidates acquires a free Lease", async () => {
  for (let seed = 0; seed < 20; seed++) {
    const world = new World();
    // The length of a candidate's name is its seed.
    const candidates = Array.from({ length: 5 }, (_, at) => world.candidate("x".repeat(1 + 5 * seed + at)));
    for (let step = 0; step < 40; step++) {
      await world.pass(100);
      assert.ok(candidates.filter(({ isHeld }) => isHeld).length <= 1);
    }
    assert.equal(candidates.filter(({ isHeld }) => isHeld).length, 1);
    await Promise.all(candidates.map((candidate) => candidate.stop()));
  }
});

Deno.test("leaseTransitions is restored if the Lease is deleted or the count is lowered", async () => {
  const world = new World();
  const one = world.candidate("one");
  await world.pass(100);
  one.atLeast(41);
  await world.pass(1_500);
  assert.equal((await world.spec()).leaseTransitions, 41);
  await world.kube.api().delete(leases, "kaas-controller");
  await world.pass(1_500);
  assert.deepEqual([one.isHeld, (await world.spec()).leaseTransitions], [true, 41], "it is made anew with the count");
  await world.alter({ leaseTransitions: 3 });
  await world.pass(1_500);
  assert.equal((await world.spec()).leaseTransitions, 41);
  await one.stop();
  assert.equal((await world.spec()).leaseTransitions, 41);
  const two = world.candidate("two");
  await world.pass(1_500);
  assert.equal(two.transitions, 42);
  await two.stop();
});

Deno.test("A holder steps down when its Lease has another holderIdentity, and does not release it", async () => {
  const world = new World();
  const one = world.candidate("one");
  await world.pass(100);
  await world.alter({ holderIdentity: "usurper" });
  await world.pass(1_500);
  assert.deepEqual([one.isHeld, one.holder], [false, "usurper"]);
  await one.stop();
  assert.equal((await world.spec()).holderIdentity, "usurper", "what is not ours is not given back");
});

Deno.test("A deleted lease is recreated by its holder; a candidate that only saw it held waits out its duration", async () => {
  const world = new World();
  const one = world.candidate("one");
  await world.pass(100);
  const two = world.candidate("two");
  await world.pass(3_000);
  for (let moment = 0; moment < 12; moment++) {
    await world.kube.api().delete(leases, "kaas-controller");
    await world.pass(1_650);
    assert.deepEqual([one.isHeld, two.isHeld, (await world.spec()).holderIdentity], [true, false, "one"]);
  }
  world.kube.failure = new KubeError(0, "NoAnswer", "away");
  await one.stop();
  world.kube.failure = null;
  await world.kube.api().delete(leases, "kaas-controller");
  await world.pass(4_000);
  assert.equal(two.isHeld, false);
  await world.pass(5_000);
  assert.equal(two.isHeld, true, "where the holder is gone, too, another one makes it");
  await two.stop();
});

for (const was of ["holder", "standby"]) {
  Deno.test(`A paused ${was} that resumes after the Lease was deleted does not displace its holder`, async () => {
    const world = new World();
    const clock = new SimulatedClock();
    const candidates = [() => world.candidate("sleeper", { clock }), () => world.candidate("other")];
    const started: LeaseElection[] = [];
    for (const start of was === "holder" ? candidates : candidates.toReversed()) {
      started.push(start());
      await world.pass(100);
    }
    const [sleeper, other] = was === "holder" ? started : started.toReversed();
    clock.advance(1_500);
    await world.pass(10_000);
    assert.equal((await world.spec()).holderIdentity, "other");

    await world.kube.api().delete(leases, "kaas-controller");
    clock.advance(10_000);
    await settled();
    assert.deepEqual([sleeper.isHeld, other.isHeld], [false, true]);
    await world.pass(1_500);
    assert.equal((await world.spec()).holderIdentity, "other");
    await Promise.all([sleeper.stop(), other.stop()]);
  });
}

Deno.test("Endless conflicts and unexpected errors are retried with backoff, and reported", async () => {
  for (const error of [new KubeError(409, "Conflict", "modified"), new TypeError("unexpected")]) {
    const world = new World();
    const api = world.kube.api();
    const { create } = api;
    let tries = 0;
    api.create = (...args) => ++tries > 20 ? create(...args) : Promise.reject(error);
    const one = world.candidate("one", { api });
    await world.pass(6_000);
    assert.ok(tries > 4 && tries < 20, `${tries} tries`);
    assert.match(one.problem!, /cannot be accessed/);
    api.create = create;
    await world.pass(1_500);
    assert.deepEqual([one.isHeld, one.problem, new Set(world.problems).size], [true, null, 1]);
    await one.stop();
  }
});
