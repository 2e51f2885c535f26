/** One process's view of a volume on which the files of segments cannot be opened or read. */

import { basename } from "node:path";
import { parseSegmentFileName } from "../../../../../lib/partition_state.ts";
import { type Disk, DiskError, type DiskErrorKind, type FileHandle } from "../../../../../lib/volume/disk/disk.ts";
import type { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import type { SimulatedDisk } from "../../../../support/simulation/simulated_disk.ts";
import type { FileNode } from "../../../../support/simulation/simulated_volume.ts";
import { FOLDER } from "./partition_files.ts";

export interface ReadFault {
  /** The identity of the file, which a copy does not share; null for the files of all segments. */
  readonly file: string | null;
  /** The name that the file had. */
  readonly name: string | undefined;
  readonly operations: readonly ("open" | "read")[];
  readonly kind: DiskErrorKind;
  readonly probability: number;
  readonly victims: readonly ("broker" | "command")[];
  /** Monotonic; Infinity for a fault that stays. */
  readonly untilMs: number;
}

export interface FailingDiskOptions {
  readonly disk: SimulatedDisk;
  readonly random: SeededRandom;
  /** Returns the faults that this process has now. */
  faults(): readonly ReadFault[];
  /** Called before each operation that changes a file or a name. */
  onChange?(): void;
  /** Returns true if the write to a .log file hangs. The caller may apply the write later. */
  holdsWrite?(file: FileNode, position: number, bytes: Uint8Array): boolean;
}

export function failingDisk({ disk, random, faults, onChange, holdsWrite }: FailingDiskOptions): Disk {
  const segmentFileAt = (path: string) =>
    path.startsWith(FOLDER) && parseSegmentFileName(basename(path)) ? disk.volume.find(path) as FileNode | null : null;

  function mayFail(operation: "open" | "read", path: string, file: FileNode | null): void {
    for (const fault of file === null ? [] : faults()) {
      const isHit = (fault.file ?? file!.identity) === file!.identity && fault.operations.includes(operation);
      if (isHit && random.chance(fault.probability)) throw new DiskError(fault.kind, operation, path);
    }
  }

  function changing<Args extends unknown[]>(change: (...args: Args) => Promise<void>) {
    return (...args: Args) => {
      onChange?.();
      return change(...args);
    };
  }

  function failingHandle(handle: FileHandle, file: FileNode | null): FileHandle {
    return {
      path: handle.path,
      async read(position, into) {
        mayFail("read", handle.path, file);
        return await handle.read(position, into);
      },
      write: changing((position, bytes) => {
        const log = handle.path.endsWith(".log") ? segmentFileAt(handle.path) : null;
        return log && holdsWrite?.(log, position, bytes) ? new Promise(() => {}) : handle.write(position, bytes);
      }),
      sync: changing(() => handle.sync()),
      truncate: changing((size) => handle.truncate(size)),
      size: () => handle.size(),
      identity: () => handle.identity(),
      close: () => handle.close(),
    };
  }

  return {
    writerId: disk.writerId + random.below(2 ** 30).toString(36),
    async open(path, mode, hints) {
      const file = segmentFileAt(path);
      mayFail("open", path, file);
      return failingHandle(await disk.open(path, mode, hints), file);
    },
    async readFile(path) {
      for (const operation of ["open", "read"] as const) mayFail(operation, path, segmentFileAt(path));
      return await disk.readFile(path);
    },
    list: (path) => disk.list(path),
    refresh: (path) => disk.refresh(path),
    stat: (path) => disk.stat(path),
    space: (path) => disk.space(path),
    makeFolder: changing((path, options) => disk.makeFolder(path, options)),
    rename: changing((from, to) => disk.rename(from, to)),
    link: changing((from, to) => disk.link(from, to)),
    remove: changing((path, options) => disk.remove(path, options)),
    syncFolder: changing((path) => disk.syncFolder(path)),
  };
}
