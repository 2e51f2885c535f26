/** The volume, the clock and the broker process of one schedule, and the clients that feed the model. */

import { afterMicrotasks, nextTurn } from "../../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import type { Logger } from "../../../../../lib/base/observability/logger.ts";
import type { OffsetRange } from "../../../../../lib/base/offset_range.ts";
import type { Arrival } from "../../../../../lib/broker/partitions/partition_moves.ts";
import * as batches from "../../../../../lib/protocol/records/batch.ts";
import { readEndTransactionMarker } from "../../../../../lib/protocol/records/control.ts";
import { type BatchRecord, recordsOf } from "../../../../../lib/protocol/records/record.ts";
import type { ReadOutcome } from "../../../../../lib/storage/log/log_reader.ts";
import type { PartitionLog } from "../../../../../lib/storage/partition_log.ts";
import type { Disk } from "../../../../../lib/volume/disk/disk.ts";
import type { TestBrokerOptions } from "../../../../support/brokers/test_broker.ts";
import { ProcessGate } from "../../../../support/simulation/process_gate.ts";
import type { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../../support/simulation/simulated_disk.ts";
import { RepairBroker } from "./broker.ts";
import { failingDisk, type FailingDiskOptions, type ReadFault } from "./failing_disk.ts";
import { type Consumption, Model, Violation } from "./model.ts";
import { idOf, PartitionFiles } from "./partition_files.ts";

/** What is wrong with a broker that the simulation must catch. */
export interface Flaws {
  wrapDisk?(disk: Disk): Disk;
  readonly listsNoAborts?: boolean;
  readonly hidesProblems?: boolean;
}

/** Work that takes longer than this, in simulated time, hangs. */
const HANG_MS = 600_000;
/** Work that has not used the disk for so many turns of the real event loop waits for the simulated clock. */
const IDLE_TURNS = 300;

export class World {
  readonly clock = new SimulatedClock();
  readonly model = new Model();
  readonly files = new PartitionFiles(() => this.disk, () => this.clock.wallMs());
  /** The steps and the broker's log, for a failing seed to print. */
  readonly trace: string[] = [];
  disk: SimulatedDisk;
  faults: ReadFault[] = [];
  /** Null while no broker runs, or one is starting. */
  broker: RepairBroker | null = null;
  /** The latest leader epoch. */
  epoch = 0;
  /** The broker is killed before this many further changes of the volume. */
  changesUntilKill = Infinity;
  /** Set once an interrupted takeover, a power cut or a deletion may have removed the evidence of a clean stop. */
  mayLookCrashed = false;
  /** Called whenever a leader may have begun or ended. */
  onLeader = () => {};
  holdsWrite: FailingDiskOptions["holdsWrite"];
  #gate: ProcessGate | null = null;
  #nodeId = 0;

  constructor(
    readonly random: SeededRandom,
    readonly settings: TestBrokerOptions["settings"],
    private readonly isTiered: boolean,
    private readonly flaws: Flaws,
  ) {
    this.disk = new SimulatedDisk({ random: random.fork(), clock: this.clock, syncTurns: 3 });
  }

  get activeFaults(): ReadFault[] {
    return this.faults.filter(({ untilMs }) => untilMs > this.clock.monotonicMs());
  }

  /** What `kaas health` lists. */
  get problems(): string[] {
    return this.broker === null ? ["no broker runs"] : this.flaws.hidesProblems ? [] : this.broker.problems;
  }

  diskOf(victim: "broker" | "command", hooks: Partial<FailingDiskOptions> = {}): Disk {
    const faults = () => this.activeFaults.filter(({ victims }) => victims.includes(victim));
    return failingDisk({ ...hooks, disk: this.disk, random: this.random.fork(), faults });
  }

  /** @param arrival set to start the other node */
  async start(arrival?: Arrival): Promise<void> {
    const { clock, settings, isTiered, flaws: { wrapDisk = (disk) => disk } } = this;
    const disk = this.diskOf("broker", {
      onChange: () => this.changesUntilKill-- <= 0 && this.kill(),
      holdsWrite: (...write) => this.holdsWrite?.(...write) ?? false,
    });
    const gate = this.#gate = new ProcessGate(clock, wrapDisk(disk), 0);
    if (arrival !== undefined) this.#nodeId = 1 - this.#nodeId;
    const log = (message: string, fields = {}) => void this.trace.push(`    ${message} ${JSON.stringify(fields)}`);
    const logger = { debug() {}, info: log, warn: log, error: log } as unknown as Logger;
    const nextEpoch = () => ++this.epoch;
    const options = {
      gate,
      random: this.random.fork(),
      logger,
      nodeId: this.#nodeId,
      settings,
      isTiered,
      arrival,
      nextEpoch,
    };
    const broker = await this.run(RepairBroker.start(options));
    if (this.#gate === gate) this.broker = broker!;
  }

  kill(): void {
    this.mayLookCrashed ||= this.changesUntilKill <= 0 || this.broker?.partition?.state === "opening";
    if (this.#gate !== null) this.trace.push("    the process has ended");
    this.#gate?.kill();
    this.#gate = null;
    this.broker = null;
    this.changesUntilKill = Infinity;
  }

  /**
   * Lets time pass until the broker has done `work`. Resolves to undefined if the broker is killed first.
   * @param yields whether the work waits for turns of the real event loop
   */
  async run<T>(work: Promise<T>, { yields = false } = {}): Promise<T | undefined> {
    let isDone = false;
    work.finally(() => isDone = true).catch(() => {});
    const isOver = () => isDone || this.#gate === null;
    for (let waitedMs = 0, stepMs = 2; waitedMs < HANG_MS; waitedMs += stepMs, stepMs = Math.min(2 * stepMs, 500)) {
      await afterMicrotasks();
      for (let idle = 0; yields && idle < IDLE_TURNS && !isOver(); idle++) {
        const { operations } = this.disk;
        await nextTurn();
        if (this.disk.operations !== operations) idle = 0;
      }
      if (isOver()) return isDone ? await work : undefined;
      this.clock.advance(stepMs);
    }
    throw new Violation("recovery", "the broker hangs");
  }

  async pass(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += 500) {
      this.clock.advance(Math.min(500, ms - passedMs));
      await afterMicrotasks();
    }
  }

  /** Returns the log as a request would get it, or null after an error. */
  async log(): Promise<PartitionLog | null> {
    const log = this.broker && await this.run(Promise.resolve(this.broker.partition.log()));
    this.onLeader();
    return typeof log === "object" ? log : null;
  }

  async deleteRecords(offset: number): Promise<void> {
    const log = await this.log();
    if (log === null) return;
    this.trace.push(`    before offset ${offset}`);
    this.model.deleting(offset);
    await this.run(log.deleteRecords(offset));
  }

  /** Reads from the log start offset to the end, as Java's consumer does. Asks three times before it gives up. */
  async consume(isolation: Consumption["isolation"]): Promise<Consumption> {
    const ids = new Set<number>();
    const passed: OffsetRange[] = [];
    const limit = isolation === "read_committed" ? "lastStableOffset" : "highWatermark";
    const maxBytes = this.random.pick([1, 300, 8000]);
    let offset = -1;
    let failure = "";
    for (let attempt = 0; attempt < 3;) {
      const log = await this.log();
      if (offset < 0 && log !== null) {
        offset = log.logStartOffset;
        passed.push({ firstOffset: 0, endOffset: offset });
      }
      const read = log && await this.run(Promise.resolve(log.read({ offset, maxBytes, minOneBatch: true, limit })));
      // The last stable offset may lie inside a gap.
      const waits = read?.kind === "batches" && read.bytes.length === 0 && read[limit] < read.highWatermark;
      if (read?.kind === "batches" && (offset >= read[limit] || waits)) {
        return { isolation, ids, passed, failure: null };
      }
      const endOffset = read?.kind === "batches" ? this.#deliver(read, offset, isolation, ids) : offset;
      if (endOffset > offset) {
        passed.push({ firstOffset: offset, endOffset });
        offset = endOffset;
        attempt = 0;
        continue;
      }
      const errorCode = read?.kind === "refused" ? read.errorCode : null;
      failure = `${isolation} stops at offset ${offset} (${read ? errorCode ?? "no valid batch" : "no log"})`;
      if (errorCode === ErrorCode.OFFSET_OUT_OF_RANGE) offset = -1;
      attempt++;
      await this.pass(500);
    }
    return { isolation, ids, passed, failure };
  }

  /** Hands the records of a response to the application, up to the first wrong CRC. Returns the next offset. */
  #deliver(
    read: ReadOutcome & { kind: "batches" },
    offset: number,
    isolation: Consumption["isolation"],
    ids: Set<number>,
  ) {
    const { bytes } = read;
    const listed = this.flaws.listsNoAborts ? [] : [...read.abortedTransactions];
    const aborting = new Set<number>();
    for (let at = 0; at < bytes.length && batches.checkBatch(bytes, at) === "whole";) {
      const batch = bytes.subarray(at, at += batches.sizeInBytes(bytes, at));
      const producerId = batches.producerId(batch);
      while (listed[0]?.firstOffset <= batches.lastOffset(batch)) aborting.add(listed.shift()!.producerId);
      if (batches.isControl(batch)) {
        if (readEndTransactionMarker(batch)?.result === "abort") aborting.delete(producerId);
      } else if (!batches.isTransactional(batch) || !aborting.has(producerId)) {
        for (const record of (recordsOf(batch) as BatchRecord[]).filter((record) => record.offset >= offset)) {
          this.model.consumed(idOf(record), record.offset, isolation);
          ids.add(idOf(record));
        }
      }
      offset = Math.max(offset, batches.nextOffset(batch));
    }
    read.release();
    return offset;
  }
}
