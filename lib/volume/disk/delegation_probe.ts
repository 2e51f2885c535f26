/**
 * Finds out whether an NFS server grants write delegations, as current Linux does. A broker cannot decline those, so a
 * machine that dies would block its partitions until its NFS lease expires.
 *
 * kaas cannot read `/proc`, so the probe measures time: opening a delegated file takes no round trip to the server. An
 * open with O_DIRECT declines the delegation, and serves as the baseline. A plain open was measured at 0.16 to 0.30 of
 * that baseline with a delegation, and at 0.66 to 1.44 without.
 */

import { closeSync, constants, openSync } from "node:fs";
import { nextTurn } from "../../base/clock.ts";
import { temporaryFileName } from "../../partition_state.ts";
import { fileSystemOf } from "./file_system.ts";
import { asDiskError } from "./system_errors.ts";

const { O_CREAT, O_DIRECT, O_WRONLY } = constants;
const OPENS = 30;
const DELEGATED_RATIO = 0.45;
const UNDELEGATED_RATIO = 0.6;

export type WriteDelegations = "granted" | "none" | "unclear";

export const DELEGATIONS_PROBLEM =
  "the NFS server grants write delegations, so a dead machine blocks the failover for " +
  '90 s or more; on a Linux server, run "sysctl -w fs.leases-enable=0" and restart the NFS service';

/** Probes with two temporary files in `folder`. Blocks the calling thread for each round trip. @throws {DiskError} */
export async function probeDelegations(folder: string): Promise<WriteDelegations> {
  try {
    if (await fileSystemOf(folder) !== "nfs") return "none";
    const ratio = await openRatio(folder);
    if (ratio >= UNDELEGATED_RATIO) return "none";
    return Math.max(ratio, await openRatio(folder)) <= DELEGATED_RATIO ? "granted" : "unclear";
  } catch (error) {
    throw asDiskError("open", folder, error);
  }
}

/** Returns the time of the fastest plain open, divided by that of the fastest open with O_DIRECT. */
async function openRatio(folder: string): Promise<number> {
  const id = crypto.randomUUID().slice(0, 8);
  const sides = [O_WRONLY, O_WRONLY | O_DIRECT].map((flags, at) => ({
    path: `${folder}/${temporaryFileName("delegations", `${id}-${at}`)}`,
    flags,
    fastestMs: Infinity,
  }));
  try {
    for (const { path } of sides) closeSync(openSync(path, O_CREAT | O_WRONLY | O_DIRECT));
    for (let count = 0; count < OPENS; count++) {
      for (const side of sides) {
        const startMs = performance.now();
        closeSync(openSync(side.path, side.flags));
        side.fastestMs = Math.min(side.fastestMs, performance.now() - startMs);
      }
      await nextTurn();
    }
    return sides[0].fastestMs / sides[1].fastestMs;
  } finally {
    await Promise.allSettled(sides.map(({ path }) => Deno.remove(path)));
  }
}
