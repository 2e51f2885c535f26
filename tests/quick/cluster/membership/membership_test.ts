import assert from "node:assert/strict";
import { registerBroker } from "../../../../lib/broker/register_broker.ts";
import type { LeaseLoss } from "../../../../lib/cluster/lease/lease.ts";
import { LeaseMarks } from "../../../../lib/cluster/lease/lease_marks.ts";
import {
  brokersFolder,
  Membership,
  type MembershipOptions,
  NodeIdInUseError,
} from "../../../../lib/cluster/membership/membership.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import type { MachineLocks } from "../../../../lib/volume/disk/machine.ts";
import { noAuthorizer } from "../../../support/brokers/no_authorizer.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { loggedLines } from "../../network/server/toy_broker.ts";

const SESSION_MS = 4_000;

/** Several processes on one volume; which of them has which lock is kept here, as a machine's kernel does. */
class World {
  readonly clock = new SimulatedClock();
  readonly disk = new SimulatedDisk({ random: new SeededRandom(1), clock: this.clock, syncTurns: 2 });
  readonly random = new SeededRandom(2);
  readonly held = new Set<string>();
  readonly logged;
  readonly #logger;

  constructor() {
    const { logged, logger } = loggedLines();
    this.logged = logged;
    this.#logger = logger;
  }

  static async make(): Promise<World> {
    const world = new World();
    await world.disk.makeFolder(brokersFolder("/data"));
    return world;
  }

  /** The machine sleeps through the first session of node 0, and an observer declares that session dead. */
  async expireSession(): Promise<void> {
    await new LeaseMarks(this.disk, `${brokersFolder("/data")}/0.json`).markExpired(1);
    this.clock.jumpWall(SESSION_MS);
  }

  join(host: string, options: Partial<MembershipOptions> = {}): Promise<Membership> {
    const locks: MachineLocks = {
      lockForLife: (path) => Promise.resolve(!this.held.has(path) && this.held.add(path) ? "locked" : "held"),
      isLockFree: (path) => Promise.resolve(!this.held.has(path)),
    };
    return Membership.join({
      disk: this.disk,
      clock: this.clock,
      logger: this.#logger,
      dataFolder: "/data",
      dataFolders: ["/data"],
      machine: { host, bootMs: 0 },
      locks,
      nodeId: null,
      rack: null,
      listeners: [{ name: "PLAINTEXT", host, port: 9092 }],
      durationMs: SESSION_MS,
      newIncarnation: () => this.random.uuid(),
      ...options,
    });
  }

  async settle(): Promise<void> {
    for (let turn = 0; turn < 100; turn++) await new Promise((resolve) => setImmediate(resolve));
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 250) {
      this.clock.advance(250);
      await this.settle();
    }
  }

  async record(nodeId: number) {
    const bytes = await this.disk.readFile(`${brokersFolder("/data")}/${nodeId}.json`);
    return JSON.parse(new TextDecoder().decode(bytes));
  }
}

/** Resolves to the session's end, as a listener is told of it. */
function lossOf(membership: Membership): { readonly losses: LeaseLoss[] } {
  const losses: LeaseLoss[] = [];
  membership.listen({ sessionLost: (loss) => Promise.resolve(void losses.push(loss)) });
  return { losses };
}

Deno.test("A broker without a node id takes the lowest free id", async () => {
  const world = await World.make();
  assert.equal((await world.join("a")).nodeId, 0);
  assert.equal((await world.join("b")).nodeId, 1);
  const named = await world.join("kaas-7", { nodeId: 7 });
  assert.deepEqual([named.nodeId, named.name, named.isValid(), named.brokerEpoch], [7, "kaas-7", true, 1]);
  assert.equal((await world.join("c")).nodeId, 2);
});

Deno.test("A broker that restarts at the same address regains its node id, with a new session", async () => {
  const world = await World.make();
  await world.join("a");
  const before = await world.join("b");
  await before.leave();
  world.held.clear();
  const after = await world.join("b");
  assert.deepEqual([after.nodeId, after.brokerEpoch], [1, 2]);
});

Deno.test("A replacement machine takes over the node id, even if its host name ends in a number", async () => {
  const world = await World.make();
  await (await world.join("a")).leave();
  const { disk, clock, random } = world;
  const replacement = await registerBroker(
    { disk, clock, random, logger: loggedLines().logger },
    {
      config: BrokerConfig.of(),
      dataFolder: "/data",
      machine: { host: "ip-10-0-1-23", bootMs: 0 },
      locks: { lockForLife: () => Promise.resolve("locked"), isLockFree: () => Promise.resolve(true) },
      listeners: [{ name: "PLAINTEXT", host: "a", port: 9092 }],
      authorizer: noAuthorizer,
      healthUrl: null,
      noRoom: () => null,
    },
  );
  assert.equal(replacement.nodeId, 0);
});

Deno.test("A live broker's node id is refused to others, and the error names that broker's location", async () => {
  const world = await World.make();
  const first = await world.join("a", { nodeId: 5 });
  let refusal: unknown = null;
  world.join("b", { nodeId: 5 }).catch((error) => refusal = error);
  await world.pass(SESSION_MS / 2);
  assert.ok(refusal instanceof NodeIdInUseError);
  assert.match(refusal.message, /\/data is served by another broker with node id 5, kaas-5 on a \(a:9092\)/);
  assert.ok(first.isValid());
  await first.leave();
});

Deno.test("A dead process is replaced at once on the same machine, and after its session timeout on another", async () => {
  const world = await World.make();
  const dead = await world.join("a", { nodeId: 0 });
  // What a killed process leaves: its file, and a lock that the kernel has taken back.
  world.held.clear();
  dead.listen({ sessionLost: () => Promise.resolve() });
  const next = await world.join("a", { nodeId: 0 });
  assert.deepEqual([next.nodeId, next.brokerEpoch], [0, 2]);

  const path = `${brokersFolder("/data")}/1.json`;
  const file = await world.disk.open(path, "create");
  const record = { ...await world.record(0), nodeId: 1, incarnation: "other", renewals: 0, released: false };
  await file.write(0, new TextEncoder().encode(JSON.stringify(record)));
  await file.close();
  let joined: Membership | null = null;
  world.join("elsewhere", { nodeId: 1 }).then((membership) => joined = membership);
  await world.pass(SESSION_MS - 500);
  assert.equal(joined, null);
  await world.pass(1_000);
  assert.equal((joined as Membership | null)?.nodeId, 1);
});

Deno.test("An expired session is reported to listeners, and a new one starts with the same node id", async () => {
  const world = await World.make();
  const membership = await world.join("a");
  const { losses } = lossOf(membership);
  await membership.report.release([{ topic: "t", partition: 0, epoch: 3 }], "stalled");
  assert.equal((await world.record(0)).given.length, 1);
  await world.expireSession();
  assert.deepEqual([membership.isValid(), membership.brokerEpoch], [false, -1]);
  await world.pass(SESSION_MS);
  assert.deepEqual(losses, [{ kind: "lapsed" }]);
  assert.deepEqual([membership.isValid(), membership.brokerEpoch], [true, 2]);
  assert.deepEqual((await world.record(0)).given, [], "all of it is assigned anew");
  await membership.leave();
});

Deno.test("A new session starts only after listeners have handled the loss of the old one", async () => {
  const world = await World.make();
  const membership = await world.join("a");
  const closed = Promise.withResolvers<void>();
  membership.listen({ sessionLost: () => closed.promise });
  await world.expireSession();
  await world.pass(SESSION_MS);
  assert.equal(membership.isValid(), false);
  closed.resolve();
  await world.settle();
  assert.equal(membership.isValid(), true);
  await membership.leave();
});

for (const gone of ["at once", "after the session had run out"]) {
  Deno.test(`A missing volume stops the broker permanently, when detected ${gone}`, async () => {
    const world = await World.make();
    const membership = await world.join("a");
    const { losses } = lossOf(membership);
    let reason = "";
    membership.superseded.then((why) => reason = why);
    if (gone !== "at once") {
      world.disk.faults = { ...world.disk.faults, names: 1, read: 1 };
      await world.pass(SESSION_MS + 1_000);
      assert.deepEqual(losses, [{ kind: "lapsed" }]);
      assert.ok(world.logged.some(({ message }) => message === "cannot start a new session: volume error"));
      world.disk.calm();
    }
    await world.disk.remove("/data", { recursive: true });
    await world.disk.makeFolder(brokersFolder("/data"));
    await world.pass(SESSION_MS);
    assert.match(reason, /the data folder is gone/);
    assert.equal(membership.isValid(), false);
    assert.deepEqual(await world.disk.list(brokersFolder("/data")), []);
  });
}

Deno.test("A broker whose node id was taken stops permanently, and names the new holder", async () => {
  const world = await World.make();
  const membership = await world.join("a", { nodeId: 0 });
  lossOf(membership);
  let reason = "";
  membership.superseded.then((why) => reason = why);
  // Its lock is lost, as on a volume that carries none: the other takes it for dead.
  world.held.clear();
  const other = await world.join("a", { nodeId: 0 });
  await world.pass(SESSION_MS / 2);
  assert.match(reason, /node id 0 was taken by a broker on a/);
  assert.deepEqual([membership.isValid(), other.isValid()], [false, true]);
  await membership.leave();
  assert.equal((await world.record(0)).released, false, "what is another's is not given back");
});

Deno.test("A broker stores its requests to the controller in its lease, until they have been handled", async () => {
  const world = await World.make();
  const membership = await world.join("a", { rack: "r" });
  const said = async () => {
    const { rack, draining, leaderChoices, given, changes, assignmentVersion } = await world.record(0);
    return { rack, draining, leaderChoices: leaderChoices.length, given: given.length, changes, assignmentVersion };
  };
  await membership.report.drain(true);
  // The next choice replaces this one.
  await membership.report.chooseLeaders([{ topic: "t", partition: 1, replicas: [2] }]);
  await membership.report.chooseLeaders([
    { topic: "t", partition: 0, replicas: [1] },
    { topic: "t", partition: 1, replicas: [1] },
  ]);
  await membership.report.release([{ topic: "t", partition: 0, epoch: 1 }], "closed");
  const changed = Array.from({ length: 70 }, (_, i) => `t${i}`);
  await Promise.all(changed.map((name) => membership.report.topicChanged(name)));
  const facts = { rack: "r", draining: true, changes: { count: 70, latest: changed } };
  assert.deepEqual(await said(), { ...facts, leaderChoices: 2, given: 1, assignmentVersion: 0 });
  membership.report.assigned(
    { version: 9, changesSeen: 67 },
    () => true,
    ({ partition }) => partition === 0,
  );
  await membership.report.publish();
  const left = { ...facts, changes: { count: 70, latest: ["t67", "t68", "t69"] } };
  assert.deepEqual(await said(), { ...left, leaderChoices: 1, given: 0, assignmentVersion: 9 });
  membership.report.assigned({ version: 10, changesSeen: 70 }, () => true, () => true);
  await Promise.all(Array.from({ length: 1_002 }, (_, i) => membership.report.topicChanged(`u${i}`)));
  const { changes } = await said();
  assert.deepEqual([changes.count, changes.latest.length, changes.latest.at(-1)], [1_072, 1_000, "u1001"]);
  await membership.leave();
});

for (
  const [predecessor, nodeId] of [["crashed", 0], ["crashed, with a fixed id", 1], ["alive, without locks", 1]] as const
) {
  Deno.test(`A broker at a new address becomes node ${nodeId} if node 0 is ${predecessor}`, async () => {
    const world = await World.make();
    // A process whose clock stands still renews nothing.
    const clock = predecessor.startsWith("crashed") ? new SimulatedClock() : world.clock;
    await world.join("a", { clock, nodeId: predecessor.includes("fixed") ? 0 : null });
    world.held.clear();
    const joining = world.join("b");
    await world.pass(SESSION_MS + 1000);
    assert.equal((await joining).nodeId, nodeId);
  });
}
