/**
 * A ballast file holds space that a broker gives up when a data folder is full without warning. Each broker has one in
 * each folder: `.ballast@<node id>`.
 *
 * It is released by truncation, which frees the blocks even while the file is open on NFS. The empty file records that
 * the folder was full, across restarts.
 */

import { shellWord } from "../../base/advice.ts";
import { type Disk, DiskError, type FileHandle } from "../disk/disk.ts";
import { fillRandom } from "../disk/machine.ts";
import { createMarker } from "../disk/marker_file.ts";
import { BALLAST_PREFIX } from "../layout.ts";

const CHUNK_BYTES = 256 * 1024;

/** One ballast file. Every method throws `DiskError`. */
export class Ballast {
  private constructor(private readonly disk: Disk, readonly path: string) {}

  /** Returns a broker's ballast, which need not exist. */
  static of(disk: Disk, folder: string, nodeId: number): Ballast {
    return new Ballast(disk, `${folder}/${BALLAST_PREFIX}${nodeId}`);
  }

  /** Returns the ballast of any broker that has not released it. */
  static async any(disk: Disk, folder: string): Promise<Ballast | undefined> {
    for (const { name } of await disk.list(folder)) {
      const ballast = new Ballast(disk, `${folder}/${name}`);
      if (name.startsWith(BALLAST_PREFIX) && await ballast.size()) return ballast;
    }
  }

  /** Removes the ballasts of the nodes that will not return. */
  static async removeRetired(disk: Disk, folder: string, isRetired: (nodeId: number) => boolean): Promise<void> {
    for (const { name } of await disk.list(folder)) {
      if (name.startsWith(BALLAST_PREFIX) && isRetired(Number(name.slice(BALLAST_PREFIX.length)))) {
        await disk.remove(`${folder}/${name}`);
      }
    }
  }

  /** Returns the ballast's size in bytes: 0 if it was released, null if it does not exist. */
  async size(): Promise<number | null> {
    try {
      return (await this.disk.stat(this.path)).size;
    } catch (error) {
      if (error instanceof DiskError && error.kind === "not-found") return null;
      throw error;
    }
  }

  /**
   * Fills the ballast file durably to a size of `bytes`. Writes `spareBytes` more and truncates them again, to prove
   * that the volume has that much room left. Ends early when `signal` is aborted.
   */
  async fill(bytes: number, spareBytes: number, signal: AbortSignal): Promise<void> {
    await createMarker(this.disk, this.path);
    await this.#withFile(async (file) => {
      const chunk = new Uint8Array(CHUNK_BYTES);
      const end = bytes + spareBytes;
      for (let at = await file.size(); at < end; at += CHUNK_BYTES) {
        await file.write(at, fillRandom(chunk.subarray(0, end - at)));
        if (signal.aborted) return;
      }
      // A network volume may report a full quota only now.
      await file.sync();
      await file.truncate(bytes);
    });
    if (bytes === 0) await this.disk.remove(this.path);
  }

  /** Frees the ballast's space. */
  async release(): Promise<void> {
    await this.#withFile(async (file) => {
      await file.truncate(0);
      // A journaling file system reuses the blocks only after a commit.
      await file.sync();
    });
  }

  async #withFile(use: (file: FileHandle) => Promise<void>): Promise<void> {
    const file = await this.disk.open(this.path, "write");
    await use(file).finally(() => file.close());
  }
}

/** Returns advice to append to an error message if `error` is a lack of space; otherwise an empty string. */
export function adviceIfFull(error: unknown, dataFolder: string): string {
  if (!(error instanceof DiskError) || error.kind !== "no-space") return "";
  return `; enlarge the volume, or run "kaas free-space --data ${shellWord(dataFolder)}"`;
}
