/**
 * A {@link Disk} with lost writes, torn writes and I/O errors, all determined by one seed.
 *
 * The fault model:
 * - **Crash.** After the n-th operation, or on demand, the machine stops. Every later call fails, and calls in flight
 *   may have a partial effect. {@link SimulatedDisk.restart} returns the disk after the reboot. Synced data is intact.
 *   Any part of the unsynced bytes survives (none, all, a prefix, some sectors, or zeros in place of data), as does any
 *   subset of the creations, renames and removals that no folder sync has covered. Where a write is lost, the earlier
 *   bytes stay. In a write-ahead log, an unfinished write may also destroy the rest of its first sector.
 * - **Failed sync.** Any part of the dirty pages reaches the volume. Later syncs succeed, but do not write the rest.
 *   Each handle that was open at the time gets the error once. The lost pages may or may not stay readable in the
 *   cache.
 * - **Errors.** Reads, writes, syncs, opens and directory operations fail with EIO, and writes and creations with
 *   ENOSPC, at configured rates or because the volume is full. A failed write may be partial. A failed directory
 *   operation may have taken effect, as if its response was lost.
 * - **Time.** Asynchronous calls take a few turns of the event loop, and a sync takes many. Other calls run meanwhile.
 * - **Folders by handle.** As on NFS, a directory operation resolves its folders first and takes effect later, even if
 *   they were renamed in between.
 * - **Windows' rules.** A sync needs a handle that may write. With `isWindows`, a folder cannot be
 *   renamed or removed while a file below it is open, and a rename never replaces a folder.
 *
 * Only one host uses the volume, so caches never differ and handles are never stale.
 *
 * Every call is counted, and adds one line to the log that a failing seed prints.
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { assert } from "../../../lib/base/errors.ts";
import {
  type Disk,
  DiskError,
  type Entry,
  type FileHandle,
  type FileStat,
  type OpenHints,
  type OpenMode,
} from "../../../lib/volume/disk/disk.ts";
import type { SeededRandom } from "./seeded_random.ts";
import { type DiskAccess, fail, type FaultRates, LogLine, NO_FAULTS, SimulatedHandle } from "./simulated_handle.ts";
import { FileNode, FolderNode, type Node, type Place, Volume } from "./simulated_volume.ts";

/** More calls than this without a restart indicate an endless loop. */
const ENDLESS_CALLS = 200_000;
/** The disk counts as idle after this many turns of the event loop without a call in flight. */
const IDLE_TURNS = 40;

export interface SimulatedDiskOptions {
  readonly random: SeededRandom;
  readonly volume?: Volume;
  /** Provides the modification times of files. */
  readonly clock?: Clock;
  /** Starts of the machine so far; part of {@link Disk.writerId}. */
  readonly starts?: number;
  /** Receives one log entry per call. The entry gets its outcome when the call finishes. */
  readonly journal?: unknown[];
  /** Longest time of a sync, in turns of the event loop. */
  readonly syncTurns?: number;
  /** Whether the disk follows Windows' rules for folders from the start. */
  readonly isWindows?: boolean;
  /** Can delay a call. It is awaited before each folder lookup, and before the call takes effect. */
  readonly delay?: (call: string) => Promise<void> | void;
}

export class SimulatedDisk implements Disk {
  readonly writerId: string;
  faults: FaultRates = NO_FAULTS;
  /** Writes fail with ENOSPC once the files' total size would exceed this. */
  capacityBytes = Infinity;
  isWindows: boolean;
  /** Calls so far. */
  operations = 0;
  openHandles = 0;
  /** Asynchronous calls under way. */
  inFlight = 0;
  readonly #random: SeededRandom;
  readonly #volume: Volume;
  readonly #clock: Clock | undefined;
  readonly #starts: number;
  readonly #syncTurns: number;
  readonly #journal: unknown[];
  readonly #delay: SimulatedDiskOptions["delay"];
  #crashAfter = Infinity;
  #crashed = false;

  constructor(
    options: SimulatedDiskOptions,
  ) {
    const { random, clock, volume = new Volume(), starts = 0, journal = [], syncTurns = 24, delay } = options;
    this.isWindows = options.isWindows ?? false;
    this.#random = random;
    this.#volume = volume;
    this.#clock = clock;
    this.#journal = journal;
    this.#starts = starts;
    this.#delay = delay;
    this.#syncTurns = syncTurns;
    this.writerId = `start${starts}`;
  }

  /** The files themselves, for a test that changes them behind the backs of all processes. */
  get volume(): Volume {
    return this.#volume;
  }

  get crashed(): boolean {
    return this.#crashed;
  }

  /** Stops the machine as soon as the `operation`-th call (the first is 1) has done its work. */
  crashAfter(operation: number): void {
    this.#crashAfter = operation;
  }

  /** Stops the machine now. */
  crash(): void {
    this.#crashed = true;
  }

  /** Crashes this disk, and returns a new disk with the contents that survive the reboot. */
  restart(): SimulatedDisk {
    this.#crashed = true;
    const random = this.#random.fork();
    return new SimulatedDisk({
      random,
      clock: this.#clock,
      volume: this.#volume.afterCrash(random),
      starts: this.#starts + 1,
      journal: this.#journal,
      syncTurns: this.#syncTurns,
      isWindows: this.isWindows,
    });
  }

  /** Turns off all faults and the capacity limit. */
  calm(): void {
    this.faults = NO_FAULTS;
    this.capacityBytes = Infinity;
  }

  /** One line for each call so far, of earlier starts too. */
  log(): string[] {
    return this.#journal.map(String);
  }

  async open(path: string, mode: OpenMode, hints?: OpenHints): Promise<FileHandle> {
    const place = await this.#lookUp(path);
    return await this.#later(
      "open",
      path,
      ` ${mode}`,
      3,
      (line) => this.#openNow(hints?.finalPath ?? path, place, mode, line),
    );
  }

  async list(path: string): Promise<Entry[]> {
    return await this.#later("list", path, "", 3, (line) => {
      this.#mayFail(this.faults.names, line);
      const entries: Entry[] = [];
      for (const [name, { kind }] of this.#folder(path, line).current) {
        entries.push({ name, isFile: kind === "file", isFolder: kind === "folder" });
      }
      return entries.sort((a, b) => a.name < b.name ? -1 : 1);
    });
  }

  async refresh(path: string): Promise<void> {
    await this.list(path);
  }

  async stat(path: string): Promise<FileStat> {
    return await this.#later("stat", path, "", 2, (line) => {
      this.#mayFail(this.faults.names, line);
      const node = this.#volume.find(path);
      if (node === null) throw fail(line, "not-found");
      const isFolder = node.kind === "folder";
      return { size: isFolder ? 0 : node.size, modifiedMs: node.modifiedMs, isFolder };
    });
  }

  async readFile(path: string): Promise<Uint8Array> {
    return await this.#later("read file", path, "", 3, (line) => {
      this.#mayFail(this.faults.read, line);
      return asFile(this.#volume.find(path), line).bytes.slice();
    });
  }

  async makeFolder(path: string, options?: { parents?: boolean }): Promise<void> {
    const place = await this.#lookUp(path);
    const make = (at: Place) =>
      this.#volume.link(at, Object.assign(new FolderNode(), { modifiedMs: this.#access.wallMs() }));
    await this.#later("make folder", path, "", 3, (line) => {
      this.#changeNames(line, () => {
        if (options?.parents === false) {
          if (nodeAt(place, line) !== null) throw fail(line, "exists");
          return make(place!);
        }
        const names = path.split("/").filter((name) => name !== "");
        for (let depth = 1; depth <= names.length; depth++) {
          const at = names.slice(0, depth).join("/");
          const node = this.#volume.find(at);
          if (node?.kind === "file") throw fail(line, depth === names.length ? "exists" : "not-found");
          if (node === null) make(this.#volume.place(at)!);
        }
      });
    });
  }

  async rename(from: string, to: string): Promise<void> {
    const source = await this.#lookUp(from);
    const place = await this.#lookUp(to);
    await this.#later("rename", from, ` -> ${to}`, 3, (line) => {
      const node = nodeAt(source, line);
      const target = nodeAt(place, line);
      if (node === null) throw fail(line, "not-found");
      this.#refuseIfInUse(node, line);
      if (target?.kind === "folder" && (target.current.size > 0 || this.isWindows)) throw fail(line, "not-empty");
      if (target !== null && target.kind !== node.kind) throw fail(line, "io");
      this.#changeNames(line, () => this.#volume.rename(source!, place!));
    });
  }

  async link(from: string, to: string): Promise<void> {
    const source = await this.#lookUp(from);
    const place = await this.#lookUp(to);
    await this.#later("link", from, ` -> ${to}`, 3, (line) => {
      const file = asFile(nodeAt(source, line), line);
      if (nodeAt(place, line) !== null) throw fail(line, "exists");
      this.#changeNames(line, () => this.#volume.link(place!, file));
    });
  }

  async remove(path: string, options: { recursive?: boolean } = {}): Promise<void> {
    const node = this.#volume.find(path);
    if (options.recursive && node?.kind === "folder") {
      if (this.isWindows) await this.#later("remove", path, "", 2, (line) => this.#refuseIfInUse(node, line));
      for (const name of [...node.current.keys()]) await this.remove(`${path}/${name}`, options);
    }
    const place = await this.#lookUp(path);
    await this.#later("remove", path, "", 2, (line) => {
      const found = nodeAt(place, line);
      if (found === null) throw fail(line, "not-found");
      if (found.kind === "folder" && found.current.size > 0) throw fail(line, "not-empty");
      this.#changeNames(line, () => this.#volume.unlink(place!));
    });
  }

  async syncFolder(path: string): Promise<void> {
    await this.#later("sync folder", path, "", this.#syncTurns, (line) => {
      this.#mayFail(this.faults.names, line);
      this.#volume.settle(this.#folder(path, line));
    });
  }

  async space(path: string): Promise<{ freeBytes: number; totalBytes: number }> {
    return await this.#later("space", path, "", 2, () => {
      const totalBytes = Math.min(this.capacityBytes, 2 ** 40);
      return { freeBytes: Math.max(0, totalBytes - this.#volume.usedBytes()), totalBytes };
    });
  }

  async #lookUp(path: string): Promise<Place | null> {
    if (this.#delay) await this.#delay(`look up ${path}`);
    return this.#volume.place(path);
  }

  #openNow(path: string, place: Place | null, mode: OpenMode, line: LogLine): FileHandle {
    this.#mayFail(this.faults.open, line);
    if (mode.startsWith("create")) {
      if (nodeAt(place, line) !== null) throw fail(line, "exists");
      if (this.#random.chance(this.faults.noSpace)) throw fail(line, "no-space");
      const file = new FileNode();
      file.modifiedMs = this.#access.wallMs();
      this.#changeNames(line, () => this.#volume.link(place!, file));
    }
    const node = asFile(nodeAt(place, line), line);
    node.tearsSectors ||= path.includes(".wal@kaas/") && /\.wal\b[^/@]*$/.test(path);
    this.openHandles++;
    const handle = new SimulatedHandle(path, node, mode, this.#access);
    node.openedIn.set(handle, place!.folder);
    return handle;
  }

  readonly #access: DiskAccess = {
    later: (operation, path, detail, run) => this.#later(operation, path, detail, 3, run),
    sync: (path, begin, run) => this.#later("sync", path, "", this.#syncTurns, run, begin),
    random: () => this.#random,
    faults: () => this.faults,
    freeBytes: () => this.capacityBytes === Infinity ? Infinity : this.capacityBytes - this.#volume.usedBytes(),
    wallMs: () => this.#clock?.wallMs() ?? 0,
    released: () => this.openHandles--,
  };

  async #later<T>(
    operation: string,
    path: string,
    detail: string,
    turns: number,
    run: (line: LogLine) => T,
    begin: () => void = () => {},
  ): Promise<T> {
    if (this.#delay) await this.#delay(`${operation} ${path}${detail}`);
    const { line, number } = this.#begin(operation, path, detail);
    begin();
    this.inFlight++;
    try {
      for (let turn = this.#random.between(1, turns); turn > 0; turn--) await null;
      if (this.#crashed) throw fail(line, "io", "the machine stopped");
      try {
        return run(line);
      } finally {
        this.#end(number);
      }
    } finally {
      this.inFlight--;
    }
  }

  /** Resolves when no call is in flight, and finished calls have triggered no further calls. */
  async settle(): Promise<void> {
    for (let idle = 0; idle < IDLE_TURNS; idle = this.inFlight === 0 ? idle + 1 : 0) await null;
  }

  #begin(operation: string, path: string, detail: string): { line: LogLine; number: number } {
    if (this.#crashed) throw new DiskError("io", operation, path, { cause: new Error("the machine stopped") });
    const number = ++this.operations;
    assert(number < ENDLESS_CALLS, `${number} calls: something never ends`);
    const line = new LogLine(`${this.#starts}.${number}`, operation, path, detail);
    this.#journal.push(line);
    return { line, number };
  }

  #end(number: number): void {
    if (number === this.#crashAfter) this.#crashed = true;
  }

  #refuseIfInUse(node: Node, line: LogLine): void {
    if (this.isWindows && node.kind === "folder" && hasOpenFile(node)) throw fail(line, "permission", "a file is open");
  }

  #mayFail(rate: number, line: LogLine): void {
    if (this.#random.chance(rate)) throw fail(line, "io");
  }

  /** Runs a directory operation, or injects an error. A failed operation may still take effect. */
  #changeNames(line: LogLine, change: () => void): void {
    const fails = this.#random.chance(this.faults.names);
    if (!fails || this.#random.chance(0.5)) change();
    if (fails) throw fail(line, "io");
  }

  #folder(path: string, line: LogLine): FolderNode {
    const node = this.#volume.find(path);
    if (node?.kind !== "folder") throw fail(line, "not-found");
    return node;
  }
}

/** Returns the file or folder at `place`, or null. Throws if the parent folder does not exist. */
function nodeAt(place: Place | null, line: LogLine): Node | null {
  if (place === null || place.folder.isRemoved) throw fail(line, "not-found");
  return place.folder.current.get(place.name) ?? null;
}

function hasOpenFile(folder: FolderNode): boolean {
  return folder.current.values().some((node) =>
    node.kind === "folder" ? hasOpenFile(node) : node.openedIn.values().some((opened) => opened === folder)
  );
}

function asFile(node: Node | null, line: LogLine): FileNode {
  if (node?.kind !== "file") throw fail(line, node === null ? "not-found" : "io");
  return node;
}
