/** Disks that each break one guarantee, to prove that the simulation detects the resulting bugs. */

import { isTemporaryName } from "../../../lib/partition_state.ts";
import type { Disk, Entry, FileHandle, FileStat, OpenHints, OpenMode } from "../../../lib/volume/disk/disk.ts";
import { isOwnerName } from "../volumes/fenced_names.ts";

/** Forwards every call to `disk`. The base class of the flawed disks. */
export class DiskWrapper implements Disk {
  constructor(protected readonly disk: Disk) {}

  get writerId(): string {
    return this.disk.writerId;
  }
  open(path: string, mode: OpenMode, hints?: OpenHints): Promise<FileHandle> {
    return this.disk.open(path, mode, hints);
  }
  list(path: string): Promise<Entry[]> {
    return this.disk.list(path);
  }

  async refresh(path: string): Promise<void> {
    await this.list(path);
  }
  stat(path: string): Promise<FileStat> {
    return this.disk.stat(path);
  }
  readFile(path: string): Promise<Uint8Array> {
    return this.disk.readFile(path);
  }
  makeFolder(path: string, options?: { parents?: boolean }): Promise<void> {
    return this.disk.makeFolder(path, options);
  }
  rename(from: string, to: string): Promise<void> {
    return this.disk.rename(from, to);
  }
  link(from: string, to: string): Promise<void> {
    return this.disk.link(from, to);
  }
  remove(path: string, options?: { recursive?: boolean }): Promise<void> {
    return this.disk.remove(path, options);
  }
  syncFolder(path: string): Promise<void> {
    return this.disk.syncFolder(path);
  }
  space(path: string): Promise<{ freeBytes: number; totalBytes: number }> {
    return this.disk.space(path);
  }
}

export class WithoutFolderSync extends DiskWrapper {
  override syncFolder(): Promise<void> {
    return Promise.resolve();
  }
}

export class WithoutFileSync extends DiskWrapper {
  override async open(path: string, mode: OpenMode, hints?: OpenHints): Promise<FileHandle> {
    return withoutSync(await super.open(path, mode, hints));
  }
}

function withoutSync(handle: FileHandle): FileHandle {
  return {
    path: handle.path,
    read: (position, into) => handle.read(position, into),
    write: (position, bytes) => handle.write(position, bytes),
    sync: () => Promise.resolve(),
    truncate: (size) => handle.truncate(size),
    size: () => handle.size(),
    identity: () => handle.identity(),
    close: () => handle.close(),
  };
}

/** Awaits `before` ahead of each asynchronous call, so that a test can pause a process at any disk call. */
export class HeldUpDisk extends DiskWrapper {
  #calls = 0;

  constructor(disk: Disk, private readonly before: (call: number) => Promise<unknown> | undefined) {
    super(disk);
  }

  /** Calls so far. */
  get calls(): number {
    return this.#calls;
  }
  override async open(path: string, mode: OpenMode, hints?: OpenHints): Promise<FileHandle> {
    await this.before(++this.#calls);
    return await super.open(path, mode, hints);
  }
  override async list(path: string): Promise<Entry[]> {
    await this.before(++this.#calls);
    return await super.list(path);
  }
  override async readFile(path: string): Promise<Uint8Array> {
    await this.before(++this.#calls);
    return await super.readFile(path);
  }
  override async rename(from: string, to: string): Promise<void> {
    await this.before(++this.#calls);
    await super.rename(from, to);
  }
  override async remove(path: string, options?: { recursive?: boolean }): Promise<void> {
    await this.before(++this.#calls);
    await super.remove(path, options);
  }
  override async syncFolder(path: string): Promise<void> {
    await this.before(++this.#calls);
    await super.syncFolder(path);
  }
}

/** Disables fencing: listings hide other owners' folders and all temporary files, so no former owner is deposed. */
export class WithoutFence extends DiskWrapper {
  #own = "";

  override makeFolder(path: string, options?: { parents?: boolean }): Promise<void> {
    return super.makeFolder(this.#own = path, options);
  }

  override async list(path: string): Promise<Entry[]> {
    return (await super.list(path)).filter(({ name }) =>
      this.#own.endsWith(name) || !(isOwnerName(name) || isTemporaryName(name))
    );
  }
}
