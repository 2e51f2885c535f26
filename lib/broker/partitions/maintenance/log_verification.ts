/** Finds damage in the sealed segments of a led partition before a consumer does. Opens only a damaged log. */

import type { Random } from "../../../base/clock.ts";
import { intersection, rangeOf } from "../../../base/offset_range.ts";
import { CHECKPOINT_NAME, segmentFileName } from "../../../partition_state.ts";
import { type VerifiableSegment, verifySealed } from "../../../storage/log/sealed_verification.ts";
import { Fingerprint } from "../../../storage/segment/fingerprint.ts";
import { readCheckpoint } from "../../../storage/side_files/recovery_checkpoint.ts";
import { listedPartitionFolder } from "../../../storage/takeover/partition_folder.ts";
import { mayLackRecords } from "../../../storage/unopened_log.ts";
import { DiskError, type ReadOnlyDisk } from "../../../volume/disk/disk.ts";
import { exists } from "../../../volume/disk/exists.ts";
import type { Partition } from "../partition.ts";

export interface VerificationOptions {
  readonly disk: ReadOnlyDisk;
  readonly random: Random;
  /** Called after each access to the volume, with the bytes read. Resolves when the next may start. */
  paced(bytes: number): Promise<void>;
}

/** Verifies the sealed segments once, and has the log examine those that are or were damaged. @throws {DiskError} */
export async function verifyLog(partition: Partition, options: VerificationOptions): Promise<void> {
  const { disk, random, paced } = options;
  const listed = partition.openLog === null ? await listSealed(partition, options) : [];
  const log = partition.openLog;
  const segments = log?.sealedSegments() ?? listed;
  for (const segment of rotateRandomly(segments, random)) {
    let isDamaged = true;
    try {
      isDamaged = !await verifySealed(disk, segment, paced);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (error.kind === "closed") continue;
      // Without its folder, the topic has been deleted.
      const isLost = error.kind === "io" || (error.kind === "not-found" && await exists(disk, partition.folder));
      if (!isLost) throw error;
    }
    const wasDamaged = intersection(partition.damage.lost, rangeOf(segment)).length > 0;
    if (!isDamaged && !wasDamaged) continue;
    await partition.opened();
    partition.openLog?.suspect(segment.baseOffset);
    // The listed files belong to the log now, so only the log can lend the remaining ones.
    if (log === null && partition.openLog !== null) return await verifyLog(partition, options);
  }
}

/** Rotates a list, so that a broker that restarts more often than a pass takes still reaches every item. */
export function rotateRandomly<T>(items: readonly T[], random: Random): T[] {
  const first = Math.floor(random.next() * items.length);
  return [...items.slice(first), ...items.slice(0, first)];
}

/** Returns the sealed segments of an unopened partition. Opens the partition if a segment seems to be missing. */
async function listSealed(partition: Partition, { disk, paced }: VerificationOptions): Promise<VerifiableSegment[]> {
  const folder = await partition.located();
  const listed = listedPartitionFolder(await disk.list(folder));
  if (await mayLackRecords(disk, folder, listed)) await partition.opened();
  await paced(0);
  // An open log may compact or remove the files.
  const lend = <T>(read: () => Promise<T>) =>
    partition.state === "unopened" || partition.failedToOpen
      ? read()
      : Promise.reject(new DiskError("closed", "verify", folder));
  const checkpoint = listed.names.has(CHECKPOINT_NAME) ? (await readCheckpoint(disk, folder)).value : undefined;
  return listed.state.live.flatMap(({ stem, baseOffset, isRemote, ...segment }) => {
    const endOffset = segment.endOffset ?? (checkpoint?.segmentBase === baseOffset ? checkpoint.highWatermark : null);
    if (endOffset === null || isRemote) return [];
    const name = segmentFileName(stem, "log");
    const fingerprint = Fingerprint.parse(checkpoint?.fingerprints?.get(name));
    const givenUp = intersection(checkpoint?.givenUp ?? [], rangeOf({ baseOffset, endOffset }));
    return { logPath: `${folder}/${name}`, baseOffset, endOffset, lend, fingerprint, givenUp, mayBeCompacted: false };
  });
}
