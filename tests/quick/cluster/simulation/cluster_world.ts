/**
 * Several brokers on one volume, with a network for heartbeats: each is the real member of a cluster (`lib/broker/join_cluster.ts`)
 * behind a gate that pauses and kills it. Clients append to and read from whichever of them lets them, as the handlers of
 * Produce and Fetch do; what they saw is held against these rules, at every step:
 *
 * - one history: whoever reads an offset, whenever and wherever, reads the same record there;
 * - an acknowledged record stands at the offset that was acknowledged, for ever;
 * - no record is read at two offsets;
 * - nothing is acknowledged that was appended after a later leader epoch had acknowledged something;
 * - whoever removes a segment does not have it open, and a broker with a session has nothing open of what it does not lead;
 * - no segment is removed that holds a live record: one that is neither deleted nor a deposed leader's.
 */

import { Yielder } from "../../../../lib/base/async/yielding.ts";
import { type Clock, sleep, within } from "../../../../lib/base/clock.ts";
import { ErrorCode, isRefusal } from "../../../../lib/base/errors.ts";
import { memoryBudget } from "../../../../lib/base/memory_budget.ts";
import { createLogger, type Logger, silentLogger } from "../../../../lib/base/observability/logger.ts";
import { connectObjectStores } from "../../../../lib/broker/backup/object_stores.ts";
import { type ClusterNode, joinCluster } from "../../../../lib/broker/join_cluster.ts";
import { BatchThread } from "../../../../lib/broker/partitions/batch_thread.ts";
import { brokersFolder, lockPath } from "../../../../lib/cluster/membership/membership.ts";
import { DataFolders } from "../../../../lib/cluster/topics/data_folders.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import type { InterBrokerConnections } from "../../../../lib/network/client/broker_connections.ts";
import { brokerHeartbeatRequest } from "../../../../lib/protocol/messages/broker_heartbeat.ts";
import { sizeInBytes } from "../../../../lib/protocol/records/batch.ts";
import { buildBatch, recordsOf } from "../../../../lib/protocol/records/record.ts";
import { CleanerPace } from "../../../../lib/storage/compaction/cleaner_thread_pace.ts";
import { inlineCleaner } from "../../../../lib/storage/compaction/cleaning_task.ts";
import { readManifest } from "../../../../lib/storage/side_files/manifest.ts";
import { readPartitionFolder } from "../../../../lib/storage/takeover/partition_folder.ts";
import { DiskError, ignoreDiskError } from "../../../../lib/volume/disk/disk.ts";
import type { MachineLocks } from "../../../../lib/volume/disk/machine.ts";
import { GuardedDisk } from "../../../../lib/volume/isolation/guarded_disk.ts";
import { noAuthorizer } from "../../../support/brokers/no_authorizer.ts";
import { ProcessGate } from "../../../support/simulation/process_gate.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { VolumeTrouble } from "../../../support/simulation/volume_trouble.ts";

const DATA = "/data";

/** A rule of the file's head was broken. */
export class Violation extends Error {
  override readonly name = "Violation";
}

/** One broker's process. */
export interface Process {
  readonly nodeId: number;
  readonly gate: ProcessGate;
  node: ClusterNode | null;
  /** Whether it has begun to act on assignments. */
  leads: boolean;
  /** The requests of clients that it has got. */
  requests: number;
  /** Resolves when the process has ended by itself. */
  ended: Promise<void> | null;
}

interface History {
  /** Record by offset. */
  readonly at: Map<number, number>;
  readonly offsetOf: Map<number, number>;
  /** Acknowledged records with their offsets. */
  readonly acknowledged: Map<number, number>;
  /** Highest leader epoch that anything was acknowledged under. */
  epoch: number;
  /** Records below may have been deleted: somebody asked for it. */
  deletedBelow: number;
}

/** What a schedule is told to get wrong, to see that it is noticed. */
export interface Flaws {
  readonly clocksStop?: boolean;
  /** Brokers acknowledge whatever is synced, with or without a session. */
  readonly acknowledgesWithoutSession?: boolean;
  /** Brokers do not look whether their session has been revoked. */
  readonly skipsCheck?: boolean;
  /** The controller moves partitions as soon as it has revoked a session. */
  readonly skipsWait?: boolean;
}

export interface WorldOptions {
  readonly isOneMachine?: boolean;
  readonly attributeCacheMs?: number;
  /** Whether brokers use a guarded disk, and feel {@link ClusterWorld.trouble}. That is much slower. */
  readonly isGuarded?: boolean;
  /** Additional data folders. */
  readonly otherFolders?: readonly string[];
  readonly settings?: Parameters<typeof BrokerConfig.of>[0];
}

/** See the file's head. */
export class ClusterWorld {
  readonly trouble = new VolumeTrouble();
  /** Reads that returned the record that they asked for. */
  reads = 0;
  readonly clock = new SimulatedClock();
  readonly disk: SimulatedDisk;
  readonly random: SeededRandom;
  readonly processes = new Map<number, Process>();
  readonly log: string[] = [];
  readonly #histories = new Map<string, History>();
  readonly #locks = new Map<string, number>();
  readonly #background = new Set<Promise<void>>();
  /** Whether all brokers run on one machine, where a death is known at once; else only their silence tells. */
  readonly #isOneMachine: boolean;
  /** How late brokers may see what others change of names and sizes. */
  readonly #attributeCacheMs: number;
  /** The chance that a heartbeat, or its response, is lost. */
  heartbeatLoss: number;
  /** Returns whether the connections from one broker to another are lost without a trace. */
  isCut = (_from: number, _to: number) => false;
  /** Returns whether a firewall resets the connections from one broker to another. */
  isRejected = (_from: number, _to: number) => false;
  /** Whether the machine of a dead broker still answers. */
  refusesConnections = false;
  #nextRecord = 1;
  acknowledged = 0;
  /** Set by whatever went wrong in the background. */
  failure: unknown = null;

  constructor(
    readonly seed: number,
    readonly sessionMs: number,
    readonly flaws: Flaws = {},
    private readonly options: WorldOptions = {},
  ) {
    this.random = new SeededRandom(seed);
    this.#isOneMachine = options.isOneMachine ?? this.random.chance(0.5);
    this.#attributeCacheMs = options.attributeCacheMs ?? (this.#isOneMachine || this.random.chance(0.5) ? 0 : 60_000);
    this.heartbeatLoss = this.random.pick([0, 0, 0.2, 1]);
    this.disk = new SimulatedDisk({ random: this.random.fork(), clock: this.clock, syncTurns: 6 });
  }

  note(text: string): void {
    this.log.push(`${String(Math.round(this.clock.monotonicMs())).padStart(7)} ${text}`);
  }

  async prepare(): Promise<void> {
    await this.disk.makeFolder(brokersFolder(DATA));
    const { otherFolders } = this.options;
    // Registering a folder needs the real event loop, which does not turn while simulated time passes.
    if (otherFolders) {
      await DataFolders.open({
        disk: this.disk,
        logger: silentLogger,
        paths: [DATA, ...otherFolders],
        clusterId: "id",
      });
    }
  }

  /** Lets time pass, in small steps, and everything happen that it brings. */
  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0;) {
      const step = Math.min(left, 1 + this.random.below(20));
      this.clock.advance(step);
      left -= step;
      await this.disk.settle();
      if (this.failure !== null) throw this.failure;
    }
  }

  /** Starts the broker of that node id, which must not run. */
  start(nodeId: number): void {
    const skewMs = this.random.below(600_000);
    const gate = new ProcessGate(this.clock, this.disk, skewMs, {
      clockStops: this.flaws.clocksStop,
      attributeCacheMs: this.#attributeCacheMs,
      removing: async (path, isOpen) => {
        if (!isSegment(path)) return;
        if (isOpen) this.failure ??= new Violation(`${nodeId} removes ${path} while it is open`);
        else if (await this.#holdsLiveRecords(path)) {
          this.failure ??= new Violation(`${nodeId} removes ${path}, which is live`);
        }
      },
    });
    const process: Process = { nodeId, gate, node: null, leads: false, requests: 0, ended: null };
    this.processes.set(nodeId, process);
    this.note(`start ${nodeId}`);
    this.#inBackground(async () => {
      try {
        const logger = this.#loggerOf(nodeId);
        const paths = [DATA, ...this.options.otherFolders ?? []];
        const config = BrokerConfig.of({
          "node.id": nodeId,
          "broker.session.timeout.ms": this.sessionMs,
          "log.dirs": paths,
          "log.dir.ballast.bytes": 64 * 1024,
          ...this.options.settings,
        });
        const sparePool = () => this.trouble.poolOf(gate);
        const guardedDisk = new GuardedDisk({ disk: sparePool(), clock: gate.clock, logger, config, sparePool });
        const disk = this.options.isGuarded ? guardedDisk : gate.disk;
        const hasHang = (path: string) => guardedDisk.threadsAt(path).hungCount > 0;
        const platform = { disk, clock: gate.clock, random: this.random.fork(), logger };
        const node = await joinCluster(platform, {
          format: { isCurrent: true },
          guardedDisk,
          config,
          authorizer: noAuthorizer,
          folders: await DataFolders.open({ disk, logger, paths, clusterId: "id", hasHang }),
          remote: connectObjectStores(platform, config, null).reader,
          healthUrl: null,
          network: { connect: () => this.#connectionsOf(process) },
          nextSocketPoll: () => Promise.resolve(),
          clientActivity: () => process.requests,
          cleaning: inlineCleaner(paceOf(gate.clock)),
          memory: memoryBudget(),
          yielder: new Yielder(),
          batchThread: new BatchThread({ module: null, clock: gate.clock }),
          dataFolder: DATA,
          machine: { host: this.#isOneMachine ? "machine" : `machine ${nodeId}`, bootMs: 0 },
          locks: this.#locksOf(nodeId),
          listeners: [{ name: "PLAINTEXT", host: "localhost", port: 9000 + nodeId % 1000 }],
        });
        process.node = node;
        const { membership } = node;
        if (this.flaws.acknowledgesWithoutSession) membership.verify = membership.confirm = () => true;
        if (this.flaws.skipsCheck) membership.verify = () => membership.confirm();
        void node.membership.superseded.then((why) => {
          this.note(`${nodeId} superseded: ${why}`);
          this.kill(process);
        });
        await node.start();
        process.leads = true;
        this.note(`${nodeId} leads as ${node.membership.brokerEpoch}`);
      } catch (error) {
        if (!(error instanceof DiskError) && (error as Error).name !== "NodeIdInUseError") throw error;
        this.note(`${nodeId} does not start: ${error}`);
        this.kill(process);
      }
    });
  }

  /** SIGKILL. */
  kill(process: Process): void {
    this.note(`kill ${process.nodeId}`);
    process.gate.kill();
    this.#locks.delete(lockPath(DATA, process.nodeId));
    if (this.processes.get(process.nodeId) === process) this.processes.delete(process.nodeId);
  }

  /** SIGTERM. */
  terminate(process: Process): void {
    const { node, nodeId } = process;
    if (node === null || process.ended !== null) return;
    this.note(`terminate ${nodeId}`);
    process.ended = this.#inBackground(async () => {
      await node.shutdown.handOver(2 * this.sessionMs);
      await node.stop().catch((error) => this.note(`${nodeId} left with: ${error}`));
      this.note(`${nodeId} has left`);
      this.kill(process);
    });
  }

  /** SIGSTOP or suspension, in the middle of whatever the process does: after so many turns of the event loop. */
  async pause({ nodeId, gate }: Process, turns: number): Promise<void> {
    for (; turns > 0; turns--) await null;
    const isSuspended = this.random.chance(0.5);
    this.note(`${isSuspended ? "suspend" : "pause"} ${nodeId}`);
    gate.pause(isSuspended);
  }

  /** Has the controller revoke the session of a broker, however healthy that is. */
  revoke({ nodeId }: Process): void {
    const { brokers } = this.processes.values().find(({ node }) => node?.controller.isActive)?.node ?? {};
    const { record } = brokers?.observations().find(({ record, alive }) => alive && record.nodeId === nodeId) ?? {};
    if (!brokers || !record) return;
    this.note(`revoke ${nodeId}`);
    this.#inBackground(async () => {
      await brokers.revoke(record).catch(ignoreDiskError);
      if (this.flaws.skipsWait) brokers.markExpired(record.holder, record.epoch);
    });
  }

  /** Empties a file below `__cluster`, if it exists. */
  async empty(name: string): Promise<void> {
    this.note(`empty ${name}`);
    const file = await this.disk.open(`${DATA}/__cluster/${name}`, "write").catch(ignoreDiskError);
    await file?.truncate(0).catch(ignoreDiskError);
    await file?.close();
  }

  /** The brokers that believe to lead a partition; one that is paused finds what it is sent when it goes on. */
  leaders(topic: string, partition: number): Process[] {
    return [...this.processes.values()].filter(({ node }) =>
      node?.storage.partitions.get(topic, partition) !== undefined
    );
  }

  /** Whether the broker of that node id leads everything that there is, and serves groups and transactions. */
  leadsAll(nodeId: number): boolean {
    const process = this.processes.get(nodeId);
    if (process?.node == null || !process.leads) return false;
    const { metadata: { topics }, storage: { partitions }, coordinators: { groups, transactions } } = process.node;
    if (groups.availability !== ErrorCode.NONE || transactions.availability !== ErrorCode.NONE) return false;
    return [...topics.all()].every(({ name, partitionCount }) =>
      Array.from({ length: partitionCount }, (_, index) => partitions.get(name, index)).every((one) =>
        one !== undefined
      )
    );
  }

  createTopic(process: Process, name: string, partitionCount: number, replicationFactor = 1): void {
    const { node, nodeId } = process;
    if (node === null) return;
    this.note(`create ${name} at ${nodeId}`);
    this.#inBackground(async () => {
      const created = await node.metadata.topics.create(name, () => ({
        name,
        partitionCount,
        replicationFactor,
        overrides: new Map(),
        leaders: new Map(),
      }));
      this.note(isRefusal(created) ? `${name} not created: ${created.message}` : `created ${name}`);
    });
  }

  deleteTopic(process: Process, name: string): void {
    const { node, nodeId } = process;
    const topic = node?.metadata.topics.get(name);
    if (!node || topic === undefined) return;
    this.note(`delete ${name} at ${nodeId}`);
    this.#inBackground(async () => {
      await node.metadata.topics.delete(topic);
      this.note(`deleted ${name}`);
    });
  }

  /** Appends a few batches through one broker, as Produce does. */
  produce(process: Process, topicName: string, index: number, bytes = 0): void {
    const { gate, nodeId } = process;
    this.#withLog(process, topicName, index, async (log, node, history) => {
      const record = this.#nextRecord++;
      const batch = buildBatch({ timestamp: this.clock.wallMs(), records: [{ value: String(record).padEnd(bytes) }] });
      if (node.storage.partitions.get(topicName, index)?.space?.admit(batch.length)) return;
      const latestEpoch = history.epoch;
      const outcome = log.append(batch, this.clock.wallMs());
      if (outcome.kind !== "appended") return;
      const code = await log.durable(outcome.ticket);
      await gate.pass();
      if (code !== ErrorCode.NONE) return;
      this.acknowledged++;
      this.note(`${nodeId} acknowledges ${record} at ${topicName}/${index}:${outcome.baseOffset}`);
      if (log.leaderEpoch < latestEpoch) {
        throw new Violation(
          `${topicName}/${index}: acknowledged under epoch ${log.leaderEpoch} after ${latestEpoch}`,
        );
      }
      history.epoch = Math.max(history.epoch, log.leaderEpoch);
      history.acknowledged.set(record, outcome.baseOffset);
      this.#see(history, outcome.baseOffset, record, `${topicName}/${index}`);
    });
  }

  /** How many records of a partition of the present topic of that name were acknowledged. */
  acknowledgedIn(topicName: string, index: number): number {
    for (const { node } of this.processes.values()) {
      const topicId = node?.metadata.topics.get(topicName)?.topicId;
      if (topicId !== undefined) return this.#historyOf(topicId, index).acknowledged.size;
    }
    return 0;
  }

  /** Reads from an offset through one broker, as Fetch does. */
  consume(process: Process, topicName: string, index: number, fromOffset: number): void {
    this.#withLog(process, topicName, index, async (log, _, history) => {
      for (const [offset, record] of await readAll(log, fromOffset)) {
        if (offset === fromOffset) this.reads++;
        this.#see(history, offset, record, `${topicName}/${index}`);
      }
    });
  }

  /** Deletes what is readable now through one broker, as DeleteRecords does. */
  deleteRecords(process: Process, topicName: string, index: number): void {
    this.#withLog(process, topicName, index, async (log, node, history) => {
      if (!node.membership.isValid()) return;
      const offset = log.highWatermark;
      history.deletedBelow = Math.max(history.deletedBelow, offset);
      this.note(`${process.nodeId} deletes ${topicName}/${index} below ${offset}`);
      await log.deleteRecords(offset);
    });
  }

  /** A request to one broker about a partition that it may lead; a paused one finds it when it goes on. */
  #withLog(
    process: Process,
    topicName: string,
    index: number,
    serve: (log: Readable, node: ClusterNode, history: History) => Promise<void>,
  ): void {
    const { gate, node } = process;
    process.requests++;
    const topicId = node?.metadata.topics.get(topicName)?.topicId;
    if (node === null || topicId === undefined) return;
    this.#inBackground(async () => {
      await gate.pass();
      const log = await node.storage.partitions.get(topicName, index)?.log();
      await gate.pass();
      if (log !== undefined && typeof log !== "number") await serve(log, node, this.#historyOf(topicId, index));
    });
  }

  /** Whether a segment that is about to be removed counts: by the names beside it, and by what the manifest says was deleted. */
  async #holdsLiveRecords(path: string): Promise<boolean> {
    const slash = path.lastIndexOf("/");
    const folder = path.slice(0, slash);
    const topic = folder.split("/")[2];
    // Elsewhere lies what was deleted as a whole.
    if (topic.startsWith(".") || topic.startsWith("__")) return false;
    try {
      const { state } = await readPartitionFolder(this.disk, folder);
      const segment = state.live.find(({ stem }) => path === `${folder}/${stem}.log`);
      if (segment === undefined || segment.logBytes === 0) return false;
      const manifest = await readManifest(this.disk, folder);
      const logStartOffset = manifest.kind === "present" ? manifest.value.logStartOffset : 0;
      return segment.endOffset === null || segment.endOffset > logStartOffset;
    } catch (error) {
      if (error instanceof DiskError) return false;
      throw error;
    }
  }

  /** Kills all brokers, and verifies the records through a new one. */
  async verifyAfterRestart(): Promise<void> {
    for (const process of [...this.processes.values()]) this.kill(process);
    this.start(7);
    // Its predecessors are known to be gone, but a claim or a damaged lease that one left behind is given its time.
    for (let waited = 0; !this.leadsAll(7) && waited < 20; waited++) await this.pass(this.sessionMs / 4);
    const last = this.processes.get(7)?.node;
    if (!last || !this.leadsAll(7)) throw new Error("the last broker does not serve everything");
    let isDone = false;
    void this.#inBackground(() => this.verify(last)).then(() => isDone = true);
    while (!isDone) await this.pass(20);
  }

  /** When all is quiet: no broker that has a session has a segment open of a partition that it does not lead. */
  verifyHandles(): void {
    for (const { gate, node, nodeId } of this.processes.values()) {
      if (!gate.isRunning || node === null || !node.membership.isValid()) continue;
      for (const path of gate.openPaths().filter(isSegment)) {
        const [, , topic, index] = path.split("/");
        const isCoordinators = topic.startsWith("__");
        if (!isCoordinators && node.storage.partitions.get(topic, Number(index)) === undefined) {
          throw new Violation(`${nodeId} has ${path} open and does not lead it`);
        }
      }
    }
  }

  /**
   * At the end: every acknowledged record of the topics that are there is where it was acknowledged. `node` must lead all
   * of them.
   */
  async verify(node: ClusterNode): Promise<void> {
    for (const topic of node.metadata.topics.all()) {
      for (let index = 0; index < topic.partitionCount; index++) {
        const log = await node.storage.partitions.get(topic.name, index)?.log();
        if (log === undefined || typeof log === "number") {
          throw new Violation(`${topic.name}/${index} is not led in the end: ${log}`);
        }
        const found = await readAll(log, log.logStartOffset);
        const history = this.#historyOf(topic.topicId, index);
        for (const [offset, record] of found) this.#see(history, offset, record, `${topic.name}/${index}`);
        let next = log.logStartOffset;
        for (const offset of found.keys()) {
          if (offset !== next++) throw new Violation(`${topic.name}/${index} has a gap before ${offset}`);
        }
        for (const [record, offset] of history.acknowledged) {
          const isDeleted = offset < log.logStartOffset && offset < history.deletedBelow;
          if (!isDeleted && found.get(offset) !== record) {
            throw new Violation(`${topic.name}/${index}:${offset} lost the acknowledged record ${record}`);
          }
        }
      }
    }
  }

  #see(history: History, offset: number, record: number, where: string): void {
    const before = history.at.get(offset);
    if (before !== undefined && before !== record) {
      throw new Violation(`${where}:${offset} was ${before} and is ${record}`);
    }
    const elsewhere = history.offsetOf.get(record);
    if (elsewhere !== undefined && elsewhere !== offset) {
      throw new Violation(`${where}: ${record} stands at ${elsewhere} and at ${offset}`);
    }
    history.at.set(offset, record);
    history.offsetOf.set(record, offset);
  }

  #historyOf(topicId: string, index: number): History {
    const key = `${topicId}/${index}`;
    let history = this.#histories.get(key);
    if (history === undefined) {
      const maps = { at: new Map(), offsetOf: new Map(), acknowledged: new Map() };
      this.#histories.set(key, history = { ...maps, epoch: -1, deletedBelow: 0 });
    }
    return history;
  }

  #connectionsOf({ gate, nodeId: from }: Process): InterBrokerConnections {
    const deliver = async (to: Process | undefined, heartbeat: object) => {
      if (to && this.isCut(from, to.nodeId)) await new Promise(() => {});
      if (!to?.leads || this.isRejected(from, to.nodeId) || this.random.chance(this.heartbeatLoss)) return null;
      await to.gate.pass();
      const response = to.node!.heartbeats.answer(heartbeat as never);
      return this.random.chance(this.heartbeatLoss) ? null : response;
    };
    return {
      close() {},
      wasRefused: (nodeId) =>
        this.isRejected(from, nodeId) ||
        (this.refusesConnections && !this.processes.has(nodeId) && !this.isCut(from, nodeId)),
      call: async (nodeId, request, _response, _version, input) => {
        if (request.apiKey !== brokerHeartbeatRequest.apiKey) return null;
        await gate.pass();
        const response = await within(gate.clock, 5000, deliver(this.processes.get(nodeId), input as object), null);
        await gate.pass();
        return response as never;
      },
    };
  }

  #loggerOf(nodeId: number): Logger {
    return createLogger({
      level: "info",
      format: "text",
      clock: this.clock,
      write: (line) => {
        this.note(`${nodeId}: ${line.trim().replace(/^\S+ /, "")}`);
        // A broker recovers from a failed assertion, which must still fail the simulation.
        if (/invariant is violated|AssertionError/.test(line)) this.failure ??= new Violation(line);
      },
    });
  }

  #locksOf(nodeId: number): MachineLocks {
    return {
      lockForLife: (path) => {
        const isFree = !this.#locks.has(path);
        if (isFree) this.#locks.set(path, nodeId);
        return Promise.resolve(isFree ? "locked" : "held");
      },
      isLockFree: (path) => Promise.resolve(!this.#locks.has(path)),
    };
  }

  #inBackground(run: () => Promise<void>): Promise<void> {
    const running = run().catch((error) => {
      this.failure ??= error;
    }).finally(() => this.#background.delete(running));
    this.#background.add(running);
    return running;
  }
}

/** Commits offset 1 of partition 0 for a group without members. */
export function commitOffset(
  groups: ClusterNode["coordinators"]["groups"],
  groupId: string,
  { name, topicId }: { name: string; topicId?: string },
) {
  const offsets = [{ topic: name, topicId, partition: 0, offset: 1, leaderEpoch: -1, metadata: "" }];
  return groups.of(groupId).commit({
    groupId,
    memberId: "",
    instanceId: null,
    generationId: -1,
    retentionMs: -1,
    offsets,
  });
}

function isSegment(path: string): boolean {
  return path.endsWith(".log");
}

type Readable = Exclude<
  Awaited<ReturnType<NonNullable<ReturnType<ClusterNode["storage"]["partitions"]["get"]>>["log"]>>,
  number
>;

async function readAll(log: Readable, fromOffset: number): Promise<Map<number, number>> {
  const found = new Map<number, number>();
  for (let offset = fromOffset;;) {
    const outcome = await log.read({ offset, maxBytes: 1 << 20, minOneBatch: true, limit: "highWatermark" });
    if (outcome.kind === "refused") return found;
    const before = offset;
    for (let at = 0; at < outcome.bytes.length; at += sizeInBytes(outcome.bytes, at)) {
      const records = recordsOf(outcome.bytes.subarray(at, at + sizeInBytes(outcome.bytes, at)));
      if (!Array.isArray(records)) throw new Violation("a batch that is read makes no sense");
      for (const { offset: recordOffset, value } of records) {
        if (recordOffset < offset) continue;
        found.set(recordOffset, Number(new TextDecoder().decode(value ?? new Uint8Array(0))));
        offset = recordOffset + 1;
      }
    }
    outcome.release();
    if (offset === before) return found;
  }
}

/** Compaction that gives way and is not throttled. */
function paceOf(clock: Clock): CleanerPace {
  return new CleanerPace({ clock, bytesPerSecond: () => Infinity, yieldFor: (owedMs) => sleep(clock, owedMs) });
}
