/**
 * The first part of a takeover: reads the side files and the write-ahead log that the former leader has left, and
 * changes nothing. The segments are loaded when they are needed, so a long log costs no more than a short log.
 */

import type { Entry } from "../../volume/disk/disk.ts";
import { FencedError } from "../../volume/fence.ts";
import type { LogTail } from "../repair/examination.ts";
import { LogDamage } from "../segment/log_damage.ts";
import type { Segment } from "../segment/segment.ts";
import { readWalReplay, type ReplaySource } from "../wal/wal_replay.ts";
import { expectedLog } from "./expected_log.ts";
import { readFolderFacts } from "./folder_facts.ts";
import { FoundFiles } from "./found_files.ts";
import { type FoundFolder, foundSegment } from "./found_segment.ts";
import { listedPartitionFolder } from "./partition_folder.ts";
import type { LogEvent } from "./recovery.ts";
import type { Takeover } from "./takeover_input.ts";

/** Check the fence before acting on any of this: a newer leader may have changed the files. */
export interface FoundLog extends FoundFolder {
  readonly tail: LogTail;
  /** The live segments. Reads of the last segment already include the bytes that the WAL replay will write. */
  readonly segments: readonly Segment[];
  /** Log messages about damaged side files, which were ignored. */
  readonly events: readonly LogEvent[];
}

/**
 * Opens no segment. The caller closes those that it uses.
 * @throws {FencedError} if the folder has a higher epoch @throws {DiskError}
 */
export async function readLog(takeover: Takeover, entries: readonly Entry[]): Promise<FoundLog> {
  const { fence, leaderEpoch, handover, backup, config: { compacts }, isUnserved = false } = takeover;
  const { damaged, ...facts } = await readFolderFacts(fence.disk, fence.folder, listedPartitionFolder(entries));
  const epoch = Math.max(facts.manifest?.epoch ?? -1, facts.state.epoch);
  if (epoch > leaderEpoch) throw new FencedError(fence.folder, `the volume already has epoch ${epoch}`);

  const log = expectedLog({
    ...facts,
    compacts,
    wasLeftOpen: fence.hasDeposed || isUnserved,
    backedUp: backup && await backup.offsets(),
    handedOverOffset: handover?.syncedOffset,
  });
  const replay = await readWalReplay(walOf(takeover), log.pointers, log.expected.at(-1));
  const damage = new LogDamage(takeover);
  damage.add("given-up", log.givenUp);
  const found = {
    ...facts,
    ...log,
    tail: { ...log.end, replay },
    damage,
    files: new FoundFiles(fence, replay.patches),
  };
  const events = damaged.map(({ name, why }) => ({ message: "ignored damaged side file", name, why }));
  return { ...found, events, segments: log.expected.map((name) => foundSegment(takeover, found, name)) };
}

export function walOf({ fence: { disk, folder }, clock, assignedMs, resources }: Takeover): ReplaySource {
  return { disk, folder, clock, assignedMs, walReader: resources.walReader };
}
