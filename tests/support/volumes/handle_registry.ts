/**
 * A {@link Disk} wrapper that tracks open paths.
 *
 * It checks one invariant: a file is closed before it is unlinked (removed, or replaced by a rename). On a network
 * volume, an unlinked open file remains as `.nfs…`, and its folder cannot be removed. A handle counts as open until its
 * `close` has resolved, since the descriptor exists until then. A rename updates the open paths below it.
 */

import { assert } from "../../../lib/base/errors.ts";
import type { Disk, Entry, FileHandle, FileStat, OpenHints, OpenMode } from "../../../lib/volume/disk/disk.ts";

/** A path that was unlinked while a handle was open at or below it. */
export interface OpenAtUnlink {
  readonly operation: "remove" | "rename";
  readonly path: string;
  readonly openPaths: readonly string[];
}

class RegisteredHandle implements FileHandle {
  constructor(
    /** Changes when the file, or a folder above it, is renamed. */
    public path: string,
    private readonly inner: FileHandle,
    private readonly release: (handle: RegisteredHandle) => void,
  ) {}

  read(position: number, into: Uint8Array): Promise<number> {
    return this.inner.read(position, into);
  }

  write(position: number, bytes: Uint8Array): Promise<void> {
    return this.inner.write(position, bytes);
  }

  sync(): Promise<void> {
    return this.inner.sync();
  }

  truncate(size: number): Promise<void> {
    return this.inner.truncate(size);
  }

  size(): Promise<number> {
    return this.inner.size();
  }
  identity(): Promise<string> {
    return this.inner.identity();
  }

  async close(): Promise<void> {
    await this.inner.close();
    this.release(this);
  }
}

/** Tracks open handles and detects unlinks of open files. */
export class HandleRegistry implements Disk {
  readonly #open = new Set<RegisteredHandle>();

  /** @param onOpenAtUnlink called when the invariant is violated; the default throws an AssertionError */
  constructor(
    private readonly disk: Disk,
    private readonly onOpenAtUnlink: (found: OpenAtUnlink) => void = refuse,
  ) {}

  get writerId(): string {
    return this.disk.writerId;
  }

  /** Number of open handles. */
  get openCount(): number {
    return this.#open.size;
  }

  /** Returns the open paths, sorted, one entry per handle. */
  openPaths(below = ""): string[] {
    const paths: string[] = [];
    for (const { path } of this.#open) if (isAtOrBelow(path, below)) paths.push(path);
    return paths.sort();
  }

  async open(path: string, mode: OpenMode, hints?: OpenHints): Promise<FileHandle> {
    return this.#register(path, await this.disk.open(path, mode, hints));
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

  async rename(from: string, to: string): Promise<void> {
    this.#checkClosed("rename", to);
    await this.disk.rename(from, to);
    for (const handle of this.#open) {
      if (isAtOrBelow(handle.path, from)) handle.path = to + handle.path.slice(from.length);
    }
  }

  link(from: string, to: string): Promise<void> {
    return this.disk.link(from, to);
  }

  async remove(path: string, options?: { recursive?: boolean }): Promise<void> {
    this.#checkClosed("remove", path);
    await this.disk.remove(path, options);
  }

  syncFolder(path: string): Promise<void> {
    return this.disk.syncFolder(path);
  }

  space(path: string): Promise<{ freeBytes: number; totalBytes: number }> {
    return this.disk.space(path);
  }

  #register(path: string, inner: FileHandle): FileHandle {
    const handle = new RegisteredHandle(path, inner, (released) => this.#open.delete(released));
    this.#open.add(handle);
    return handle;
  }

  #checkClosed(operation: "remove" | "rename", path: string): void {
    const openPaths = this.openPaths(path);
    if (openPaths.length > 0) this.onOpenAtUnlink({ operation, path, openPaths });
  }
}

function refuse({ operation, path, openPaths }: OpenAtUnlink): void {
  assert(false, `${operation} ${path} while open: ${openPaths.join(", ")}`);
}

function isAtOrBelow(path: string, folder: string): boolean {
  return folder === "" || path === folder || path.startsWith(folder.endsWith("/") ? folder : `${folder}/`);
}
