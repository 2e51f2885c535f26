/** Finds damage in the sealed segments of a led partition before a consumer does. Opens no log. */

import type { Random } from "../../base/clock.ts";
import type { Logger } from "../../base/observability/logger.ts";
import type { OffsetRange } from "../../base/offset_range.ts";
import { partitionStateOf, segmentFileName } from "../../partition_state.ts";
import { type VerifiableSegment, verifySealed } from "../../storage/log/sealed_verification.ts";
import { readManifest } from "../../storage/side_files/manifest.ts";
import { DiskError, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import type { Partition } from "./partition.ts";

export interface VerificationOptions {
  readonly disk: ReadOnlyDisk;
  readonly logger: Logger;
  readonly random: Random;
  /** Called after each access to the volume, with the bytes read. Resolves when the next may start. */
  paced(bytes: number): Promise<void>;
}

/** Verifies each sealed segment once, and updates `partition.damagedSegments`. @throws {DiskError} */
export async function verifyLog(partition: Partition, options: VerificationOptions): Promise<void> {
  const { disk, logger, random, paced } = options;
  const { topic, index, damagedSegments } = partition;
  const segments = partition.openLog?.sealedSegments() ?? await listSealed(partition, options);
  for (const path of damagedSegments) {
    if (!segments.some(({ logPath }) => logPath === path)) damagedSegments.delete(path);
  }
  for (const segment of rotateRandomly(segments, random)) {
    const file = segment.logPath;
    let damage: OffsetRange & { readonly error?: string } | null;
    try {
      damage = await verifySealed(disk, segment, paced);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (error.kind === "closed") continue;
      // A file system with checksums reports rot as an I/O error. Without its folder, the topic has been deleted.
      const isLost = error.kind === "not-found" && await exists(disk, partition.folder);
      if (error.kind !== "io" && !isLost) throw error;
      damage = { firstOffset: segment.baseOffset, endOffset: segment.endOffset, error: error.message };
    }
    if (damage === null || damage.endOffset <= await logStartOf(partition, disk)) damagedSegments.delete(file);
    else if (!damagedSegments.has(file)) {
      partition.markDamaged(file);
      logger.error("synced records are damaged", { topic, partition: index, file, ...damage });
    }
  }
}

/** Rotates a list, so that a broker that restarts more often than a pass takes still reaches every item. */
export function rotateRandomly<T>(items: readonly T[], random: Random): T[] {
  const first = Math.floor(random.next() * items.length);
  return [...items.slice(first), ...items.slice(0, first)];
}

/** Returns the sealed segments of an unopened partition. */
async function listSealed(partition: Partition, { disk, paced }: VerificationOptions): Promise<VerifiableSegment[]> {
  const folder = await partition.located();
  const { live } = partitionStateOf((await disk.list(folder)).map(({ name }) => ({ name, size: 0 })));
  await paced(0);
  // An open log may compact or remove the files.
  const lend = <T>(read: () => Promise<T>) =>
    partition.state === "unopened" || partition.failedToOpen
      ? read()
      : Promise.reject(new DiskError("closed", "verify", folder));
  return live.flatMap(({ stem, baseOffset, endOffset, isRemote }) =>
    endOffset === null || isRemote
      ? []
      : { logPath: `${folder}/${segmentFileName(stem, "log")}`, baseOffset, endOffset, lend }
  );
}

async function logStartOf(partition: Partition, disk: ReadOnlyDisk): Promise<number> {
  return (partition.openLog ?? (await readManifest(disk, await partition.located())).value)?.logStartOffset ?? 0;
}
