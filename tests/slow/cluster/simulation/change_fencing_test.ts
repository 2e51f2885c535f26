/**
 * A process hangs at the 1st, 2nd … last disk call of a change, while another makes a conflicting change. The first
 * then dies, or its call reaches the volume late. Neither may undo or damage what was answered.
 */

import assert from "node:assert/strict";
import { sleep, whenSettled } from "../../../../lib/base/clock.ts";
import { ErrorCode, isRefusal } from "../../../../lib/base/errors.ts";
import { DiskError, type DiskErrorKind } from "../../../../lib/volume/disk/disk.ts";
import { type ClusterState, loadState, LOCK_EXPIRY_MS } from "../../../support/brokers/cluster_state.ts";
import { CachingDisk } from "../../../support/simulation/caching_disk.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { beforeEachCall, withOverrides } from "../../../support/volumes/intercept.ts";

type Change = (state: ClusterState) => Promise<object | null>;

const create = (name: string, partitionCount: number, timeoutMs?: number): Change => ({ topics }) =>
  topics.create(
    name,
    () => ({ name, partitionCount, replicationFactor: 1, overrides: new Map(), leaders: new Map() }),
    timeoutMs,
  );
const remove: Change = ({ topics }) => topics.delete(topics.get("t")!);
const recreate: Change = async (state) => {
  await remove(state);
  return await create("t", 2)(state);
};
const grow = (count: number): Change => ({ topics }) =>
  topics.addPartitions(topics.get("t")!, count, () => ({ leaders: new Map() }));
const configure = (name: "flush.ms" | "segment.ms"): Change => ({ topics }) =>
  topics.configure(topics.get("t")!, ({ overrides }) => new Map(overrides).set(name, 1));
const configureBrokers = (name: "log.roll.ms" | "max.connections"): Change => ({ configStore }) =>
  configStore.alter("dynamic-default", (values) => new Map(values).set(name, 1));
const limit = (user: string): Change => ({ quotaStore }) =>
  quotaStore.alter((table) => table.altered({ user }, [{ key: "producer_byte_rate", value: 1, remove: false }]));

/** The hung change, the other one, and the state if the hung one came first or never happened. */
const conflicts: Record<string, [hung: Change, other: Change, withHung: string, without: string]> = {
  "topic settings": [configure("flush.ms"), configure("segment.ms"), "t:1 flush.ms segment.ms", "t:1 segment.ms"],
  "broker settings": [
    configureBrokers("log.roll.ms"),
    configureBrokers("max.connections"),
    "t:1 log.roll.ms max.connections",
    "t:1 max.connections",
  ],
  "quotas": [limit("a"), limit("b"), "t:1 a b", "t:1 b"],
  "one name": [create("n", 2), create("n", 3), "n:2 t:1 refused", "n:3 t:1"],
  "colliding names": [create("a.b", 1), create("a_b", 1), "a.b:1 t:1 refused", "a_b:1 t:1"],
  "deleting a topic that is recreated": [remove, recreate, "t:2", "t:2"],
  "configuring a topic that is recreated": [configure("flush.ms"), recreate, "t:2", "t:2"],
  "growing a topic that is recreated": [grow(4), recreate, "t:2", "t:2"],
};

class World {
  readonly clock = new SimulatedClock();
  readonly random = new SeededRandom(1);
  readonly disk = new SimulatedDisk({ random: this.random.fork(), clock: this.clock, syncTurns: 2 });

  /** Starts a process that caches listings for long. Its disk calls wait for `gate`. */
  async start(nodeId: number, gate: (operation: string, path: string) => unknown = () => {}): Promise<ClusterState> {
    await this.disk.makeFolder("data/__cluster");
    const caching = new CachingDisk(this.disk, this.clock, 60_000);
    const disk = withOverrides(beforeEachCall(caching, gate), { writerId: `node${nodeId}` });
    return await loadState({ disk, clock: this.clock, random: this.random, dataFolder: "data", nodeId });
  }

  /** Lets time pass until `work` is done. */
  async finish<T>(work: Promise<T>, stepMs = LOCK_EXPIRY_MS / 4): Promise<T> {
    let isDone = false;
    whenSettled(work, () => isDone = true);
    for (let step = 0; step < 1000; step++) {
      await this.disk.settle();
      if (isDone) return await work;
      this.clock.advance(stepMs);
    }
    throw new Error("a change never ends");
  }

  /** Describes what a new process finds after a sweep. */
  async picture(): Promise<string> {
    await (await this.start(9)).store.deletion.sweep();
    const { topics, config, quotaStore } = await this.start(9);
    return [
      ...[...topics.all()].flatMap((
        { name, partitionCount, overrides },
      ) => [`${name}:${partitionCount}`, ...[...overrides.keys()].sort()]),
      ...[...config.altered("dynamic-default").keys()].sort(),
      ...Array.from(quotaStore.table.entries(), ({ entity }) => entity.user).sort(),
    ].join(" ");
  }
}

function codeOf(outcome: object | null): ErrorCode {
  return outcome !== null && isRefusal(outcome) ? outcome.errorCode : ErrorCode.NONE;
}

for (const [name, [hung, other, withHung, without]] of Object.entries(conflicts)) {
  Deno.test(`A metadata change that hangs at any disk call does not undo another broker's change: ${name}`, async () => {
    for (let point = 0;; point++) {
      const world = new World();
      const resumed = Promise.withResolvers<void>();
      let callsLeft = Infinity;
      const first = await world.start(1, () => callsLeft-- <= 0 && resumed.promise);
      await world.finish(create("t", 1)(first));
      const second = await world.start(2);
      callsLeft = point;
      const hanging = hung(first);
      await world.disk.settle();
      if (callsLeft >= 0) return assert.ok(point > 10);

      const suffix = codeOf(await world.finish(other(second))) === ErrorCode.NONE ? "" : " refused";
      const ifDead = await world.picture() + suffix;
      assert.ok([withHung, without].includes(ifDead), `call ${point}: ${ifDead}`);
      resumed.resolve();
      const isAnswered = codeOf(await world.finish(hanging)) === ErrorCode.NONE;
      assert.equal(await world.picture() + suffix, isAnswered ? withHung : ifDead, `call ${point}`);
    }
  });
}

Deno.test("A topic creation that times out waiting for a hung broker is not applied later", async () => {
  const world = new World();
  let isHung = false;
  const first = await world.start(1, (operation) => (isHung ||= operation === "rename") && new Promise(() => {}));
  const second = await world.start(2);
  void limit("a")(first);
  await world.disk.settle();
  const queued = [create("late", 1, 1000)(second), create("patient", 1)(second)];
  assert.deepEqual((await world.finish(Promise.all(queued))).map(codeOf), [
    ErrorCode.REQUEST_TIMED_OUT,
    ErrorCode.NONE,
  ]);
  assert.equal(await world.picture(), "patient:1");
});

Deno.test("A hung quota change returns REQUEST_TIMED_OUT, and does not block topic creation", async () => {
  const world = new World();
  const state = await world.start(
    1,
    (operation, path) => operation === "open" && path.includes("quotas") && new Promise(() => {}),
  );
  const hanging = limit("a")(state);
  await world.disk.settle();
  await world.finish(create("t", 1)(state));
  assert.deepEqual([codeOf(await hanging), await world.picture()], [ErrorCode.REQUEST_TIMED_OUT, "t:1"]);
});

Deno.test("On a slow volume, one broker's continuous quota changes do not starve those of other brokers", async () => {
  const world = new World();
  const latency = () => world.clock.monotonicMs() > 0 && sleep(world.clock, world.random.below(10));
  const [busy, ...others] = await Promise.all([1, 2, 3, 4, 5, 6].map((nodeId) => world.start(nodeId, latency)));
  world.clock.advance(1);
  const again = (): Promise<unknown> => limit("busy")(busy).then(again);
  void again();
  await world.finish(sleep(world.clock, 100), 5);
  const outcomes = await world.finish(Promise.all(others.map((state, at) => limit(`u${at}`)(state))), 5);
  assert.deepEqual(outcomes, others.map(() => null));
});

Deno.test("A hung topic config change does not block reloading the topic, which catches up afterwards", async () => {
  const world = new World();
  const resumed = Promise.withResolvers<void>();
  const state = await world.start(
    1,
    (operation, path) => operation === "open" && path.includes(".config") && resumed.promise,
  );
  await world.finish(create("t", 1)(state));
  await world.finish(configure("flush.ms")(state));
  await world.finish(grow(2)(await world.start(2)));
  await world.finish(state.topics.reloadEach(["t"]));
  resumed.resolve();
  await world.finish(new Promise<string>((topicAltered) => state.topics.subscribe({ topicAltered })));
  assert.equal(state.topics.get("t")?.partitionCount, 2);
});

Deno.test("A topic reload that hangs and then fails is retried until it succeeds", async () => {
  const world = new World();
  const failures: DiskErrorKind[] = [];
  const state = await world.start(1, (operation, path) => {
    if (operation === "stat" && path === "data/t" && failures.length > 0) {
      throw new DiskError(failures.shift()!, operation, path);
    }
  });
  await world.finish(create("t", 1)(state));
  await world.finish(grow(2)(await world.start(2)));
  failures.push("hung", "io");
  await world.finish(state.topics.reloadEach(["t"]));
  await world.finish(sleep(world.clock, 5000));
  assert.equal(state.topics.get("t")?.partitionCount, 2);
});
