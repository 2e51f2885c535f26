/**
 * The coordinator shards that this broker owns. A shard whose state cannot be read or written is reported, and
 * reassigned under a new epoch.
 */
import { unlessHung } from "../../base/async/unless_hung.ts";
import type { Clock } from "../../base/clock.ts";
import { ErrorCode, errorName } from "../../base/errors.ts";
import { MemoryPool } from "../../base/memory_budget.ts";
import { errorText, type Logger } from "../../base/observability/logger.ts";
import type { Session } from "../../cluster/membership/session.ts";
import { CommitBarrier } from "../../storage/commit_barrier.ts";
import type { JournalOptions } from "../../storage/journal/journal.ts";
import { type Disk, DiskError } from "../../volume/disk/disk.ts";
import { Witness } from "../../volume/state/witness.ts";

/** The coordinator of one shard. It lists its contents as `Listing`s. */
interface Coordinator<Listing> {
  /** Resolves when loading has succeeded or failed. */
  readonly loaded: Promise<unknown>;
  /** NONE while the coordinator serves requests. */
  readonly availability: ErrorCode;
  list(): Iterable<Listing>;
  /** @throws {DiskError} if some changes could not be saved */
  stop(): Promise<void>;
}

export interface OwnedShardsOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly session: Session;
  readonly barrier: CommitBarrier;
  readonly memory: MemoryPool;
  readonly guardedDisk: { isHung(directory: string): boolean };
  /** Returns the folder of a shard's journal. */
  folderOf(shard: number): string;
  witnessOf(shard: number): Witness;
  /** Collects the folders of the owned journals that need a repair. */
  readonly lostFiles: Set<string>;
  /** Called when a shard cannot continue under its epoch. */
  onStalled(shard: number, epoch: number): void;
}

/** Returns a function that logs a coordinator's problem. Failures that follow from a lost session are no errors. */
export function problemLogger({ logger, session }: OwnedShardsOptions): (problem: string, error: unknown) => void {
  return (problem, error) => {
    const level = session.isValid() ? "error" : "debug";
    logger[level](problem, { error: typeof error === "number" ? errorName(error) : errorText(error) });
  };
}

/** The differences between group shards and transaction shards. */
interface ShardKind<C> {
  /** Stands in for shards owned by other brokers: answers everything with NOT_COORDINATOR. */
  readonly absent: C;
  shardOf(id: string): number;
  /** Creates a coordinator that loads its journal once `ready` resolves. */
  create(journal: JournalOptions, ready: Promise<void>): C;
}

/** Delay before a stalled shard requests a new epoch, to let a short volume failure pass. */
const STALL_PAUSE_MS = 1000;

/** The owned shards of one kind. */
export class OwnedShards<C extends Coordinator<Listing>, Listing> {
  readonly #shards = new Map<number, C>();
  /** Coordinators that are stopping. A successor on this broker waits for them. */
  readonly #ending = new Map<number, Promise<void>>();
  /** Coordinators that hung while they were stopping. Another broker may own their shards. */
  readonly #abandoned = new WeakSet<C>();
  /** When each shard was last given up, in monotonic ms. */
  readonly #resignedMs = new Map<number, number>();
  /** Resolves when the shards with large journals, which load one at a time, have loaded or hang. */
  #largeLoads: Promise<unknown> = Promise.resolve();

  constructor(private readonly options: OwnedShardsOptions, private readonly kind: ShardKind<C>) {}

  /** The coordinators, by shard. */
  get owned(): ReadonlyMap<number, C> {
    return this.#shards;
  }

  /** Returns the coordinator of a group id or transactional id. It refuses all requests if the shard is not owned. */
  of(id: string): C {
    return this.ofShard(this.kind.shardOf(id));
  }

  /** Like {@link of}, by shard number. */
  ofShard(shard: number): C {
    // Without a session, another broker may own the shard already.
    if (!this.options.session.isValid()) return this.kind.absent;
    return this.#shards.get(shard) ?? this.kind.absent;
  }

  /** Returns whether no successor can have changed the owned shards so far. May ask the volume. */
  isCurrent(): boolean | Promise<boolean> {
    return this.options.session.verify();
  }

  /** Returns whether an operation on a shard's files has not returned for the session timeout. */
  isHung(shard: number): boolean {
    return this.options.guardedDisk.isHung(this.options.folderOf(shard));
  }

  /** Returns whether a shard is loading here, or has been given up within the last `ms`. */
  isMoving(shard: number, ms: number): boolean {
    const owned = this.#shards.get(shard);
    if (owned !== undefined) return owned.availability === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS;
    return this.options.clock.monotonicMs() < (this.#resignedMs.get(shard) ?? -Infinity) + ms;
  }

  /** NONE if {@link list} is complete. */
  get availability(): ErrorCode {
    if (!this.options.session.isValid()) return ErrorCode.COORDINATOR_NOT_AVAILABLE;
    for (const { availability } of this.#shards.values()) if (availability !== ErrorCode.NONE) return availability;
    return ErrorCode.NONE;
  }

  /** Lists the contents of all owned shards. */
  list(): Listing[] {
    return [...this.#shards.values()].flatMap((shard) => [...shard.list()]);
  }

  /** Takes a shard over under `epoch`. Its requests are refused until it is loaded. */
  lead(shard: number, epoch: number): void {
    const { disk } = this.options;
    // A write that hangs beyond this session must not be acknowledged in the next one.
    const session = this.options.session.current?.() ?? this.options.session;
    const folder = this.options.folderOf(shard);
    const ready = this.resign(shard);
    let turn: Promise<unknown> | undefined;
    const coordinator: C = this.kind.create({
      disk,
      epoch,
      folder,
      clock: this.options.clock,
      barrier: this.options.barrier,
      witness: this.options.witnessOf(shard),
      beforeLargeLoad: () => turn ??= this.#turnToLoad(shard, coordinator),
      onLost: () => this.#shards.has(shard) && this.options.lostFiles.add(folder),
      mayAcknowledge: () => !this.#abandoned.has(coordinator) && session.confirm(),
      onRepaired: (file) => this.options.logger.warn("replaced a damaged file", { file }),
      onFailure: () => this.#stalled(shard, epoch),
    }, ready);
    this.#shards.set(shard, coordinator);
  }

  /** Gives a shard up. Resolves when its state is durable and nothing more is written, or else when it hangs. */
  resign(shard: number): Promise<void> {
    const coordinator = this.#shards.get(shard);
    this.#shards.delete(shard);
    this.options.lostFiles.delete(this.options.folderOf(shard));
    const before = this.#ending.get(shard) ?? Promise.resolve();
    if (coordinator === undefined) return before;
    this.#resignedMs.set(shard, this.options.clock.monotonicMs());
    const stopped = coordinator.stop().catch((error) => {
      if (!(error instanceof DiskError)) return reportError(error);
      const folder = this.options.folderOf(shard);
      this.options.logger.error("failed to save coordinator state", { folder, error: errorText(error) });
    });
    // Do not wait while the broker is frozen for another site's promotion: pending journal entries are never
    // acknowledged then, and the last incremental backup needs an owner for each shard.
    const isStuck = () => this.isHung(shard) || this.options.barrier.isFrozen;
    const ending = unlessHung(this.options.clock, isStuck, Promise.all([before, stopped])).then(
      (isStopped) => {
        if (!isStopped) this.#abandoned.add(coordinator);
        if (this.#ending.get(shard) === ending) this.#ending.delete(shard);
      },
    );
    this.#ending.set(shard, ending);
    return ending;
  }

  /** Resigns from all shards. */
  async stop(): Promise<void> {
    await Promise.all([...this.#shards.keys()].map((shard) => this.resign(shard)));
  }

  /** Resolves when every owned shard has loaded or failed to load. */
  get loaded(): Promise<unknown> {
    return Promise.all(Array.from(this.#shards.values(), ({ loaded }) => loaded));
  }

  #turnToLoad(shard: number, { loaded }: C): Promise<unknown> {
    const turn = this.#largeLoads;
    this.#largeLoads = turn.then(() => unlessHung(this.options.clock, () => this.isHung(shard), loaded));
    return turn;
  }

  #stalled(shard: number, epoch: number): void {
    const coordinator = this.#shards.get(shard);
    this.options.clock.schedule(STALL_PAUSE_MS, () => {
      const isStill = coordinator === undefined || this.#shards.get(shard) === coordinator;
      if (isStill && this.options.session.confirm() !== false) this.options.onStalled(shard, epoch);
    });
  }
}
