/**
 * A schedule of several brokers' lives on one volume, from a seed: starts, kills, pauses longer than a session, volumes that
 * hang and fail, clocks that jump, emptied leases, revoked sessions, planned handovers, topics that come and go,
 * held against the rules of `cluster_world.ts`.
 *
 * Most schedules are short, with sessions of a second, and each one in a hundred is long, with sessions of three: many
 * beginnings find more than few ends.
 */

import { ClusterWorld, type Flaws, type Process } from "./cluster_world.ts";

const NODES = [0, 1, 2];
const TOPICS = ["a", "b"];
const PARTITIONS = 2;
const LONG_EVERY = 100;
const GUARDED_EVERY = 20;
const WINDOWS_EVERY = 5;

/** One schedule's outcome. */
export interface Outcome {
  readonly acknowledged: number;
  /** What happened, a line each. */
  readonly log: readonly string[];
  /** What went wrong; null where nothing did. */
  readonly failure: Error | null;
}

/** Runs the schedule of a seed. */
export async function runSchedule(seed: number, flaws: Flaws = {}): Promise<Outcome> {
  const isLong = seed % LONG_EVERY === 0;
  const world = new ClusterWorld(seed, isLong ? 3000 : 1000, flaws, { isGuarded: seed % GUARDED_EVERY === 1 });
  world.disk.isWindows = seed % WINDOWS_EVERY === 2;
  let failure: Error | null = null;
  try {
    await run(world, isLong ? 60 : 24);
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    failure = error;
  } finally {
    for (const process of world.processes.values()) world.kill(process);
  }
  return { acknowledged: world.acknowledged, log: world.log, failure };
}

async function run(world: ClusterWorld, steps: number): Promise<void> {
  const { random, sessionMs } = world;
  await world.prepare();
  world.start(0);
  await world.pass(50);
  const running = () => [...world.processes.values()].filter(({ gate, node }) => gate.isRunning && node !== null);
  const pick = <T>(list: readonly T[]): T | undefined => list[random.below(list.length)];
  const paused: { resume(): void; nodeId: number }[] = [];
  const resumeOne = () => {
    const one = paused.shift();
    if (one === undefined) return;
    world.note(`resume ${one.nodeId}`);
    one.resume();
  };
  for (let step = 0; step < steps; step++) {
    const process = pick(running());
    const topic = pick(TOPICS)!;
    switch (random.below(16)) {
      case 0:
      case 1: {
        const absent = NODES.filter((nodeId) => !world.processes.has(nodeId));
        const nodeId = pick(absent);
        if (nodeId !== undefined) world.start(nodeId);
        break;
      }
      case 2:
        if (process && running().length > 1) world.kill(process);
        break;
      case 3:
        if (process && running().length > 1) {
          // After a recent acknowledgement, only the broker's clocks keep it from acknowledging the next write late.
          produceToAll(world, process);
          await world.pass(random.below(60));
          produceToAll(world, process);
          await world.pause(process, random.below(60));
          paused.push({ nodeId: process.nodeId, resume: () => process.gate.resume() });
          if (random.chance(0.5)) await world.pass(2 * sessionMs);
        }
        break;
      case 4:
        resumeOne();
        break;
      case 5:
        if (process && running().length > 1) world.terminate(process);
        break;
      case 6:
        if (process) {
          const ms = random.below(2 * sessionMs);
          world.note(`the volume of ${process.nodeId} hangs for ${ms}`);
          process.gate.stallDisk(ms);
        }
        break;
      case 7:
        if (process && random.below(4) === 0) world.deleteTopic(process, topic);
        break;
      case 8:
      case 9:
        if (process && process.node?.metadata.topics.get(topic) === undefined) {
          world.createTopic(process, topic, PARTITIONS, 1 + random.below(3));
        }
        break;
      case 10:
        if (random.below(2) === 0) {
          world.note("the volume fails now and then");
          world.disk.faults = { ...world.disk.faults, sync: 0.02, names: 0.01, write: 0.01 };
        } else world.disk.calm();
        break;
      case 11:
        for (const leader of world.leaders(topic, 0)) if (random.below(3) === 0) world.deleteRecords(leader, topic, 0);
        break;
      case 12:
        if (process && running().length > 1) world.revoke(process);
        break;
      case 13:
        world.refusesConnections = !world.refusesConnections;
        break;
      case 14:
        if (process) {
          const hours = random.below(7) - 3;
          world.note(`the wall clock of ${process.nodeId} jumps by ${hours} h`);
          process.gate.jumpWall(hours * 3_600_000);
        }
        break;
      case 15:
        if (random.chance(0.3)) await world.empty(pick(["controller.lease", `brokers/${pick(NODES)}.json`])!);
        else troubleVolume(world);
        break;
      default:
        break;
    }
    for (let i = 0; i < 4; i++) {
      const index = random.below(PARTITIONS);
      for (const leader of world.leaders(topic, index)) {
        if (random.below(3) > 0) world.produce(leader, topic, index);
        if (random.below(3) === 0) world.consume(leader, topic, index, random.below(20));
      }
      await world.pass(random.below(60));
    }
    if (random.below(8) === 0) await world.pass(random.below(2 * sessionMs));
  }
  world.disk.calm();
  world.trouble.end();
  while (paused.length > 0) resumeOne();
  // In the end one broker is left, which leads everything.
  await world.pass(2 * sessionMs);
  world.verifyHandles();
  await world.verifyAfterRestart();
}

/** Writes a record to each partition that a broker leads. */
function produceToAll(world: ClusterWorld, process: Process): void {
  for (const topic of TOPICS) {
    for (let index = 0; index < PARTITIONS; index++) {
      if (process.node?.storage.partitions.get(topic, index)) world.produce(process, topic, index);
    }
  }
}

/** Replaces the lasting fault of the volume by another, or by none. Only guarded brokers feel it. */
function troubleVolume(world: ClusterWorld): void {
  const faults = [{}, { hangs: /\/a\/0/ }, { hangs: /\/[ab]\/.*\.log$/ }, { isReadOnly: true }, { syncMs: 100 }];
  const fault = faults[world.random.below(faults.length)];
  world.note(`trouble on the volume: ${Object.entries(fault)}`);
  world.trouble.end();
  Object.assign(world.trouble, fault);
}
