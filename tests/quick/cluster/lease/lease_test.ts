import assert from "node:assert/strict";
import { sleep } from "../../../../lib/base/clock.ts";
import {
  HeldLease,
  LeaseHeldError,
  type LeaseLoss,
  type LeaseOptions,
  parseLease,
} from "../../../../lib/cluster/lease/lease.ts";
import { LeaseMarks } from "../../../../lib/cluster/lease/lease_marks.ts";
import { LeaseWatch } from "../../../../lib/cluster/lease/lease_watch.ts";
import { replaceFile } from "../../../../lib/volume/disk/atomic_replace.ts";
import type { Disk } from "../../../../lib/volume/disk/disk.ts";
import { createMarker } from "../../../../lib/volume/disk/marker_file.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { withCollidingVerifiers } from "../../../support/volumes/colliding_verifiers.ts";
import { parseUnchecked, replaceJson } from "../../../support/volumes/json_files.ts";
import { HookedDisk } from "../../storage/support.ts";

const DURATION_MS = 8_000;
const PATH = "/data/controller.lease";

/** A volume with a folder for leases, and time that moves when told. */
class World {
  readonly clock = new SimulatedClock();
  readonly simulated = new SimulatedDisk({ random: new SeededRandom(1), clock: this.clock, syncTurns: 2 });
  readonly hooked = new HookedDisk(this.simulated);
  readonly losses: LeaseLoss[] = [];

  static async make(): Promise<World> {
    const world = new World();
    await world.simulated.makeFolder("/data");
    return world;
  }

  acquire(holder: string, options: Partial<LeaseOptions> = {}): Promise<HeldLease> {
    return HeldLease.acquire({
      disk: this.simulated,
      clock: this.clock,
      path: PATH,
      holder,
      incarnation: `${holder}'s`,
      process: { host: holder, bootMs: 0, address: `${holder}:9092` },
      durationMs: DURATION_MS,
      holderIsGone: () => false,
      onLost: (loss) => void this.losses.push(loss),
      ...options,
    });
  }

  /** Lets time pass in small steps, and everything happen that it brings. */
  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 250) {
      this.clock.advance(Math.min(250, ms - passed));
      await this.settle();
    }
  }

  /** Lets everything happen that needs no time. */
  async settle(): Promise<void> {
    for (let turn = 0; turn < 80; turn++) await new Promise((resolve) => setImmediate(resolve));
  }

  async content(): Promise<ReturnType<typeof parseLease>> {
    return parseLease(parseUnchecked(new TextDecoder().decode(await this.simulated.readFile(PATH))));
  }
}

/** Whether a promise has settled, and how. */
function outcomeOf(promise: Promise<unknown>): { now: "pending" | "done" | unknown } {
  const outcome: { now: "pending" | "done" | unknown } = { now: "pending" };
  promise.then(() => outcome.now = "done", (error) => outcome.now = error);
  return outcome;
}

Deno.test("A lease starts at its first epoch, is renewed while it is held, and stores its holder's data", async () => {
  const world = await World.make();
  let extraFields = 1;
  const lease = await world.acquire("a", { extraFields: () => ({ extraFields }) });
  assert.equal(lease.epoch, 1);
  for (let round = 0; round < 10; round++) {
    await world.pass(DURATION_MS / 2);
    assert.ok(lease.isValid());
  }
  const { renewals } = await world.content();
  assert.ok(renewals >= 10, `${renewals} renewals`);
  extraFields = 2;
  await lease.renewNow();
  assert.equal((await world.content()).extraFields, 2);
  assert.deepEqual(world.losses, []);
  await lease.release();
});

Deno.test("A lease stays valid while each renewal takes almost half of its duration", async () => {
  const world = await World.make();
  const lease = await world.acquire("a", { disk: world.hooked });
  world.hooked.hook = (operation) => operation === "rename" ? sleep(world.clock, 3500) : undefined;
  await world.pass(3 * DURATION_MS);
  assert.deepEqual([lease.isValid(), world.losses], [true, []]);
});

Deno.test("A released lease is invalid, and can be acquired at once with a higher epoch", async () => {
  const world = await World.make();
  const first = await world.acquire("a");
  await first.release();
  assert.equal(first.isValid(), false);
  assert.equal((await world.content()).released, true);
  const second = await world.acquire("b");
  assert.equal(second.epoch, 2);
  await first.renewNow();
  await world.pass(DURATION_MS);
  assert.equal((await world.content()).holder, "b");
  assert.ok(second.isValid());
  await second.release();
  assert.deepEqual(world.losses, []);
});

Deno.test("Another machine's lease is acquired only after its recorded duration", async () => {
  const world = await World.make();
  await replaceJson(world.simulated, PATH, {
    holder: "dead",
    incarnation: "dead's",
    epoch: 7,
    durationMs: 5_000,
    renewals: 3,
    released: false,
    process: { host: "elsewhere", bootMs: 0, address: "elsewhere:9092" },
  });
  const acquiring = world.acquire("b");
  const outcome = outcomeOf(acquiring);
  await world.pass(4_500);
  assert.equal(outcome.now, "pending");
  await world.pass(1_500);
  assert.equal(outcome.now, "done");
  const lease = await acquiring;
  assert.equal(lease.epoch, 8);
  await lease.release();
});

Deno.test("Acquiring a lease that is being renewed fails, and names its holder and host", async () => {
  const world = await World.make();
  const lease = await world.acquire("a");
  const outcome = outcomeOf(world.acquire("b"));
  await world.pass(DURATION_MS / 2);
  assert.ok(outcome.now instanceof LeaseHeldError);
  assert.match(outcome.now.message, /controller\.lease is held by a on a \(a:9092\)/);
  assert.ok(lease.isValid());
  await lease.release();
});

Deno.test("The lease of a holder that is known to be dead is acquired at once", async () => {
  const world = await World.make();
  await world.acquire("a");
  const lease = await world.acquire("b", { holderIsGone: ({ holder }) => holder === "a" });
  assert.equal(lease.epoch, 2);
  await lease.release();
});

Deno.test("A lease that another holder has replaced is lost at the next renewal, and is not rewritten", async () => {
  const world = await World.make();
  const lost = await world.acquire("a");
  const taken = await world.acquire("b", { holderIsGone: () => true });
  await world.pass(DURATION_MS / 4);
  assert.equal(lost.isValid(), false);
  assert.deepEqual(world.losses.map((loss) => loss.kind === "taken" && loss.by.holder), ["b"]);
  await lost.release();
  await world.pass(DURATION_MS);
  const { holder, released } = await world.content();
  assert.deepEqual([holder, released], ["b", false]);
  assert.equal(world.losses.length, 1, "told once");
  await taken.release();
});

for (const gone of ["the lease", "the folder"]) {
  Deno.test(`A lease is lost at the next renewal when ${gone} is gone, and is not recreated`, async () => {
    const world = await World.make();
    const lease = await world.acquire("a");
    await world.simulated.remove(gone === "the lease" ? PATH : "/data", { recursive: true });
    await world.pass(DURATION_MS / 4);
    assert.equal(lease.isValid(), false);
    assert.deepEqual(world.losses, [{ kind: "removed" }]);
    await lease.release();
    await world.pass(DURATION_MS * 2);
    await assert.rejects(world.simulated.stat(PATH), { kind: "not-found" });
  });
}

Deno.test("Failing renewals end a lease when it expires, not before", async () => {
  const world = await World.make();
  const lease = await world.acquire("a");
  world.simulated.faults = { ...world.simulated.faults, read: 1 };
  await world.pass(DURATION_MS - 250);
  assert.ok(lease.isValid());
  world.clock.advance(250);
  assert.equal(lease.isValid(), false);
  world.simulated.calm();
  await world.pass(DURATION_MS);
  assert.equal(lease.isValid(), false, "over for good");
  assert.deepEqual(world.losses, [{ kind: "lapsed" }]);
});

Deno.test("A lease survives a volume outage shorter than its duration", async () => {
  const world = await World.make();
  const lease = await world.acquire("a");
  world.simulated.faults = { ...world.simulated.faults, names: 1 };
  await world.pass(DURATION_MS - 1_000);
  world.simulated.calm();
  await world.pass(DURATION_MS * 2);
  assert.ok(lease.isValid());
  assert.deepEqual(world.losses, []);
  await lease.release();
});

Deno.test("A damaged lease is rewritten by its holder, and not taken from it", async () => {
  const world = await World.make();
  const lease = await world.acquire("a");
  await replaceFile(world.simulated, PATH, new Uint8Array(0));
  const outcome = outcomeOf(world.acquire("b", { holderIsGone: () => true }));
  await world.pass(2 * DURATION_MS);
  assert.ok(outcome.now instanceof LeaseHeldError);
  assert.ok(lease.isValid());
  assert.equal((await world.content()).epoch, 1);
});

for (const [claimed, recorded] of [[7, 3], [3, 7]]) {
  Deno.test(`An abandoned damaged lease gets an epoch above claim ${claimed} and recorded epoch ${recorded}`, async () => {
    const world = await World.make();
    for (const path of [PATH, `${PATH}.${claimed}`]) await createMarker(world.simulated, path);
    const outcome = outcomeOf(world.acquire("b", { recordedEpoch: () => Promise.resolve(recorded) }));
    await world.pass(DURATION_MS - 500);
    assert.equal(outcome.now, "pending");
    await world.pass(1000);
    assert.equal((await world.content()).epoch, 8);
  });
}

Deno.test("A holder that was paused for longer than its lease is not valid when it wakes", async () => {
  const world = await World.make();
  let pausedMs = 0;
  const lease = await world.acquire("a", {
    clock: {
      wallMs: () => world.clock.wallMs(),
      monotonicMs: () => world.clock.monotonicMs() + pausedMs,
      schedule: (delayMs, fire) => world.clock.schedule(delayMs, fire),
    },
  });
  pausedMs = DURATION_MS;
  assert.equal(lease.confirm(), false);
  await world.pass(DURATION_MS / 4);
  assert.deepEqual(world.losses, [{ kind: "lapsed" }]);
});

const afterJump: Record<string, { mark?: string; isLate?: boolean; goesOn?: boolean }> = {
  "goes on if nobody acted": { goesOn: true },
  "ends if a candidate has claimed the next epoch": { mark: "2" },
  "ends if an observer has marked it as expired": { mark: "1.expired" },
  "ends if the mark appears just before the renewal": { mark: "1.expired", isLate: true },
};
for (const [name, { mark, isLate, goesOn = false }] of Object.entries(afterJump)) {
  Deno.test(`After a jump of the wall clock a lease is in doubt, and ${name}`, async () => {
    const world = await World.make();
    const lease = await world.acquire("a", { disk: world.hooked });
    const setMark = async () => void await createMarker(world.simulated, `${PATH}.${mark}`);
    if (isLate) world.hooked.hook = (operation) => operation === "rename" ? setMark() : undefined;
    else if (mark) await setMark();
    world.clock.jumpWall(3_600_000);
    assert.equal(lease.isValid(), false);
    const verdict = lease.confirm();
    await world.pass(500);
    assert.equal(await verdict, goesOn);
    assert.deepEqual(world.losses, goesOn ? [] : [{ kind: "lapsed" }]);
  });
}

Deno.test("A renewal that takes longer than the lease lasts does not prolong it", async () => {
  const world = await World.make();
  const lease = await world.acquire("a", { disk: world.hooked });
  const letGo = Promise.withResolvers<void>();
  world.hooked.hook = (operation) => operation === "rename" ? letGo.promise : undefined;
  await world.pass(DURATION_MS);
  assert.equal(lease.isValid(), false);
  letGo.resolve();
  await world.settle();
  assert.equal((await world.content()).renewals, 1, "it was written, too late");
  assert.equal(lease.isValid(), false);
  await world.pass(DURATION_MS);
  assert.deepEqual(world.losses, [{ kind: "lapsed" }]);
});

Deno.test("A candidate does not take a lease that was renewed during its slow last read", async () => {
  const world = await World.make();
  const lease = await world.acquire("a");
  await replaceJson(world.simulated, PATH, { ...await world.content(), durationMs: 1_000 });
  const letGo = Promise.withResolvers<void>();
  const disk: Disk = new HookedDisk(world.simulated);
  const slow = disk as HookedDisk;
  const outcome = outcomeOf(world.acquire("b", { disk }));
  await world.pass(750);
  // The look that comes now sees the file as it is, and is not done before the time is over.
  const before = await world.simulated.readFile(PATH);
  slow.readFile = () => letGo.promise.then(() => before);
  await world.pass(125);
  await replaceJson(world.simulated, PATH, { ...await world.content(), renewals: 5 });
  await world.pass(250);
  slow.readFile = (path) => world.simulated.readFile(path);
  letGo.resolve();
  await world.pass(1_000);
  assert.ok(outcome.now instanceof LeaseHeldError, String(outcome.now));
  assert.equal((await world.content()).holder, "a");
  await lease.release();
});

Deno.test("Exactly one of many concurrent candidates wins each epoch, in any order", async () => {
  const world = await World.make();
  const outcomes = ["a", "b", "c", "d"].map((holder) => outcomeOf(world.acquire(holder)));
  await world.pass(DURATION_MS * 2);
  assert.deepEqual(outcomes.map(({ now }) => now === "done" ? "done" : (now as Error).name).sort(), [
    ...["LeaseHeldError", "LeaseHeldError", "LeaseHeldError", "done"],
  ]);
  assert.equal((await world.content()).epoch, 1);
});

Deno.test("Only one candidate claims an epoch although O_EXCL succeeds for all, as it can on NFS", async () => {
  const world = await World.make();
  const claim = () => new LeaseMarks(withCollidingVerifiers(world.simulated), PATH).claim(1);
  assert.deepEqual((await Promise.all([claim(), claim()])).sort(), [false, true]);
});

Deno.test("A dead candidate's claim is skipped after one lease duration", async () => {
  const world = await World.make();
  (await world.simulated.open(`${PATH}.1`, "create")).close();
  const acquiring = world.acquire("a");
  const outcome = outcomeOf(acquiring);
  await world.pass(DURATION_MS - 500);
  assert.equal(outcome.now, "pending");
  await world.pass(1_000);
  assert.equal(outcome.now, "done");
  const lease = await acquiring;
  assert.equal(lease.epoch, 2);
  const names = (await world.simulated.list("/data")).map(({ name }) => name).filter((name) => !name.startsWith("."));
  assert.deepEqual(
    names,
    ["controller.lease", "controller.lease.2", "controller.lease.2.8000ms"],
    "older claims are gone",
  );
  await lease.release();
});

Deno.test("A paused candidate whose claim was skipped learns who holds the lease", async () => {
  const world = await World.make();
  await (await world.acquire("first")).release();
  const resumed = Promise.withResolvers<void>();
  let reads = 0;
  world.hooked.readFile = (path) => world.simulated.readFile(path).finally(() => ++reads === 2 && resumed.promise);
  const paused = world.acquire("a", { disk: world.hooked, durationMs: 10 * DURATION_MS });
  await world.settle();
  const successor = world.acquire("b");
  await world.pass(DURATION_MS + 1000);
  assert.equal((await successor).epoch, 3);
  resumed.resolve();
  await assert.rejects(paused, /held by b/);
  assert.equal((await world.content()).holder, "b");
});

Deno.test("A candidate that skips a claim gives up if the claimant has written the lease meanwhile", async () => {
  const world = await World.make();
  await (await world.acquire("first")).release();
  await createMarker(world.simulated, `${PATH}.2`);
  world.hooked.hook = async (_, path) => {
    if (path !== `${PATH}.3`) return;
    await replaceJson(world.simulated, PATH, { ...await world.content(), holder: "a", epoch: 2, released: false });
  };
  const outcome = outcomeOf(world.acquire("b", { disk: world.hooked }));
  await world.pass(DURATION_MS + 1000);
  assert.ok(outcome.now instanceof LeaseHeldError, String(outcome.now));
  assert.equal((await world.content()).holder, "a");
});

Deno.test("A lease that took long to acquire is renewed in time", async () => {
  const world = await World.make();
  world.hooked.hook = (operation) => {
    if (operation === "rename" && world.clock.monotonicMs() === startMs) world.clock.advance(0.8 * DURATION_MS);
  };
  const startMs = world.clock.monotonicMs();
  const lease = await world.acquire("a", { disk: world.hooked });
  await world.pass(DURATION_MS);
  assert.deepEqual([lease.isValid(), world.losses], [true, []]);
  await lease.release();
});

Deno.test("A candidate skips many abandoned epoch claims within one lease duration", async () => {
  const world = await World.make();
  await (await world.acquire("a")).release();
  for (let epoch = 2; epoch < 10; epoch++) await createMarker(world.simulated, `${PATH}.${epoch}`);
  void world.acquire("b");
  await world.pass(DURATION_MS + 1000);
  assert.equal((await world.content()).epoch, 10);
});

Deno.test("A damaged lease expires by its holder's duration, not by an observer's shorter one", async () => {
  const world = await World.make();
  const { simulated: disk, clock } = world;
  const path = "/data/a.json";
  const lease = await world.acquire("a", { path, durationMs: 10 * DURATION_MS });
  await replaceFile(disk, path, new Uint8Array(0));
  const outcome = outcomeOf(world.acquire("b", { path }));
  const watch = new LeaseWatch({ disk, clock, folder: "/data", durationMs: DURATION_MS, parse: parseLease });
  for (let ms = 0; ms < 2 * DURATION_MS; ms += 1000) await watch.observe().then(() => world.pass(1000));
  assert.deepEqual([lease.isValid(), outcome.now, watch.isComplete], [true, "pending", false]);
});

for (
  const corruption of [{ epoch: 0 }, { incarnation: "other" }, { durationMs: 1 }, { revision: 4 }, { released: true }]
) {
  Deno.test(`A lease that would be renewed with ${JSON.stringify(corruption)} is lost, and writes nothing more`, async () => {
    const world = await World.make();
    const fields = { revision: 5 };
    const lease = await world.acquire("a", { extraFields: () => fields });
    const before = await world.content();
    Object.assign(fields, corruption);
    await lease.renewNow();
    assert.equal(lease.isValid(), false);
    await world.pass(DURATION_MS);
    await lease.release();
    assert.deepEqual(world.losses.map(({ kind }) => kind), ["broken"]);
    assert.deepEqual(await world.content(), before);
  });
}

Deno.test("Unexpected values in the lease file fail no assertion", async () => {
  const world = await World.make();
  const lease = await world.acquire("a");
  await replaceJson(world.simulated, PATH, { ...await world.content(), epoch: 9, revision: 9, released: true });
  await lease.renewNow();
  assert.deepEqual(world.losses, []);
  await lease.release();
});
