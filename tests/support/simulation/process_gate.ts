/**
 * One simulated process's view of the clock and the disk. Both block while the process is paused or dead, and disk
 * calls are delayed while its volume hangs. All processes share one disk and one time, but each has its own wall clock
 * offset.
 *
 * A process can be stopped wherever it awaits a timer or the disk. A paused process later resumes there, and sees that
 * time has passed. A dead process never resumes.
 */

import type { Clock, Timer } from "../../../lib/base/clock.ts";
import type { Disk, Entry, FileHandle, FileStat, OpenHints, OpenMode } from "../../../lib/volume/disk/disk.ts";
import { isFencedRemoval } from "../volumes/fenced_names.ts";
import { CachingDisk } from "./caching_disk.ts";

export interface GateOptions {
  /** How long names and attributes are cached, in ms; see {@link CachingDisk}. */
  readonly attributeCacheMs?: number;
  /** Whether the process's clocks stand still while it is paused, which no machine's wall clock does. */
  readonly clockStops?: boolean;
  /** Called when the process removes a file. `isOpen` says whether the same process has the file open. */
  removing?(path: string, isOpen: boolean): Promise<void>;
}

export class ProcessGate {
  /** The number of open handles, by path. */
  readonly #open = new Map<string, number>();
  /** The handles below the gate, which the system closes when the process dies. */
  readonly #handles = new Set<FileHandle>();
  #blocked = 0;
  #dead = false;
  #waiting: (() => void)[] = [];
  #stalledUntilMs = -Infinity;
  #pausedAtMs = 0;
  #missedMs = 0;
  #isSuspended = false;
  #wallJumpMs = 0;
  readonly clock: Clock;
  readonly disk: Disk;

  constructor(
    private readonly world: Clock,
    disk: Disk,
    skewMs: number,
    private readonly options: GateOptions = {},
  ) {
    this.clock = {
      wallMs: () => world.wallMs() + skewMs - this.#missedMs + this.#wallJumpMs,
      monotonicMs: () => world.monotonicMs() + skewMs - this.#missedMs,
      schedule: (delayMs, fire) => this.#schedule(delayMs, fire),
    };
    const { attributeCacheMs = 0 } = options;
    const seen = attributeCacheMs > 0 ? new CachingDisk(disk, world, attributeCacheMs) : disk;
    this.disk = new GatedDisk(seen, this);
  }

  get isRunning(): boolean {
    return this.#blocked === 0 && !this.#dead;
  }

  /** Files that the process has open. */
  openPaths(): string[] {
    return [...this.#open.keys()];
  }

  opened(handle: FileHandle): void {
    const { path } = handle;
    if (this.#dead) void handle.close();
    this.#handles.add(handle);
    this.#open.set(path, (this.#open.get(path) ?? 0) + 1);
  }

  closed(handle: FileHandle): void {
    const { path } = handle;
    this.#handles.delete(handle);
    const left = (this.#open.get(path) ?? 0) - 1;
    if (left > 0) this.#open.set(path, left);
    else this.#open.delete(path);
  }

  async removing(path: string): Promise<void> {
    if (!this.#dead) await this.options.removing?.(path, this.#open.has(path));
  }

  /** Sets the wall clock of this process's machine. */
  jumpWall(ms: number): void {
    this.#wallJumpMs += ms;
  }

  /** Simulates SIGSTOP. With `isSuspended`, suspends the machine instead, so that only the wall clock advances. */
  pause(isSuspended = false): void {
    this.#isSuspended = isSuspended;
    if (this.#blocked++ === 0) this.#pausedAtMs = this.world.monotonicMs();
  }

  /** SIGCONT. */
  resume(): void {
    this.#blocked--;
    if (!this.isRunning) return;
    const pausedMs = this.world.monotonicMs() - this.#pausedAtMs;
    if (this.options.clockStops || this.#isSuspended) this.#missedMs += pausedMs;
    if (!this.options.clockStops && this.#isSuspended) this.#wallJumpMs += pausedMs;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const go of waiting) go();
  }

  /** SIGKILL. */
  kill(): void {
    this.#dead = true;
    for (const handle of this.#handles) void handle.close();
    this.#waiting = [];
  }

  /** Blocks all disk operations of this process for the next `ms`. */
  stallDisk(ms: number): void {
    this.#stalledUntilMs = this.world.monotonicMs() + ms;
  }

  /** Resolves when the process is not paused. Never resolves for a dead process. */
  pass(): Promise<void> | void {
    if (this.isRunning) return;
    return new Promise((resolve) => this.#dead || this.#waiting.push(resolve));
  }

  /** Like {@link pass}, but also waits for the end of a disk stall. */
  async passToDisk(): Promise<void> {
    await this.pass();
    while (this.world.monotonicMs() < this.#stalledUntilMs) {
      const leftMs = this.#stalledUntilMs - this.world.monotonicMs();
      await new Promise<void>((resolve) => this.world.schedule(leftMs, resolve));
      await this.pass();
    }
  }

  /** Runs a disk operation. A pause or a stall can delay both its start and its result. */
  async through<T>(run: () => Promise<T>): Promise<T> {
    await this.passToDisk();
    try {
      return await run();
    } finally {
      await this.passToDisk();
    }
  }

  /** Timers follow the process's monotonic clock, so a suspension postpones them. */
  #schedule(delayMs: number, fire: () => void): Timer {
    let cancelled = false;
    const missedBeforeMs = this.#missedMs;
    const dueMs = this.clock.monotonicMs() + delayMs;
    let timer: Timer = this.world.schedule(delayMs, async () => {
      await this.pass();
      if (cancelled) return;
      if (this.#missedMs === missedBeforeMs) fire();
      else timer = this.#schedule(Math.max(0, dueMs - this.clock.monotonicMs()), fire);
    });
    return {
      cancel() {
        cancelled = true;
        timer.cancel();
      },
    };
  }
}

class GatedDisk implements Disk {
  constructor(private readonly disk: Disk, private readonly gate: ProcessGate) {}

  get writerId(): string {
    return this.disk.writerId;
  }

  open(path: string, mode: OpenMode, hints?: OpenHints): Promise<FileHandle> {
    return this.gate.through(async () => new GatedHandle(await this.disk.open(path, mode, hints), this.gate));
  }
  list(path: string): Promise<Entry[]> {
    return this.gate.through(() => this.disk.list(path));
  }

  async refresh(path: string): Promise<void> {
    await this.list(path);
  }
  stat(path: string): Promise<FileStat> {
    return this.gate.through(() => this.disk.stat(path));
  }
  readFile(path: string): Promise<Uint8Array> {
    return this.gate.through(() => this.disk.readFile(path));
  }
  makeFolder(path: string, options?: { parents?: boolean }): Promise<void> {
    return this.gate.through(() => this.disk.makeFolder(path, options));
  }
  rename(from: string, to: string): Promise<void> {
    return this.gate.through(async () => {
      if (isFencedRemoval(to)) await this.gate.removing(from);
      await this.disk.rename(from, to);
    });
  }
  link(from: string, to: string): Promise<void> {
    return this.gate.through(() => this.disk.link(from, to));
  }
  remove(path: string, options?: { recursive?: boolean }): Promise<void> {
    return this.gate.through(async () => {
      await this.gate.removing(path);
      await this.disk.remove(path, options);
    });
  }
  syncFolder(path: string): Promise<void> {
    return this.gate.through(() => this.disk.syncFolder(path));
  }
  space(path: string): Promise<{ freeBytes: number; totalBytes: number }> {
    return this.gate.through(() => this.disk.space(path));
  }
}

class GatedHandle implements FileHandle {
  #isOpen = true;
  #last: Promise<unknown> = Promise.resolve();

  constructor(private readonly handle: FileHandle, private readonly gate: ProcessGate) {
    gate.opened(handle);
  }

  get path(): string {
    return this.handle.path;
  }
  read(position: number, into: Uint8Array): Promise<number> {
    return this.#through(() => this.handle.read(position, into));
  }
  write(position: number, bytes: Uint8Array): Promise<void> {
    return this.#through(() => this.handle.write(position, bytes));
  }
  sync(): Promise<void> {
    return this.#through(() => this.handle.sync());
  }
  truncate(size: number): Promise<void> {
    return this.#through(() => this.handle.truncate(size));
  }
  size(): Promise<number> {
    return this.#through(() => this.handle.size());
  }
  identity(): Promise<string> {
    return this.#through(() => this.handle.identity());
  }
  async close(): Promise<void> {
    await this.handle.close();
    if (this.#isOpen) this.gate.closed(this.handle);
    this.#isOpen = false;
  }

  /** Keeps a handle's calls in order, even if the gate delays one of them. */
  #through<T>(run: () => Promise<T>): Promise<T> {
    const turn = this.#last.then(() => this.gate.through(run));
    this.#last = turn.catch(() => {});
    return turn;
  }
}
