/**
 * The {@link Disk} of a broker or controller. It confines a fault to the affected files, by rationing what all file
 * operations compete for: threads (`io_queue.ts`), descriptors (`descriptors.ts`) and space (`folder_space.ts`).
 *
 * Leases, the other control files, and each data folder have threads of their own. Files below `__cluster` never wait
 * for a descriptor, and their writes are retried while room is being made.
 */

import { retry } from "../../base/async/retry.ts";
import { type Clock, finishesWithin } from "../../base/clock.ts";
import type { Logger } from "../../base/observability/logger.ts";
import type { Overload } from "../../base/overload.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { dataFoldersOf } from "../../config/data_folder_settings.ts";
import { affordableSpareThreads } from "../../config/memory_plan.ts";
import {
  type Disk,
  DiskError,
  type Entry,
  type FileHandle,
  type FilesPut,
  type FileStat,
  type FileWrite,
  type OpenHints,
  type OpenMode,
  type SyncHints,
} from "../disk/disk.ts";
import type { DiskPool } from "../disk/disk_thread.ts";
import { makeFolderBelow } from "../disk/make_folder_below.ts";
import { putFiles, putStepByStep, writeThrough } from "../disk/write_through.ts";
import { CLUSTER_FOLDER, WAL_FOLDER } from "../layout.ts";
import { Descriptors, SETTLE_MS } from "./descriptors.ts";
import { FolderSpace } from "./folder_space.ts";
import { GuardedHandle, type HandleGuard } from "./guarded_handle.ts";
import { IoQueue, type Operation, POOL_THREADS } from "./io_queue.ts";

/** If all queues share one thread pool, the leases get this many threads, and the other control files as many again. */
const CONTROL_THREADS = 3;
/** The names in `__cluster` that hold leases, with their temporary files and folders. */
const LEASE_NAME = /^brokers$|controller/;
/** Delays after ENOSPC and EMFILE. */
const BACKOFF = { minMs: 16, maxMs: SETTLE_MS / 2 };
/** Retries after ENOSPC last about a second. */
const SPACE_RETRIES = 6;
/**
 * Retries after EMFILE. The two extra retries add `SETTLE_MS`, after which `Descriptors` may lower its estimate of the
 * descriptor limit again, and close more files.
 */
const DESCRIPTOR_RETRIES = SPACE_RETRIES + 2;
/** How long a shutdown keeps closing healthy files once a file is hung. */
const STOP_GRACE_MS = 8000;
const STOP_POLL_MS = 250;
/** How many hung operations a health report names. The log names all. */
const MAX_NAMED_HANGS = 3;

export interface GuardedDiskOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly config: BrokerConfig;
  /** Used instead of `disk` for leases, unless they have a pool. Shares the threads of `disk`. */
  readonly leaseDisk?: Disk;
  /** Called for each data folder without a pool. Its result is used instead of `disk`, and shares those threads. */
  readonly folderDisk?: (() => Disk) | undefined;
  /** The overload of the calling thread. {@link GuardedDisk.awaitShutdown} stops it. */
  readonly overload?: Overload;
  /** Returns `disk` with a new thread pool. If absent, operations wait while all threads of their queue are hung. */
  readonly sparePool?: () => DiskPool;
  /** Dedicated thread pools, used instead of `disk` where given. `folders` is in the order of the data folders. */
  readonly pools?: {
    readonly leases?: DiskPool;
    readonly control?: DiskPool;
    readonly folders: readonly (DiskPool | undefined)[];
  };
}

/** The I/O queue and the data folder that are responsible for a path. */
interface Route {
  readonly threads: IoQueue;
  readonly space: FolderSpace;
  /** The partition, shard or single file that the path belongs to. A hung operation affects its whole scope. */
  readonly scope: string;
  readonly isClusterState: boolean;
}

/**
 * Once an operation has not returned for the session timeout, further operations on paths of the same partition, shard
 * or file fail with `"hung"`. Operations on files that are open already keep waiting.
 */
export class GuardedDisk implements Disk {
  readonly writerId: string;
  readonly descriptors: Descriptors;
  /** The space of each data folder. */
  readonly spaces: readonly FolderSpace[];
  /** Longest path first, since one folder may be mounted inside another. */
  readonly #folders: readonly Pick<Route, "threads" | "space">[];
  readonly #leases: IoQueue;
  readonly #control: IoQueue;
  readonly #hung = new Set<Operation<unknown>>();
  readonly #guard: HandleGuard<Route> = {
    run: (route, operation, mayRepeat) => this.#retrying(route, mayRepeat, () => route.threads.run(operation)),
    closed: () => this.descriptors.closed(),
  };
  /** See {@link neverRecreate}. */
  #clusterFolder: string | null = null;

  constructor(private readonly options: GuardedDiskOptions) {
    const { disk, clock, logger, config, leaseDisk, folderDisk, overload, pools, sparePool } = options;
    const hungMs = config.get("broker.session.timeout.ms");
    const queue = (pool: DiskPool | undefined, threads: number, isQuiet = false, shared = disk) =>
      new IoQueue({
        disk: pool ?? shared,
        threads: pool ? POOL_THREADS : threads,
        clock,
        overload,
        sparePool,
        affordablePools: affordableSpareThreads(config),
        isQuiet,
        hungMs,
        // The write-ahead log goes first. All busy partitions wait for it, so it must not queue behind the opening or
        // closing of a thousand other partitions.
        isUrgent: (scope) => scope.startsWith(WAL_FOLDER),
        onHung: this.#onHung,
      });
    this.writerId = disk.writerId;
    this.descriptors = new Descriptors(clock, logger);
    this.spaces = dataFoldersOf(config).map((folder) => new FolderSpace({ disk: this, clock, logger, config, folder }));
    this.#leases = queue(pools?.leases, CONTROL_THREADS, true, leaseDisk);
    this.#control = queue(pools?.control, CONTROL_THREADS, true);
    const threads = Math.max(1, Math.floor((POOL_THREADS - 2 * CONTROL_THREADS) / this.spaces.length));
    this.#folders = this.spaces.map((space, i) => ({
      space,
      threads: queue(pools?.folders[i], threads, false, folderDisk?.()),
    }))
      .sort((a, b) => b.space.folder.length - a.space.folder.length);
  }

  /**
   * Describes the operations that are hung; null if there are none. A hung file can block older operations of its
   * thread, so the text names the oldest operation in each top-level folder, such as a topic's.
   */
  get hang(): string | null {
    if (this.#hung.size === 0) return null;
    const byFolder = Map.groupBy(this.#hung, ({ scope }) => scope.split("/")[0]);
    const named = [...byFolder.values()].slice(0, MAX_NAMED_HANGS).map(([{ name, path }]) => `${name} ${path}`);
    const more = this.#hung.size > named.length ? `, and ${this.#hung.size - named.length} more` : "";
    return `the volume does not respond: ${named.join(", ")}${more}`;
  }

  /** Returns whether the partition at `directory` is hung. */
  isHung(directory: string): boolean {
    if (this.#hung.size === 0) return false;
    const { threads, scope } = this.#routeOf(directory);
    return threads.isHung(scope);
  }

  /** Returns the statistics of the threads that serve `path`. */
  threadsAt(path: string): Pick<IoQueue, "waits" | "times" | "hungCount"> {
    return this.#routeOf(path).threads;
  }

  /** Returns the space of the data folder that contains `path`. */
  spaceAt(path: string): FolderSpace {
    return this.#routeOf(path).space;
  }

  /**
   * Waits for the shutdown of the process.
   * @throws {Error} if it fails, or the volume hangs. The next leader recovers the logs that were not closed.
   */
  async awaitShutdown(stopping: Promise<void>): Promise<void> {
    try {
      for (let hungMs = 0; !await finishesWithin(this.options.clock, STOP_POLL_MS, stopping);) {
        const { hang } = this;
        if (hang !== null && (hungMs += STOP_POLL_MS) > STOP_GRACE_MS) throw new Error(hang);
      }
    } finally {
      this.options.overload?.stop();
      for (const queue of [this.#leases, this.#control, ...this.#folders.map(({ threads }) => threads)]) {
        queue.stopTimer();
      }
    }
  }

  /**
   * From now on, creating a folder in `clusterFolder` fails with `"not-found"` if `clusterFolder` is gone. An unmounted
   * volume leaves an empty mount point. Until its next lease renewal, a broker would otherwise start afresh there: it
   * would hand out producer IDs a second time, and confirm topics and ACLs that no other broker sees.
   */
  neverRecreate(clusterFolder: string): void {
    this.#clusterFolder = clusterFolder;
  }

  open(path: string, mode: OpenMode, hints?: OpenHints): Promise<FileHandle> {
    const route = this.#routeOf(path);
    const { descriptors } = this;
    if (mode.startsWith("create")) route.space.created();
    const run = async (pool: Disk) =>
      new GuardedHandle(await pool.open(path, mode, hints), pool, mode, route, this.#guard);
    const open = () => route.threads.run({ name: "open", path, scope: route.scope, ifHung: "refuse", run });
    return this.#retrying(route, true, () => descriptors.open(open, route.isClusterState));
  }

  list(path: string): Promise<Entry[]> {
    return this.#call("list", path, "abandon", (pool) => pool.list(path));
  }

  refresh(path: string): Promise<void> {
    return this.#call("list", path, "abandon", (pool) => pool.refresh(path));
  }

  stat(path: string): Promise<FileStat> {
    return this.#call("stat", path, "abandon", (pool) => pool.stat(path));
  }

  readFile(path: string): Promise<Uint8Array> {
    return this.#call("read", path, "abandon", (pool) => pool.readFile(path));
  }

  makeFolder(path: string, options?: { parents?: boolean }): Promise<void> {
    this.spaceAt(path).created();
    const clusterFolder = this.#clusterFolder;
    const makesParents = options?.parents ?? true;
    const couldRecreate = makesParents && clusterFolder !== null && `${path}/`.startsWith(`${clusterFolder}/`);
    const make = (pool: Disk) =>
      couldRecreate ? makeFolderBelow(pool, clusterFolder, path) : pool.makeFolder(path, options);
    return this.#call("make folder", path, "refuse", make);
  }

  rename(from: string, to: string): Promise<void> {
    return this.#call("rename", from, "refuse", (pool) => pool.rename(from, to));
  }

  link(from: string, to: string): Promise<void> {
    return this.#call("link", to, "refuse", (pool) => pool.link(from, to));
  }

  remove(path: string, options?: { recursive?: boolean }): Promise<void> {
    return this.#call("remove", path, "refuse", (pool) => pool.remove(path, options));
  }

  syncFolder(path: string, hints?: SyncHints): Promise<void> {
    return this.#call("sync folder", path, "refuse", (pool) => pool.syncFolder(path, hints), false);
  }

  space(path: string): ReturnType<Disk["space"]> {
    return this.#call("space", path, "abandon", (pool) => pool.space(path));
  }

  writeThrough(write: FileWrite): Promise<void> {
    return this.#call("write through", write.path, "refuse", (pool) => writeThrough(pool, write), false);
  }

  /** A whole put needs a helper thread, whose memory pays off only when many files are written at once. */
  putFiles(put: FilesPut): Promise<void> {
    const { threads, space, isClusterState } = this.#routeOf(put.requiredFolder);
    if (isClusterState || !threads.prefersWholePuts || put.files.length === 0) return putStepByStep(this, put);
    put.files.forEach(() => space.created());
    return this.#call("put", put.files[0].path, "refuse", (pool) => putFiles(pool, put), false);
  }

  #call<T>(name: string, path: string, ifHung: Operation<T>["ifHung"], run: Operation<T>["run"], mayRepeat = true) {
    const route = this.#routeOf(path);
    return this.#guard.run(route, { name, path, scope: route.scope, ifHung, run }, mayRepeat);
  }

  #retrying<T>(route: Route, mayRepeat: boolean, run: () => Promise<T>): Promise<T> {
    return retry(this.options.clock, run, {
      backoff: BACKOFF,
      isRetriable: async (error, failures) => failures <= await this.#retriesAfter(error, route, mayRepeat),
    });
  }

  /** Notes a shortage of descriptors or space. Returns how often an operation that fails with `error` is retried. */
  async #retriesAfter(error: unknown, { space, isClusterState }: Route, mayRepeat: boolean): Promise<number> {
    const kind = error instanceof DiskError ? error.kind : null;
    if (kind === "no-descriptor") {
      this.descriptors.exhausted();
      return DESCRIPTOR_RETRIES;
    }
    if (kind !== "no-space") return 0;
    const madeRoom = space.exhausted();
    if (!mayRepeat || !isClusterState) return 0;
    await madeRoom;
    return SPACE_RETRIES;
  }

  #routeOf(path: string): Route {
    const { threads, space } =
      this.#folders.find(({ space: { folder } }) =>
        path.startsWith(folder) && (path.length === folder.length || path[folder.length] === "/")
      ) ?? this.#folders[0];
    const [top, second = "", third = ""] = path.slice(space.folder.length + 1).split("/", 3);
    if (top !== CLUSTER_FOLDER) return { threads, space, scope: `${top}/${second}`, isClusterState: false };
    // Journals are written as often as partitions are, so they need as many threads.
    const isJournal = second === "groups" || second === "transactions" || second === "schemas";
    // A renewal of the controller's lease also lists and syncs `__cluster` itself.
    const isLease = second === "" || LEASE_NAME.test(second);
    const queue = isJournal ? threads : isLease ? this.#leases : this.#control;
    return { threads: queue, space, scope: `${top}/${second}/${third}`, isClusterState: true };
  }

  readonly #onHung = (operation: Operation<unknown>, isHung: boolean): void => {
    const { logger } = this.options;
    if (isHung) {
      this.#hung.add(operation);
      logger.error("the volume does not respond", { operation: operation.name, path: operation.path });
    } else {
      this.#hung.delete(operation);
      if (this.#hung.size === 0) logger.info("the volume responds again");
    }
  };
}
