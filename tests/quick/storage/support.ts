/**
 * What the tests of storage share: a clock that only moves when told, batches, logs in folders of their own, and a disk
 * around the real one on which single operations can be made to fail or to wait.
 */

import assert from "node:assert/strict";
import type { Clock, Timer } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { type OffsetRange, union } from "../../../lib/base/offset_range.ts";
import { lastOffset, nextOffset, sizeInBytes } from "../../../lib/protocol/records/batch.ts";
import { buildEndTransactionMarker } from "../../../lib/protocol/records/control.ts";
import { type BatchInput, buildBatch, recordsOf } from "../../../lib/protocol/records/record.ts";
import type { AppendOutcome } from "../../../lib/storage/log/log_appender.ts";
import { defaultLogConfig, type LogConfig } from "../../../lib/storage/log/log_config.ts";
import type { ReadOutcome, ReadRequest } from "../../../lib/storage/log/log_reader.ts";
import { PartitionLog, type TakeOverOptions } from "../../../lib/storage/partition_log.ts";
import { acceptLosses, LossError, recordedLosses, shownOffsets } from "../../../lib/storage/repair/loss_report.ts";
import { WITHOUT_BACKUP } from "../../../lib/storage/repair/repair.ts";
import {
  type Disk,
  DiskError,
  type DiskErrorKind,
  type FileHandle,
  type OpenHints,
  type OpenMode,
} from "../../../lib/volume/disk/disk.ts";
import { Fence, LEADER_ROLE } from "../../../lib/volume/fence.ts";
import { takeOverFolder } from "../../support/take_over.ts";
import { isFencedRemoval, isOwnerName } from "../../support/volumes/fenced_names.ts";
import { HandleRegistry } from "../../support/volumes/handle_registry.ts";
import { parseUnchecked } from "../../support/volumes/json_files.ts";
import { noSession } from "../../support/volumes/no_session.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { unsyncedDisk } from "../../support/volumes/unsynced_disk.ts";

/** Time that stands still until `advance`. */
export class ManualClock implements Clock {
  nowMs = 5_000;
  readonly #timers = new Set<{ atMs: number; fire: () => void }>();

  wallMs(): number {
    return this.nowMs;
  }
  monotonicMs(): number {
    return this.nowMs;
  }
  schedule(delayMs: number, fire: () => void): Timer {
    const timer = { atMs: this.nowMs + delayMs, fire };
    this.#timers.add(timer);
    return { cancel: () => this.#timers.delete(timer) };
  }
  advance(ms: number): void {
    this.nowMs += ms;
    for (const timer of [...this.#timers]) {
      if (timer.atMs <= this.nowMs && this.#timers.delete(timer)) timer.fire();
    }
  }
}

/** What {@link HookedDisk} asks before it does something. A hook may throw a DiskError, or (if async) wait. */
export type Hook = (operation: string, path: string) => void | Promise<void>;

/** The real disk with a hook before each operation, which awaits it. */
export class HookedDisk implements Disk {
  readonly writerId = "test";
  hook: Hook = () => {};
  /** Every operation as `operation name`, in order. */
  readonly operations: string[] = [];

  /** Bytes that reads of open files asked for. */
  bytesAsked = 0;
  /** Bytes written to open files, by path. */
  readonly bytesWritten = new Map<string, number>();

  readonly #running = new Set<Promise<unknown>>();

  constructor(readonly inner: Disk = unsyncedDisk) {}

  /** Resolves when each operation has ended, or waits in the hook. */
  async settled(): Promise<void> {
    do {
      await Promise.allSettled(this.#running);
      await new Promise((resolve) => setTimeout(resolve));
    } while (this.#running.size > 0);
  }

  async #run<T>(operation: string, path: string, run: () => Promise<T>): Promise<T> {
    await this.#begin(operation, path);
    return await this.#track(run());
  }
  async #track<T>(running: Promise<T>): Promise<T> {
    this.#running.add(running);
    return await running.finally(() => this.#running.delete(running));
  }
  async #begin(operation: string, path: string): Promise<void> {
    this.operations.push(`${operation} ${path.slice(path.lastIndexOf("/") + 1)}`);
    await this.hook(operation, path);
  }
  #wrap(handle: FileHandle): FileHandle {
    return {
      path: handle.path,
      read: async (position, into) => {
        await this.#begin("read", handle.path);
        this.bytesAsked += into.byteLength;
        return await handle.read(position, into);
      },
      write: async (position, bytes) => {
        try {
          await this.#begin("write", handle.path);
        } catch (error) {
          // A volume that fills up takes a part first.
          await handle.write(position, bytes.subarray(0, bytes.byteLength >> 1));
          throw error;
        }
        await this.#track(handle.write(position, bytes));
        this.bytesWritten.set(handle.path, (this.bytesWritten.get(handle.path) ?? 0) + bytes.byteLength);
      },
      sync: async () => {
        await this.#begin("sync", handle.path);
        await this.#track(handle.sync());
      },
      truncate: async (size) => {
        await this.#begin("truncate", handle.path);
        await handle.truncate(size);
      },
      size: () => handle.size(),
      identity: () => this.#track(handle.identity()),
      close: () => this.#track(handle.close()),
    };
  }
  async open(path: string, mode: OpenMode, hints?: OpenHints): Promise<FileHandle> {
    return this.#wrap(await this.#run(`open-${mode}`, path, () => this.inner.open(path, mode, hints)));
  }
  async list(path: string) {
    return await this.#run("list", path, () => this.inner.list(path));
  }

  async refresh(path: string): Promise<void> {
    await this.list(path);
  }
  async stat(path: string) {
    return await this.#run("stat", path, () => this.inner.stat(path));
  }
  async readFile(path: string) {
    return await this.#run("readFile", path, () => this.inner.readFile(path));
  }
  async makeFolder(path: string, options?: { parents?: boolean }) {
    return await this.#run("makeFolder", path, () => this.inner.makeFolder(path, options));
  }
  async rename(from: string, to: string) {
    const [operation, path] = isFencedRemoval(to) ? ["remove", from] : ["rename", to];
    return await this.#run(operation, path, () => this.inner.rename(from, to));
  }
  link(from: string, to: string): Promise<void> {
    return this.#run("link", to, () => this.inner.link(from, to));
  }
  async remove(path: string, options?: { recursive?: boolean }) {
    return await this.#run("remove", path, () => this.inner.remove(path, options));
  }
  async syncFolder(path: string) {
    return await this.#run("syncFolder", path, () => this.inner.syncFolder(path));
  }
  async space(path: string) {
    return await this.inner.space(path);
  }
}

/** A hook that lets operations on matching paths fail. */
export function failing(operation: string, match: RegExp, kind: DiskErrorKind = "io"): Hook {
  return (op, path) => {
    if (op === operation && match.test(path)) throw new DiskError(kind, op, path);
  };
}

/** A folder for one partition, a disk that watches over its handles, and what a takeover takes by default. */
export class Bench {
  readonly clock = new ManualClock();
  readonly hooked = new HookedDisk();
  readonly registry = new HandleRegistry(this.hooked);
  readonly messages: string[] = [];

  constructor(readonly folder: string) {}

  get disk(): Disk {
    return this.registry;
  }

  takeOver(
    leaderEpoch: number,
    config: Partial<LogConfig> = {},
    options: Partial<TakeOverOptions> = {},
  ): Promise<PartitionLog> {
    const note = (message: string, fields?: Readonly<Record<string, unknown>>) => {
      this.messages.push(`${message} ${JSON.stringify(fields)}`);
    };
    return takeOverFolder(this.disk, this.folder, {
      barrier: noSession,
      leaderEpoch,
      config: { ...defaultLogConfig, ...config },
      clock: this.clock,
      logger: { info: note, warn: note, error: note },
      ...options,
    });
  }

  /** Accepts the recorded losses as `kaas repair` does, and takes over without a backup. */
  async takeOverAccepting(leaderEpoch: number, config: Partial<LogConfig> = {}): Promise<PartitionLog> {
    await acceptRecordedLosses(this.disk, this.folder);
    return await this.takeOver(leaderEpoch, config, { healing: WITHOUT_BACKUP });
  }

  /** Deposes whoever leads. */
  fence(): Promise<Fence> {
    return Fence.acquire(this.disk, this.folder, { role: LEADER_ROLE, epoch: 0 });
  }

  /** Empties the folder. */
  clear(): void {
    for (const { name } of [...Deno.readDirSync(this.folder)]) Deno.removeSync(this.path(name), { recursive: true });
  }

  /** Names in the folder, sorted, without the fence. */
  names(): string[] {
    return [...Deno.readDirSync(this.folder)].filter(({ name }) => !isOwnerName(name)).map((entry) => entry.name)
      .sort();
  }

  /** What a process that was killed leaves: its handles go, nothing else happens. */
  async kill(log: PartitionLog): Promise<void> {
    await log.abandon();
    this.assertClosed();
  }

  assertClosed(): void {
    assert.deepEqual(this.registry.openPaths(this.folder), []);
  }

  path(name: string): string {
    return `${this.folder}/${name}`;
  }

  json(name: string): Record<string, unknown> {
    return parseUnchecked(Deno.readTextFileSync(this.path(name)));
  }

  writeJson(name: string, value: unknown): void {
    Deno.writeTextFileSync(this.path(name), JSON.stringify(value));
  }
}

/** A test with a partition's folder of its own, removed afterwards. */
export function storageTest(name: string, test: (bench: Bench) => Promise<void>, { ignore = false } = {}): void {
  Deno.test(name, { ignore }, async () => {
    using folder = temporaryFolder();
    const bench = new Bench(folder.path);
    await test(bench);
    bench.assertClosed();
  });
}

/** A batch of `count` small records, all with one time stamp. */
export function batchOf(count: number, input: Partial<BatchInput> = {}): Uint8Array {
  const records = Array.from({ length: count }, (_, i) => ({ value: `value ${i}` }));
  return buildBatch({ timestamp: 1_000, records, ...input });
}

/** A batch whose single record has a value of `bytes` bytes. */
export function batchOfBytes(bytes: number, input: Partial<BatchInput> = {}): Uint8Array {
  return buildBatch({ timestamp: 1_000, records: [{ value: new Uint8Array(bytes).fill(0x61) }], ...input });
}

export type Appended = AppendOutcome & { kind: "appended" };

/** Appends, which must succeed, without waiting for durability. */
export function append(log: PartitionLog, batch: Uint8Array, nowMs = 5_000): Appended {
  const outcome = log.append(batch, nowMs);
  assert.equal(outcome.kind, "appended", JSON.stringify(outcome));
  return outcome as Appended;
}

/** Appends and waits until that is durable. */
export async function produce(log: PartitionLog, batch: Uint8Array, nowMs = 5_000): Promise<Appended> {
  const outcome = append(log, batch, nowMs);
  assert.equal(await log.durable(outcome.ticket), 0);
  return outcome;
}

/** A read that must give batches. */
export async function read(
  log: PartitionLog,
  request: Partial<ReadRequest> = {},
): Promise<ReadOutcome & { kind: "batches" }> {
  const outcome = await log.read({
    offset: 0,
    maxBytes: 1 << 20,
    minOneBatch: true,
    limit: "highWatermark",
    ...request,
  });
  assert.equal(outcome.kind, "batches", JSON.stringify(outcome));
  return outcome as ReadOutcome & { kind: "batches" };
}

/** The offset ranges of whole batches. */
export function rangesOf(bytes: Uint8Array): [first: number, last: number][] {
  const ranges: [number, number][] = [];
  for (let at = 0; at < bytes.byteLength; at += sizeInBytes(bytes, at)) {
    const batch = bytes.subarray(at, at + sizeInBytes(bytes, at));
    assert.equal(batch.byteLength, sizeInBytes(batch), "a batch is cut short");
    const records = recordsOf(batch);
    assert.ok(Array.isArray(records), "a batch cannot be read");
    ranges.push([nextOffset(batch) - records.length, lastOffset(batch)]);
  }
  return ranges;
}

/** Everything that a consumer reads from `offset` on: the values, each with its offset. */
export async function consume(
  log: PartitionLog,
  offset = log.logStartOffset,
): Promise<{ offset: number; value: string }[]> {
  const all: { offset: number; value: string }[] = [];
  for (;;) {
    const { bytes, release } = await read(log, { offset });
    if (bytes.byteLength === 0) return all;
    for (let at = 0; at < bytes.byteLength; at += sizeInBytes(bytes, at)) {
      const records = recordsOf(bytes.subarray(at, at + sizeInBytes(bytes, at)));
      assert.ok(Array.isArray(records));
      for (const record of records) {
        if (record.offset < offset) continue;
        all.push({ offset: record.offset, value: new TextDecoder().decode(record.value ?? undefined) });
        offset = record.offset + 1;
      }
      offset = nextOffset(bytes, at);
    }
    release();
  }
}

/** The offsets that {@link consume} gives. */
export async function offsetsOf(log: PartitionLog, offset?: number): Promise<number[]> {
  return (await consume(log, offset)).map((record) => record.offset);
}

/** Turns one bit of a byte round. */
export function damage(path: string, position: number): void {
  const bytes = Deno.readFileSync(path);
  bytes[position] ^= 0x10;
  Deno.writeFileSync(path, bytes);
}

/** `count` numbers from `first` on. */
export function numbers(first: number, count: number): number[] {
  return Array.from({ length: count }, (_, i) => first + i);
}

export function endMarker(producerId: number, result: "commit" | "abort"): Uint8Array {
  return buildEndTransactionMarker({ result, producerId, producerEpoch: 0, coordinatorEpoch: 0 }, 1_000);
}

export function offsetRange(firstOffset: number, endOffset: number): OffsetRange {
  return { firstOffset, endOffset };
}

/** The error of a takeover that must leave its partition offline because of a loss. */
export async function lossErrorOf(takingOver: Promise<PartitionLog>): Promise<LossError> {
  const outcome = await takingOver.then((log) => log.abandon(), (error) => error);
  if (outcome instanceof LossError) return outcome;
  throw outcome ?? new assert.AssertionError({ message: "the takeover has succeeded despite a loss" });
}

/** The offsets that such a takeover asks a person to give up. They end at Infinity if the log's end is unknown. */
export async function offlineFor(takingOver: Promise<PartitionLog>): Promise<OffsetRange[]> {
  return union((await lossErrorOf(takingOver)).losses.flatMap(shownOffsets));
}

/** Asks the leader to give up what it has reported, which must be something. */
export async function acceptRecordedLosses(disk: Disk, folder: string): Promise<void> {
  const losses = await recordedLosses(disk, folder);
  assert.notDeepEqual(losses, [], "no loss is recorded");
  await acceptLosses(disk, folder, losses);
}

/** Has an open log examine all its segments, and act on an accepted loss. It stalls if that changes a file. */
export function healWithoutBackup(log: PartitionLog): Promise<void> {
  log.suspect(0, log.logEndOffset);
  return log.heal(WITHOUT_BACKUP);
}

/** The error of a `read_committed` fetch; NONE if it has none. */
export async function errorAt(log: PartitionLog, offset: number): Promise<ErrorCode> {
  const outcome = await log.read({ offset, maxBytes: 1000, minOneBatch: true, limit: "lastStableOffset" });
  if (outcome.kind === "refused") return outcome.errorCode;
  outcome.release();
  return ErrorCode.NONE;
}
