/**
 * One random life of a partition that loses records, held against the rules of `model.ts`. A seed chooses the kind of
 * log and a subset of the steps, so that some schedules repeat a few steps often. At the end the errors stop, and an
 * operator follows the docs until the broker is healthy.
 */

import { findDamage } from "../../../../../lib/admin/repair.ts";
import { afterMicrotasks } from "../../../../../lib/base/clock.ts";
import { parseSegmentFileName, segmentFileName, stemOfFile } from "../../../../../lib/partition_state.ts";
import { ignoreDiskError } from "../../../../../lib/volume/disk/disk.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { withoutStackTraces } from "../../../../support/stack_traces.ts";
import type { ReadFault } from "./failing_disk.ts";
import { type Sent, Violation } from "./model.ts";
import { intactBatches } from "./partition_files.ts";
import { Producers } from "./producers.ts";
import { type Flaws, World } from "./world.ts";

const RETENTION_MS = 3_600_000;
/**
 * An operator restarts, verifies and repairs this often. Each round may uncover damage that the last one has hidden.
 */
const RECOVERY_ROUNDS = 6;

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
  readonly #producers: Producers;
  readonly #isCompacted: boolean;
  readonly #hasBackup: boolean;
  readonly #usesWal: boolean;
  /** The operator's good copies of the files that the volume has harmed, and copies from earlier times. By name. */
  readonly #goodCopies = new Map<string, Uint8Array>();
  readonly #olderCopies = new Map<string, Uint8Array[]>();
  /** The identity of the file that was harmed, or last put back, under each name. */
  readonly #touched = new Map<string, string>();
  /** The names of all .log files so far. */
  readonly #everSeen = new Set<string>();
  /** The .log files that have ever been harmed, with the leader epoch at the first time. */
  readonly #harmedIn = new Map<string, number>();
  /** The leader epochs under which a log has served. The value says whether that log was then stopped cleanly. */
  readonly #epochs = new Map<number, boolean>();
  /** The records of removed .log files. A broker must notice their loss from `noticedFrom` on, a leader epoch. */
  #removed: { readonly name: string; readonly ids: readonly number[]; readonly noticedFrom: number }[] = [];
  /** The IDs that were intact in some file after the last step. */
  #stored = new Set<number>();
  /** Whether the good copies are sure to undo all harm. */
  #isReversible = true;
  /** The files that the latest steps have touched. Faults that meet are more likely to find something. */
  #recent: string[] = [];
  #hasCompacted = false;
  #hasLostWal = false;
  /** Each puts a file of a write-ahead log back. */
  readonly #walCopies: (() => void)[] = [];
  #lateWrites: (() => void)[] = [];

  constructor(private readonly random: SeededRandom, flaws: Flaws) {
    this.#isCompacted = random.chance(0.35);
    this.#hasBackup = random.chance(0.15);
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
    this.world = new World(random, settings, flaws);
    const load = { transactional: random.pick([0, 0.5, 0.9]), keys: random.pick([4, 30]), usesWal: random.chance(0.3) };
    this.#usesWal = load.usesWal;
    this.#producers = new Producers(this.world, load);
    this.world.trace.push(JSON.stringify({ ...settings, ...load }));
  }

  async run(): Promise<void> {
    const { world, random } = this;
    await world.disk.makeFolder("store");
    await world.start();
    await this.#produce(random.chance(0.01) ? 500 : random.between(3, 14));
    const steps = this.#steps().filter(([, weight]) => weight > 0 && random.chance(0.75));
    const urn = steps.flatMap((step) => Array<typeof step>(step[1]).fill(step));
    for (let left = urn.length > 0 ? random.between(5, 30) : 0; left > 0; left--) {
      const [name, , step] = random.pick(urn);
      if (random.chance(0.08)) world.changesUntilKill = random.below(25);
      await this.#step(name, step);
    }
    world.changesUntilKill = Infinity;
    await this.#recover();
  }

  /** Each step has a name and a weight. */
  #steps(): [string, number, () => unknown][] {
    const { world, random } = this;
    const withBroker = (step: () => Promise<unknown>) => async () => {
      if (world.broker === null) await this.#start();
      if (world.broker !== null) await step();
    };
    return [
      ["produce", 5, withBroker(() => this.#produce(random.between(1, 5)))],
      ["consume", 3, withBroker(() => this.#audit())],
      ["compact", this.#isCompacted ? 5 : 0, withBroker(() => this.#compact())],
      ["retain", 1, withBroker(() => this.#retain())],
      ["delete records", 1, withBroker(() => this.#deleteRecords())],
      ["back up", this.#hasBackup ? 3 : 0, withBroker(() => world.run(world.broker!.backUp(), { yields: true }))],
      ["verify", 1, withBroker(() => this.#verify())],
      ["wait", 3, () => world.pass(random.pick([500, 6000, 6000, 20_000]))],
      ["harm", 5, () => this.#harm()],
      ["lose a file of the write-ahead log", this.#usesWal ? 3 : 0, withBroker(() => this.#loseWalFile())],
      ["harm, and restart", 3, () => this.#stop().then(() => this.#harm()).then(() => this.#start())],
      ["fail reads", 3, () => this.#failReads()],
      ["write late", 1, withBroker(() => this.#writeLate())],
      ["copy", 1, () => this.#copy()],
      ["put back", 4, () => this.#putBack()],
      ["repair", 3, () => this.#repair()],
      ["stop", 1, () => this.#stop()],
      ["restart", 5, () => this.#stop().then(() => this.#start())],
      ["restart while reads fail", 2, () => this.#restartWhileReadsFail()],
      ["move", 1, withBroker(async () => await this.#start({ handover: await this.#stop() }))],
      ["kill", 2, () => world.kill()],
      ["cut the power", 1, () => this.#cutPower()],
    ];
  }

  async #step(name: string, step: () => unknown): Promise<void> {
    const { world, world: { files, model } } = this;
    world.trace.push(name);
    await step();
    await afterMicrotasks();
    this.#noteEpochs();
    const stored = files.allIds();
    for (const sent of [...this.#stored.difference(stored)].map((id) => model.sent[id])) {
      if (model.mustKeep(sent) && !this.#wentWithOldestSegments(sent)) {
        throw new Violation("preservation", `no file has the valid batch of offset ${sent.offset} any more`);
      }
    }
    this.#stored = stored;
    if (this.random.chance(0.3)) this.#lateWrites.shift()?.();
  }

  /** Giving up the oldest segments deletes their files, with any record that a file hides past its segment's end. */
  #wentWithOldestSegments(sent: Sent): boolean {
    const { files, model } = this.world;
    const earlier = files.logs().filter(({ baseOffset }) => baseOffset <= sent.offset!);
    if (model.isGivenUp(sent)) return earlier.every(({ name }) => files.get(name)!.bytes.length === 0);
    return sent.isForgettable && model.givenUp.length > 0 && earlier.every(({ epoch }) => epoch > sent.leaderEpoch);
  }

  // The log.

  async #produce(requests: number): Promise<void> {
    for (let sent = 0; sent < requests; sent++) {
      await this.world.log();
      this.#noteEpochs();
      await this.#producers.send(this.random.pick([1, 1, 2, 3]));
    }
  }

  async #compact(): Promise<void> {
    const { world } = this;
    if (this.random.chance(0.3)) this.#copy();
    world.model.compacting();
    this.#hasCompacted = true;
    this.#isReversible &&= this.#goodCopies.size === 0;
    // Markers go in the third pass at the earliest.
    for (let passes = this.random.between(1, 3); passes > 0 && world.broker !== null; passes--) {
      world.clock.jumpWall(2000);
      await world.run(world.broker.compact());
    }
  }

  async #retain(): Promise<void> {
    const { clock, model, broker } = this.world;
    clock.jumpWall(0.6 * RETENTION_MS);
    await this.world.run(broker!.retain());
    model.expiring(clock.wallMs() - RETENTION_MS);
  }

  async #deleteRecords(wanted?: number): Promise<void> {
    const { world, random } = this;
    const log = await world.log();
    if (log === null) return;
    const offsets = world.model.sent.flatMap(({ offset }) => offset ?? []);
    const offset = wanted ?? Math.min(random.pick([0, ...offsets]), random.pick([0, ...offsets]));
    world.trace.push(`    before offset ${offset}`);
    world.model.deleting(offset);
    await world.run(log.deleteRecords(offset));
  }

  // The volume.

  /** Picks a segment, and returns the name of its .log file. */
  #pickLog(): string | undefined {
    const { random } = this;
    const names = this.world.files.logs().map(({ name }) => name);
    const recent = this.#recent.at(-1) ?? "";
    const near = [names.find((name) => name >= recent), names.findLast((name) => name < recent)];
    const aborting = names.find((name) => this.world.files.get(segmentFileName(stemOfFile(name), "txnindex")));
    const name = random.pick([random.pick(names), random.pick(names), names.at(-1), aborting, ...near]) ?? names[0];
    this.#recent = [name];
    return name;
  }

  #harm(): void {
    const { world: { files, trace, epoch }, random } = this;
    const log = this.#pickLog();
    if (log === undefined) return;
    const own = files.names().filter((name) => stemOfFile(name) === stemOfFile(log));
    const way = random.pick(["remove", "remove", "shorten", "flip"] as const);
    for (const name of random.pick([[log], [log], [random.pick(own)], own])) {
      const file = files.get(name)!;
      const bytes = file.bytes.slice();
      if (!this.#goodCopies.has(name)) {
        this.#goodCopies.set(name, bytes);
        this.#touched.set(name, file.identity);
      }
      if (name === log) this.#noteHarm(log, way !== "remove");
      if (name === log && way === "remove") {
        this.#removed.push({ name, ids: files.idsIn(file), noticedFrom: epoch + 1 });
      }
      trace.push(`    ${way} ${name}`);
      if (way === "remove") files.remove(name);
      else files.overwrite(file, this.#flawed(bytes, way));
    }
    this.#filesChanged();
  }

  async #loseWalFile(): Promise<void> {
    const { world } = this;
    await this.#produce(3);
    world.kill();
    const putBack = world.files.removeWalFile(this.random);
    if (putBack !== null) this.#walCopies.push(putBack);
    // The records return only as long as nothing else happens to their segment.
    if (this.#goodCopies.size > 0) this.#isReversible = false;
    this.#hasLostWal ||= putBack !== null;
  }

  #flawed(bytes: Uint8Array, way: "shorten" | "flip"): Uint8Array {
    const { random } = this;
    const starts = intactBatches(bytes).map(({ position }) => position);
    const position = random.below(bytes.length);
    if (way === "shorten") return bytes.slice(0, random.chance(0.5) ? position : random.pick([0, ...starts]));
    // No CRC covers a base offset. Next to a gap, the neighbors of a batch cannot tell a small error in it either.
    const isUndetectable = starts.some((start) => start + 4 <= position && position < start + 8);
    const flipped = bytes.slice();
    flipped[isUndetectable ? position - 4 : position] ^= 1 << random.below(8);
    this.world.trace.push(`    at byte ${position}`);
    return flipped;
  }

  #failReads(log = this.#pickLog(), fixed: Partial<ReadFault> = {}): void {
    const { world, random } = this;
    const name = log && random.pick([log, log, log, segmentFileName(stemOfFile(log), "txnindex")]);
    const file = random.chance(0.15) ? null : world.files.get(name ?? "")?.identity;
    if (file === undefined) return;
    const fault: ReadFault = {
      file,
      operations: random.pick([["read"], ["read"], ["open"], ["open", "read"]]),
      kind: random.pick(["io", "io", "io", "io", "permission", "stale", "no-descriptor"]),
      probability: random.pick([1, 1, 0.4]),
      victims: random.pick([["broker", "command"], ["broker", "command"], ["broker"], ["command"]]),
      untilMs: world.clock.monotonicMs() + random.pick([1000, 7000, 7000, 30_000, Infinity]),
      ...fixed,
    };
    world.trace.push(`    ${file === null ? "all files" : name}: ${JSON.stringify({ ...fault, file: undefined })}`);
    world.faults.push(fault);
  }

  /** The volume has a bad spell just when the operator has put files back. */
  async #restartWhileReadsFail(): Promise<void> {
    await this.#stop();
    this.#putBack({ isCareful: this.random.chance(0.5) });
    const untilMs = this.world.clock.monotonicMs() + 3000;
    this.#failReads(this.#recent[0], { untilMs, kind: "io", victims: ["broker"] });
    await this.#start();
    await this.world.pass(this.random.pick([500, 8000]));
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
    await this.#producers.send(3);
    world.holdsWrite = undefined;
    world.kill();
    await this.#start({ handover: undefined });
    this.#recent = world.files.logs().slice(-1).map(({ name }) => name);
    await this.#produce(this.random.between(1, 3));
  }

  #cutPower(): void {
    const { world } = this;
    world.kill();
    world.disk = world.disk.restart();
    this.#lateWrites = [];
    this.#filesChanged();
  }

  // The operator.

  #copy(): void {
    const { files } = this.world;
    for (const name of files.names()) {
      this.#olderCopies.set(name, [...this.#olderCopies.get(name) ?? [], files.get(name)!.bytes.slice()]);
    }
  }

  #putBack({ isCareful = false } = {}): void {
    const { world: { files, trace }, random } = this;
    const share = isCareful ? 1 : random.pick([1, 1, 0.5]);
    if (random.chance(share)) { for (const putBack of this.#walCopies.splice(0)) putBack(); }
    for (const [name, good] of this.#goodCopies) {
      if (!random.chance(share)) continue;
      const older = this.#olderCopies.get(name);
      const way = isCareful ? "intact" : random.pick(["intact", "intact", "flip", "shorten", "older"] as const);
      if (way === "older" && older === undefined) continue;
      const copy = way === "older" ? random.pick(older!) : good;
      if (this.#hidesReplacedRecords(name, copy)) continue;
      trace.push(`    ${way} ${name}`);
      if (name.endsWith(".log")) this.#noteHarm(name, way !== "intact");
      // The copy is outdated if kaas has rewritten the file.
      const present = files.get(name)?.identity;
      if (present !== undefined && present !== this.#touched.get(name) && name.endsWith(".log")) {
        this.#isReversible = false;
      }
      files.put(name, way === "flip" || way === "shorten" ? this.#flawed(copy, way) : copy);
      this.#touched.set(name, files.get(name)!.identity);
      // A copy from before a compaction may leave a transaction undecided for good.
      if (way === "older" && this.#isCompacted) this.#isReversible = false;
      if (way === "intact") this.#goodCopies.delete(name);
      this.#removed = this.#removed.filter((removed) => removed.name !== name);
      this.#recent = [segmentFileName(stemOfFile(name), "log")];
    }
    this.#filesChanged();
  }

  /**
   * Whether a copy has records that the next leader replaced, and compaction may have removed that leader's file name.
   */
  #hidesReplacedRecords(name: string, copy: Uint8Array): boolean {
    const { model, files } = this.world;
    const ids = this.#hasCompacted && name.endsWith(".log") ? intactBatches(copy).flatMap(({ ids }) => ids) : [];
    const mayBeReplaced = ids.some((id) => model.sent[id]?.offset === null || model.sent[id]?.isForgettable);
    return mayBeReplaced && files.get(name)?.identity !== this.#touched.get(name);
  }

  /** Runs `kaas repair --yes`. */
  async #repair(): Promise<void> {
    const { world, world: { model, trace } } = this;
    const search = { disk: world.diskOf("command"), random: this.random, dataFolder: "data" };
    for (const { effect, repair } of await findDamage(search).catch(ignoreDiskError) ?? []) {
      trace.push(`    ${effect}`);
      if (repair === undefined) continue;
      for (const [, first, last] of effect.matchAll(/(\d+) (?:to (\d+)|and later)/g)) {
        model.givenUp.push({ firstOffset: Number(first), endOffset: Number(last ?? Infinity) + 1 });
      }
      this.#isReversible = false;
      await repair();
    }
  }

  async #stop() {
    const { world, world: { broker } } = this;
    this.#noteEpochs();
    const epoch = broker?.partition.leaderEpoch;
    const handover = broker ? await world.run(broker.stop()) : undefined;
    if (handover !== undefined) this.#epochs.set(epoch!, true);
    world.kill();
    this.#judgeTails();
    return handover;
  }

  async #start(move?: { readonly handover: { readonly syncedOffset: number } | undefined }): Promise<void> {
    this.#judgeTails();
    await this.world.start(move && { ...move, from: "another broker", vacancy: undefined });
    this.#noteEpochs();
  }

  // What the model learns of the files.

  #noteHarm(name: string, changesContent: boolean): void {
    const { epoch } = parseSegmentFileName(name)!;
    if (!this.#harmedIn.has(name)) this.#harmedIn.set(name, Math.max(...this.#epochs.keys()));
    const isWritten = epoch === this.world.epoch && this.world.broker !== null;
    if (this.#isTail(name) && (changesContent || isWritten)) this.#isReversible = false;
    // An interrupted takeover has not recorded its segment, so kaas cannot know that file for the crashed leader's
    // last.
    if (!this.#epochs.has(epoch) || this.#hasLostWal) this.#isReversible = false;
    if (isWritten && this.world.files.logs().every((log) => log.name <= name)) this.#isReversible = false;
  }

  #filesChanged(): void {
    this.#stored = this.world.files.allIds();
    this.#judgeTails();
  }

  #noteEpochs(): void {
    const { leaderEpoch, openLog } = this.world.broker?.partition ?? {};
    if (openLog && !this.#epochs.has(leaderEpoch!)) this.#epochs.set(leaderEpoch!, false);
    for (const { name } of this.world.files.logs()) this.#everSeen.add(name);
    this.#judgeTails();
  }

  /**
   * Whether a harmed file has the last records of a leader that did not stop cleanly, and no successor saw it whole.
   */
  #isTail(name: string): boolean {
    const { epoch, baseOffset } = parseSegmentFileName(name)!;
    if (this.#epochs.get(epoch) || this.#harmedIn.get(name)! > epoch) return false;
    const last = this.world.model.sent.findLast((sent) => sent.leaderEpoch === epoch && sent.isAcknowledged);
    return ![...this.#everSeen].map((other) => parseSegmentFileName(other)!).some((other) =>
      other.epoch === epoch && other.baseOffset > baseOffset && other.baseOffset <= (last?.offset ?? -1)
    );
  }

  #judgeTails(): void {
    const { files, model, broker, epoch } = this.world;
    for (const name of this.#harmedIn.keys()) {
      const segment = parseSegmentFileName(name)!;
      const file = files.get(name);
      const isWritten = segment.epoch === epoch && broker !== null;
      if (file && !isWritten && this.#isTail(name)) model.tailDamaged(segment, new Set(files.idsIn(file)));
    }
  }

  // The checks.

  /** Consumes the log at both isolation levels. Returns why not all records could be read, or null. */
  async #consumeAll(): Promise<{ readonly why: string; readonly missed: readonly Sent[] } | null> {
    const { world, world: { model } } = this;
    const all = await world.consume("read_uncommitted");
    const committed = await world.consume("read_committed");
    this.#noteEpochs();
    const missed = model.missedBy(all);
    const missedCommitted = model.missedBy(committed);
    // Without an error, read_committed has stopped at a transaction that is open.
    if (missed.length === 0 && (missedCommitted.length === 0 || committed.failure === null)) return null;
    const why = all.failure ?? committed.failure ?? "the log is shorter";
    return { why: `offset ${[...missed, ...missedCommitted][0].offset} cannot be read: ${why}`, missed };
  }

  /** @param mustKnow returns whether the broker must know, before any read, that it cannot serve a record */
  async #audit(mustKnow: (sent: Sent) => boolean = () => false): Promise<void> {
    const { world } = this;
    const wasHealthy = world.problems.length === 0;
    const hadFaults = world.activeFaults.length > 0;
    const isSteady = () =>
      world.activeFaults.every(({ probability, untilMs }) => probability === 1 && untilMs === Infinity);
    const wasSteady = isSteady();
    const noticed = this.#removed.filter(({ name, noticedFrom }) =>
      noticedFrom <= world.epoch && !world.files.get(name)
    );
    const missing = new Set(noticed.flatMap(({ ids }) => ids));
    const first = await this.#consumeAll();
    if (first === null || world.broker === null || !wasSteady) return;
    const hasOtherHarm = hadFaults || [...this.#goodCopies.keys()].some((name) => world.files.get(name));
    const known = first.missed.find((sent) => missing.has(sent.id) || mustKnow(sent));
    if (wasHealthy && known !== undefined && (!hasOtherHarm || known === first.missed[0]) && !hadFaults) {
      throw new Violation("honesty", `healthy before any read, but offset ${known.offset} is lost; ${first.why}`);
    }
    await world.pass(1000);
    if (world.problems.length > 0) return;
    const second = await this.#consumeAll();
    if (second !== null && world.problems.length === 0) throw new Violation("honesty", `healthy, but ${second.why}`);
  }

  async #verify(): Promise<void> {
    const { world } = this;
    const isComplete = await world.run(world.broker!.verify(), { yields: true });
    await world.pass(1000);
    const activeOffset = world.files.logs().at(-1)?.baseOffset ?? 0;
    if (isComplete && world.broker !== null) await this.#audit(({ offset }) => offset! < activeOffset);
  }

  /** The errors end, except for files that nobody can read any more. The operator then does what kaas advises. */
  async #recover(): Promise<void> {
    const { world, random } = this;
    world.faults = world.faults.filter(({ file, kind, probability, victims, untilMs }) =>
      file !== null && kind === "io" && probability === 1 && victims.length === 2 && untilMs === Infinity
    );
    if (random.chance(0.6)) await this.#step("put all files back", () => this.#putBack({ isCareful: true }));
    const mayGiveUp = !this.#isReversible || this.#goodCopies.size + this.#walCopies.length > 0 ||
      world.faults.length > 0;
    let obstacle: string | null = null;
    for (let round = 0; round < RECOVERY_ROUNDS; round++) {
      await this.#step("restart, and check", async () => {
        await this.#stop();
        await this.#start();
        await world.pass(1000);
        await this.#audit();
        obstacle = await this.#obstacle();
      });
      if (obstacle === null) return;
      if (!mayGiveUp) continue;
      await this.#step("give up", async () => {
        await world.run(world.broker!.verify(), { yields: true });
        await world.pass(1000);
        await this.#repair();
        await world.pass(6000);
        const [, offset] = /--before-offset (\d+)/.exec(world.problems.join()) ?? [];
        if (offset !== undefined) await this.#deleteRecords(Number(offset));
      });
    }
    throw new Violation("recovery", `${mayGiveUp ? "after all repairs" : "with all files back"}, ${obstacle}`);
  }

  /** Returns why the partition has not recovered, or null if it has. */
  async #obstacle(): Promise<string | null> {
    const { world } = this;
    if (!await this.#producers.endAll()) return "a transaction cannot end";
    for (const isolation of ["read_uncommitted", "read_committed"] as const) {
      const consumption = await world.consume(isolation);
      const [missed] = world.model.missedBy(consumption);
      if (consumption.failure !== null) return consumption.failure;
      if (missed !== undefined) return `${isolation} ends before offset ${missed.offset}`;
    }
    const log = await world.log();
    if (log?.lastStableOffset !== log?.highWatermark) return `the transaction at ${log?.lastStableOffset} hangs`;
    await world.pass(1000);
    return world.problems[0] ?? null;
  }
}
