/** The system calls on an open file. */

/**
 * An open file descriptor. Calls must not overlap. Reads and writes return the number of bytes transferred, which may
 * be fewer than requested. Failures are the system's errors, not yet wrapped in a `DiskError`.
 */
export interface Descriptor {
  read(position: number, into: Uint8Array): Promise<number | null>;
  write(position: number, bytes: Uint8Array): number | Promise<number>;
  sync(): Promise<void>;
  truncate(size: number): Promise<void>;
  size(): Promise<number>;
  stat(): Promise<Pick<Deno.FileInfo, "ino" | "birthtime">>;
  close(): void | Promise<void>;
}

export class FsFileDescriptor implements Descriptor {
  /** @param writesInline whether writes go to the page cache from the calling thread */
  constructor(protected readonly file: Deno.FsFile, private readonly writesInline: boolean) {}

  read(position: number, into: Uint8Array): Promise<number | null> {
    this.file.seekSync(position, Deno.SeekMode.Start);
    return this.file.read(into);
  }

  write(position: number, bytes: Uint8Array): number | Promise<number> {
    this.file.seekSync(position, Deno.SeekMode.Start);
    return this.writesInline ? this.file.writeSync(bytes) : this.file.write(bytes);
  }

  sync(): Promise<void> {
    return this.file.syncData();
  }

  truncate(size: number): Promise<void> {
    return this.file.truncate(size);
  }

  size(): Promise<number> {
    // Unlike Deno's stat of an open file, a seek does not resolve the path again.
    return this.file.seek(0, Deno.SeekMode.End);
  }

  stat(): Promise<Deno.FileInfo> {
    return this.file.stat();
  }

  close(): void | Promise<void> {
    this.file.close();
  }
}
