/**
 * Members work on a queue through power failures, disk errors, moves, retention and compaction. The model holds that
 * - every record that stays in the log is accepted, or has a dead letter, and was delivered before;
 * - no record is locked by two members under one leader;
 * - no record is delivered after its acceptance or rejection was confirmed.
 */

import assert from "node:assert/strict";
import { nextTurn } from "../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { inlineCleaner } from "../../../../lib/storage/compaction/cleaning_task.ts";
import { ignoreDiskError } from "../../../../lib/volume/disk/disk.ts";
import { DEAD_LETTERS, ShareWorld } from "../../../quick/coordinator/simulation/shares/share_world.ts";
import { fetchedRecords } from "../../../support/brokers/wire_broker.ts";
import { Sharer, type Verdict } from "../../../support/groups/share_client.ts";
import { forEachSeed } from "../../../support/seeds.ts";
import { NO_FAULTS } from "../../../support/simulation/simulated_handle.ts";

const LOCK_MS = 30_000;

/** Records are known by their values, since a crash with relaxed durability gives offsets to other records. */
interface Lock {
  readonly member: Sharer;
  readonly offset: number;
  readonly untilMs: number;
}

class Model {
  readonly locks = new Map<string, Lock>();
  readonly delivered = new Set<string>();
  /** Whether or not the answer has arrived. */
  readonly accepted = new Set<string>();
  readonly confirmed = new Set<string>();
  members: Sharer[] = [];
  #values = 0;

  constructor(readonly world: ShareWorld) {
    this.#reconnect();
  }

  /** Lets all members and some trouble act at once. The machine may stop in the middle. */
  async round(): Promise<void> {
    const { world, world: { random, disk } } = this;
    const work = Promise.all([this.#maintain(), ...this.members.map((member) => this.#work(member))]);
    let isOver = false;
    void work.finally(() => isOver = true).catch(() => {});
    while (!isOver && !disk.crashed) await nextTurn();
    if (isOver) await work;
    if (disk.crashed) await this.restart();
    else if (random.chance(0.3)) world.clock.advance(random.pick([10, 1000, LOCK_MS / 2, LOCK_MS]));
  }

  async restart(): Promise<void> {
    await this.world.restart();
    this.#reconnect();
  }

  /** Accepts all that is left, and checks the outcome. */
  async finish(): Promise<void> {
    const { world } = this;
    await this.restart();
    for (let round = 0; (await world.queue.position())![1] > 0; round++) {
      assert.ok(round < 1000, "the queue never empties");
      await this.#work(this.members[0], "accept");
      await world.pass(1000);
    }
    const buried = new Set((await world.letters()).map(({ value }) => value));
    for (const value of (await world.records("t")).map(valueOf)) {
      assert.ok(this.accepted.has(value) || buried.has(value), `${value} is lost`);
      assert.ok(this.delivered.has(value), `${value} was never delivered`);
    }
  }

  #reconnect(): void {
    this.locks.clear();
    this.members = ["a", "b", "c"].map((id) => this.world.member(id));
  }

  async #work(member: Sharer, only?: "accept"): Promise<void> {
    const { world: { random, clock, disk }, locks } = this;
    const own = [...locks].filter(([, lock]) => lock.member === member).sort(([, a], [, b]) => a.offset - b.offset);
    if (!only && member.epoch > 0 && random.chance(0.05)) {
      for (const [value] of own) locks.delete(value);
      return void await member.close();
    }
    const chosen = own.filter(() => only || random.chance(0.8)).map(([value, { offset }]) => {
      const type = only ?? random.pick(["accept", "accept", "release", "release", "reject"] as const);
      locks.delete(value);
      if (type === "accept") this.accepted.add(value);
      const verdict: Verdict = [offset, offset, type];
      return { value, type, verdict };
    });
    const before = new Set(this.confirmed);
    const leader = this.#leader();
    const terms = {
      maxRecords: random.pick([1, 3, 50]),
      shareAcquireMode: random.below(2),
      maxBytes: random.pick([1, 1e6]),
    };
    const { acknowledgeErrorCode, acquiredRecords, records } = await member.fetch(
      terms,
      ...chosen.map(({ verdict }) => verdict),
    );
    if (disk.crashed) return;
    for (const { value, type } of chosen) {
      if (acknowledgeErrorCode === ErrorCode.NONE && type !== "release") this.confirmed.add(value);
    }
    for (const record of fetchedRecords(records)) {
      const { offset } = record;
      const value = valueOf(record);
      if (!acquiredRecords.some(({ firstOffset, lastOffset }) => offset >= firstOffset && offset <= lastOffset)) {
        continue;
      }
      assert.ok(!before.has(value), `${value} has come back`);
      this.delivered.add(value);
      if (leader !== this.#leader()) continue;
      assert.ok(!(locks.get(value)?.untilMs! > clock.monotonicMs()), `${value} is locked twice`);
      locks.set(value, { member, offset, untilMs: clock.monotonicMs() + LOCK_MS });
    }
  }

  #leader() {
    return this.world.server.broker.partitions.get("t", 0);
  }

  async #maintain(): Promise<void> {
    const { world, world: { random, clock } } = this;
    for (let turns = random.below(40); turns > 0; turns--) await null;
    const log = await this.#leader()!.log();
    if (typeof log === "number" || log.stalled !== null || random.chance(0.1)) {
      await world.move(random.chance(0.5)).catch(ignoreDiskError);
      return this.locks.clear();
    }
    if (random.chance(0.05)) await log.deleteRecords(random.between(log.logStartOffset, log.highWatermark));
    else if (random.chance(0.1)) {
      const executor = inlineCleaner({ moved() {}, isDue: () => false, pause: () => Promise.resolve() });
      await log.clean({ dedupeBytes: 10_000, loadFactor: 0.9, ioBufferBytes: 10_000, executor, mayChange: () => true });
    } else {
      const records = Array.from(
        { length: random.between(1, 8) },
        () => ({ key: `${random.below(60)}`, value: `#${this.#values++}` }),
      );
      log.append(buildBatch({ records, timestamp: clock.wallMs() }), clock.wallMs());
      await log.durable(log.logEndOffset);
    }
  }
}

function valueOf({ value }: { value: Uint8Array | null }): string {
  return new TextDecoder().decode(value!);
}

async function modelOf(seed: number): Promise<Model> {
  const world = new ShareWorld(seed);
  const { random } = world;
  return new Model(
    await world.start(
      {
        ...DEAD_LETTERS,
        "share.delivery.count.limit": random.between(3, 5),
        "share.retry.backoff.ms": random.pick([0, 500]),
      },
      {
        "cleanup.policy": "compact,delete",
        "segment.bytes": "600",
        "min.cleanable.dirty.ratio": "0",
        ...random.chance(0.3) && { "flush.messages": "100" },
      },
    ),
  );
}

Deno.test("A share group keeps its delivery guarantees under crashes, disk errors, moves, retention and compaction", () =>
  forEachSeed(20, async (seed) => {
    const model = await modelOf(seed);
    const { world, world: { random } } = model;
    for (let round = 0; round < 60; round++) {
      if (random.chance(0.08)) world.disk.crashAfter(world.disk.operations + random.between(1, 40));
      world.disk.faults = seed % 2 === 1 && random.chance(0.1)
        ? { ...NO_FAULTS, write: 0.1, sync: 0.1, names: 0.05 }
        : NO_FAULTS;
      await model.round();
    }
    await model.finish();
    assert.ok(model.confirmed.size > 0);
  }));

Deno.test("A crash during a share acknowledgement loses no record, confirmed acknowledgement or dead letter", () =>
  forEachSeed(1, async (seed) => {
    for (let point = 1, hasCrashed = true; hasCrashed; point++) {
      const world = await new ShareWorld(1000 * seed + point).start(DEAD_LETTERS);
      const { disk } = world;
      const a = world.member();
      await Promise.all([world.append(4), world.log("dlq.t")]);
      await a.take();
      await a.acknowledge([1, 1, "accept"]);
      await world.move(true);
      await world.log();
      disk.crashAfter(disk.operations + point);
      let isConfirmed = false;
      void a.fetch().then(() => a.acknowledge([2, 3, "accept", "reject"])).then((code) => isConfirmed = code === 0);
      await nextTurn();
      hasCrashed = disk.crashed;
      await world.restart();
      const owed = await world.member().take();
      if (owed === "0-0#1 2-3#1" && !isConfirmed) continue;
      assert.deepEqual([owed, (await world.letters())[0]?.offset], ["0-0#1", "3"], `after operation ${point}`);
    }
  }));
