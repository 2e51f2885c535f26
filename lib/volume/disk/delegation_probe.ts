/**
 * Finds out whether an NFS server grants write delegations, as current Linux does. A broker cannot decline those, so a
 * machine that dies would block its partitions until its NFS lease expires.
 *
 * kaas cannot read `/proc`, so the probe measures time: opening a delegated file takes no round trip to the server. An
 * open with O_DIRECT declines the delegation, so it always takes one, and an open with O_PATH never does. On a scale from
 * 0 for O_PATH to 1 for O_DIRECT, a plain open was measured at 0.03 to 0.09 with a delegation, and at 0.94 to 1.13 without.
 */

import { closeSync, constants, openSync } from "node:fs";
import { nextTurn } from "../../base/clock.ts";
import { temporaryFileName } from "../../partition_state.ts";
import { fileSystemOf } from "./file_system.ts";
import { asDiskError } from "./system_errors.ts";

const { O_CREAT, O_DIRECT, O_WRONLY } = constants;
/** Linux's value; `node:fs` has no name for it. */
const O_PATH = 0o10000000;
/**
 * One file is not enough. For up to a minute after a recall, Linux does not delegate that file, nor others that match
 * its small Bloom filter by chance: half of all new files after 150 recalls.
 */
const FILES = 20;
const OPENS = 4;
const DELEGATED_RATIO = 0.3;
const UNDELEGATED_RATIO = 0.6;
/** An open with a round trip takes at least this many times as long as one without. */
const ROUND_TRIP_FACTOR = 1.2;

export type WriteDelegations = "granted" | "none" | "unclear";

export const DELEGATIONS_PROBLEM =
  "the NFS server grants write delegations, so a dead machine blocks the failover for " +
  '90 s or more; on a Linux server, run "sysctl -w fs.leases-enable=0" and restart the NFS service';

/** Probes with temporary files in `folder`. Blocks the calling thread for each round trip. @throws {DiskError} */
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

/** Returns the fraction of a round trip that the fastest plain open takes. */
async function openRatio(folder: string): Promise<number> {
  const id = crypto.randomUUID().slice(0, 8);
  let directMs = Infinity;
  let localMs = Infinity;
  let plainMs = Infinity;
  for (let count = 0; count < FILES; count++) {
    const path = `${folder}/${temporaryFileName("delegations", `${id}-${count}`)}`;
    closeSync(openSync(path, O_CREAT | O_WRONLY | O_DIRECT));
    try {
      directMs = Math.min(directMs, await fastestOpenMs(path, O_WRONLY | O_DIRECT));
      localMs = Math.min(localMs, await fastestOpenMs(path, O_PATH));
      plainMs = Math.min(plainMs, await fastestOpenMs(path, O_WRONLY));
    } finally {
      await Deno.remove(path);
    }
  }
  // With NFS 3 and `nocto`, no open asks the server, and the differences are noise.
  if (directMs < localMs * ROUND_TRIP_FACTOR) return plainMs / directMs;
  return (plainMs - localMs) / (directMs - localMs);
}

async function fastestOpenMs(path: string, flags: number): Promise<number> {
  let fastestMs = Infinity;
  for (let count = 0; count < OPENS; count++) {
    const startMs = performance.now();
    closeSync(openSync(path, flags));
    fastestMs = Math.min(fastestMs, performance.now() - startMs);
    await nextTurn();
  }
  return fastestMs;
}
