import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/base/observability/logger.ts";
import type { PlannedTopic } from "../../../../lib/cluster/controller/assignment_plan.ts";
import {
  Controller,
  type ControllerHost,
  type ControllerOptions,
} from "../../../../lib/cluster/controller/controller.ts";
import type { PlanningReader } from "../../../../lib/cluster/controller/planning_inputs.ts";
import { HeldLease, parseLease } from "../../../../lib/cluster/lease/lease.ts";
import { LeaseWatch } from "../../../../lib/cluster/lease/lease_watch.ts";
import { type Assignment, parseAssignment } from "../../../../lib/cluster/membership/assignment.ts";
import { AssignmentFile } from "../../../../lib/cluster/membership/assignment_file.ts";
import { defaultBalancePolicy } from "../../../../lib/cluster/membership/balance_policy.ts";
import { type BrokerRecord, parseBrokerRecord } from "../../../../lib/cluster/membership/broker_record.ts";
import { Heartbeats } from "../../../../lib/cluster/membership/heartbeats.ts";
import { replaceFile } from "../../../../lib/volume/disk/atomic_replace.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { Unhandled } from "../../../support/processes/unhandled.ts";
import { ProcessGate } from "../../../support/simulation/process_gate.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { readJson, replaceJson } from "../../../support/volumes/json_files.ts";
import { HookedDisk } from "../../storage/support.ts";

const FOLDER = "/data/__cluster";
const PATH = `${FOLDER}/assignment.json`;
const DURATION_MS = 4000;

/** A volume with brokers that renew their sessions as long as the test lets them, and candidates for controller. */
class World {
  readonly clock = new SimulatedClock();
  readonly disk = new SimulatedDisk({ random: new SeededRandom(1), clock: this.clock, syncTurns: 1 });
  readonly problems: string[] = [];
  /** Brokers that renew their sessions. */
  readonly alive = new Set<number>();
  topics: Omit<PlannedTopic, "revision">[] = [{ name: "orders", topicId: "id", partitionCount: 4 }];
  /** The topic changes that each broker has reported, and the topics that a controller has reread. */
  readonly reports = new Map<number, string[]>();
  readonly refreshed: string[] = [];
  /** Topics that a controller finds only if it rereads them by name, because its listing is cached. */
  unlisted: World["topics"] = [];
  /** Topics whose files hang. */
  readonly inDoubt = new Set<string>();
  /** What each broker has released. */
  given: BrokerRecord["given"] = [];
  /** Whether the brokers stay at the assignment that they have. */
  areBehind = false;
  readonly #random = new SeededRandom(2);
  #renewals = 0;
  /** What the brokers act on. */
  #version = 0;

  static async make(nodeIds: readonly number[]): Promise<World> {
    const world = new World();
    await world.disk.makeFolder(`${FOLDER}/brokers`);
    for (const nodeId of nodeIds) world.alive.add(nodeId);
    await world.#renew();
    return world;
  }

  controller(
    name: string,
    at: Pick<ControllerOptions, "disk" | "clock"> & Partial<PlanningReader & ControllerHost> = this,
  ): Controller {
    const { disk, clock } = at;
    const brokers = new LeaseWatch({
      disk,
      clock,
      durationMs: DURATION_MS,
      folder: `${FOLDER}/brokers`,
      parse: parseBrokerRecord,
    });
    // No broker answers, so the controller learns everything from the volume.
    const connections = { call: () => Promise.resolve(null), wasRefused: () => false };
    return new Controller({
      disk,
      clock,
      random: this.#random,
      logger: { ...silentLogger, error: (problem) => void this.problems.push(problem) },
      folder: FOLDER,
      file: new AssignmentFile(disk, FOLDER),
      coordinators: [],
      lease: {
        holder: name,
        durationMs: DURATION_MS,
        holderIsGone: () => false,
        process: { host: name, bootMs: 0, address: "" },
      },
      brokers,
      heartbeats: new Heartbeats({ clock, connections, brokers }),
      topics: {
        refresh: (names) => Promise.resolve(names === "all" ? undefined : this.#reread(names)),
        isOwnCreation: (name, reporter = 0) => reporter === 0 && name === "new",
        all: () => this.topics,
        isInDoubt: (name) => this.inDoubt.has(name),
        digestOf: () => 0,
      },
      reader: {
        operatorRequests: at.operatorRequests ??
          (() => Promise.resolve({ drains: new Map(), balance: defaultBalancePolicy })),
        loads: () => Promise.resolve(new Map()),
        firstLeaderEpoch: () => Promise.resolve(0),
        epochOnDisk: at.epochOnDisk ?? (() => Promise.resolve(41)),
      },
      host: {
        remembered: at.remembered ?? (() => null),
        shouldYield: at.shouldYield ?? (() => false),
        shouldCampaign: () => true,
        onElected() {},
        onAssigned() {},
      },
    });
  }

  #reread(names: readonly string[]): void {
    this.refreshed.push(...names);
    this.topics.push(...this.unlisted.filter(({ name }) => names.includes(name)));
    this.unlisted = this.unlisted.filter(({ name }) => !names.includes(name));
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 50) {
      this.clock.advance(50);
      if (passed % 500 === 0) await this.#renew();
      for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => setImmediate(resolve));
    }
  }

  async assignment(): Promise<Assignment> {
    const found = await readJson(this.disk, PATH, parseAssignment);
    assert.ok(found !== null);
    return found;
  }

  async leaders(): Promise<string[]> {
    return (await this.assignment()).partitions.map(({ broker }) => broker);
  }

  async #renew(): Promise<void> {
    this.#renewals++;
    const found = await readJson(this.disk, PATH, parseAssignment).catch(() => null);
    if (!this.areBehind) this.#version = found?.assignmentVersion ?? this.#version;
    for (const nodeId of this.alive) {
      const latest = this.reports.get(nodeId) ?? [];
      await replaceJson(this.disk, `${FOLDER}/brokers/${nodeId}.json`, {
        holder: `kaas-${nodeId}`,
        incarnation: "i",
        epoch: 1,
        durationMs: DURATION_MS,
        renewals: this.#renewals,
        released: false,
        process: { host: "h", bootMs: 0, address: "" },
        nodeId,
        rack: null,
        listeners: [],
        draining: false,
        assignmentVersion: this.#version,
        given: this.given,
        leaderChoices: [],
        changes: { count: latest.length, latest },
      });
    }
  }
}

Deno.test("A silent broker's partitions are reassigned after its session timeout, not before", async () => {
  const world = await World.make([0, 1]);
  const controller = world.controller("a");
  controller.start();
  await world.pass(1000);
  assert.deepEqual(await world.leaders(), ["kaas-0", "kaas-1", "kaas-0", "kaas-1"]);
  assert.deepEqual((await world.assignment()).partitions.map(({ epoch }) => epoch), [42, 42, 42, 42]);
  world.alive.delete(1);
  await world.pass(DURATION_MS - 600);
  assert.deepEqual(await world.leaders(), ["kaas-0", "kaas-1", "kaas-0", "kaas-1"]);
  await world.pass(1000);
  assert.deepEqual(await world.leaders(), ["kaas-0", "kaas-0", "kaas-0", "kaas-0"]);
  assert.deepEqual((await world.assignment()).partitions.map(({ epoch }) => epoch), [42, 43, 42, 43]);
  const before = await world.assignment();
  world.alive.delete(0);
  await world.pass(3 * DURATION_MS);
  assert.deepEqual(await world.assignment(), before, "without any broker nothing changes");
});

Deno.test("A dead dedicated controller's lease keeps expiring while a broker still defers to it", async () => {
  const world = await World.make([0]);
  const { disk, clock } = world;
  const gate = new ProcessGate(clock, disk, 0);
  const holder = async () => (await readJson(disk, `${FOLDER}/controller.lease`, parseLease))?.holder;
  let yields = true;
  world.controller("dedicated", gate).start();
  world.controller("broker", { disk, clock, shouldYield: () => yields }).start();
  await world.pass(2200);
  gate.pause();
  await world.pass(DURATION_MS / 2);
  yields = false;
  await world.pass(DURATION_MS / 4);
  assert.equal(await holder(), "dedicated");
  await world.pass(DURATION_MS / 2);
  assert.equal(await holder(), "broker");
});

Deno.test("Nothing is reassigned while the brokers' leases are unreadable, and their timeouts restart afterwards", async () => {
  const world = await World.make([0, 1]);
  const hooked = new HookedDisk(world.disk);
  const controller = world.controller("a", { disk: hooked, clock: world.clock });
  controller.start();
  await world.pass(1000);
  const before = await world.assignment();
  hooked.hook = (operation, path) => {
    if (operation === "list" && path.endsWith("/brokers")) throw new DiskError("io", "list", path);
  };
  await world.pass(2 * DURATION_MS);
  assert.ok(world.problems.length > 0);
  hooked.hook = () => {};
  await world.pass(1000);
  assert.deepEqual((await world.assignment()).partitions, before.partitions);
});

for (const step of ["open-create", "rename"]) {
  Deno.test(`A controller that was paused before its ${step} cannot overwrite its successor's assignment`, async () => {
    const world = await World.make([0, 1]);
    const gate = new ProcessGate(world.clock, world.disk, 500_000);
    const hooked = new HookedDisk(gate.disk);
    const first = world.controller("a", { disk: hooked, clock: gate.clock });
    const second = world.controller("b");
    first.start();
    await world.pass(1200); // between two renewals of its lease
    const { controllerEpoch, assignmentVersion } = await world.assignment();
    hooked.hook = (operation, path) => {
      if (operation !== step || !path.includes("assignment.json")) return;
      hooked.hook = () => {};
      gate.pause();
      return gate.pass();
    };
    world.topics = [...world.topics, { name: "more", topicId: "id2", partitionCount: 2 }];
    first.topicChanged("more");
    await world.pass(1000);
    assert.ok(!gate.isRunning);
    second.start();
    await world.pass(2 * DURATION_MS);
    assert.ok(second.isActive);
    const now = await world.assignment();
    assert.ok(now.controllerEpoch > controllerEpoch && now.assignmentVersion > assignmentVersion);
    assert.equal(now.partitions.length, 6);
    gate.resume();
    await world.pass(3000);
    assert.deepEqual([first.isActive, second.isActive], [false, true]);
    const last = await world.assignment();
    assert.deepEqual(last, now, "the late one never got there");
    await replaceJson(world.disk, PATH, { ...now, controllerEpoch, assignmentVersion, partitions: [] });
    await world.pass(1500);
    assert.deepEqual(
      (await world.assignment()).partitions,
      now.partitions,
      "a file of a lower controller epoch is replaced",
    );
  });
}

Deno.test("A new controller keeps the leader epochs that it has in memory if the stored ones are older", async () => {
  const world = await World.make([0, 1]);
  const { disk, clock } = world;
  const first = world.controller("a");
  first.start();
  await world.pass(1000);
  await Promise.all([first.stop(), world.pass(500)]);
  const base = await world.assignment();
  const partitions = base.partitions.map((one) => ({ ...one, epoch: one.epoch + 2 }));
  const moved = { ...base, assignmentVersion: base.assignmentVersion + 4, partitions };
  world.controller("b", { disk, clock, remembered: () => moved }).start();
  await world.pass(1000);
  const next = await world.assignment();
  assert.deepEqual(next.partitions, partitions);
  assert.ok(next.assignmentVersion > moved.assignmentVersion);
});

Deno.test("The controller recalls the NFS delegations of the assignment and its delta", async () => {
  const world = await World.make([0]);
  const disk = new HookedDisk(world.disk);
  const opened = new Set<string>();
  disk.hook = (operation, path) => void (operation === "open-write" && opened.add(path));
  world.controller("a", { disk, clock: world.clock }).start();
  await world.pass(2500);
  assert.deepEqual([opened.has(PATH), opened.has(`${FOLDER}/assignment-delta.json`)], [true, true]);
});

Deno.test("A damaged or lost assignment is rewritten only by a controller that has it in memory", async () => {
  const world = await World.make([0, 1]);
  const controller = world.controller("a");
  controller.start();
  await world.pass(1000);
  const before = await world.assignment();
  for (const lose of [() => replaceFile(world.disk, PATH, new Uint8Array(3)), () => world.disk.remove(PATH)]) {
    const { assignmentVersion } = await world.assignment();
    await lose();
    await world.pass(2000);
    const after = await world.assignment();
    assert.deepEqual(after.partitions, before.partitions);
    assert.ok(after.assignmentVersion > assignmentVersion);
  }
  assert.deepEqual(world.problems, []);
  await controller.stop();
  await world.disk.remove(PATH);
  world.controller("b").start();
  await world.pass(2000);
  assert.ok(world.problems.length > 0, "brokers act on what it does not know");
  assert.equal(await readJson(world.disk, PATH, parseAssignment), null);
  world.alive.clear();
  await world.pass(2 * DURATION_MS);
  world.alive.add(2);
  await world.pass(1000);
  assert.deepEqual(await world.leaders(), ["kaas-2", "kaas-2", "kaas-2", "kaas-2"]);
});

Deno.test("The controller reloads a topic reported as changed, unless its own broker has just created it", async () => {
  const world = await World.make([0, 1]);
  world.topics.push({ name: "new", topicId: "other id", partitionCount: 1 });
  const controller = world.controller("a");
  controller.start();
  await world.pass(2000);
  const report = async (nodeId: number, names: string[]) => {
    world.refreshed.length = 0;
    world.reports.set(nodeId, names);
    await world.pass(500);
    const { brokers, topics } = await world.assignment();
    assert.equal(brokers[nodeId].changes, names.length);
    return [world.refreshed, topics?.map(({ name, revision }) => `${name} ${revision}`)];
  };
  assert.deepEqual(await report(0, ["new", "orders"]), [["orders"], ["new 0", "orders 1"]]);
  assert.deepEqual(await report(1, ["new"]), [["new"], ["new 1", "orders 1"]]);
  await Promise.all([controller.stop(), world.pass(500)]);
});

Deno.test("A topic that the controller's process has just created is neither reread nor searched for epochs", async () => {
  const world = await World.make([0]);
  const controller = world.controller("a");
  controller.start();
  await world.pass(2000);
  world.refreshed.length = 0;
  world.topics.push({ name: "new", topicId: "other id", partitionCount: 1 });
  await world.pass(1500);
  world.reports.set(0, ["new"]);
  await world.pass(1000);
  const { partitions } = await world.assignment();
  assert.deepEqual([world.refreshed, partitions.find(({ topic }) => topic === "new")?.epoch], [[], 0]);
  await Promise.all([controller.stop(), world.pass(500)]);
});

Deno.test("A new controller that rereads all topics keeps one that its cached listing lacks", async () => {
  const world = await World.make([0, 1]);
  world.reports.set(1, ["orders"]);
  const first = world.controller("a");
  first.start();
  await world.pass(1000);
  const { partitions } = await world.assignment();
  await Promise.all([first.stop(), world.pass(500)]);
  // A counter that starts again makes the controller reread all topics.
  world.reports.clear();
  await world.pass(500);
  [world.topics, world.unlisted] = [[], world.topics];
  world.controller("b").start();
  await world.pass(2000);
  assert.deepEqual((await world.assignment()).partitions, partitions);
});

Deno.test("Unassigned partitions with segments get leaders as soon as all brokers have caught up", async () => {
  const world = await World.make([0]);
  world.areBehind = true;
  const controller = world.controller("a");
  controller.start();
  await world.pass(1500);
  world.topics.push({ name: "restored", topicId: "other", partitionCount: 1 });
  await world.pass(2000);
  assert.equal((await world.leaders()).length, 4);
  world.areBehind = false;
  await world.pass(1000);
  assert.equal((await world.leaders()).length, 5);
  await controller.stop();
});

Deno.test("A new controller keeps the assignment's drains and balance policy if it cannot read them", async () => {
  const world = await World.make([0, 1]);
  const { disk, clock } = world;
  const balance = { by: "count", releases: 1 } as const;
  const first = world.controller("a", {
    disk,
    clock,
    operatorRequests: () => Promise.resolve({ drains: new Map([[1, {}]]), balance }),
  });
  first.start();
  await world.pass(1000);
  void first.stop();
  await world.pass(500);
  world.controller("b", { disk, clock, operatorRequests: () => Promise.reject(new DiskError("io", "list", "drains")) })
    .start();
  await world.pass(2000);
  const { controller, brokers, ...assignment } = await world.assignment();
  assert.deepEqual([controller, brokers[1].health, assignment.balance], ["b", "draining", balance]);
});

Deno.test("An unexpected error is reported, and the controller continues", async () => {
  using unhandled = new Unhandled();
  const world = await World.make([0, 1]);
  const hooked = new HookedDisk(world.disk);
  world.controller("a", { disk: hooked, clock: world.clock }).start();
  await world.pass(1000);
  hooked.hook = (operation, path) => {
    if (operation === "list" && path.endsWith("/brokers") && unhandled.errors.length === 0) throw new RangeError();
  };
  world.alive.delete(1);
  await world.pass(2 * DURATION_MS);
  assert.equal(unhandled.errors.length, 1);
  assert.deepEqual(await world.leaders(), ["kaas-0", "kaas-0", "kaas-0", "kaas-0"]);
});

for (
  const [knows, topics] of [
    ["fewer partitions", [{ name: "orders", topicId: "id", partitionCount: 2 }]],
    ["an earlier topic of that name", [{ name: "orders", topicId: "earlier", partitionCount: 1 }]],
    ["nothing", []],
  ] as const
) {
  Deno.test(`A new controller that has cached ${knows} keeps a topic's leaders until it can reload it`, async () => {
    const world = await World.make([0, 1]);
    const first = world.controller("a");
    first.start();
    await world.pass(1000);
    const before = await world.assignment();
    await Promise.all([first.stop(), world.pass(500)]);
    world.topics = [...topics];
    world.inDoubt.add("orders");
    world.refreshed.length = 0;
    world.controller("b").start();
    await world.pass(800);
    const after = await world.assignment();
    assert.deepEqual([after.controller, after.topics, after.partitions], ["b", before.topics, before.partitions]);
    assert.ok(world.refreshed.includes("orders"));
  });
}

Deno.test("Releasing a deleted topic's partition does not bump the leader epoch of a recreated topic", async () => {
  const world = await World.make([0]);
  world.controller("a").start();
  await world.pass(1000);
  for (const [topicId, epoch] of [["earlier", 42], ["id", 43]] as const) {
    world.given = [{ topic: "orders", topicId, partition: 0, epoch: 42, why: "closed" }];
    await world.pass(1000);
    assert.equal((await world.assignment()).partitions[0].epoch, epoch);
  }
});

Deno.test("A controller whose lease was taken before it expired writes no assignment", async () => {
  const world = await World.make([0]);
  const controller = world.controller("a");
  controller.start();
  await world.pass(1200);
  const before = await world.assignment();
  const lease = (await readJson(world.disk, `${FOLDER}/controller.lease`, parseLease))!;
  await HeldLease.acquire({
    ...lease,
    incarnation: "b",
    disk: world.disk,
    clock: world.clock,
    path: `${FOLDER}/controller.lease`,
    holderIsGone: () => true,
  });
  world.topics = [];
  controller.topicChanged("orders");
  await world.pass(300);
  assert.deepEqual(await world.assignment(), before);
});

Deno.test("A broker that is down keeps its place in replica lists, even if its lease is damaged", async () => {
  const world = await World.make([0, 1, 2]);
  world.topics = [{ name: "orders", topicId: "id", partitionCount: 3, replicationFactor: 2 }];
  const first = world.controller("a");
  first.start();
  await world.pass(1000);
  const lists = async () => (await world.assignment()).partitions.map(({ replicas }) => replicas);
  const before = await lists();
  await first.stop();
  world.alive.delete(1);
  await replaceFile(world.disk, `${FOLDER}/brokers/1.json`, new Uint8Array(0));
  world.controller("b").start();
  await world.pass(2 * DURATION_MS);
  assert.ok(!(await world.leaders()).includes("kaas-1"));
  assert.deepEqual(await lists(), before);
});

Deno.test("A plan that violates an invariant is not written, and another candidate takes over", async () => {
  const world = await World.make([0]);
  const { disk, clock } = world;
  const faulty = world.controller("a", { disk, clock, epochOnDisk: () => Promise.resolve(NaN) });
  faulty.start();
  await world.pass(500);
  assert.match(faulty.violation!, /orders.0: its leader epoch/);
  assert.equal(await readJson(disk, PATH, parseAssignment), null);
  const healthy = world.controller("b");
  healthy.start();
  await world.pass(2 * DURATION_MS);
  assert.deepEqual([(await world.assignment()).controller, healthy.violation], ["b", null]);
});
