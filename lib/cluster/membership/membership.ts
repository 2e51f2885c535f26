/**
 * This broker's cluster membership: its node id, and the session that allows it to lead and acknowledge.
 *
 * The session is a lease on the volume. If it expires (a process pause, a hung volume) or is revoked, the broker stops leading
 * immediately and starts a new session under the same node id; its partitions are reassigned. Membership is lost only
 * if another process takes the node id, the data folder disappears, or its format is raised beyond this version.
 */
import { type Clock, finishesWithin, sleep } from "../../base/clock.ts";
import { errorText, type Logger } from "../../base/observability/logger.ts";
import { version } from "../../base/version.ts";
import { walOwnerEpoch } from "../../storage/wal/wal_folder.ts";
import { type Disk, DiskError } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { type MachineIdentity, type MachineLocks, sameBoot } from "../../volume/disk/machine.ts";
import { adviceIfFull } from "../../volume/isolation/ballast.ts";
import { clusterPath } from "../../volume/layout.ts";
import { FORMAT_VERSION, requireKnownFormat, UnknownFormatError } from "../../volume/state/format_version.ts";
import { HeldLease, LeaseHeldError, type LeaseLoss, type LeaseRecord, parseLease } from "../lease/lease.ts";
import { lastAssignment } from "./assignment_file.ts";
import { brokerName, type BrokerRecord, type BrokerRegistration, registrationOf } from "./broker_record.ts";
import { BrokerReport } from "./broker_report.ts";
import type { Session } from "./session.ts";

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
  /** All data folders, including `dataFolder`. */
  readonly dataFolders: readonly string[];
  readonly machine: MachineIdentity;
  readonly locks: MachineLocks;
  /** The requested node id. If null, {@link Membership.join} chooses one. */
  readonly nodeId: number | null;
  readonly rack: string | null;
  readonly listeners: BrokerRegistration["listeners"];
  readonly workers?: number;
  readonly healthNeedsLogin?: boolean;
  readonly keepsDeletedTopics?: boolean;
  readonly deletesTopics?: boolean;
  readonly settings?: BrokerRegistration["settings"];
  readonly rebalanceIntervalMs?: number | null;
  /** URL of the broker's health checks; null if it has none. */
  readonly health?: string | null;
  readonly security?: BrokerRegistration["security"];
  readonly durationMs: number;
  /** The highest data format that this broker can read. Only simulations of an upgrade set it. */
  readonly formatVersion?: number;
  /** The same for its release. */
  readonly version?: string;
  noRoom?(): string | null;
  newIncarnation(): string;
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
  /** How a session last ended against this broker's will, and when, on the monotonic clock. */
  lastLoss: { readonly how: "session expired" | "session revoked"; readonly atMs: number } | null = null;
  readonly report: BrokerReport = new BrokerReport(() => this.#lease);
  #lease: HeldLease | null = null;
  readonly #listeners: MembershipListener[] = [];
  #stopped = false;
  #violation: string | null = null;
  #rejoining: Promise<void> | null = null;
  /** When the previous session was last renewed. */
  #renewedMs = 0;
  readonly #superseded = Promise.withResolvers<string>();
  /** Resolves with the reason when this process can no longer use its node id. */
  readonly superseded: Promise<string> = this.#superseded.promise;

  private constructor(
    private readonly options: MembershipOptions,
    readonly nodeId: number,
    private locked: boolean,
  ) {}

  /**
   * Starts the first session. If no node id is requested, uses that of a predecessor with the same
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

  /** The last assertion that has failed, and ended a session; null if none has. */
  get violation(): string | null {
    return this.#violation;
  }

  /** Adds a listener for session events. */
  listen(listener: MembershipListener): void {
    this.#listeners.push(listener);
  }

  /** Leaves the cluster and releases the session. @throws {DiskError} */
  async leave(): Promise<void> {
    this.#stopped = true;
    await this.#rejoining;
    await this.#lease?.release();
    this.report.announce();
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
      recordedEpoch: () => this.#recordedEpoch(),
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

  /** The write-ahead log of a removed cluster survives `rm -r data/*`, and its fence would refuse a lower epoch. */
  async #recordedEpoch(): Promise<number> {
    const { disk, dataFolder, dataFolders } = this.options;
    const assigned = (await lastAssignment(disk, dataFolder))?.brokers.find(({ id }) => id === this.name);
    const walEpochs = await Array.fromAsync(dataFolders, (folder) => walOwnerEpoch(disk, folder, this.nodeId));
    return Math.max(assigned?.brokerEpoch ?? 0, ...walEpochs);
  }

  #extraFields(): BrokerRegistration {
    return {
      nodeId: this.nodeId,
      hasFixedId: this.options.nodeId !== null,
      rack: this.options.rack,
      listeners: this.options.listeners,
      formatVersion: this.options.formatVersion ?? FORMAT_VERSION,
      version: this.options.version ?? version,
      workers: this.options.workers,
      health: this.options.health ?? null,
      security: this.options.security,
      healthNeedsLogin: this.options.healthNeedsLogin,
      keepsDeletedTopics: this.options.keepsDeletedTopics,
      deletesTopics: this.options.deletesTopics,
      settings: this.options.settings,
      rebalanceIntervalMs: this.options.rebalanceIntervalMs,
      noRoom: this.options.noRoom?.() ?? undefined,
      writtenMs: this.options.clock.wallMs(),
      ...this.report.fields(),
    };
  }

  async #lost(loss: LeaseLoss, incarnation: string): Promise<void> {
    const { logger, clock, durationMs } = this.options;
    this.sinceRenewalMs();
    this.#lease = null;
    if (loss.kind === "lapsed" || loss.kind === "revoked") {
      const how = loss.kind === "lapsed" ? "session expired" : "session revoked";
      this.lastLoss = { how, atMs: clock.monotonicMs() };
      logger.error(`${how}: leading no partitions until a new one starts`);
    }
    if (loss.kind === "broken") {
      this.#violation = loss.error.message;
      logger.error("session ended: an invariant is violated", { error: errorText(loss.error) });
    }
    // Bound the wait: hung files must not keep the broker from serving its other partitions.
    const closing = Promise.all(this.#listeners.map((listener) => listener.sessionLost(loss)));
    await finishesWithin(clock, durationMs, closing.catch(reportError));
    this.report.clearRequests();
    if (loss.kind === "taken") {
      return this.#superseded.resolve(`node id ${this.nodeId} was taken by a broker on ${loss.by.process.host}`);
    }
    if (loss.kind === "removed") return this.#superseded.resolve(FOLDER_GONE);
    while (!this.#stopped) {
      try {
        if (!await exists(this.options.disk, this.#path)) return this.#superseded.resolve(FOLDER_GONE);
        this.#lease = await this.#acquire(incarnation);
        logger.info("new session started", { brokerEpoch: this.#lease.epoch });
        for (const listener of this.#listeners) listener.sessionStarted?.();
        this.report.announce();
        return;
      } catch (error) {
        if (error instanceof LeaseHeldError) {
          return this.#superseded.resolve(`node id ${this.nodeId} was taken by ${error.lease.process.address}`);
        }
        if (error instanceof UnknownFormatError) return this.#superseded.resolve(error.message);
        if (!(error instanceof DiskError)) reportError(error);
        else {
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
  return clusterPath(dataFolder, "brokers");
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
  { disk, dataFolder, listeners, locks }: MembershipOptions,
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
  yield* mine;
  for (const nodeId of rest) {
    const { hasFixedId, renewals, process } = taken.get(nodeId)!;
    if (hasFixedId || (process.locked !== false && !await locks.isLockFree(lockPath(dataFolder, nodeId)))) continue;
    // Where locks do not reach other machines, an attempt lasts until the next renewal. The others renew meanwhile.
    if ((await leaseOf(nodeId))?.renewals === renewals) yield nodeId;
  }
  yield* [...free, ...unused].sort((a, b) => a - b);
  yield* rest;
}
