/**
 * A JSON file of cluster state in `DATA/__cluster/configs/` that any process may change and all processes follow.
 * Changes hold the {@link ChangeLock}, and the file has a copy.
 *
 * If both are damaged or gone, a running process keeps its values, and a starting one uses the format's fallback. The
 * next change rewrites the file.
 */

import { repairAdvice } from "../../base/advice.ts";
import { CoalescedTask } from "../../base/async/coalesced_task.ts";
import { Mutex } from "../../base/async/mutex.ts";
import { limitReached } from "../../base/client.ts";
import { type Clock, onTicks, type Timer } from "../../base/clock.ts";
import { ErrorCode, isRefusal, type Refusal, refuse } from "../../base/errors.ts";
import { errorText, type Logger } from "../../base/observability/logger.ts";
import { folderOf } from "../disk/atomic_replace.ts";
import { type Disk, DiskError, ignoreDiskError } from "../disk/disk.ts";
import { makeDurableFolder } from "../disk/durable_folder.ts";
import { JsonFile } from "../disk/json_file.ts";
import { listIfExists } from "../disk/list_if_exists.ts";
import { type ClusterEntry, clusterFolderOf } from "../layout.ts";
import { type ChangeLock, refusalOfChange } from "./change_lock.ts";
import { FileWatch, WATCH_INTERVAL_MS } from "./file_watch.ts";
import { Witness } from "./witness.ts";

const REPAIR_INTERVAL_MS = 5000;
/** Limits the size of a state file. Clients could otherwise grow the file until reading it stalls every broker. */
const MAX_BYTES = 8 << 20;
const MAX_LARGE_BYTES = 32 << 20;

/** Tells processes of changed state files before their next poll. */
export interface StateChangeNotifier {
  announceStateChange(): void;
  /** Called when another process has announced a change. */
  readonly stateListeners: Set<() => void>;
}

/** What all state files of a process share. */
export interface StateOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly lock: ChangeLock;
  readonly notifier?: StateChangeNotifier;
  /** Collects the paths of the files that need a repair, for metrics. */
  readonly lostFiles?: Set<string>;
  /** The first data folder. Its `__cluster` folder must exist and be durable. */
  readonly dataFolder: string;
}

/** Where a file is. All files in `configs/` are backed up; for the others, `../layout.ts` decides. */
type StateLocation =
  | { readonly name: string; readonly isPrivate?: false }
  /** A file that controls access is in `DATA/__cluster/` itself, and only its owner may read it. */
  | { readonly name: ClusterEntry; readonly isPrivate: true };

/** Describes one file. `T` is its JSON content. */
export type StateFormat<T> = StateLocation & {
  /** Raises the size limit from 8 to 32 MiB. Only for files that unprivileged users cannot grow, such as the ACLs. */
  readonly isLarge?: boolean;
  /** The content while there is no file. */
  readonly initial: T;
  /**
   * The content to assume if the file and its copy are lost. Must be safe whatever the lost content was. Absent if
   * losing the file does no harm; `initial` is used then.
   */
  readonly fallback?: T;
  /** Throws if the content is invalid. */
  parse(json: unknown): T;
  /** Puts new content into effect. */
  apply(content: T): void;
};

/** Keeps a process in sync with one file. */
export class StateFile<T extends object> {
  readonly #folder: string;
  readonly #file: JsonFile<T>;
  readonly #witness: Witness;
  /** Keeps a slow read from undoing a later write in memory. */
  readonly #access = new Mutex();
  #current: { readonly value: T; readonly isStored: boolean } | null = null;
  #isLost = false;
  #timers: Timer[] = [];

  constructor(private readonly options: StateOptions, private readonly format: StateFormat<T>) {
    const name = format.isPrivate ? format.name : `configs/${format.name}`;
    const path = `${clusterFolderOf(options.dataFolder)}/${name}`;
    this.#folder = folderOf(path);
    this.#witness = new Witness(options.disk, options.dataFolder, name);
    this.#file = new JsonFile(options.disk, path, format.parse, { hasCopy: true, isPrivate: format.isPrivate });
  }

  /** Whether the last read found the file and its copy damaged or removed. Other processes may have later content. */
  get isLost(): boolean {
    return this.#isLost;
  }

  /** Reads the file and puts it into effect. @throws {DiskError} */
  async load(): Promise<void> {
    await this.#access.run(() => this.#read());
  }

  /** Like {@link load}, but never reads a version that another machine has replaced. @throws {DiskError} */
  async loadCurrent(): Promise<void> {
    const { disk, dataFolder } = this.options;
    for (const folder of new Set([clusterFolderOf(dataFolder), this.#folder])) await listIfExists(disk, folder);
    await this.load();
  }

  /** Starts to follow changes by other processes, and to repair the file. */
  start(): void {
    const { disk, clock, notifier } = this.options;
    const [file, both] = [[this.#file.path], this.#file.paths].map((paths) => new FileWatch(disk, clock, paths));
    const repair = () => restoreCopies(this.#file, this.#file.path, this.options);
    const unreadable = (error: unknown) => {
      if (!(error instanceof DiskError)) throw error;
      this.#report("state file cannot be read; keeping the current values", { error: errorText(error) });
    };
    const polls = new CoalescedTask(() => file.ifChanged(() => this.load()).catch(unreadable));
    const poll = () => polls.run(this.#file.path);
    notifier?.stateListeners.add(poll);
    this.#timers = [
      { cancel: () => notifier?.stateListeners.delete(poll) },
      onTicks(clock, WATCH_INTERVAL_MS, poll),
      onTicks(clock, REPAIR_INTERVAL_MS, () => both.ifChanged(repair).catch(ignoreDiskError)),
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
        await makeDurableFolder(disk, this.#folder);
        // Listing refreshes the NFS client's name cache, which could otherwise serve a replaced version of the file.
        await disk.list(this.#folder);
        const present = await this.#read();
        const value = alter(present);
        if (isRefusal(value)) return value;
        const files = this.#file.replacements(value);
        const size = files[0].bytes.length;
        const maxBytes = this.format.isLarge ? MAX_LARGE_BYTES : MAX_BYTES;
        if (size > maxBytes && size > this.#file.replacements(present)[0].bytes.length) {
          limitReached(`the bound on ${this.format.name}`);
          return refuse(ErrorCode.POLICY_VIOLATION, `${this.format.name} would be larger than ${maxBytes >> 20} MiB`);
        }
        await this.#file.write(fence, value, files);
        this.#setLost(false);
        this.#use(value, true);
        this.options.notifier?.announceStateChange();
        const { fallback } = this.format;
        if (fallback && !await this.#witness.exists()) {
          await this.#witness.record(this.#file.replacements(fallback)[0].bytes);
        }
        return null;
      })).catch(refusalOfChange);
  }

  async #read(): Promise<T> {
    // kaas never removes the file, so its disappearance does not mean that the defaults are wanted.
    const hasExisted = this.#current?.isStored || await this.#witness.exists();
    const { kind, value } = await this.#file.read();
    this.#setLost(kind === "damaged" || (kind === "missing" && hasExisted));
    if (this.#isLost) {
      this.#report(
        `state file and its copy are damaged or missing; alter its settings, or ${
          repairAdvice(this.options.dataFolder)
        }`,
      );
    }
    if (kind === "present") return value === this.#current?.value ? value : this.#use(value, true);
    const { initial, fallback = initial } = this.format;
    const assumed = this.#isLost ? fallback : initial;
    return this.#current?.isStored || this.#current?.value === assumed
      ? this.#current.value
      : this.#use(assumed, false);
  }

  #setLost(isLost: boolean): void {
    this.#isLost = isLost;
    this.options.lostFiles?.[isLost ? "add" : "delete"](this.#file.path);
  }

  #use(value: T, isStored: boolean): T {
    this.#current = { value, isStored };
    this.format.apply(value);
    return value;
  }

  #report(problem: string, fields: Record<string, string> = {}): void {
    this.options.logger.error(problem, { file: this.#file.path, ...fields });
  }
}

/** Restores a file or its copy from the other. Waits for other changes of the same `key`. @throws {DiskError} */
export async function restoreCopies<T>(
  file: JsonFile<T>,
  key: string,
  { lock, logger }: { readonly lock: ChangeLock; readonly logger: Pick<Logger, "warn"> },
): Promise<void> {
  if (await file.findRestorable() === null) return;
  await lock.run(key, async (fence) => {
    const path = await file.findRestorable();
    const content = await file.read();
    if (path === null || content.kind !== "present") return;
    if (path === file.path) logger.warn("restoring a file from its copy", { file: path });
    await file.write(fence, content.value);
  });
}
