/**
 * One machine's view of an NFS volume with Linux's default mount options.
 *
 * - Attributes, missing names and the names of folders are cached, until their folder is listed or changed here.
 * - A cached name follows a folder that another machine renames, until that folder is removed.
 * - Replacing or removing a file waits for the recall of its delegation, and locks its folder on this machine.
 */

import { dirname } from "node:path";
import type { Clock } from "../../../lib/base/clock.ts";
import {
  type Disk,
  DiskError,
  type Entry,
  type FileHandle,
  type FileStat,
  type OpenHints,
  type OpenMode,
} from "../../../lib/volume/disk/disk.ts";

/** The NFS server's state, shared by all machines that mount one disk. */
interface Server {
  readonly clients: CachingDisk[];
  readonly recalls: Map<string, Promise<void>>;
}

const servers = new WeakMap<Disk, Server>();

function serverOf(disk: Disk): Server {
  return servers.get(disk) ?? servers.set(disk, { clients: [], recalls: new Map() }).get(disk)!;
}

/** Gives a file's NFS delegation to a dead machine. Returns a function that expires that machine's NFS lease. */
export function delegateToDeadMachine(disk: Disk, path: string): () => void {
  const { promise, resolve } = Promise.withResolvers<void>();
  serverOf(disk).recalls.set(path, promise);
  return resolve;
}

type Cache<T> = Map<string, { value: T; readonly untilMs: number }>;

/** A read caches that a file is missing only if `lookups` is "all", as with the NFS option lookupcache. */
export class CachingDisk implements Disk {
  readonly #server: Server;
  readonly #attributes: Cache<FileStat> = new Map();
  readonly #missing: Cache<DiskError> = new Map();
  /** The folders that this machine has used, and the present paths of those that others have renamed since. */
  readonly #used = new Set<string>();
  readonly #renamed: Cache<string> = new Map();
  readonly #locks = new Map<string, Promise<void>>();

  constructor(
    private readonly disk: Disk,
    private readonly clock: Pick<Clock, "monotonicMs">,
    private readonly cacheMs: number,
    private readonly lookups: "positive" | "all" = "positive",
  ) {
    this.#server = serverOf(disk);
    this.#server.clients.push(this);
  }

  get writerId(): string {
    return this.disk.writerId;
  }

  async list(path: string): Promise<Entry[]> {
    await this.#locks.get(path);
    return await this.disk.list(this.#resolve(path)).finally(() => this.#forgetNamesIn(path));
  }

  async refresh(path: string): Promise<void> {
    await this.list(path);
  }

  async stat(path: string): Promise<FileStat> {
    return this.#get(this.#attributes, path) ??
      this.#put(this.#attributes, path, await this.disk.stat(this.#resolve(path)));
  }

  open(path: string, mode: OpenMode, hints?: OpenHints): Promise<FileHandle> {
    this.#attributes.delete(path);
    if (mode.startsWith("create")) return this.#change([path], (resolved) => this.disk.open(resolved, mode, hints));
    return this.disk.open(this.#resolve(path), mode, hints);
  }

  async readFile(path: string): Promise<Uint8Array> {
    const missing = this.#get(this.#missing, path);
    if (missing !== undefined) throw missing;
    this.#attributes.delete(path);
    try {
      return await this.disk.readFile(this.#resolve(path));
    } catch (error) {
      const isKept = this.lookups === "all" && error instanceof DiskError && error.kind === "not-found";
      throw isKept ? this.#put(this.#missing, path, error) : error;
    }
  }

  makeFolder(path: string, options?: { parents?: boolean }): Promise<void> {
    return this.#change([path], (resolved) => this.disk.makeFolder(resolved, options));
  }

  rename(...paths: [from: string, to: string]): Promise<void> {
    return this.#change(paths, async (from, to) => {
      await this.disk.rename(from, to);
      for (const client of this.#server.clients) {
        for (const entry of client.#renamed.values()) if (entry.value === from) entry.value = to;
        if (client.#used.delete(from) && !client.#get(client.#renamed, from)) client.#put(client.#renamed, from, to);
      }
    });
  }

  link(from: string, to: string): Promise<void> {
    return this.#change([to], (resolved) => this.disk.link(this.#resolve(from), resolved));
  }

  remove(path: string, options?: { recursive?: boolean }): Promise<void> {
    return this.#change([path], async (removed) => {
      await this.disk.remove(removed, options);
      for (const client of this.#server.clients) {
        for (const [name, { value }] of client.#renamed) if (value === removed) client.#renamed.delete(name);
      }
    });
  }

  syncFolder(path: string): Promise<void> {
    return this.disk.syncFolder(this.#resolve(path));
  }

  space(path: string): Promise<{ freeBytes: number; totalBytes: number }> {
    return this.disk.space(path);
  }

  /** Runs an operation that changes directory entries. The server resolves the last component of each path. */
  async #change<T>(paths: readonly string[], run: (...resolved: string[]) => Promise<T>): Promise<T> {
    const folders = paths.map(dirname);
    for (const [at, folder] of folders.entries()) {
      const recall = this.#server.recalls.get(paths[at]);
      if (recall) this.#locks.set(folder, recall);
      if (this.#locks.has(folder)) await this.#locks.get(folder);
    }
    try {
      return await run(...folders.map((folder, at) => this.#resolve(folder) + paths[at].slice(folder.length)));
    } finally {
      for (const folder of folders) this.#forgetNamesIn(folder);
    }
  }

  #resolve(path: string): string {
    for (let end = path.lastIndexOf("/"); end > 0; end = path.lastIndexOf("/", end - 1)) {
      this.#used.add(path.slice(0, end));
    }
    for (const name of this.#renamed.keys()) {
      const present = `${path}/`.startsWith(`${name}/`) && this.#get(this.#renamed, name);
      if (present) return present + path.slice(name.length);
    }
    return path;
  }

  #forgetNamesIn(folder: string): void {
    const isBelow = (path: string) => path.startsWith(folder) && path[folder.length] === "/";
    const isInside = (path: string) => isBelow(path) && !path.includes("/", folder.length + 1);
    // If a subfolder was renamed, the cached entries below its old name are stale too.
    const isForgotten = this.#renamed.keys().some(isInside) ? isBelow : isInside;
    for (const cache of [this.#attributes, this.#missing, this.#renamed]) {
      for (const path of cache.keys()) if (isForgotten(path)) cache.delete(path);
    }
  }

  #get<T>(cache: Cache<T>, path: string): T | undefined {
    const entry = cache.get(path);
    return entry !== undefined && this.clock.monotonicMs() < entry.untilMs ? entry.value : undefined;
  }

  #put<T>(cache: Cache<T>, path: string, value: T): T {
    cache.set(path, { value, untilMs: this.clock.monotonicMs() + this.cacheMs });
    return value;
  }
}
