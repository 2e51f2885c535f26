/** Who is replaced early and who is not, in simulated time; and that a wrong suspicion costs no record. */

import assert from "node:assert/strict";
import { workerId } from "../../../../lib/cluster/membership/worker_ids.ts";
import {
  ClusterWorld,
  type Flaws,
  type Process,
  type WorldOptions,
} from "../../../quick/cluster/simulation/cluster_world.ts";

const SESSION_MS = 10_000;
const PARTITIONS = 3;

/** Three machines with a partition each. Broker 0 is the controller. */
class Machines implements Disposable {
  readonly world: ClusterWorld;
  /** How often broker 1 has begun to prompt its clients. */
  silences = 0;

  constructor(flaws: Flaws = {}, seed = 1, settings: WorldOptions["settings"] = {}) {
    this.world = new ClusterWorld(seed, SESSION_MS, flaws, { isOneMachine: false, attributeCacheMs: 0, settings });
    this.world.heartbeatLoss = 0;
  }

  async start(brokerCount = 3): Promise<this> {
    const { world } = this;
    await world.prepare();
    for (let nodeId = 0; nodeId < brokerCount; nodeId++) {
      world.start(nodeId);
      await world.pass(500);
    }
    world.createTopic(this.broker(0), "t", PARTITIONS);
    await this.write(2000);
    this.broker(1).node!.assignment.silenceListeners.add(() => this.silences++);
    return this;
  }

  broker(nodeId: number): Process {
    return this.world.processes.get(nodeId)!;
  }

  /** Lets time pass, while clients write to everybody who believes to lead. */
  async write(ms: number, everyMs = 250): Promise<void> {
    for (let passed = 0; passed < ms; passed += everyMs) {
      for (let index = 0; index < PARTITIONS; index++) {
        for (const leader of this.world.leaders("t", index)) this.world.produce(leader, "t", index);
      }
      await this.world.pass(everyMs);
    }
  }

  /** Returns the time until each partition has acknowledged a record. */
  async outageMs(): Promise<number> {
    const counts = () => Array.from({ length: PARTITIONS }, (_, index) => this.world.acknowledgedIn("t", index));
    const before = counts();
    let ms = 0;
    for (; counts().some((count, index) => count === before[index]); ms += 100) await this.write(100, 100);
    return ms;
  }

  get leaders(): string[] {
    return this.broker(0).node!.assignment.latest!.partitions.map(({ broker }) => broker);
  }

  get revocations(): number {
    return this.world.log.filter((line) => line.includes("revoked the session")).length;
  }

  [Symbol.dispose](): void {
    for (const process of this.world.processes.values()) this.world.kill(process);
  }
}

for (const [role, nodeId] of [["broker", 2], ["controller", 0]] as const) {
  Deno.test(`A killed ${role} whose port refuses connections is replaced within 1.5 s`, async () => {
    using machines = await new Machines().start();
    machines.world.refusesConnections = true;
    machines.world.kill(machines.broker(nodeId));
    const ms = await machines.outageMs();
    assert.ok(ms <= 1500, `${ms} ms`);
    assert.equal(machines.silences, 0);
    await machines.world.verifyAfterRestart();
  });

  Deno.test(`A ${role} on an unresponsive machine is replaced well before its session expires`, async () => {
    using machines = await new Machines().start();
    machines.world.kill(machines.broker(nodeId));
    const ms = await machines.outageMs();
    assert.ok(ms >= 3000 && ms <= SESSION_MS * 0.6, `${ms} ms`);
    machines.world.createTopic(machines.broker(1), "later", 1);
    await machines.write(1000);
    assert.equal(machines.silences, 1);
  });

  Deno.test(`A ${role} that shuts down cleanly does not trigger a metadata refresh in clients`, async () => {
    using machines = await new Machines().start();
    machines.world.terminate(machines.broker(nodeId));
    await machines.write(SESSION_MS, 1000);
    assert.deepEqual([machines.broker(1).node!.cluster.isAlive(nodeId), machines.silences], [false, 0]);
  });
}

for (const brokerCount of [2, 3]) {
  Deno.test(`One of ${brokerCount} brokers whose outgoing connections are refused revokes no session`, async () => {
    using machines = await new Machines().start(brokerCount);
    const { world } = machines;
    for (const observer of [0, 1]) {
      world.isRejected = (from) => from === observer;
      await machines.write(4000);
      // The firewall's rules are removed one at a time.
      world.isRejected = (from, to) => from === observer && to === 1 - observer;
      await machines.write(1000);
      world.isRejected = () => false;
      await machines.write(2000);
    }
    assert.deepEqual([machines.revocations, machines.broker(0).node!.assignment.latest!.controllerEpoch], [0, 1]);
  });
}

Deno.test("A killed broker of two is replaced within 2.5 s, with no third broker to confirm its death", async () => {
  for (const nodeId of [0, 1]) {
    using machines = await new Machines().start(2);
    machines.world.refusesConnections = true;
    machines.world.kill(machines.broker(nodeId));
    const ms = await machines.outageMs();
    assert.ok(ms <= 2500, `${ms} ms`);
  }
});

Deno.test("A new broker gets partitions as auto.leader.rebalance.enable and its check interval allow", async () => {
  const cases = [
    [{}, [3, 3]],
    [{ "leader.imbalance.check.interval.seconds": 10 }, [2, 3]],
    [{ "leader.imbalance.check.interval.seconds": 10, "auto.leader.rebalance.enable": false }, [2, 2]],
  ] as const;
  for (const [settings, leaderCounts] of cases) {
    using machines = await new Machines({}, 1, settings).start(2);
    machines.world.start(2);
    for (const count of leaderCounts) {
      await machines.write(5000, 1000);
      assert.equal(new Set(machines.leaders).size, count, JSON.stringify(settings));
    }
  }
});

for (const stallMs of [1000, 5000, 30_000]) {
  Deno.test(`A cluster-wide volume stall of ${stallMs} ms revokes no session`, async () => {
    using machines = await new Machines().start();
    const { leaders } = machines;
    for (const { gate } of machines.world.processes.values()) gate.stallDisk(stallMs);
    await machines.write(stallMs + 2000, 1000);
    await machines.outageMs();
    await machines.write(2000);
    assert.equal(machines.revocations, 0);
    assert.deepEqual(machines.leaders, leaders);
    await machines.world.verifyAfterRestart();
  });
}

Deno.test("Brokers that are paused together, or one for a short time, keep their partitions", async () => {
  using machines = await new Machines().start();
  const { leaders } = machines;
  for (const [nodeIds, ms] of [[[0, 1, 2], 5000], [[2], 2500], [[0], 2500]] as const) {
    for (const nodeId of nodeIds) machines.broker(nodeId).gate.pause(false);
    await machines.world.pass(ms);
    for (const nodeId of nodeIds) {
      machines.broker(nodeId).gate.resume();
      await machines.write(250);
    }
    await machines.write(1000);
  }
  assert.deepEqual([machines.revocations, machines.leaders], [0, leaders]);
});

Deno.test("A broker under a CPU limit keeps its partitions, also if it is the controller", async () => {
  using machines = await new Machines().start();
  const { leaders } = machines;
  for (const nodeId of [0, 2]) {
    // A cgroup stops all threads for the rest of each period, which is at most a second.
    for (let period = 0; period < 15; period++) {
      machines.broker(nodeId).gate.pause(false);
      await machines.write(950, 950);
      machines.broker(nodeId).gate.resume();
      await machines.world.pass(50);
    }
  }
  assert.deepEqual([machines.revocations, machines.leaders], [0, leaders]);
});

Deno.test("A broker that pauses and resumes repeatedly has its session revoked only once", async () => {
  using machines = await new Machines().start();
  for (let round = 0; round < 3; round++) {
    machines.broker(2).gate.pause(false);
    await machines.write(5000, 1000);
    machines.broker(2).gate.resume();
    await machines.write(4000, 1000);
  }
  assert.equal(machines.revocations, 1);
  await machines.world.verifyAfterRestart();
});

/** Revokes a healthy broker that does not hear of the next assignment, while clients write to it and to its successor. */
async function revokeHealthyBroker(flaws: Flaws, seed: number): Promise<void> {
  using machines = await new Machines(flaws, seed).start();
  const { world } = machines;
  await machines.write(world.random.below(2500), 50);
  machines.broker(2).node!.leadership.apply = () => {};
  world.revoke(machines.broker(2));
  await machines.write(1500, 10);
  await world.verifyAfterRestart();
}

Deno.test("Revoking a healthy broker's session loses no record, but does with any safeguard disabled", async () => {
  const seeds = [1, 2, 3, 4, 5];
  for (const seed of seeds) await revokeHealthyBroker({}, seed);
  for (const flaws of [{ skipsCheck: true }, { skipsWait: true }, { acknowledgesWithoutSession: true }]) {
    await assert.rejects(async () => {
      for (const seed of seeds) await revokeHealthyBroker(flaws, seed);
    }, { name: "Violation" });
  }
});

/** Pauses a leader until it has been replaced. Clients still write to that leader when it wakes up. */
async function wakeReplacedBroker(flaws: Flaws): Promise<void> {
  using machines = await new Machines(flaws).start();
  const broker = machines.broker(2);
  broker.node!.leadership.apply = () => {};
  broker.gate.pause(false);
  await machines.write(6000, 1000);
  broker.gate.resume();
  await machines.write(100, 10);
  await machines.world.verifyAfterRestart();
}

Deno.test("A paused broker that resumes after a failover loses no record, unless its clocks stopped too", async () => {
  await wakeReplacedBroker({});
  await assert.rejects(wakeReplacedBroker({ clocksStop: true }), { name: "Violation" });
});

Deno.test("All workers of a killed controller are replaced at once", async () => {
  using machines = await new Machines().start();
  const { world } = machines;
  const workers = [0, workerId(0, 1)];
  world.start(workers[1]);
  await machines.write(4000);
  world.refusesConnections = true;
  for (const nodeId of workers) world.kill(machines.broker(nodeId));
  await machines.write(2000);
  const { brokers } = machines.broker(1).node!.assignment.latest!;
  assert.equal(brokers.filter(({ health }) => health === "dead").length, workers.length);
});

Deno.test("A resumed broker is not reported as unreachable for the time in which it had no session", async () => {
  using machines = await new Machines().start();
  const { world } = machines;
  world.isCut = (_, to) => to === 2;
  machines.broker(2).gate.pause(false);
  await machines.write(2 * SESSION_MS, 1000);
  // The heartbeats of the others first have to time out on their old connections.
  machines.broker(2).gate.resume();
  await machines.write(2000);
  world.isCut = () => false;
  await machines.write(SESSION_MS, 1000);
  assert.doesNotMatch(world.log.join("\n"), /cannot be reached/);
});
