/** The steps of a scripted life of the simulated partition. The model judges each record that a consumer gets. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { buildEndTransactionMarker } from "../../../../../lib/protocol/records/control.ts";
import { buildBatch } from "../../../../../lib/protocol/records/record.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { Evidence } from "./evidence.ts";
import { Hazards } from "./hazards.ts";
import type { Sent } from "./model.ts";
import { Operator, REPAIR_ROUNDS } from "./operator.ts";
import { intactBatches } from "./partition_files.ts";
import { Producers } from "./producers.ts";
import { World } from "./world.ts";

interface Setup {
  readonly isCompacted?: boolean;
  readonly hasBackup?: boolean;
  /** Three by default. */
  readonly batchesPerSegment?: number;
}

/** Long enough for the healer to notice a request or a file, and for the takeover that follows. */
export const HEALING_MS = 6000;
/** No batch of a script is larger, and none is much smaller. */
const BATCH_BYTES = 80;
const TOMBSTONE_MS = 1000;
/** A position in a batch that its CRC covers, and that no scan needs to find the next batch. */
const IN_RECORDS = 70;

/** Runs `steps` on a broker that has just started. A failure has the broker's log as its cause. */
export async function runScript(setup: Setup, steps: (script: Script) => Promise<void>): Promise<void> {
  const script = new Script(setup);
  const { world } = script;
  try {
    await world.disk.makeFolder("store");
    await world.start();
    await steps(script);
  } catch (error) {
    throw Object.assign(error as Error, { cause: world.trace.join("\n") });
  } finally {
    world.kill();
  }
}

export function scriptedTest(name: string, setup: Setup, steps: (script: Script) => Promise<void>): void {
  Deno.test(name, () => runScript(setup, steps));
}

export class Script {
  readonly world: World;
  readonly operator: Operator;

  constructor({ isCompacted = false, hasBackup = false, batchesPerSegment = 3 }: Setup) {
    const settings = {
      "log.segment.bytes": batchesPerSegment * BATCH_BYTES,
      "log.cleanup.policy": isCompacted ? "compact" : "delete",
      "log.cleaner.min.cleanable.ratio": 0,
      "log.cleaner.delete.retention.ms": TOMBSTONE_MS,
      "log.cleaner.io.buffer.size": 4096,
      ...hasBackup && { "backup.url": "file:///store" },
    };
    // The seed decides only names, the sizes of fetches and the timing of the disk.
    const world = this.world = new World(new SeededRandom(1), settings, false, {});
    const evidence = new Evidence(world);
    const idle = new Producers(world, { transactional: 0, keys: 1, tombstones: 0, maxRecords: 1, usesWal: false });
    this.operator = new Operator(world, evidence, new Hazards(world, evidence), idle);
  }

  /**
   * Appends a batch for each character, past the write-ahead log. A small letter is the key of a record, a capital is
   * that key's tombstone, and "." is a commit marker. Each word is one commit.
   */
  async write(words: string): Promise<void> {
    const { world, world: { model, clock } } = this;
    const log = (await world.log())!;
    world.broker!.avoidWal();
    for (const word of words.split(" ")) {
      await world.run(Promise.all(Array.from(word, async (letter, at) => {
        const sent = model.send({
          key: letter === "." ? null : letter.toLowerCase(),
          isTombstone: letter !== letter.toLowerCase(),
          transaction: null,
          timestampMs: clock.wallMs(),
          leaderEpoch: log.leaderEpoch,
          beginsWrite: at === 0,
        });
        const outcome = log.append(batchOf(sent), clock.wallMs());
        assert.ok(outcome.kind !== "refused");
        assert.equal(await log.durable(outcome.ticket), ErrorCode.NONE);
        model.acknowledged(sent, outcome.baseOffset);
      })));
    }
  }

  /** Compacts often enough for tombstones to expire. */
  async compact(): Promise<void> {
    const { world } = this;
    world.model.compacting();
    for (let pass = 0; pass < 3; pass++) {
      world.clock.jumpWall(2 * TOMBSTONE_MS);
      await world.run(world.broker!.compact());
    }
  }

  async backUp(): Promise<void> {
    assert.ok(await this.world.run(this.world.broker!.backUp(), { yields: true }));
  }

  /** Returns the name of the .log file that begins at an offset. */
  logAt(offset: number): string {
    const log = this.world.files.logs().find(({ baseOffset }) => baseOffset === offset);
    return log?.name ?? assert.fail(`no segment begins at offset ${offset}`);
  }

  bytesOf(name: string): Uint8Array {
    return this.world.files.get(name)!.bytes.slice();
  }

  /** Flips a bit in place. @param nth counts the batches that are still intact @param at a position in that batch */
  flip(name: string, nth: number, at = IN_RECORDS): void {
    const bytes = this.bytesOf(name);
    bytes[intactBatches(bytes).at(nth)!.position + at] ^= 1;
    this.world.files.overwrite(this.world.files.get(name)!, bytes);
  }

  /** Reads the log as far as it can be read, and resolves to the offsets of its records. */
  async consume(): Promise<number[]> {
    const { world, world: { model } } = this;
    const consumption = await world.consume("read_committed");
    model.missedBy(consumption);
    return Array.from(consumption.ids, (id) => model.sent[id].offset!);
  }

  /** Runs `kaas repair` until the broker is healthy. */
  async repair(): Promise<void> {
    for (let round = 0; round < REPAIR_ROUNDS && this.world.problems.length > 0; round++) {
      await this.operator.repair();
      await this.world.pass(HEALING_MS);
    }
  }

  /** Asserts that a consumer gets just these offsets once the healer has had its time, and that health agrees. */
  async assertServes(offsets: readonly number[]): Promise<void> {
    await this.consume();
    await this.world.pass(HEALING_MS);
    assert.deepEqual(await this.consume(), offsets);
    assert.deepEqual(this.world.problems, []);
  }
}

/** See `Sent.id` for where the ID goes. */
function batchOf({ id, key, isTombstone, timestampMs: timestamp }: Sent): Uint8Array {
  if (key === null) {
    const marker = { result: "commit", producerId: 1, producerEpoch: 0, coordinatorEpoch: id } as const;
    return buildEndTransactionMarker(marker, timestamp);
  }
  const value = new TextEncoder().encode(String(id).padStart(4, "0"));
  const record = isTombstone ? { key, value: null, headers: [{ key: "id", value }] } : { key, value };
  return buildBatch({ records: [record], timestamp });
}
