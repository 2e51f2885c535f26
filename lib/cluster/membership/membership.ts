/**
 * This broker's cluster membership: its node id, and the session that allows it to lead and acknowledge.
 *
 * The session is a lease on the volume. If it expires (a process pause, a hung volume) or is revoked, the broker stops leading
 * immediately and starts a new session under the same node id; its partitions are reassigned. Membership is lost only
 * if another process takes the node id, the data folder disappears, or its format is raised beyond this version.
 */
import { type Clock, finishesWithin, sleep } from "../../base/clock.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { partitionKey, type TopicPartition } from "../../base/topic_partition.ts";
import { type Disk, DiskError } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { type MachineIdentity, type MachineLocks, sameBoot } from "../../volume/disk/machine.ts";
import { adviceIfFull } from "../../volume/isolation/ballast.ts";
import { FORMAT_VERSION, requireKnownFormat, UnknownFormatError } from "../../volume/state/format_version.ts";
import { HeldLease, LeaseHeldError, type LeaseLoss, type LeaseRecord, parseLease } from "../lease/lease.ts";
import { lastAssignment } from "./assignment_file.ts";
import {
  brokerName,
  type BrokerRecord,
  type BrokerRegistration,
  type PartitionAtEpoch,
  registrationOf,
  type Silence,
} from "./broker_record.ts";
import type { Session } from "./session.ts";

/** Maximum number of changed topics listed for the controller. Beyond that, it reloads all topics. */
const NAMED_CHANGES = 1000;
/** How long to wait for the lock that a dying predecessor may still hold. */
const LOCK_TIMEOUT_MS = 100;
/** Interval between attempts to start a new session while the volume fails. */
const RETRY_MS = 500;

/** The folder is not recreated, since the acknowledged data is gone. */
const FOLDER_GONE = "the data folder is gone or was replaced";

/** Another process holds the requested node id. */
export class NodeIdInUseError extends Error {
  override readonly name = "NodeIdInUseError";

  constructor(nodeId: number, { holder, process }: LeaseRecord, dataFolder: string) {
    super(
      `${dataFolder} is served by another broker with node id ${nodeId}, ${holder} on ${process.host} ` +
        `(${process.address}); stop it first, or give this one another --node-id. ` +
        `If its machine is out of reach, "kaas drain ${nodeId}" takes its partitions away`,
    );
  }
}

export interface MembershipOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly dataFolder: string;
  readonly machine: MachineIdentity;
  readonly locks: MachineLocks;
  /** The requested node id. If null, `preferredNodeId` if it is free, else any free one. */
  readonly nodeId: number | null;
  readonly preferredNodeId: number | null;
  readonly rack: string | null;
  readonly listeners: BrokerRegistration["listeners"];
  readonly workers?: number;
  readonly healthNeedsLogin?: boolean;
  readonly keepsDeletedTopics?: boolean;
  readonly deletesTopics?: boolean;
  /** URL of the broker's health checks; null if it has none. */
  readonly health?: string | null;
  readonly security?: BrokerRegistration["security"];
  readonly durationMs: number;
  /** The highest data format that this broker can read. Only simulations of an upgrade set it. */
  readonly formatVersion?: number;
  noRoom?(): string | null;
  newIncarnation(): string;
}

/** The brokers that an operator chose to lead a partition. */
export interface ChosenLeader extends TopicPartition {
  /** Node ids, the preferred leader first. */
  readonly replicas: readonly number[];
}

/** Receives session events. */
export interface MembershipListener {
  /** Called when the session is lost. Nothing may be acknowledged, and all logs must be closed without writing. */
  sessionLost(loss: LeaseLoss): void | Promise<void>;
  /** Called when a new session follows a lost one. */
  sessionStarted?(): void;
}

/** Holds this broker's node id and keeps its session alive. */
export class Membership implements Session {
  /** When a session last expired, on the monotonic clock. */
  expiredAtMs = -Infinity;
  #lease: HeldLease | null = null;
  readonly #listeners: MembershipListener[] = [];
  #stopped = false;
  #draining = false;
  #isClosing = false;
  #assignmentVersion = 0;
  #revision = 0;
  #publishedRevision = 0;
  #released: BrokerRegistration["given"] = [];
  /** By partition. */
  readonly #leaderChoices = new Map<string, BrokerRegistration["leaderChoices"][number]>();
  #changes: BrokerRegistration["changes"] = { count: 0, latest: [] };
  #rejoining: Promise<void> | null = null;
  /** When the previous session was last renewed. */
  #renewedMs = 0;
  readonly #superseded = Promise.withResolvers<string>();
  /** Resolves with the reason when this process can no longer use its node id. */
  readonly superseded: Promise<string> = this.#superseded.promise;

  /** Sends the record to the controller. Returns false unless a controller is known to listen. */
  announce: () => boolean = () => false;
  /** Returns who has not reached this broker lately, for its record. */
  silence: () => Silence | undefined = () => undefined;
  /** Returns how many partitions were handed over to this broker and are not open yet, for its record. */
  takeovers: () => number = () => 0;

  private constructor(
    private readonly options: MembershipOptions,
    readonly nodeId: number,
    private locked: boolean,
  ) {}

  /**
   * Starts the first session. If no node id is requested, uses the preferred one, that of a predecessor with the same
   * addresses, that of a broker that has crashed, or the lowest free one.
   * @throws {NodeIdInUseError} if a live broker holds the requested node id
   * @throws {UnknownFormatError}
   * @throws {DiskError}
   */
  static async join(options: MembershipOptions): Promise<Membership> {
    if (options.nodeId !== null) {
      const lock = await options.locks.lockForLife(lockPath(options.dataFolder, options.nodeId), LOCK_TIMEOUT_MS);
      return await Membership.#joinAs(options, options.nodeId, lock === "locked");
    }
    for await (const nodeId of candidates(options)) {
      const lock = await options.locks.lockForLife(lockPath(options.dataFolder, nodeId), LOCK_TIMEOUT_MS);
      if (lock === "held") continue;
      try {
        return await Membership.#joinAs(options, nodeId, lock === "locked");
      } catch (error) {
        if (!(error instanceof NodeIdInUseError)) throw error;
      }
    }
    throw new Error(`no node id is free on ${options.dataFolder}`);
  }

  static async #joinAs(options: MembershipOptions, nodeId: number, locked: boolean): Promise<Membership> {
    const membership = new Membership(options, nodeId, locked);
    try {
      membership.#lease = await membership.#acquire();
    } catch (error) {
      await membership.#unlock();
      if (!(error instanceof LeaseHeldError)) throw error;
      throw new NodeIdInUseError(nodeId, error.lease, options.dataFolder);
    }
    return membership;
  }

  /** This broker's name in the assignment. */
  get name(): string {
    return brokerName(this.nodeId);
  }

  /** Epoch of the current session; -1 between sessions. */
  get brokerEpoch(): number {
    return this.#lease?.isValid() ? this.#lease.epoch : -1;
  }

  /** The current record, which the lease may not have yet; null between sessions. */
  get record(): BrokerRecord | null {
    return this.#lease && this.#lease.record as BrokerRecord;
  }

  isValid(): boolean {
    return this.#lease?.isValid() === true;
  }

  current(): Session | null {
    return this.#lease;
  }

  confirm(): boolean | Promise<boolean> {
    return this.#lease?.confirm() ?? false;
  }

  verify(): boolean | Promise<boolean> {
    return this.#lease?.verify() ?? false;
  }

  /** Returns the time since a session was last started or renewed. */
  sinceRenewalMs(): number {
    if (this.#lease !== null) {
      const sinceMs = this.#lease.sinceRenewalMs();
      this.#renewedMs = this.options.clock.monotonicMs() - sinceMs;
      return sinceMs;
    }
    return this.options.clock.monotonicMs() - this.#renewedMs;
  }

  /** Version of the applied assignment; 0 before the first. */
  get assignmentVersion(): number {
    return this.#assignmentVersion;
  }

  get isDraining(): boolean {
    return this.#draining;
  }

  /** Adds a listener for session events. */
  listen(listener: MembershipListener): void {
    this.#listeners.push(listener);
  }

  /** Reports partitions as closed or stalled under these leader epochs. See {@link publish}. */
  async release(
    partitions: readonly PartitionAtEpoch[],
    why: BrokerRegistration["given"][number]["why"],
  ): Promise<void> {
    this.#released = [...this.#released, ...partitions.map((partition) => ({ ...partition, why }))];
    await this.publish();
  }

  /** The partitions that were released, until an assignment shows their next epoch. */
  get released(): readonly PartitionAtEpoch[] {
    return this.#released;
  }

  /**
   * Records the applied assignment, and drops the released partitions, leader choices and topic changes it covers.
   * @param changesSeen the number of topic changes that the controller has seen
   */
  assigned(
    { version, changesSeen }: { version: number; changesSeen: number },
    isSettled: (given: PartitionAtEpoch) => boolean,
    isGranted: (choice: BrokerRegistration["leaderChoices"][number]) => boolean,
  ): void {
    this.#revision++;
    this.#assignmentVersion = version;
    this.#changes = { count: this.#changes.count, latest: this.changesAfter(changesSeen) };
    this.#released = this.#released.filter((one) => !isSettled(one));
    const leaderChoices = this.#leaderChoices.size;
    for (const [key, choice] of this.#leaderChoices) if (isGranted(choice)) this.#leaderChoices.delete(key);
    if (this.#leaderChoices.size === leaderChoices) return;
    // A choice that stayed in the record could undo a later one, also under the next controller.
    void this.publish();
    if ((this.#lease?.written as BrokerRecord | undefined)?.leaderChoices.length) void this.store();
  }

  /** Returns the names of the topics that this process reported after its first `seen` reports. */
  changesAfter(seen: number): string[] {
    const { count, latest } = this.#changes;
    return latest.slice(Math.max(0, latest.length - Math.max(0, count - seen)));
  }

  /** Publishes manual leader choices, which replace earlier ones for the same partitions. See {@link publish}. */
  async chooseLeaders(chosen: readonly ChosenLeader[]): Promise<void> {
    for (const { topic, partition, replicas } of chosen) {
      const names = replicas.map(brokerName);
      const choice = { topic, partition, broker: names[0], ...names.length > 1 && { replicas: names } };
      this.#leaderChoices.set(partitionKey(choice), choice);
    }
    await this.publish();
  }

  /** The number of leader choices that no assignment has yet. */
  get pendingChoices(): number {
    return this.#leaderChoices.size;
  }

  /** Reports that a topic was changed on the volume. See {@link publish}. */
  async topicChanged(name: string): Promise<void> {
    const { count, latest } = this.#changes;
    this.#changes = { count: count + 1, latest: [...latest, name].slice(-NAMED_CHANGES) };
    await this.publish();
  }

  /** Tells the controller of a change of the record: by heartbeat, or else by writing the lease. */
  async publish(): Promise<void> {
    this.#publishedRevision = ++this.#revision;
    if (!this.announce()) await this.store();
  }

  /** Whether the lease has all published changes. */
  get isStored(): boolean {
    return (this.#lease?.storedRevision ?? Infinity) >= this.#publishedRevision;
  }

  /** Writes published changes to the lease. If that fails, the next renewal writes them. */
  async store(): Promise<void> {
    if (!this.isStored) await this.#lease?.renewNow();
  }

  /** Requests or cancels a drain. See {@link publish}. */
  async drain(draining: boolean): Promise<void> {
    this.#draining = draining;
    await this.publish();
    // Commands and the operator read this from the volume.
    await this.store();
  }

  /** Says on the volume that the listeners are about to close, so that nobody takes the broker for dead. */
  async announceClosing(): Promise<void> {
    this.#isClosing = true;
    await this.publish();
    await this.store();
  }

  /** Leaves the cluster and releases the session. @throws {DiskError} */
  async leave(): Promise<void> {
    this.#stopped = true;
    await this.#rejoining;
    await this.#lease?.release();
    this.announce();
    await this.#unlock();
  }

  /** Frees the node id for another broker, in case this process lives on. */
  async #unlock(): Promise<void> {
    if (!this.locked) return;
    this.locked = false;
    await this.options.locks.unlock?.(lockPath(this.options.dataFolder, this.nodeId));
  }

  #acquire(previousIncarnation: string | null = null): Promise<HeldLease> {
    const { disk, clock, logger, dataFolder, machine, durationMs, listeners } = this.options;
    const incarnation = this.options.newIncarnation();
    return HeldLease.acquire({
      disk,
      clock,
      path: this.#path,
      holder: this.name,
      incarnation,
      process: {
        ...machine,
        address: listeners.map(({ host, port }) => `${host}:${port}`).join(),
        locked: this.locked,
      },
      durationMs,
      recordedEpoch: async () =>
        (await lastAssignment(disk, dataFolder))?.brokers.find(({ id }) => id === this.name)?.brokerEpoch ?? 0,
      onRepaired: (file) => logger.warn("replaced a damaged file", { file }),
      extraFields: () => this.#extraFields(),
      afterWrite: () => requireKnownFormat(disk, dataFolder, this.options.formatVersion),
      holderIsGone: (lease) =>
        lease.incarnation === previousIncarnation || (this.locked && holdsLockOn(machine, lease)),
      onLost: (loss) => void (this.#rejoining = this.#lost(loss, incarnation)),
    });
  }

  get #path(): string {
    return `${brokersFolder(this.options.dataFolder)}/${this.nodeId}.json`;
  }

  #extraFields(): BrokerRegistration {
    return {
      revision: this.#revision,
      nodeId: this.nodeId,
      hasFixedId: this.nodeId === (this.options.nodeId ?? this.options.preferredNodeId),
      rack: this.options.rack,
      listeners: this.options.listeners,
      formatVersion: this.options.formatVersion ?? FORMAT_VERSION,
      workers: this.options.workers,
      health: this.options.health ?? null,
      security: this.options.security,
      healthNeedsLogin: this.options.healthNeedsLogin,
      keepsDeletedTopics: this.options.keepsDeletedTopics,
      deletesTopics: this.options.deletesTopics,
      noRoom: this.options.noRoom?.() ?? undefined,
      writtenMs: this.options.clock.wallMs(),
      silence: this.silence(),
      takeovers: this.takeovers() || undefined,
      isClosing: this.#isClosing || undefined,
      draining: this.#draining,
      assignmentVersion: this.#assignmentVersion,
      given: this.#released,
      leaderChoices: [...this.#leaderChoices.values()],
      changes: this.#changes,
    };
  }

  async #lost(loss: LeaseLoss, incarnation: string): Promise<void> {
    const { logger, clock, durationMs } = this.options;
    this.sinceRenewalMs();
    this.#lease = null;
    if (loss.kind === "lapsed") {
      this.expiredAtMs = clock.monotonicMs();
      logger.error("session expired: leading no partitions until a new one starts");
    }
    // Bound the wait: hung files must not keep the broker from serving its other partitions.
    const closing = Promise.all(this.#listeners.map((listener) => listener.sessionLost(loss)));
    await finishesWithin(clock, durationMs, closing.catch(reportError));
    this.#released = [];
    // Stale choices would overrule what an operator has chosen in the meantime.
    this.#leaderChoices.clear();
    if (loss.kind === "taken") {
      return this.#superseded.resolve(`node id ${this.nodeId} was taken by a broker on ${loss.by.process.host}`);
    }
    if (loss.kind === "removed") return this.#superseded.resolve(FOLDER_GONE);
    let reported: string | undefined;
    while (!this.#stopped) {
      try {
        if (!await exists(this.options.disk, this.#path)) return this.#superseded.resolve(FOLDER_GONE);
        this.#lease = await this.#acquire(incarnation);
        logger.info("new session started", { brokerEpoch: this.#lease.epoch });
        for (const listener of this.#listeners) listener.sessionStarted?.();
        this.announce();
        return;
      } catch (error) {
        if (error instanceof LeaseHeldError) {
          return this.#superseded.resolve(`node id ${this.nodeId} was taken by ${error.lease.process.address}`);
        }
        if (error instanceof UnknownFormatError) return this.#superseded.resolve(error.message);
        if (!(error instanceof DiskError)) reportError(error);
        else if (error.kind !== reported) {
          reported = error.kind;
          const advice = adviceIfFull(error, this.options.dataFolder);
          logger.error("cannot start a new session: volume error", { error: error + advice });
        }
        await sleep(clock, RETRY_MS);
      }
    }
  }
}

/**
 * Marks a node whose session has ended as gone permanently; durable when it resolves. The mark is a later, released
 * session. So it fences a paused process, never replaces a live one, and ends when a broker starts with that node id.
 * @throws {LeaseHeldError} if the node has returned
 * @throws {DiskError}
 */
export async function unregisterNode(
  { disk, clock, dataFolder }: Pick<MembershipOptions, "disk" | "clock" | "dataFolder">,
  ended: BrokerRecord,
  incarnation: string,
): Promise<void> {
  const { holder, process, durationMs } = ended;
  const lease = await HeldLease.acquire({
    disk,
    clock,
    holder,
    incarnation,
    process,
    durationMs,
    path: `${brokersFolder(dataFolder)}/${ended.nodeId}.json`,
    isTombstone: true,
    extraFields: () => ({ ...registrationOf(ended), unregistered: true }),
    holderIsGone: ({ epoch, renewals }) => epoch === ended.epoch && renewals === ended.renewals,
  });
  await lease.release();
}

/** Returns the folder of the brokers' session leases. */
export function brokersFolder(dataFolder: string): string {
  return `${dataFolder}/__cluster/brokers`;
}

/** Returns the path of the file that a broker keeps locked until it leaves or exits. */
export function lockPath(dataFolder: string, nodeId: number): string {
  return `${brokersFolder(dataFolder)}/${nodeId}.lock`;
}

/** Returns whether a lease's holder keeps a lock on this machine for as long as it lives. */
export function holdsLockOn(machine: MachineIdentity, { process }: LeaseRecord): boolean {
  return process.locked !== false && sameBoot(machine, process);
}

/** Yields the node ids to try, in order. */
async function* candidates(
  { disk, dataFolder, listeners, locks, preferredNodeId }: MembershipOptions,
): AsyncGenerator<number> {
  const leaseOf = async (nodeId: number) =>
    (await new JsonFile(disk, `${brokersFolder(dataFolder)}/${nodeId}.json`, parseLease).read()).value ?? null;
  const address = listeners.map(({ host, port }) => `${host}:${port}`).join();
  const taken = new Map<number, LeaseRecord | null>();
  for (const { name } of await disk.list(brokersFolder(dataFolder))) {
    const match = /^(\d{1,9})\.json$/.exec(name);
    if (match !== null) taken.set(Number(match[1]), await leaseOf(Number(match[1])));
  }
  const mine = [...taken].filter(([, lease]) => lease?.process.address === address).map(([nodeId]) => nodeId);
  const free = [...taken].filter(([, lease]) => lease?.released !== false).map(([nodeId]) => nodeId);
  const unused: number[] = [];
  for (let nodeId = 0; unused.length < 8; nodeId++) if (!taken.has(nodeId)) unused.push(nodeId);
  const rest = [...taken.keys()].filter((nodeId) => !mine.includes(nodeId) && !free.includes(nodeId));
  const preferred = preferredNodeId === null ? [] : [preferredNodeId];
  yield* new Set([...preferred, ...mine]);
  for (const nodeId of rest) {
    const { hasFixedId, renewals, process } = taken.get(nodeId)!;
    if (hasFixedId || (process.locked !== false && !await locks.isLockFree(lockPath(dataFolder, nodeId)))) continue;
    // Where locks do not reach other machines, an attempt lasts until the next renewal. The others renew meanwhile.
    if ((await leaseOf(nodeId))?.renewals === renewals) yield nodeId;
  }
  yield* [...free, ...unused].sort((a, b) => a - b);
  yield* rest;
}
