/**
 * A rolling upgrade to the next format. Brokers are paused at random disk calls, crash, and start again with either
 * version, while the new ones try to raise the format. Once one of them may use it, no old broker may have a session.
 */

import assert from "node:assert/strict";
import { sleep } from "../../../../lib/base/clock.ts";
import { silentLogger } from "../../../../lib/base/observability/logger.ts";
import { OlderVersionError, raiseFormat } from "../../../../lib/cluster/controller/format_upgrade.ts";
import { acquirePresence } from "../../../../lib/cluster/controller/presence.ts";
import { brokersFolder, Membership, NodeIdInUseError } from "../../../../lib/cluster/membership/membership.ts";
import { FencedError } from "../../../../lib/volume/fence.ts";
import { FORMAT_VERSION, requireKnownFormat, UnknownFormatError } from "../../../../lib/volume/state/format_version.ts";
import { forEachSeed, isReplay } from "../../../support/seeds.ts";
import { ProcessGate } from "../../../support/simulation/process_gate.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { replaceJson } from "../../../support/volumes/json_files.ts";

const OLD = FORMAT_VERSION;
const NEW = FORMAT_VERSION + 1;
const SESSION_MS = 2000;
const STEP_MS = 100;
const dataFolder = "/data";
const locks = { lockForLife: () => Promise.resolve("held" as const), isLockFree: () => Promise.resolve(false) };

/**
 * Why a broker may fail to start. It gets a `FencedError` if it was paused during its start, and has lost its node ID
 * to a successor that has not written the lease yet (seed 1454).
 */
const REFUSALS = [UnknownFormatError, NodeIdInUseError, FencedError];

interface Broker {
  readonly gate: ProcessGate;
  readonly format: number;
  membership?: Membership;
  /** Why the broker has exited. */
  exit?: string;
}

class World {
  readonly clock = new SimulatedClock();
  readonly random: SeededRandom;
  readonly disk: SimulatedDisk;
  /** Includes brokers whose node ID has been given to a successor. */
  readonly brokers: Broker[] = [];
  isRaised = false;
  /** The chance that a disk call pauses its process. */
  pauseChance = 0;
  /** A broker's unexpected error. `pass` throws it, so that the failure names its seed. */
  #failure: unknown;

  /** @param checksOnlyAtStart hides the format from old brokers once they have started */
  constructor(seed: number, private readonly checksOnlyAtStart = false) {
    this.random = new SeededRandom(seed);
    this.disk = new SimulatedDisk({ random: this.random, clock: this.clock });
  }

  async initialize(): Promise<void> {
    await this.disk.makeFolder(brokersFolder(dataFolder));
    await replaceJson(this.disk, `${dataFolder}/__cluster/cluster.json`, { formatVersion: OLD, clusterId: "a" });
  }

  start(nodeId: number, format: number): Broker {
    const gate = new ProcessGate(this.clock, this.disk, 0);
    const passToDisk = gate.passToDisk.bind(gate);
    gate.passToDisk = () => {
      if (gate.isRunning && this.random.chance(this.pauseChance)) this.pause(gate);
      return passToDisk();
    };
    const broker: Broker = { gate, format };
    this.brokers.push(broker);
    this.#run(broker, nodeId).catch((error) => {
      if (!REFUSALS.some((kind) => error instanceof kind)) this.#failure ??= error;
      broker.exit = error.message;
    });
    return broker;
  }

  pause(gate: ProcessGate, durationMs = this.random.next() * 4 * SESSION_MS): void {
    gate.pause();
    this.clock.schedule(durationMs, () => gate.resume());
  }

  async pass(durationMs: number): Promise<void> {
    for (let passedMs = 0; passedMs < durationMs; passedMs += STEP_MS) {
      this.clock.advance(STEP_MS);
      for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve));
      assert.ifError(this.#failure);
      const hasOldSession = this.brokers.some(({ format, membership }) => format === OLD && membership?.isValid());
      assert.ok(!(this.isRaised && hasOldSession), "an old broker has a session in the new format");
    }
  }

  async #run(broker: Broker, nodeId: number): Promise<void> {
    const { gate: { disk, clock }, format } = broker;
    await requireKnownFormat(disk, dataFolder, format);
    if (this.checksOnlyAtStart && format === OLD) {
      const list = disk.list.bind(disk);
      const read = disk.readFile.bind(disk);
      disk.list = async (path) => (await list(path)).filter(({ name }) => !name.startsWith("format-"));
      disk.readFile = (path) => read(path.replace("cluster.json", "missing.json"));
    }
    broker.membership = await Membership.join({
      disk,
      clock,
      logger: silentLogger,
      dataFolder,
      dataFolders: [dataFolder],
      machine: { host: `host-${this.brokers.length}`, bootMs: 0 },
      locks,
      nodeId,
      rack: null,
      listeners: [],
      durationMs: SESSION_MS,
      formatVersion: format,
      newIncarnation: () => this.random.uuid(),
    });
    void broker.membership.superseded.then((reason) => broker.exit = reason);
    while (format === NEW && !this.isRaised) {
      await raiseFormat({ disk, clock, dataFolder, durationMs: SESSION_MS }, NEW).then(
        () => this.isRaised = true,
        (error) => assert.ok(error instanceof OlderVersionError, error),
      );
      await sleep(clock, STEP_MS);
    }
  }
}

/** Resolves to whether an old broker was refused a session. */
async function rollingUpgrade(seed: number, checksOnlyAtStart = false): Promise<boolean> {
  const world = new World(seed, checksOnlyAtStart);
  const { random } = world;
  await world.initialize();
  const nodes = [0, 1, 2].map((nodeId) => world.start(nodeId, OLD));
  world.pauseChance = 0.01;
  for (let step = 0; step < 12; step++) {
    const nodeId = random.pick([0, 1, 2]);
    const { gate, membership } = nodes[nodeId];
    const ending = random.pick(["stop", "crash", "pause"]);
    if (ending === "stop" && membership !== undefined) void membership.leave().then(() => gate.kill());
    else if (ending === "pause") world.pause(gate);
    else gate.kill();
    await world.pass(random.next() * SESSION_MS);
    if (ending !== "pause" || random.chance(0.3)) nodes[nodeId] = world.start(nodeId, random.pick([NEW, NEW, OLD]));
  }

  world.pauseChance = 0;
  await world.pass(5 * SESSION_MS);
  const wasRefused = world.brokers.some(({ membership, exit = "" }) => membership && /unknown data format/.test(exit));
  for (const { gate } of world.brokers) gate.kill();
  const last = world.start(3, NEW);
  await world.pass(3 * SESSION_MS);
  assert.ok(world.isRaised && last.membership?.isValid(), "the format is raised once no old broker is left");
  return wasRefused;
}

Deno.test("No old-version broker has a session after a data format upgrade, whenever it was paused", async () => {
  let refusals = 0;
  await forEachSeed(40, async (seed) => refusals += Number(await rollingUpgrade(seed)));
  assert.ok(isReplay || refusals > 0, "no paused broker ever woke up in the new format");
});

Deno.test("The simulation notices a broker that checks the format only at its start", async () => {
  const runAll = async () => {
    for (let seed = 0; seed < 100; seed++) await rollingUpgrade(seed, true);
  };
  await assert.rejects(runAll, /an old broker has a session/);
});

Deno.test("The data format is not upgraded while an old-version broker runs", async () => {
  const world = new World(1);
  await world.initialize();
  const old = world.start(0, OLD);
  await world.pass(SESSION_MS);
  world.start(1, NEW);
  await world.pass(5 * SESSION_MS);
  assert.deepEqual([world.isRaised, old.membership?.isValid()], [false, true]);
  assert.equal(await requireKnownFormat(world.disk, dataFolder, OLD), OLD);
});

Deno.test("An old dedicated controller delays a format upgrade, and cannot regain its lease afterwards", async () => {
  const world = new World(1);
  await world.initialize();
  const gate = new ProcessGate(world.clock, world.disk, 0);
  const machine = { host: "host", bootMs: 0 };
  const volume = { disk: gate.disk, clock: gate.clock, dataFolder, machine, durationMs: SESSION_MS };
  const presence = await acquirePresence(volume, world.random, "controller");
  world.start(0, NEW);
  await world.pass(3 * SESSION_MS);
  assert.ok(!world.isRaised);
  world.pause(gate, 3 * SESSION_MS);
  await world.pass(4 * SESSION_MS);
  assert.ok(world.isRaised);
  await assert.rejects(presence.restore(), UnknownFormatError);
  assert.ok(!presence.lease.isValid());
});
