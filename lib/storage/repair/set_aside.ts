/** Keeps whatever a takeover or a repair takes out of a log under another name, so that a person can still read it. */

import { cutAsideName, segmentFileName } from "../../partition_state.ts";
import { exists } from "../../volume/disk/exists.ts";
import type { Fence } from "../../volume/fence.ts";
import type { StorageLogger } from "../log/log_state.ts";

export interface Leader {
  readonly fence: Fence;
  readonly leaderEpoch: number;
  readonly logger: StorageLogger;
}

/** Returns a path that no file has yet, for what is taken out of the file at `path`. @throws {DiskError} */
export async function asidePath({ fence, leaderEpoch }: Leader, path: string): Promise<string> {
  for (let number = leaderEpoch;; number++) {
    if (!await exists(fence.disk, cutAsideName(path, number))) return cutAsideName(path, number);
  }
}

/** Prepares a segment for a new file: keeps its records under other names, and removes its indexes. Durable. */
export async function keepSegment(leader: Leader, stemPath: string): Promise<void> {
  const { fence, logger } = leader;
  for (const path of [segmentFileName(stemPath, "log"), segmentFileName(stemPath, "remote")]) {
    if (!await exists(fence.disk, path)) continue;
    const keptPath = await asidePath(leader, path);
    await fence.link(path, keptPath);
    logger.info("kept the former file of a segment", { path: keptPath });
  }
  await fence.remove([segmentFileName(stemPath, "index"), segmentFileName(stemPath, "timeindex")]);
  await fence.sync();
}
