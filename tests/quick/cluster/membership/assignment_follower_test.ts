import assert from "node:assert/strict";
import type { Assignment } from "../../../../lib/cluster/membership/assignment.ts";
import { AssignmentFollower } from "../../../../lib/cluster/membership/assignment_follower.ts";
import { replaceFile } from "../../../../lib/volume/disk/atomic_replace.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { replaceJson } from "../../../support/volumes/json_files.ts";

const FOLDER = "/data/__cluster";

/** A broker's view of a folder in which the test is the controller. */
class World {
  readonly clock = new SimulatedClock();
  readonly disk = new SimulatedDisk({ random: new SeededRandom(1), clock: this.clock, syncTurns: 1 });
  /** Controller epoch and version of what was handed on. */
  readonly obeyed: [epoch: number, version: number][] = [];
  readonly problems: string[] = [];
  readonly follower = new AssignmentFollower({
    disk: this.disk,
    clock: this.clock,
    folder: FOLDER,
    onAssignment: ({ controllerEpoch, assignmentVersion }) =>
      void this.obeyed.push([controllerEpoch, assignmentVersion]),
    onProblem: (problem) => void this.problems.push(problem),
  });

  static async make(): Promise<World> {
    const world = new World();
    await world.disk.makeFolder(FOLDER);
    return world;
  }

  async elect(epoch: number): Promise<void> {
    await replaceJson(this.disk, `${FOLDER}/controller.lease`, {
      holder: "c",
      incarnation: "i",
      epoch,
      durationMs: 1000,
      renewals: 0,
      released: false,
      process: { host: "h", bootMs: 0, address: "" },
    });
  }

  async assign(controllerEpoch: number, assignmentVersion: number): Promise<void> {
    const assignment: Assignment = {
      controllerEpoch,
      assignmentVersion,
      generatedAt: "",
      controller: "c",
      brokers: [],
      partitions: [],
    };
    await replaceJson(this.disk, `${FOLDER}/assignment.json`, assignment);
  }

  async poll(): Promise<void> {
    // Longer than a volume may show old facts about a file.
    this.clock.advance(1500);
    await this.follower.poll();
  }
}

Deno.test("A broker applies each assignment version once, however often it polls", async () => {
  const world = await World.make();
  await world.poll();
  await world.elect(3);
  await world.assign(3, 7);
  await world.poll();
  await world.poll();
  await world.assign(3, 8);
  await world.poll();
  assert.deepEqual(world.obeyed, [[3, 7], [3, 8]]);
  assert.equal(world.follower.latest?.assignmentVersion, 8);
});

Deno.test("A deposed controller's assignment is ignored, whatever its timing and version", async () => {
  const world = await World.make();
  await world.elect(3);
  await world.assign(3, 7);
  await world.poll();
  await world.elect(4);
  await world.assign(3, 100);
  await world.poll();
  await world.assign(4, 8);
  await world.poll();
  await world.assign(3, 101);
  await world.poll();
  assert.deepEqual(world.obeyed, [[3, 7], [4, 8]]);
  const late = await World.make();
  await late.elect(4);
  await late.assign(3, 100);
  await late.poll();
  assert.deepEqual(late.obeyed, [], "nor by a broker that knows no other");
});

Deno.test("An unreadable assignment leaves the previous one in effect, and is read again", async () => {
  const world = await World.make();
  await world.elect(1);
  await world.assign(1, 1);
  await world.poll();
  await replaceFile(world.disk, `${FOLDER}/assignment.json`, new TextEncoder().encode("{}"));
  await world.poll();
  await world.poll();
  assert.deepEqual(new Set(world.problems), new Set(["the assignment cannot be read"]));
  assert.equal(world.follower.latest?.assignmentVersion, 1);
  await world.assign(1, 2);
  await world.poll();
  assert.deepEqual(world.obeyed, [[1, 1], [1, 2]]);
});

Deno.test("Concurrent refresh requests are coalesced into one running and one pending read", async () => {
  const world = await World.make();
  await world.elect(1);
  await world.assign(1, 1);
  const costOf = async (times: number) => {
    const before = world.disk.operations;
    await Promise.all(Array.from({ length: times }, () => world.follower.pollAgain()));
    return world.disk.operations - before;
  };
  const one = await costOf(1);
  assert.ok(one > 0);
  assert.equal(await costOf(1000), one);
  const first = world.follower.pollAgain();
  await null;
  assert.ok(await costOf(1000) <= 2 * one);
  await first;
});

Deno.test("A broker does not reread the assignment when notified of a version that it has applied", async () => {
  const world = await World.make();
  await world.elect(1);
  await world.assign(1, 1);
  await world.follower.pollAgain(1);
  const before = world.disk.operations;
  await world.follower.pollAgain(1);
  assert.deepEqual([world.obeyed, world.disk.operations], [[[1, 1]], before]);
});
