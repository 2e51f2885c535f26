/**
 * One random life of a partition that loses records, held against the rules of `model.ts`. A seed chooses the kind of
 * log and a subset of the steps, so that some schedules repeat a few steps often. At the end the errors stop, and an
 * operator follows the docs until the broker is healthy.
 */

import { afterMicrotasks } from "../../../../../lib/base/clock.ts";
import { CLEANER_CHECKPOINT_NAME } from "../../../../../lib/partition_state.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { withoutStackTraces } from "../../../../support/stack_traces.ts";
import { audit, recover, verify } from "./checks.ts";
import { Evidence } from "./evidence.ts";
import { Hazards } from "./hazards.ts";
import { Operator } from "./operator.ts";
import { Producers } from "./producers.ts";
import { type Flaws, World } from "./world.ts";

const RETENTION_MS = 3_600_000;

/** Runs a schedule, and resolves to its trace. @throws {Violation} with the trace as its cause */
export async function runSchedule(seed: number, flaws: Flaws = {}): Promise<string[]> {
  using _ = withoutStackTraces();
  const schedule = new Schedule(new SeededRandom(seed), flaws);
  try {
    await schedule.run();
    return schedule.world.trace;
  } catch (error) {
    throw Object.assign(error as Error, { cause: schedule.world.trace.join("\n") });
  } finally {
    schedule.world.kill();
  }
}

class Schedule {
  readonly world: World;
  readonly evidence: Evidence;
  readonly hazards: Hazards;
  readonly producers: Producers;
  readonly operator: Operator;
  readonly #isCompacted: boolean;
  readonly #hasBackup: boolean;
  readonly #isTiered: boolean;
  readonly #usesWal: boolean;
  #lateWrites: (() => void)[] = [];

  constructor(private readonly random: SeededRandom, flaws: Flaws) {
    this.#isCompacted = random.chance(0.35);
    this.#hasBackup = random.chance(0.2);
    this.#isTiered = this.#hasBackup && !this.#isCompacted && random.chance(0.5);
    this.#usesWal = random.chance(0.3);
    const settings = {
      "log.segment.bytes": random.pick([200, 400, 900]),
      "log.index.interval.bytes": random.pick([1, 4096]),
      "log.cleanup.policy": this.#isCompacted ? "compact,delete" : "delete",
      "log.retention.ms": RETENTION_MS,
      "log.cleaner.min.cleanable.ratio": 0,
      "log.cleaner.delete.retention.ms": 1000,
      "log.cleaner.io.buffer.size": 4096,
      ...this.#hasBackup && { "backup.url": "file:///store" },
    };
    const load = {
      transactional: random.pick([0, 0.5, 0.9]),
      keys: random.pick([4, 30]),
      tombstones: this.#isCompacted ? random.pick([0, 0.3]) : 0,
      maxRecords: random.pick([1, 3, 3]),
      usesWal: this.#usesWal,
    };
    const world = this.world = new World(random, settings, this.#isTiered, flaws);
    this.evidence = new Evidence(world);
    this.hazards = new Hazards(world, this.evidence);
    this.producers = new Producers(world, load);
    this.operator = new Operator(world, this.evidence, this.hazards, this.producers);
    world.onLeader = () => this.evidence.observe();
    world.trace.push(JSON.stringify({ ...settings, ...load, isTiered: this.#isTiered }));
  }

  async run(): Promise<void> {
    const { world, random } = this;
    await world.disk.makeFolder("store");
    await world.start();
    await this.producers.produce(random.chance(0.01) ? 500 : random.between(3, 14));
    if (random.chance(0.5)) this.hazards.copy();
    // A clean stop puts all segments on record, without which no foreign copy is tried.
    if (random.chance(0.4)) await this.operator.restart();
    const steps = this.#steps().filter(([, weight]) => weight > 0 && random.chance(0.7));
    const urn = steps.flatMap((step) => Array<typeof step>(step[1]).fill(step));
    for (let left = urn.length > 0 ? random.between(5, 30) : 0; left > 0; left--) {
      const [name, , step] = random.pick(urn);
      if (random.chance(0.08)) world.changesUntilKill = random.below(25);
      world.trace.push(name);
      await step();
      await afterMicrotasks();
      this.evidence.observe();
      this.hazards.checkPreserved();
      if (random.chance(0.3)) this.#lateWrites.shift()?.();
    }
    world.changesUntilKill = Infinity;
    await recover(this);
  }

  /** Each step has a name and a weight. */
  #steps(): [string, number, () => unknown][] {
    const { world, random, hazards, producers, operator } = this;
    /** Runs some actions in turn, each with a running broker. */
    const withBroker = (...actions: (() => unknown)[]) => async () => {
      for (const action of actions) {
        if (world.broker === null) await operator.start();
        if (world.broker !== null) await action();
      }
    };
    const produce = () => producers.produce(random.between(1, 5));
    const consume = () => audit(this);
    const compact = () => this.#compact();
    const backUp = () => operator.backUp();
    const tier = () => this.#tier();
    const harm = () => hazards.harmSegment();
    const harmSideFiles = () => hazards.harmSideFiles();
    const putBack = () => hazards.putBack();
    const repair = () => operator.repair();
    const wait = () => world.pass(6000);
    const undelete = () => operator.undelete();
    const lose = (log?: string) => operator.restart(() => hazards.harmSegment(["remove"], log));
    const restartWith = (kind: "intact" | "older") => operator.restart(() => hazards.putBack(kind));
    const compacted = Number(this.#isCompacted);
    const backedUp = Number(this.#hasBackup);
    const tiered = Number(this.#isTiered);
    return [
      ["produce", 5, withBroker(produce)],
      ["consume", 3, withBroker(consume)],
      ["compact", 5 * compacted, withBroker(compact)],
      ["retain", 1, withBroker(() => this.#retain())],
      ["delete records", 1, withBroker(() => this.#deleteRecords())],
      ["erase", 3, withBroker(() => this.#erase())],
      ["back up", 3 * backedUp, withBroker(backUp)],
      ["tier", 3 * tiered, withBroker(tier)],
      ["verify", 1, withBroker(() => verify(this))],
      ["wait", 3, () => world.pass(random.pick([500, 6000, 6000, 20_000]))],
      ["harm", 5, harm],
      ["harm side files", 2, harmSideFiles],
      ["lose a file of the write-ahead log", this.#usesWal ? 3 : 0, withBroker(() => this.#loseWalFile())],
      ["fail reads", 3, () => hazards.failReads()],
      ["write late", 1, withBroker(() => this.#writeLate())],
      ["copy", 1, () => hazards.copy()],
      ["put back", 3, putBack],
      ["repair", 2, repair],
      ["undelete", 1, withBroker(undelete)],
      ["clone", 1, withBroker(() => operator.clone())],
      ["stop", 1, () => operator.stop()],
      ["restart", 4, () => operator.restart()],
      ["move", 1, withBroker(async () => await operator.start({ handover: await operator.stop() }))],
      ["kill", 2, () => world.kill()],
      ["cut the power", 1, () => this.#cutPower()],
      // Sequences that single steps would rarely form.
      ["harm, and restart", 3, () => operator.restart(harm)],
      ["harm side files, and restart", 1, () => operator.restart(harmSideFiles)],
      ["crash, and harm", 2, withBroker(produce, () => this.#crashAndHarm(), consume)],
      ["put back, and restart", 2, withBroker(() => operator.restart(putBack), consume)],
      ["restart while reads fail", 2, () => this.#restartWhileReadsFail()],
      ["repair, and wait", 2, withBroker(consume, repair, wait, consume)],
      ["put back after an undelete", 1, withBroker(lose, repair, wait, undelete, () => restartWith("intact"), consume)],
      [
        "put back a copy from before a compaction",
        2 * compacted,
        withBroker(
          () => hazards.copy(),
          produce,
          compact,
          compact,
          () => lose(world.files.logs()[0]?.name),
          () => restartWith("older"),
          consume,
        ),
      ],
      [
        "compact between backups",
        4 * compacted * backedUp,
        withBroker(
          backUp,
          produce,
          produce,
          compact,
          () => hazards.harmSideFiles([CLEANER_CHECKPOINT_NAME]),
          backUp,
          consume,
        ),
      ],
      [
        "put back before tiering",
        4 * tiered,
        withBroker(
          () => hazards.harmSegment(["shorten"]),
          backUp,
          () => hazards.putBack("intact"),
          tier,
        ),
      ],
    ];
  }

  async #compact(): Promise<void> {
    const { world } = this;
    if (this.random.chance(0.3)) this.hazards.copy();
    world.model.compacting();
    // Markers go in the third pass at the earliest.
    for (let passes = this.random.between(1, 3); passes > 0 && world.broker !== null; passes--) {
      world.clock.jumpWall(2000);
      await this.evidence.compacting(() => world.run(world.broker!.compact()));
    }
  }

  async #erase(): Promise<void> {
    const { world, world: { model }, random, hazards } = this;
    const erasable = model.sent.filter(({ key, isAcknowledged, isForgettable, transaction }) =>
      key !== null && isAcknowledged && !isForgettable && transaction?.outcome !== "open"
    );
    if (erasable.length === 0) return;
    if (random.chance(0.3)) hazards.copy();
    const chosen = [random.pick(erasable), random.pick(erasable)];
    const doomed = model.erasing(chosen, this.#isCompacted);
    const erasing = world.broker!.erase(chosen.map(({ offset }) => offset!), ({ offsets }) => {
      world.trace.push(`    offsets ${offsets}`);
      const erased = chosen.filter(({ offset }) => offsets.includes(offset!));
      const replacing = erased.filter(({ transaction }) => (transaction?.outcome ?? "commit") === "commit");
      for (const sent of doomed) {
        sent.isErased ||= erased.includes(sent) || replacing.some(({ key, id }) => sent.key === key && sent.id < id);
      }
    });
    await this.evidence.compacting(() => world.run(erasing, { yields: true }));
    // What was set aside may have gone too.
    hazards.filesChanged();
  }

  async #tier(): Promise<void> {
    const { world, world: { files } } = this;
    const before = files.logs();
    await world.run(world.broker!.tier(), { yields: true });
    for (const { name } of before) if (!files.get(name)) world.trace.push(`    tiering removed ${name}`);
  }

  async #retain(): Promise<void> {
    const { clock, model, broker } = this.world;
    clock.jumpWall(0.6 * RETENTION_MS);
    await this.world.run(broker!.retain());
    model.expiring(clock.wallMs() - RETENTION_MS);
  }

  #deleteRecords(): Promise<void> {
    const { world, random } = this;
    const offsets = [0, ...world.model.sent.flatMap(({ offset }) => offset ?? [])];
    return world.deleteRecords(Math.min(random.pick(offsets), random.pick(offsets)));
  }

  #crashAndHarm(): void {
    const { world, hazards } = this;
    world.kill();
    if (this.random.chance(0.5)) hazards.harmSegment();
    else hazards.harmSegment(["remove", "shorten", "flip", "flip twice"], world.files.logs().at(-1)?.name);
  }

  async #loseWalFile(): Promise<void> {
    await this.producers.produce(3);
    this.world.kill();
    this.hazards.loseWalFile();
  }

  /** The volume has a bad spell just when the operator has put files back. */
  async #restartWhileReadsFail(): Promise<void> {
    const { world, hazards } = this;
    await this.operator.restart(() => {
      hazards.putBack();
      hazards.failReads(hazards.recent, { untilMs: world.clock.monotonicMs() + 3000, kind: "io", victims: ["broker"] });
    });
    await world.pass(this.random.pick([500, 8000]));
  }

  /** A leader's write hangs. Another broker takes over and writes, and then the first write lands. */
  async #writeLate(): Promise<void> {
    const { world } = this;
    world.holdsWrite = (file, position, held) => {
      const bytes = held.slice();
      this.#lateWrites.push(() => {
        world.trace.push("    the late write lands");
        file.write(position, bytes);
      });
      world.kill();
      return true;
    };
    await this.producers.send(3);
    world.holdsWrite = undefined;
    world.kill();
    await this.operator.start({ handover: undefined });
    this.hazards.recent = world.files.logs().at(-1)?.name;
    await this.producers.produce(this.random.between(1, 3));
  }

  #cutPower(): void {
    const { world } = this;
    world.kill();
    world.disk = world.disk.restart();
    world.mayLookCrashed = true;
    this.#lateWrites = [];
    this.hazards.filesChanged();
  }
}
