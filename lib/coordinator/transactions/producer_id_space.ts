/**
 * Which producer IDs belong to whom. The IDs below 2⁵³ form 8,192 *bands*. In a cluster that was never restored, a broker
 * owns the lower half of band (node ID + 1). The brokers of generation n share the upper half of band n.
 *
 * An empty file `restore-from-<first ID>` says where a generation's IDs begin.
 */

import type { Random } from "../../base/clock.ts";
import { type Disk, ignoreGone } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";

export const BAND_IDS = 2 ** 40;
export const HALF_BAND_IDS = BAND_IDS / 2;
const LAST_BAND = 8191;
const START_PREFIX = "restore-from-";
/** kaas 0.1.0 left a file `restore-<UUID>` for each restore, and skipped this many IDs for each file. */
const IDS_PER_OLD_RESTORE = 2e9;

export interface ProducerIdSpace {
  readonly firstSharedId: number;
  /** Whether the brokers must leave their own IDs alone, and use only shared IDs. */
  readonly isRestored: boolean;
  /** How many IDs to leave out, from the start of a broker's own IDs and of the shared IDs. */
  readonly skippedIds: number;
}

/** Returns the folder of the reservations and that of their claims. Either restores the other. */
export function producerIdFolders(folder: string): [reservations: string, claims: string] {
  return [folder, `${folder}.claims`];
}

/** @throws {DiskError} also if one of the {@link producerIdFolders} is missing */
export async function readProducerIdSpace(disk: Disk, folder: string): Promise<ProducerIdSpace> {
  const listings = await Array.fromAsync(producerIdFolders(folder), (path) => disk.list(path));
  const marks = listings.flat().map(({ name }) => name).filter((name) => name.startsWith("restore-"));
  const start = marks.find((name) => name.startsWith(START_PREFIX));
  return start === undefined
    ? { firstSharedId: HALF_BAND_IDS, isRestored: false, skippedIds: marks.length * IDS_PER_OLD_RESTORE }
    : { firstSharedId: Number(start.slice(START_PREFIX.length)), isRestored: true, skippedIds: 0 };
}

/**
 * Drops all reservations, and moves to the band of a generation; durable when it resolves. The start in the band is
 * random, since two independent restores of one backup have the same generation number.
 * @throws {DiskError}
 */
export async function moveProducerIds(
  { disk, random, folder }: { readonly disk: Disk; readonly random: Random; readonly folder: string },
  generationNumber: number,
): Promise<void> {
  const band = 1 + (generationNumber - 1) % LAST_BAND;
  const firstId = band * BAND_IDS + HALF_BAND_IDS + Math.floor(random.next() * HALF_BAND_IDS / 2);
  for (const path of producerIdFolders(folder)) {
    await disk.remove(path, { recursive: true }).catch(ignoreGone);
    await makeDurableFolder(disk, path);
    await createMarker(disk, `${path}/${START_PREFIX}${firstId}`);
    await disk.syncFolder(path);
  }
}
