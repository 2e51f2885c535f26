/**
 * A takeover's claim: an empty temporary file with its leader epoch in the name, which becomes its first segment.
 *
 * A takeover may be paused between finding the log end and starting a segment there. If that segment appeared later, it
 * would hide records that a successor has found since. Each takeover makes its claim before it lists the folder, so of
 * two takeovers, at least one sees the other. The lower epoch then gives up, or loses its claim; see `disk/fence.ts`.
 */

import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { isTemporaryName } from "../../partition_state.ts";
import { temporaryPath } from "../../volume/disk/atomic_replace.ts";
import { type Disk, DiskError, type Entry, ignoreDiskError } from "../../volume/disk/disk.ts";
import { fenceTemporaries } from "../../volume/disk/fence.ts";

const CLAIM_NAME = /^\.claim-(\d+)\./;

/** A folder that has been claimed. */
export interface Claim {
  /** The claim's file. */
  readonly path: string;
  /** The current listing, without that file. */
  readonly entries: readonly Entry[];
}

/**
 * Runs `work` with a claim on `folder`. `work` renames or removes the claim; if it fails, this removes it.
 * @throws {KafkaError} FENCED_LEADER_EPOCH if a higher epoch has a claim
 * @throws {DiskError}
 */
export async function withClaim<T>(
  { disk, folder, leaderEpoch }: { readonly disk: Disk; readonly folder: string; readonly leaderEpoch: number },
  work: (claim: Claim) => Promise<T>,
): Promise<T> {
  const path = temporaryPath(disk, `${folder}/claim-${leaderEpoch}`);
  try {
    // This also invalidates a cached listing.
    await (await disk.open(path, "create")).close();
    for (let listed = await disk.list(folder);; listed = await disk.list(folder)) {
      // Deno 2.6 reports a folder that cannot be read as empty. The log would seem to have lost its segments.
      if (listed.length === 0) throw new DiskError("io", "list", folder);
      const entries = listed.filter(({ name }) => !path.endsWith(`/${name}`));
      const others = entries.filter(({ name }) => CLAIM_NAME.test(name) && isTemporaryName(name));
      if (others.length === 0) return await work({ path, entries });
      const highest = Math.max(...others.map(({ name }) => Number(CLAIM_NAME.exec(name)![1])));
      if (highest > leaderEpoch) throw supersededBy(highest, leaderEpoch);
      await fenceTemporaries(disk, folder, others);
    }
  } catch (error) {
    await disk.remove(path).catch(ignoreDiskError);
    throw error;
  }
}

/** Returns the error of a takeover that has found a higher epoch. */
export function supersededBy(epoch: number, leaderEpoch: number): KafkaError {
  return new KafkaError(
    ErrorCode.FENCED_LEADER_EPOCH,
    `cannot take over with epoch ${leaderEpoch}: the volume already has epoch ${epoch}`,
  );
}
