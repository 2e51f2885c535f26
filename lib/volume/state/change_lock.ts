/**
 * Serializes the changes of cluster state (topics, settings, quotas) across all processes on a volume.
 *
 * A process creates a *claim*, an {@link OwnerFolder} in `DATA/__cluster/changes/`, and then lists the claims. It
 * holds the lock if its own is the only one. Of two processes, the later one always sees the claim of the earlier.
 *
 * A change reads the current state, and commits with a rename that passes through the claim ({@link ChangeFence}). Once
 * the claim is removed, the volume itself refuses that rename, however late it arrives. So removing a claim is always
 * safe, and clocks affect only how long a change waits. Claims have no content that could be damaged, and need not be
 * durable.
 */

import { KeyedMutex } from "../../base/async/mutex.ts";
import { settleAll } from "../../base/async/settle_all.ts";
import { currentClient } from "../../base/client.ts";
import { type Clock, finishesWithin, type Random, sleep, type Timer } from "../../base/clock.ts";
import { ErrorCode, type Refusal, refuse } from "../../base/errors.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { folderOf, replaceFiles } from "../disk/atomic_replace.ts";
import { type Disk, DiskError, type Entry, ignoreDiskError, ignoreGone, isGone } from "../disk/disk.ts";
import type { FileReplacer } from "../disk/json_file.ts";
import { listIfExists } from "../disk/list_if_exists.ts";
import { FencedError, OwnerFolder } from "../fence.ts";
import { clusterPath, DELETED_FOLDER } from "../layout.ts";

/** How long a change may wait if its request has no timeout. */
export const DEFAULT_CHANGE_TIMEOUT_MS = 30_000;
/** Most changes that run under one claim. After them, other processes get their turn. */
const CHANGES_PER_CLAIM = 64;
/**
 * Most changes of one client to one key under one claim. Such changes cannot run concurrently, so many of them would
 * hold the lock for long.
 */
const REPEATS_PER_CLAIM = 4;
const MIN_POLL_MS = 2;
const MAX_POLL_MS = 100;

/** A change did not get the lock in time, or lost it. It writes nothing more. */
export class ChangeTimeoutError extends DiskError {
  constructor(path: string, operation = "hold the metadata lock") {
    super("io", operation, path);
    this.message = `${operation} ${path}: timed out`;
  }
}

/** A `catch` handler that turns the {@link DiskError} of a change into a response. Rethrows other errors. */
export function refusalOfChange(error: unknown): Refusal {
  if (!(error instanceof DiskError)) throw error;
  return error instanceof ChangeTimeoutError
    ? refuse(ErrorCode.REQUEST_TIMED_OUT, "the change timed out waiting for the volume or for another broker")
    : refuse(ErrorCode.KAFKA_STORAGE_ERROR, `volume error: ${error.message}`);
}

/** The only way in which a change may modify shared state. */
export interface ChangeFence extends FileReplacer {
  /**
   * Like {@link Disk.rename}, but only while the lock is held. `from` passes through the lock holder's own folder,
   * under the unique name `transitName`. After a crash halfway, it may therefore end up in {@link DELETED_FOLDER}.
   * @throws {ChangeTimeoutError} @throws {DiskError}
   */
  rename(from: string, to: string, transitName?: string): Promise<void>;
  /**
   * Makes the claim's folder durable. A rename passes through that folder, so a power failure could otherwise lose the
   * renamed file together with the folder.
   * @throws {DiskError}
   */
  syncClaim(): Promise<unknown>;
  /** Lists the data folder, with all changes made before the lock was acquired. @throws {DiskError} */
  listDataFolder(): Promise<readonly Entry[]>;
}

export interface ChangeLockOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly dataFolder: string;
  /** This process's name. Claims that it or a predecessor left under this name are removed without waiting. */
  readonly holder: string;
  /** Time without progress after which a claim is removed. */
  readonly expiryMs: number;
  /** Returns whether changes must fail because another site is being promoted. Only ever true in a broker. */
  isFrozen(): boolean;
}

interface LockClaim {
  readonly path: string;
  renames: number;
  listing?: Promise<Entry[]>;
  syncing?: Promise<unknown>;
}

interface WaitingChange {
  readonly key: string;
  readonly client: string;
  readonly timeout: Timer;
  /** Runs the change and passes on its outcome. Never rejects. */
  run(claim: LockClaim): Promise<void>;
  reject(error: unknown): void;
}

/** When a claim of another process was last seen to make progress. */
interface Progress {
  readonly modifiedMs: number;
  readonly seenMs: number;
}

/** One process's access to the lock. */
export class ChangeLock {
  readonly #folder: string;
  /** The changes that wait for the lock, by client. Clients are served round-robin, in the map's order. */
  readonly #waiting = new Map<string, Set<WaitingChange>>();
  #progress = new Map<string, Progress>();
  #serving: Promise<void> | null = null;

  constructor(private readonly options: ChangeLockOptions) {
    this.#folder = clusterPath(options.dataFolder, "changes");
  }

  /**
   * Runs `change` while no other process changes anything. It must not call `run` itself.
   * @param key names what is changed. This process runs changes with different keys concurrently.
   * @param timeoutMs a change that has not begun to commit by then never does
   * @throws {ChangeTimeoutError} @throws {DiskError}
   */
  run<T>(key: string, change: (fence: ChangeFence) => Promise<T>, timeoutMs = DEFAULT_CHANGE_TIMEOUT_MS): Promise<T> {
    const { clock } = this.options;
    const client = currentClient();
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const unlessFrozen = <V>(value: V): V => {
      if (this.options.isFrozen()) throw new FencedError(this.options.dataFolder, "another site is taking over");
      return value;
    };
    return new Promise((resolve, reject) => {
      const waiting: WaitingChange = {
        key,
        client,
        timeout: clock.schedule(Math.max(0, timeoutMs), () => this.#fail([waiting])),
        run: (claim) =>
          Promise.resolve(this.#fence(claim, deadlineMs)).then(unlessFrozen).then(change).then(unlessFrozen).then(
            resolve,
            reject,
          ),
        reject,
      };
      this.#waiting.set(client, (this.#waiting.get(client) ?? new Set<WaitingChange>()).add(waiting));
      this.#serving ??= this.#serve();
    });
  }

  /** Moves files that a crash in mid-rename left inside a claim to {@link DELETED_FOLDER}. @throws {DiskError} */
  async salvage(): Promise<void> {
    const { disk } = this.options;
    for (const name of claimsOf(await listIfExists(disk, this.#folder))) {
      const inTransit = await disk.list(`${this.#folder}/${name}`).catch(ignoreGone) ?? [];
      if (inTransit.length > 0) return await this.run("", () => Promise.resolve());
    }
  }

  /** Fails the changes that wait. Resolves when the lock is released. */
  async stop(): Promise<void> {
    this.#fail(this.#waiting.values().flatMap((own) => own));
    await this.#serving;
  }

  async #serve(): Promise<void> {
    while (this.#waiting.size > 0) {
      try {
        const path = await this.#acquire();
        if (path !== null) await this.#runWaiting({ path, renames: 0 });
      } catch (error) {
        this.#fail(this.#waiting.values().flatMap((own) => own), error);
      }
    }
    this.#serving = null;
  }

  #fail(changes: Iterable<WaitingChange>, error: unknown = new ChangeTimeoutError(this.#folder)): void {
    for (const change of changes) {
      this.#dequeue(change);
      change.reject(error);
    }
  }

  #dequeue(change: WaitingChange): void {
    const own = this.#waiting.get(change.client);
    if (own?.delete(change) && own.size === 0) this.#waiting.delete(change.client);
    change.timeout.cancel();
  }

  /** Returns the path of the winning claim, or null once no change waits for it. */
  async #acquire(): Promise<string | null> {
    const { disk, clock, random, dataFolder, holder } = this.options;
    const startMs = clock.monotonicMs();
    // Claims sort by arrival. The earliest contender keeps claiming and the others back off, so none starves.
    const ticket = `${String(clock.wallMs()).padStart(15, "0")}-${random.uuid()}`;
    const isFirst = (others: readonly string[]) => others.every((other) => other > ticket);
    const pause = () => sleep(clock, Math.min(MAX_POLL_MS, MIN_POLL_MS + (clock.monotonicMs() - startMs) / 16));
    // Fail if the data folder is gone; a claim would recreate it.
    await disk.stat(dataFolder);
    let others: string[] = [];
    for (let attempt = 0; this.#waiting.size > 0; attempt++) {
      if (!isFirst(others)) {
        await pause();
        others = await this.#withoutExpired(claimsOf(await disk.list(this.#folder)));
        continue;
      }
      const name = `${ticket}-${attempt}@${holder}`;
      const path = `${this.#folder}/${name}`;
      let isHeld = false;
      try {
        // Creating the claim also invalidates an NFS client's cached listing, so the listing below is current.
        await disk.makeFolder(path);
        const claims = claimsOf(await disk.list(this.#folder));
        // Deno 2.6 reports a folder that cannot be read as empty.
        if (claims.length === 0) throw new DiskError("io", "list", this.#folder);
        others = await this.#withoutExpired(claims.filter((other) => other !== name));
        isHeld = others.length === 0;
        if (isHeld) return path;
        if (isFirst(others)) await pause();
      } finally {
        if (!isHeld) await this.#remove(path);
      }
    }
    return null;
  }

  /** Removes the claims of dead and hung processes, and returns the rest. */
  async #withoutExpired(names: readonly string[]): Promise<string[]> {
    const { disk, clock, logger, dataFolder, holder, expiryMs } = this.options;
    const live = new Map<string, Progress>();
    for (const name of names) {
      const path = `${this.#folder}/${name}`;
      // Each rename through a claim changes its modification time.
      const modifiedMs = (await disk.stat(path).catch(ignoreDiskError))?.modifiedMs ?? 0;
      const before = this.#progress.get(name);
      const progress = before?.modifiedMs === modifiedMs ? before : { modifiedMs, seenMs: clock.monotonicMs() };
      if (!name.endsWith(`@${holder}`) && clock.monotonicMs() - progress.seenMs < expiryMs) {
        live.set(name, progress);
        continue;
      }
      logger.warn("taking over an abandoned lock on the cluster metadata", { from: name.slice(name.indexOf("@") + 1) });
      await this.#remove(path);
      // The former lock holder may have created a topic's folder, and died before the fsync that makes it durable.
      await disk.syncFolder(dataFolder);
    }
    this.#progress = live;
    return [...live.keys()];
  }

  /**
   * Takes the changes for one claim out of the queue. Clients take turns, and each client's changes keep their order.
   */
  #nextChanges(): WaitingChange[] {
    const changes: WaitingChange[] = [];
    // Round-robin: a client with more changes is reinserted at the end of the map, so this loop visits it again.
    for (const [client, own] of this.#waiting) {
      const [next] = own;
      if (changes.filter((one) => one.client === client && one.key === next.key).length === REPEATS_PER_CLAIM) continue;
      this.#dequeue(next);
      if (this.#waiting.delete(client)) this.#waiting.set(client, own);
      if (changes.push(next) === CHANGES_PER_CLAIM) break;
    }
    return changes;
  }

  /**
   * Runs the next changes and releases the lock. Stops waiting for them after `expiryMs` without a rename. The
   * unfinished changes then fail, and cannot commit later because the claim is gone.
   */
  async #runWaiting(claim: LockClaim): Promise<void> {
    const { clock, expiryMs } = this.options;
    const changes = this.#nextChanges();
    const mutex = new KeyedMutex();
    const running = Promise.all(changes.map((change) => mutex.run(change.key, () => change.run(claim))));
    for (let renames = -1; renames !== claim.renames;) {
      renames = claim.renames;
      if (await finishesWithin(clock, expiryMs, running)) break;
    }
    // If this fails, the next contender removes the claim.
    await this.#remove(claim.path).catch(ignoreDiskError);
    this.#fail(changes);
  }

  #fence(claim: LockClaim, deadlineMs: number): ChangeFence {
    const { disk, clock, random, dataFolder } = this.options;
    return {
      replace(files) {
        return replaceFiles(disk, files, undefined, this);
      },
      syncClaim: () =>
        claim.syncing ??= settleAll(
          [dataFolder, folderOf(this.#folder), this.#folder].map((path) => disk.syncFolder(path)),
        ),
      listDataFolder: () => claim.listing ??= disk.list(dataFolder),
      async rename(from, to, transitName = random.uuid()) {
        if (clock.monotonicMs() > deadlineMs) throw new ChangeTimeoutError(claim.path);
        deadlineMs = Infinity;
        try {
          await new OwnerFolder(disk, claim.path).move(from, to, transitName);
        } catch (error) {
          throw isGone(error) ? new ChangeTimeoutError(claim.path) : error;
        }
        claim.renames++;
      },
    };
  }

  #remove(claim: string): Promise<void> {
    const { disk, dataFolder } = this.options;
    return new OwnerFolder(disk, claim).revoke(`${dataFolder}/${DELETED_FOLDER}`);
  }
}

function claimsOf(entries: readonly Entry[]): string[] {
  return entries.filter(({ isFolder }) => isFolder).map(({ name }) => name);
}
