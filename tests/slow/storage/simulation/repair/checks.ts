/** The checks of honesty and recovery, which compare what consumers get with what `kaas health` says. */

import type { Evidence } from "./evidence.ts";
import type { Hazards } from "./hazards.ts";
import { type Sent, Violation } from "./model.ts";
import { type Operator, REPAIR_ROUNDS } from "./operator.ts";
import type { Producers } from "./producers.ts";
import type { World } from "./world.ts";

interface CheckedParts {
  readonly world: World;
  readonly evidence: Evidence;
  readonly hazards: Hazards;
  readonly producers: Producers;
  readonly operator: Operator;
}

/** Consumes the log at both isolation levels. Returns why not all records could be read, or null. */
async function consumeAll(world: World): Promise<{ readonly why: string; readonly missed: readonly Sent[] } | null> {
  const all = await world.consume("read_uncommitted");
  const missed = world.model.missedBy(all);
  const committed = await world.consume("read_committed");
  const missedCommitted = world.model.missedBy(committed);
  // Without an error, read_committed has stopped at a transaction that is open.
  if (missed.length === 0 && (missedCommitted.length === 0 || committed.failure === null)) return null;
  const why = all.failure ?? committed.failure ?? "the log is shorter";
  return { why: `offset ${[...missed, ...missedCommitted][0].offset} cannot be read: ${why}`, missed };
}

/** @param knownBelow the broker must know of each record below this offset, before any read, if it cannot serve it */
export async function audit({ world, evidence }: CheckedParts, knownBelow = 0): Promise<void> {
  const wasHealthy = world.problems.length === 0;
  // A record whose read fails only now and then can be read.
  const isSteady = world.activeFaults.every(({ probability, untilMs }) => probability === 1 && untilMs === Infinity);
  const missing = new Set(
    [...evidence.harms].flatMap(([name, { removal, isOutdated }]) =>
      removal && !isOutdated && removal.noticedFrom <= world.epoch && !world.files.get(name) &&
        !world.files.get(name.replace(/log$/, "remote"))
        ? removal.ids
        : []
    ),
  );
  const first = await consumeAll(world);
  if (first === null || world.broker === null) return;
  const known = first.missed.find(({ id, offset }, at) => missing.has(id) || (at === 0 && offset! < knownBelow));
  if (wasHealthy && known !== undefined) {
    throw new Violation("honesty", `healthy before any read, but offset ${known.offset} is lost; ${first.why}`);
  }
  await world.pass(1000);
  if (!isSteady || world.problems.length > 0) return;
  const second = await consumeAll(world);
  if (second !== null && world.problems.length === 0) throw new Violation("honesty", `healthy, but ${second.why}`);
}

/** Runs the verification, after which the broker must know of all damage in sealed segments. */
export async function verify(parts: CheckedParts): Promise<void> {
  const { world } = parts;
  // An offline partition has no log that could be told what the verification finds.
  const hasFaults = world.activeFaults.length > 0 || world.broker!.partition.failedToOpen;
  const isComplete = await world.run(world.broker!.verify(), { yields: true });
  await world.pass(1000);
  if (isComplete && world.broker !== null) await audit(parts, hasFaults ? 0 : world.files.logs().at(-1)?.baseOffset);
}

/** The errors end, except for files that nobody can read any more. The operator then does what kaas advises. */
export async function recover(parts: CheckedParts): Promise<void> {
  const { world, world: { files, trace }, evidence, hazards, operator } = parts;
  world.faults = world.faults.filter(({ file, kind, probability, victims, untilMs }) =>
    file !== null && kind === "io" && probability === 1 && victims.length === 2 && untilMs === Infinity
  );
  if (world.random.chance(0.6)) {
    trace.push("put all files back");
    hazards.putBack("intact");
  }
  const isReadable = world.faults.every(({ name }) => !name?.endsWith(".log"));
  const needsNoPerson = isReadable && evidence.needsNoPerson;
  const isWhole = isReadable && evidence.isWhole;
  let obstacle: string | null = null;
  for (let round = 0; round < REPAIR_ROUNDS; round++) {
    trace.push("restart, and check");
    await operator.restart();
    await world.pass(1000);
    await audit(parts);
    obstacle = await obstacleOf(parts);
    hazards.checkPreserved();
    if (obstacle === null) return;
    trace.push(`follow the advice: ${world.problems.join(" ")}`);
    await world.run(world.broker!.verify(), { yields: true });
    await world.pass(6000);
    for (const { name, file } of world.faults) {
      const isNamed = name?.endsWith(".txnindex") && world.problems.some((problem) => problem.includes(name));
      if (isNamed && files.get(name!)?.identity === file) files.remove(name!);
    }
    if (needsNoPerson) continue;
    const [lost] = await operator.repair();
    if (isWhole && lost !== undefined) {
      throw new Violation("recovery", `with all files back, a repair gives up offset ${lost.offset}`);
    }
    await world.pass(6000);
    const [, offset] = /--before-offset (\d+)/.exec(world.problems.join()) ?? [];
    if (offset !== undefined) await world.deleteRecords(Number(offset));
  }
  throw new Violation(
    "recovery",
    `${needsNoPerson ? "although no repair is needed" : "after all repairs"}, ${obstacle}`,
  );
}

/** Returns why the partition has not recovered, or null if it has. */
async function obstacleOf({ world, producers }: CheckedParts): Promise<string | null> {
  if (!await producers.endAll()) return "a transaction cannot end";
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
