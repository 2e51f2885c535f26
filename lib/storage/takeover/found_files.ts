import { assert } from "../../base/errors.ts";
import type { FileHandle } from "../../volume/disk/disk.ts";
import type { Fence } from "../../volume/fence.ts";
import { type Patch, patchedSize, patchedSource } from "../wal/wal_replay.ts";

/** Opens segments for a takeover, which checks the fence once for all of them. */
export class FoundFiles {
  #isChecked = false;

  constructor(private readonly fence: Fence, private readonly patches: readonly Patch[]) {}

  /** Whether to open the last segment for writing: after a crash or with WAL records to replay, it may need a sync. */
  get expectsWrites(): boolean {
    return this.fence.hasDeposed || this.patches.length > 0;
  }

  /** Call after checking the fence. Allows writes to the open handles; each later `open` checks the fence itself. */
  checked(): void {
    this.#isChecked = true;
  }

  async open(path: string, mode: "read" | "write"): Promise<FileHandle> {
    const { fence, patches } = this;
    const handle = await (this.#isChecked ? fence.open(path, mode) : fence.openUnchecked(path, mode));
    if (mode === "read") return handle;
    let sizeBytes: number | undefined;
    const size = async () => sizeBytes ??= patchedSize(await handle.size(), patches);
    const readPatched: FileHandle["read"] = async (...range) =>
      patchedSource(handle, patches, await size()).read(...range);
    return {
      path,
      size,
      read: patches.length > 0 ? readPatched : (position, into) => handle.read(position, into),
      write: (position, bytes) => {
        assert(this.#isChecked, "a takeover writes to a segment only after the check of its fence");
        return handle.write(position, bytes);
      },
      sync: () => handle.sync(),
      truncate: (size) => handle.truncate(size),
      identity: () => handle.identity(),
      close: () => handle.close(),
    };
  }
}
