/** Keeps whatever a takeover or a repair takes out of a log under another name, so that a mistake can be undone. */

import { basename } from "node:path";
import {
  cutAsideName,
  logFileName,
  parseSegmentFileName,
  segmentFileName,
  type SegmentName,
  stemOfFile,
  unreadableName,
} from "../../partition_state.ts";
import type { FileHandle } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import type { Fence, TemporaryPath } from "../../volume/fence.ts";
import type { StorageLogger } from "../log/log_state.ts";
import { isBadSector } from "../segment/record_check.ts";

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

/**
 * Durably replaces a sealed segment's file, to which clones and snapshots may have hard links.
 * @param copy reads the segment's current `file`, and writes and syncs the replacement at `temporary`
 */
export async function rewriteSegment(
  leader: Leader,
  { epoch, baseOffset }: SegmentName,
  copy: (file: FileHandle, temporary: TemporaryPath) => Promise<void>,
): Promise<void> {
  const { fence } = leader;
  const path = `${fence.folder}/${logFileName(epoch, baseOffset)}`;
  await fence.write([path], async (temporary) => {
    const file = await fence.open(path, "read");
    await copy(file, temporary).finally(() => file.close());
    await keepSegment(leader, stemOfFile(path));
  });
  await fence.sync();
}

/**
 * Handles the failure of work that cannot go on without a segment's file. If the file cannot be read, records that for
 * `kaas repair`. If a person has given the file up, sets it aside, so that the next attempt finds it missing.
 * @throws {DiskError}
 */
export async function noteUnreadable(leader: Leader, error: unknown): Promise<void> {
  if (!isBadSector(error) || !["open", "read", "read file", "size"].includes(error.operation)) return;
  const { fence } = leader;
  const { path } = error;
  if (path !== `${fence.folder}/${basename(path)}` || parseSegmentFileName(basename(path)) === null) return;
  const consent = unreadableName(path, "given-up");
  if (!await exists(fence.disk, consent)) await fence.create(unreadableName(path, "unreadable"));
  else await fence.move(path, await asidePath(leader, path)).then(() => fence.remove([consent]));
  await fence.sync();
}
