/**
 * A standby's copies of what a restore would read from the object store. Each name stands for one content, and the
 * object store serves whatever is missing here, so the folder is usable after any crash.
 *
 *     files/<hash>                               a tree, stub, index or file of `__cluster`
 *     backups/…, increments/…, promotions/…      as in the repository
 *     <topic id>-<n>.<stem>.<hash>.sealed        a segment, which never changes
 *     <topic id>-<n>.<stem>.<hash>.growing       a segment, from which the standby will make the next version
 *     <topic id>-<n>.<stem>.partial              any bytes, of which the right blocks need no download
 */

import { createHash } from "node:crypto";
import type { Clock } from "../../base/clock.ts";
import type { BoundedSegment } from "../../storage/image/log_image.ts";
import { blocksOf, hasBlocks, lengthOf } from "../../storage/remote/extent.ts";
import { fileStore } from "../../storage/remote/file_store.ts";
import type { ObjectStore } from "../../storage/remote/object_store.ts";
import type { Stub } from "../../storage/remote/stub.ts";
import { copyFile, linkOrCopy } from "../../volume/disk/copy_file.ts";
import { type Disk, ignoreGone } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";

/** The deadline for one file. */
const TIMEOUT_MS = 600_000;

/** A standby's local copy of a backup repository. Methods throw `DiskError`. */
export class Mirror {
  /** The mirror's folder as an object store. Used for everything but the segments. */
  readonly objects: ObjectStore;
  readonly #disk: Disk;

  /** @param isFinal whether the standby has stopped writing to `folder`, so that its segments cannot grow any more */
  constructor(
    { disk, clock }: { disk: Disk; clock: Clock },
    readonly folder: string,
    private readonly isFinal = false,
  ) {
    this.#disk = disk;
    this.objects = fileStore(`file://${folder}`, disk, { clock, timeoutMs: TIMEOUT_MS });
  }

  /**
   * Returns whether the mirror has a segment.
   * @param partition the partition's path in a backup
   * @param isRead whether to read the file and verify its checksums too
   */
  async hasSegment(partition: string, segment: BoundedSegment, stub: Stub, isRead: boolean): Promise<boolean> {
    const path = `${this.folder}/${mirroredName(partition, segment, stub)}`;
    if (!isRead) return await exists(this.#disk, path);
    const file = await this.#disk.open(path, "read").catch(ignoreGone);
    return file !== undefined && await hasBlocks(file, blocksOf(stub.extents)).finally(() => file.close());
  }

  /**
   * Like {@link link}, for a segment. A growing segment is copied instead if the standby has appended to its file or
   * still may, because a hard link would show those bytes too.
   */
  async linkSegment(partition: string, segment: BoundedSegment, stub: Stub, path: string): Promise<boolean> {
    const name = mirroredName(partition, segment, stub);
    if (!segment.isGrowing) return await this.link(name, path);
    const from = `${this.folder}/${name}`;
    const end = lengthOf(stub.extents);
    const found = await this.#disk.stat(from).catch(ignoreGone);
    if (this.isFinal && found?.size === end) return await this.link(name, path);
    return await copyFile(this.#disk, from, path, { end }).then(() => true, ignoreGone) ?? false;
  }

  /** Hard-links or copies the mirror's file `name` to `path`. Resolves to false if the mirror lacks the file. */
  async link(name: string, path: string): Promise<boolean> {
    return await linkOrCopy(this.#disk, `${this.folder}/${name}`, path).then(() => true, ignoreGone) ?? false;
  }
}

export function fileKey(hash: string): string {
  return `files/${hash}`;
}

/** Returns how the names of all versions of a segment begin. */
export function mirroredPrefix(partition: string, stem: string): string {
  return `${partition.split("/").slice(-2).join("-")}.${stem}`;
}

export function mirroredName(partition: string, { stem, isGrowing }: BoundedSegment, { extents }: Stub): string {
  const hash = createHash("sha256").update(extents.map(({ length, crcs }) => `${length} ${crcs}`).join()).digest("hex");
  return `${mirroredPrefix(partition, stem)}.${hash.slice(0, 16)}.${isGrowing ? "growing" : "sealed"}`;
}
