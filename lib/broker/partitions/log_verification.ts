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

/** Verifies sealed segments once, and updates what the partition knows of damage. @throws {DiskError} */
export async function verifyLog(
  partition: Partition,
  options: VerificationOptions,
  which: "all" | "unreadable",
): Promise<void> {
  const { disk, logger, random, paced } = options;
  const { topic, index, damagedSegments, unreadableSegments } = partition;
  const segments = partition.openLog?.sealedSegments() ?? await listSealed(partition, options);
  for (const known of [damagedSegments, unreadableSegments]) {
    for (const path of known.keys()) if (!segments.some(({ logPath }) => logPath === path)) known.delete(path);
  }
  for (const segment of rotateRandomly(segments, random)) {
    const file = segment.logPath;
    if (which === "unreadable" && !unreadableSegments.has(file)) continue;
    let damage: OffsetRange & { readonly error?: string } | null;
    try {
      damage = await verifySealed(disk, segment, paced);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (error.kind === "closed") continue;
      if (error.kind === "io") {
        if (!unreadableSegments.has(file)) {
          logger.error("read failed", { topic, partition: index, error: error.message });
        }
        unreadableSegments.set(file, error.message);
        // The error may pass. But a file system with checksums reports rot in this way too, which the backup can heal.
        await partition.opened();
        partition.openLog?.suspect(segment.baseOffset);
        continue;
      }
      // Without its folder, the topic has been deleted.
      if (error.kind !== "not-found" || !await exists(disk, partition.folder)) throw error;
      damage = { firstOffset: segment.baseOffset, endOffset: segment.endOffset, error: error.message };
    }
    unreadableSegments.delete(file);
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
