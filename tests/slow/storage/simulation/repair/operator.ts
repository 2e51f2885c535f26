/** The commands that an operator runs: stops and starts, `kaas repair`, and copies of the topic. */

import { findDamage } from "../../../../../lib/admin/repair.ts";
import type { OffsetRange } from "../../../../../lib/base/offset_range.ts";
import type { Arrival } from "../../../../../lib/broker/partitions/partition_moves.ts";
import { ignoreDiskError } from "../../../../../lib/volume/disk/disk.ts";
import { askCommands } from "./agreement.ts";
import type { Evidence } from "./evidence.ts";
import type { Hazards } from "./hazards.ts";
import { type Sent, Violation } from "./model.ts";
import type { Producers } from "./producers.ts";
import type { World } from "./world.ts";

/** An operator repairs this often. Each round may uncover damage that the last one has hidden. */
export const REPAIR_ROUNDS = 6;

/** Returns the offsets that the text of a repair gives up. What it says that a file has is not among them. */
export function givenUpBy(effect: string): OffsetRange[] {
  const list = /gives up offsets? ((?:\d+(?: to \d+| and later, if any)?, )+)/.exec(effect)?.[1] ?? "";
  return [...list.matchAll(/(\d+)(?: to (\d+)|( and later))?/g)].map(([, first, last = first, isOpen]) => ({
    firstOffset: Number(first),
    endOffset: isOpen ? Infinity : Number(last) + 1,
  }));
}

export class Operator {
  constructor(
    private readonly world: World,
    private readonly evidence: Evidence,
    private readonly hazards: Hazards,
    private readonly producers: Producers,
  ) {}

  async stop(): Promise<Arrival["handover"]> {
    const { world, world: { broker }, evidence } = this;
    evidence.observe();
    const epoch = broker?.partition.leaderEpoch;
    const handover = broker ? await world.run(broker.stop()) : undefined;
    if (handover !== undefined) evidence.stoppedCleanly(epoch!);
    world.kill();
    evidence.observe();
    return handover;
  }

  /** @param move set to start the other node */
  async start(move?: Pick<Arrival, "handover">): Promise<void> {
    const { world, evidence } = this;
    evidence.observe();
    const hasFaults = world.activeFaults.length > 0;
    const compare = await askCommands(world);
    await world.start(move && { ...move, from: "another broker", vacancy: undefined });
    await compare();
    evidence.observe();
    evidence.started(hasFaults);
  }

  /** @param meanwhile what happens while no broker runs */
  async restart(meanwhile?: () => void): Promise<void> {
    await this.stop();
    meanwhile?.();
    await this.start();
  }

  /** Runs `kaas repair --yes`. Resolves to the acknowledged records that it gives up. */
  async repair(): Promise<Sent[]> {
    const { world, world: { model, trace, random } } = this;
    const search = { disk: world.diskOf("command"), random, dataFolder: "data" };
    const givenUp: Sent[] = [];
    for (const { effect, repair } of await findDamage(search).catch(ignoreDiskError) ?? []) {
      trace.push(`    ${effect}`);
      if (repair === undefined || this.#removeForeign(effect)) continue;
      givenUp.push(...model.giveUp(givenUpBy(effect)));
      this.evidence.hasAccepted = true;
      await repair();
    }
    return givenUp;
  }

  /** Looks into the files that a repair asks to confirm, and removes those of other partitions. Returns whether any were. */
  #removeForeign(effect: string): boolean {
    const { files, trace } = this.world;
    const foreign = Array.from(effect.matchAll(/(\S+\.log) has [^;]*nothing shows/g), ([, name]) => name)
      .filter((name) => files.get(name) && files.idsIn(files.get(name)!).some(Number.isNaN));
    for (const name of foreign) {
      trace.push(`    the operator removes ${name}`);
      files.remove(name);
      this.hazards.filesChanged();
    }
    return foreign.length > 0;
  }

  async backUp(): Promise<void> {
    const { world } = this;
    const hasFaults = world.activeFaults.length > 0;
    const isDone = await world.run(world.broker!.backUp(), { yields: true });
    // A backup does without what it cannot read.
    this.evidence.backedUp(isDone === true && !hasFaults && world.broker?.partition.servingLog != null);
  }

  /** Replaces the topic with a clone of itself, unless kaas refuses. */
  async clone(): Promise<void> {
    const { world } = this;
    if (this.producers.isCommitting) return;
    world.changesUntilKill = Infinity;
    if (await world.run(world.broker!.clone(), { yields: true })) await this.#continueWithCopy();
  }

  /** Deletes the topic, and undeletes it. If kaas refuses that, puts files back or repairs. */
  async undelete(): Promise<void> {
    const { world, evidence, hazards } = this;
    if (this.producers.isCommitting) return;
    world.changesUntilKill = Infinity;
    hazards.checkPreserved();
    if (!await world.run(world.broker!.deleteTopic())) return;
    // A deletion ends the leader as a crash does.
    world.epoch++;
    world.mayLookCrashed = true;
    evidence.observe();
    for (let round = 0; !await world.run(world.broker!.undelete(), { yields: true }); round++) {
      if (round === REPAIR_ROUNDS) throw new Violation("recovery", "after all repairs, the topic cannot be undeleted");
      if (evidence.isWhole && evidence.needsNoPerson) {
        throw new Violation("recovery", "with all files back, the topic cannot be undeleted");
      }
      if (round === 0 && world.random.chance(0.5)) hazards.putBack("intact");
      else await this.repair();
    }
    await this.#continueWithCopy();
  }

  /** Leads the new topic, above the leader epoch of its files as the controller would. */
  async #continueWithCopy(): Promise<void> {
    const { world, evidence } = this;
    world.kill();
    world.epoch = Math.max(world.epoch, ...world.files.logs().map(({ epoch }) => epoch));
    this.producers.topicReplaced();
    evidence.backedUp(false);
    // What was set aside has gone with the former topic.
    this.hazards.filesChanged();
    await this.start();
  }
}
