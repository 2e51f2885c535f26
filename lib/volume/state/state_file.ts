/**
 * A JSON file of cluster state in `DATA/__cluster/configs/` that any process may change and all processes follow.
 * Changes hold the {@link ChangeLock}, and the file has a copy ({@link MirroredFile}).
 *
 * If both are damaged, a running process keeps its values, and a starting one uses the format's fallback. The next
 * change rewrites the file.
 */

import { Mutex } from "../../base/async/mutex.ts";
import { type Clock, onTicks, type Timer } from "../../base/clock.ts";
import { ErrorCode, isRefusal, type Refusal, refuse } from "../../base/errors.ts";
import { errorText, type Logger } from "../../base/observability/logger.ts";
import { type Disk, DiskError, type Entry, ignoreDiskError } from "../disk/disk.ts";
import { makeDurableFolder } from "../disk/durable_folder.ts";
import { exists } from "../disk/exists.ts";
import { listUncached } from "../disk/list_uncached.ts";
import { type ChangeLock, refusalOfChange } from "./change_lock.ts";
import { MirroredFile } from "./mirrored_file.ts";

/** A change must be in effect everywhere within a second. The file is opened each time, since its attributes may be cached. */
const POLL_INTERVAL_MS = 500;
const REPAIR_INTERVAL_MS = 5000;
/** Clients must not grow a file until reading it stalls every broker. */
const MAX_CHARACTERS = 8 << 20;

/** What all state files of a process share. */
export interface StateOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly lock: ChangeLock;
  /** Its `__cluster` folder must exist and be durable. */
  readonly dataFolder: string;
}

/** Describes one file. `T` is its JSON content. */
export interface StateFormat<T> {
  readonly name: string;
  /** Whether the file controls access. It is then in `DATA/__cluster/` itself, and only its owner may read it. */
  readonly isPrivate?: boolean;
  /** The content while there is no file. */
  readonly initial: T;
  /** The content to assume if the file and its copy are damaged. Must be safe whatever they contained. */
  readonly fallback: T;
  /** Throws if the content is invalid. */
  parse(json: unknown): T;
  /** Puts new content into effect. */
  apply(content: T): void;
}

/** Keeps a process in sync with one file. */
export class StateFile<T extends object> {
  readonly #folder: string;
  readonly #file: MirroredFile<T>;
  /** Keeps a slow read from undoing a later write in memory. */
  readonly #access = new Mutex();
  /** `text` is null unless the value is from the file. */
  #current: { readonly value: T; readonly text: string | null } | null = null;
  #isLost = false;
  #problem = "";
  #timers: Timer[] = [];

  constructor(private readonly options: StateOptions, private readonly format: StateFormat<T>) {
    this.#folder = `${options.dataFolder}/__cluster${format.isPrivate ? "" : "/configs"}`;
    const parse = (json: unknown, text: string) =>
      text === this.#current?.text ? this.#current.value : format.parse(json);
    this.#file = new MirroredFile(
      options.disk,
      `${this.#folder}/${format.name}`,
      parse,
      format.isPrivate,
      options.clock,
    );
  }

  /** Whether the last read found the file and its copy damaged or removed. Other processes may have later content. */
  get isLost(): boolean {
    return this.#isLost;
  }

  /** Reads the file and puts it into effect. @throws {DiskError} */
  async load(): Promise<void> {
    await this.#access.run(() => this.#read());
  }

  /** Like {@link load}, but also finds a file that another machine has only just created. @throws {DiskError} */
  async loadCurrent(): Promise<void> {
    const { disk, dataFolder } = this.options;
    if (typeof this.#current?.text !== "string") {
      // The folder may seem to be missing too. A full or read-only volume allows only the cached view.
      await listUncached(disk, this.#folder).catch(() => listUncached(disk, `${dataFolder}/__cluster`)).catch(
        ignoreDiskError,
      );
    }
    await this.load();
  }

  /** Starts to follow changes by other processes, and to repair the file. */
  start(): void {
    const { clock } = this.options;
    const unreadable = (error: unknown) => {
      if (!(error instanceof DiskError)) throw error;
      this.#report("state file cannot be read; keeping the current values", { error: errorText(error) });
    };
    this.#timers = [
      onTicks(clock, POLL_INTERVAL_MS, () => this.#poll().catch(unreadable)),
      onTicks(clock, REPAIR_INTERVAL_MS, () => this.#repair().catch(ignoreDiskError)),
    ];
  }

  stop(): void {
    for (const timer of this.#timers) timer.cancel();
  }

  /**
   * Replaces the content by the result of `alter`, which is called when the latest content is in effect. Resolves to
   * null when the change is durable and in effect in this process.
   */
  alter(alter: (present: T) => T | Refusal): Promise<Refusal | null> {
    const { disk, lock } = this.options;
    const { path } = this.#file;
    return lock.run(path, (fence) =>
      this.#access.run(async () => {
        if (typeof this.#current?.text !== "string") await this.#forgetMissing();
        const value = alter(await this.#read());
        if (isRefusal(value)) return value;
        const text = `${JSON.stringify(value, null, 2)}\n`;
        if (text.length > Math.max(MAX_CHARACTERS, this.#current?.text?.length ?? 0)) {
          return refuse(
            ErrorCode.POLICY_VIOLATION,
            `${this.format.name} would be larger than ${MAX_CHARACTERS >> 20} MiB`,
          );
        }
        await makeDurableFolder(disk, this.#folder);
        await this.#file.write(fence, text);
        this.#isLost = false;
        this.#use(value, text);
        return null;
      })).catch(refusalOfChange);
  }

  /** Clears a network volume's cached "not found", since another process may have created the file. */
  async #forgetMissing(): Promise<void> {
    await this.options.disk.makeFolder(this.#folder);
    await listUncached(this.options.disk, this.#folder);
  }

  /** Checks for existence first: most state files never exist, and a failed read takes three times the operations. */
  async #poll(): Promise<void> {
    if (this.#current?.text !== null || await this.#mayExist()) await this.load();
  }

  /** Until a poll has found the file or its copy, there is nothing to restore it from. */
  async #repair(): Promise<void> {
    const { lock, logger } = this.options;
    if (this.#current?.text !== null) await this.#file.repair(lock, this.#file.path, logger);
  }

  async #mayExist(): Promise<boolean> {
    const { disk } = this.options;
    // The listing makes NFS forget that the name was missing, but may itself be cached.
    const entries = await sharedListing(disk, this.#folder);
    return entries !== null &&
      (entries.some(({ name }) => name.includes(this.format.name)) || await exists(disk, this.#file.path));
  }

  async #read(): Promise<T> {
    const content = await this.#file.read();
    this.#isLost = content === "damaged" || (content === "missing" && typeof this.#current?.text === "string");
    if (content === "damaged") {
      this.#report("state file and its copy are damaged; alter its settings to rewrite it");
      return this.#current?.value ?? this.#use(this.format.fallback, null);
    }
    // kaas never removes the file, so its disappearance does not mean that the defaults are wanted.
    if (this.#isLost) {
      this.#report("state file and its copy are gone; alter its settings to rewrite it before a broker starts");
    } else this.#problem = "";
    if (content === "missing") return this.#current?.value ?? this.#use(this.format.initial, null);
    return content.text === this.#current?.text ? content.value : this.#use(content.value, content.text);
  }

  #use(value: T, text: string | null): T {
    this.#current = { value, text };
    this.format.apply(value);
    return value;
  }

  #report(problem: string, fields: Record<string, string> = {}): void {
    if (problem !== this.#problem) this.options.logger.error(problem, { file: this.#file.path, ...fields });
    this.#problem = problem;
  }
}

/** The listings in flight, by folder. */
const listings = new WeakMap<Disk, Map<string, Promise<readonly Entry[] | null>>>();

/** Lists a folder once for all files in it, which are polled at the same moment. Null if it does not exist. */
function sharedListing(disk: Disk, folder: string): Promise<readonly Entry[] | null> {
  const running = listings.get(disk) ?? new Map<string, Promise<readonly Entry[] | null>>();
  const listing = running.get(folder) ?? disk.list(folder).catch((error) => {
    if (error instanceof DiskError && error.kind === "not-found") return null;
    throw error;
  }).finally(() => running.delete(folder));
  listings.set(disk, running.set(folder, listing));
  return listing;
}
