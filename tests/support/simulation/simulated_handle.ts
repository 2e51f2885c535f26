/** The file handle of a simulated disk, and the fault rates and call log that it shares with the disk. */

import { DiskError, type FileHandle, type OpenMode } from "../../../lib/volume/disk/disk.ts";
import { withoutStackTraces } from "../stack_traces.ts";
import type { SeededRandom } from "./seeded_random.ts";
import type { FileNode } from "./simulated_volume.ts";

/** Probabilities that one operation fails. */
export interface FaultRates {
  readonly read: number;
  readonly write: number;
  readonly sync: number;
  readonly open: number;
  /** Rename, remove, make folder, list, stat, sync of a folder. */
  readonly names: number;
  /** ENOSPC from a write or a file creation. */
  readonly noSpace: number;
}

export const NO_FAULTS: FaultRates = { read: 0, write: 0, sync: 0, open: 0, names: 0, noSpace: 0 };

/** One disk call in the simulation's log. */
export class LogLine {
  outcome = "";

  constructor(
    readonly number: string,
    readonly operation: string,
    readonly path: string,
    readonly detail: string,
  ) {}

  toString(): string {
    return `${this.number} ${this.operation} ${this.path}${this.detail}${this.outcome}`;
  }
}

/** Records a failure in the call's log line, and returns the error to throw. */
export function fail(line: LogLine, kind: DiskError["kind"], why = `simulated ${kind}`): DiskError {
  line.outcome = ` => ${kind}`;
  // Most of these errors are expected, such as a missing file. The disk's log shows the call that failed.
  using _ = withoutStackTraces();
  return new DiskError(kind, line.operation, line.path, { cause: why });
}

/** The internals of `SimulatedDisk` that its handles use. */
export interface DiskAccess {
  later<T>(operation: string, path: string, detail: string, run: (line: LogLine) => T): Promise<T>;
  sync(path: string, begin: () => void, run: (line: LogLine) => void): Promise<void>;
  random(): SeededRandom;
  faults(): FaultRates;
  freeBytes(): number;
  wallMs(): number;
  released(): void;
}

export class SimulatedHandle implements FileHandle {
  #last: Promise<unknown> = Promise.resolve();
  #closing: Promise<void> | null = null;
  /** How many of the file's failed syncs predate this handle, or were already reported through it. */
  #failuresTold: number;

  constructor(
    readonly path: string,
    private readonly node: FileNode,
    private readonly mode: OpenMode,
    private readonly disk: DiskAccess,
  ) {
    this.#failuresTold = node.failedSyncs;
  }

  read(position: number, into: Uint8Array): Promise<number> {
    return this.#exclusively(
      "read",
      () =>
        this.disk.later("read", this.path, ` @${position}+${into.byteLength}`, (line) => {
          if (this.mode.startsWith("create")) throw fail(line, "permission", "a new file is write-only");
          return this.#readNow(position, into, line);
        }),
    );
  }

  write(position: number, bytes: Uint8Array): Promise<void> {
    return this.#exclusively(
      "write",
      () =>
        this.disk.later("write", this.path, ` @${position}+${bytes.byteLength}`, (line) => {
          this.#checkWritable(line);
          this.node.modifiedMs = this.disk.wallMs();
          const random = this.disk.random();
          const room = this.disk.freeBytes() - Math.max(0, position + bytes.byteLength - this.node.size);
          const full = room < 0 || random.chance(this.disk.faults().noSpace);
          if (full || random.chance(this.disk.faults().write)) {
            const limit = Math.max(0, Math.min(bytes.byteLength, bytes.byteLength + Math.min(0, room)));
            this.node.write(position, bytes.subarray(0, random.below(limit + 1)));
            throw fail(line, full ? "no-space" : "io");
          }
          this.node.write(position, bytes);
        }),
    );
  }

  sync(): Promise<void> {
    let covered = 0;
    return this.#exclusively("sync", () =>
      this.disk.sync(this.path, () => covered = this.node.changes, (line) => {
        if (this.mode === "read") throw fail(line, "permission", "Windows cannot sync through a read-only handle");
        const random = this.disk.random();
        if (random.chance(this.disk.faults().sync)) {
          this.node.lose(covered, random, random.chance(0.5));
        }
        if (this.#failuresTold < this.node.failedSyncs) {
          this.#failuresTold = this.node.failedSyncs;
          throw fail(line, "io");
        }
        this.node.settle(covered);
      }));
  }

  truncate(size: number): Promise<void> {
    return this.#exclusively("truncate", () =>
      this.disk.later("truncate", this.path, ` ${size}`, (line) => {
        this.#checkWritable(line);
        if (this.disk.random().chance(this.disk.faults().write)) throw fail(line, "io");
        this.node.truncate(size);
      }));
  }

  size(): Promise<number> {
    return this.#exclusively("size", () => this.disk.later("size", this.path, "", () => this.node.size));
  }

  identity(): Promise<string> {
    return this.#exclusively("identify", () => Promise.resolve(this.node.identity));
  }

  close(): Promise<void> {
    return this.#closing ??= this.#last.then(() => {
      this.node.openedIn.delete(this);
      this.disk.released();
    });
  }

  #exclusively<T>(operation: string, run: () => Promise<T>): Promise<T> {
    if (this.#closing !== null) return Promise.reject(new DiskError("closed", operation, this.path));
    const turn = this.#last.then(run);
    this.#last = turn.catch(() => {});
    return turn;
  }

  #readNow(position: number, into: Uint8Array, line: LogLine): number {
    if (this.disk.random().chance(this.disk.faults().read)) throw fail(line, "io");
    const bytes = this.node.bytes.subarray(position, position + into.byteLength);
    into.set(bytes);
    return bytes.byteLength;
  }

  #checkWritable(line: LogLine): void {
    if (this.mode === "read") throw fail(line, "closed");
  }
}
