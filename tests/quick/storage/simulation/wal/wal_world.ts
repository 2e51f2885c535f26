/** Nodes that lead many partitions on one simulated disk, each with a write-ahead log, and all that they acknowledged. */

import assert from "node:assert/strict";
import { sleep } from "../../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { silentLogger } from "../../../../../lib/base/observability/logger.ts";
import { neededWals, partitionStateOf } from "../../../../../lib/partition_state.ts";
import { buildBatch } from "../../../../../lib/protocol/records/record.ts";
import { CommitBarrier } from "../../../../../lib/storage/commit_barrier.ts";
import { defaultLogConfig, type LogConfig } from "../../../../../lib/storage/log/log_config.ts";
import { createResources, type StorageResources } from "../../../../../lib/storage/log/resources.ts";
import { PartitionLog, type TakeOverOptions } from "../../../../../lib/storage/partition_log.ts";
import { type EntriesNeeded, walFolderOf } from "../../../../../lib/storage/wal/wal_files.ts";
import { WAL_LIMITS, WalCounters, WriteAheadLog } from "../../../../../lib/storage/wal/write_ahead_log.ts";
import { folderOf, replaceFile } from "../../../../../lib/volume/disk/atomic_replace.ts";
import type { Disk, FileHandle, OpenHints, OpenMode } from "../../../../../lib/volume/disk/disk.ts";
import { listIfExists } from "../../../../../lib/volume/disk/list_if_exists.ts";
import { fetchedRecords } from "../../../../support/brokers/wire_broker.ts";
import { DiskWrapper } from "../../../../support/simulation/flawed_disk.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../../support/simulation/simulated_disk.ts";
import { SECTOR_BYTES } from "../../../../support/simulation/simulated_volume.ts";
import { takeOverFolder } from "../../../../support/take_over.ts";

export const DATA = "/data";

export interface WalWorldOptions {
  readonly seed?: number;
  readonly partitions?: number;
  /** Default 0: every small commit uses the WAL. */
  readonly visitsPerSecond?: number;
  readonly setBytes?: number;
  readonly maxOpenHandles?: number;
  /** Default: a sector. */
  readonly blockBytes?: number;
  readonly config?: Partial<LogConfig>;
  readonly healing?: TakeOverOptions["healing"];
}

export function folderOfPartition(index: number): string {
  return `${DATA}/t/${index}`;
}

export class WalWorld {
  readonly clock = new SimulatedClock();
  readonly random: SeededRandom;
  readonly all: number[];
  /** The values of each partition, by offset. */
  readonly acknowledged: Map<number, string>[];
  /** The messages that were logged as errors. */
  readonly errors: string[] = [];
  disk: SimulatedDisk;
  /** Numbers sessions, leader epochs and values. */
  counter = 0;

  constructor(readonly options: WalWorldOptions) {
    this.random = new SeededRandom(options.seed ?? 0);
    this.disk = new SimulatedDisk({ random: this.random.fork(), clock: this.clock });
    this.all = Array.from({ length: options.partitions ?? 4 }, (_, index) => index);
    this.acknowledged = this.all.map(() => new Map());
  }

  /** Returns a world, and node 0 as the leader of all partitions. */
  static async create(options: WalWorldOptions = {}): Promise<{ world: WalWorld; leader: WalNode }> {
    const world = new WalWorld(options);
    for (const index of world.all) await world.disk.makeFolder(folderOfPartition(index));
    for (const folder of [`${DATA}/t`, DATA, "/"]) await world.disk.syncFolder(folder);
    return { world, leader: await world.node(0).lead() };
  }

  /** Starts a session. */
  node(nodeId: number, disk: Disk = this.disk): WalNode {
    return new WalNode(this, nodeId, new WatchedDisk(disk));
  }

  /** All machines lose power. */
  async crash(): Promise<void> {
    const next = this.disk.restart();
    await this.disk.settle();
    this.disk = next;
  }

  /** Lets time pass in small steps, with all the work that each step brings. */
  async pass(ms: number, stepMs = 100): Promise<void> {
    for (let passed = 0; passed < ms; passed += stepMs) {
      await this.disk.settle();
      this.clock.advance(stepMs);
    }
    await this.disk.settle();
  }

  /** Takes all partitions over after a power failure, and checks that nothing acknowledged is lost or damaged. */
  async survivesCrash(): Promise<WalNode> {
    await this.crash();
    const successor = await this.node(9).lead();
    await successor.check();
    assert.deepEqual(this.errors.filter((message) => message !== "partition stalled"), []);
    return successor;
  }

  async walFiles(nodeId = 0): Promise<{ path: string; size: number }[]> {
    const folder = walFolderOf(DATA, nodeId);
    const names = (await listIfExists(this.disk, folder)).filter(({ name }) => name.endsWith(".wal"));
    const paths = names.map(({ name }) => `${folder}/${name}`);
    return await Array.fromAsync(paths, async (path) => ({ path, size: (await this.disk.stat(path)).size }));
  }

  async walBytes(): Promise<number> {
    return (await this.walFiles()).reduce((sum, { size }) => sum + size, 0);
  }

  /** Returns the values that are in node 0's WAL files. */
  async valuesInWal(): Promise<string[]> {
    const files = await Array.fromAsync(await this.walFiles(), ({ path }) => this.disk.readFile(path));
    return files.flatMap((bytes) => new TextDecoder().decode(bytes).match(/<\d+>\.+/g) ?? []);
  }

  /** Durably replaces a file, as damage or an operator would. Null removes the file. */
  async setFile(path: string, bytes: Uint8Array | null): Promise<void> {
    const { disk } = this;
    const folder = folderOf(path);
    await disk.makeFolder(folder);
    if (bytes === null) await disk.remove(path);
    else await replaceFile(disk, path, bytes);
    for (const each of [folder, folderOf(folder), DATA]) await disk.syncFolder(each);
  }

  readonly areNeeded: EntriesNeeded = async ({ index, walId, logId }) => {
    const files = (await this.disk.list(folderOfPartition(index))).map(({ name }) => ({ name, size: 0 }));
    return neededWals(partitionStateOf(files)).some((one) => one.walId === walId && one.logId === logId);
  };
}

/** One session of a broker. */
export class WalNode {
  readonly logs: PartitionLog[] = [];
  readonly resources: StorageResources;
  readonly counters = new WalCounters();
  readonly barrier: CommitBarrier;
  readonly wal: WriteAheadLog;
  hasSession = true;
  roomBytes = Infinity;
  /** Whether each write fills its producer's window. Initially true in the worlds of odd seeds. */
  expedites: boolean;
  readonly #logger = { ...silentLogger, error: (message: string) => void this.world.errors.push(message) };

  constructor(private readonly world: WalWorld, nodeId: number, readonly disk: WatchedDisk) {
    const {
      clock,
      random,
      options: { visitsPerSecond = 0, blockBytes = SECTOR_BYTES, setBytes = 1_000_000, seed = 0 },
    } = world;
    this.resources = createResources({ maxOpenHandles: world.options.maxOpenHandles });
    this.expedites = seed % 2 === 1;
    this.barrier = new CommitBarrier(clock, () => this.hasSession, () => this.hasSession);
    this.wal = new WriteAheadLog({
      disk,
      clock,
      random,
      logger: this.#logger,
      dataFolder: DATA,
      nodeId,
      brokerEpoch: ++world.counter,
      barrier: this.barrier,
      handles: this.resources.handles,
      counters: this.counters,
      limits: { ...WAL_LIMITS, visitsPerSecond, blockBytes, minSetBytes: setBytes, maxSetBytes: setBytes },
      roomBytes: () => this.roomBytes,
    });
  }

  async lead(indexes = this.world.all, leaderEpoch = ++this.world.counter): Promise<this> {
    for (const index of indexes) {
      this.logs[index] = await takeOverFolder(this.disk, folderOfPartition(index), {
        leaderEpoch,
        clock: this.world.clock,
        logger: this.#logger,
        config: { ...defaultLogConfig, ...this.world.options.config },
        resources: this.resources,
        walAccess: { wal: this.wal, label: { topic: "t", topicId: "id", index } },
        healing: this.world.options.healing,
        barrier: this.barrier,
      });
    }
    return this;
  }

  /** Appends a record to each of these partitions, as one request does. Resolves to how many were acknowledged. */
  async write(indexes = this.world.all, valueBytes = 100): Promise<number> {
    const { world } = this;
    const results = await Promise.all(indexes.map(async (index) => {
      const value = `<${++world.counter}>`.padEnd(valueBytes, ".");
      const timestamp = world.clock.wallMs();
      const outcome = this.logs[index].append(buildBatch({ timestamp, records: [{ value }] }), timestamp);
      if (this.expedites) this.logs[index].expedite();
      if (outcome.kind === "refused" || await this.logs[index].durable(outcome.ticket) !== ErrorCode.NONE) return false;
      assert.ok(!world.acknowledged[index].has(outcome.baseOffset), "an acknowledged offset is lost");
      world.acknowledged[index].set(outcome.baseOffset, value);
      return true;
    }));
    return results.filter(Boolean).length;
  }

  /**
   * Sends the five requests that fill the window of a producer with Java's defaults. Resolves when all are answered.
   * @param between awaited before each request but the first. Without it, the requests arrive together.
   */
  async writeWindow(indexes = this.world.all, between?: () => Promise<void>): Promise<void> {
    const writes = [];
    for (let request = 1; request <= 5; request++) {
      if (request > 1 && between) await between();
      this.expedites = request === 5;
      writes.push(this.write(indexes, 16_000));
    }
    this.expedites = false;
    await Promise.all(writes);
  }

  /** Makes each sync take this long, and lets the WAL learn that. */
  async slowDown(syncMs: number): Promise<void> {
    const { world } = this;
    this.disk.before = (call) => call.startsWith("sync") && sleep(world.clock, syncMs);
    while (!this.wal.pipeline.isSlow) await Promise.all([this.write([0]), world.pass(4 * syncMs, syncMs)]);
  }

  /** Returns the value at an offset, or the error. */
  async read(index: number, offset: number): Promise<string | ErrorCode> {
    const read = await this.logs[index].read({ offset, maxBytes: 1, minOneBatch: true, limit: "highWatermark" });
    if (read.kind === "refused") return read.errorCode;
    const value = new TextDecoder().decode(fetchedRecords(read.bytes)[0]?.value ?? undefined);
    read.release();
    return value;
  }

  async check(indexes = this.world.all): Promise<void> {
    for (const index of indexes) {
      for (const [offset, value] of this.world.acknowledged[index]) {
        assert.equal(await this.read(index, offset), value, `offset ${offset} of partition ${index} is lost`);
      }
    }
  }

  async stop(): Promise<void> {
    for (const log of this.logs) await log?.relinquish();
    await this.wal.close(this.world.areNeeded);
  }
}

/** Records the calls on open files, and lets a test hold up, fail or skip them. */
class WatchedDisk extends DiskWrapper {
  calls: { call: string; bytes: number }[] = [];
  /** Gets calls such as `sync /data/t/0/….log`. */
  before: (call: string) => unknown = () => {};

  matching(pattern: RegExp) {
    return this.calls.filter(({ call }) => pattern.test(call));
  }

  /** Holds up the matching calls until the returned function is called. */
  hang(pattern: RegExp): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.before = (call) => pattern.test(call) && promise;
    return resolve;
  }

  override async open(opened: string, mode: OpenMode, hints?: OpenHints): Promise<FileHandle> {
    const handle = await super.open(opened, mode, hints);
    const { path } = handle;
    const note = async (name: string, bytes = 0) => {
      this.calls.push({ call: `${name} ${path}`, bytes });
      return await this.before(`${name} ${path}`);
    };
    return {
      path,
      read: (position, into) => note("read", into.length).then(() => handle.read(position, into)),
      write: (position, bytes) => note("write", bytes.length).then(() => handle.write(position, bytes)),
      sync: () => note("sync").then((verdict) => verdict === "skip" ? undefined : handle.sync()),
      truncate: (size) => handle.truncate(size),
      size: () => handle.size(),
      identity: () => handle.identity(),
      close: () => handle.close(),
    };
  }
}
