/**
 * The first part of a takeover: reads the side files and the write-ahead log that the former leader has left, and
 * changes nothing. The segments are loaded when they are needed, so a long log costs no more than a short log.
 */

import { settleAll } from "../../base/async/settle_all.ts";
import {
  BEGUN_NAME,
  CHECKPOINT_NAME,
  CLEANER_CHECKPOINT_NAME,
  MANIFEST_NAME,
  SNAPSHOT_NAME,
} from "../../partition_state.ts";
import type { Entry, ReadOnlyDisk } from "../../volume/disk/disk.ts";
import type { Content } from "../../volume/disk/json_file.ts";
import { type Fence, FencedError } from "../../volume/fence.ts";
import type { LogTail } from "../repair/examination.ts";
import { LogDamage } from "../segment/log_damage.ts";
import type { Segment } from "../segment/segment.ts";
import { readCleanerCheckpoint } from "../side_files/cleaner_checkpoint.ts";
import { readManifest } from "../side_files/manifest.ts";
import { readSnapshot } from "../side_files/producer_snapshot.ts";
import { isOwn, readCheckpoint } from "../side_files/recovery_checkpoint.ts";
import { readWalReplay, type ReplaySource } from "../wal/wal_replay.ts";
import { FoundFiles } from "./found_files.ts";
import { type FoundFolder, foundSegment } from "./found_segment.ts";
import { listedSegments, logNameOf } from "./listed_segments.ts";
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
  const { fence, leaderEpoch, handover, backup, config, isUnserved = false } = takeover;
  const sideFiles = await readSideFiles(fence, entries);
  const { manifest, checkpoint, snapshot } = sideFiles;
  const { state, names } = listedPartitionFolder(entries);
  const epoch = Math.max(manifest?.epoch ?? -1, state.epoch);
  if (epoch > leaderEpoch) throw new FencedError(fence.folder, `the volume already has epoch ${epoch}`);

  const backedUp = backup && await backup.offsets();
  // Other programs do not record every deletion, and their side files may name offsets that were never synced.
  const hasOwnKeys = manifest?.segments !== undefined || manifest?.fingerprintEpoch !== undefined;
  const ownManifest = isOwn(checkpoint) || hasOwnKeys ? manifest : null;
  const isStartKnown = isOwn(checkpoint) || names.has(BEGUN_NAME) || backedUp !== undefined;
  const logStartOffset = manifest?.logStartOffset ?? checkpoint?.logStartOffset ?? backedUp?.firstOffset ?? 0;
  const isCompacted = config.compacts || names.has(CLEANER_CHECKPOINT_NAME);
  const folder = { ...sideFiles, state, names, logStartOffset, isStartKnown, isCompacted };
  const listed = await listedSegments(fence, folder);
  const damage = new LogDamage(takeover);
  damage.add("given-up", [...checkpoint?.givenUp ?? [], ...snapshot?.givenUp ?? []]);

  const last = listed.expected.at(-1);
  const lastEpoch = Math.max(last?.epoch ?? 0, ownManifest?.epoch ?? 0);
  const isRepaired = last !== undefined && listed.listed.get(logNameOf(last))?.isReplaced;
  // A segment of a higher epoch is begun only after the replay.
  const pointers = isRepaired ? [] : state.walPointers.filter(({ epoch }) => epoch >= lastEpoch);
  const isNew = !names.has(BEGUN_NAME) && state.live.length === 0;
  const isEndRecorded = isNew || ownManifest !== null || isOwn(checkpoint);
  const tail = {
    replay: await readWalReplay(walOf(takeover), pointers, last),
    syncedOffset: Math.max(
      handover?.syncedOffset ?? 0,
      backedUp?.endOffset ?? 0,
      ownManifest?.highWatermark ?? 0,
      isOwn(checkpoint) ? checkpoint.highWatermark : 0,
      damage.offsets("given-up").at(-1)?.endOffset ?? 0,
    ),
    claimedOffset: Math.max(manifest?.highWatermark ?? 0, checkpoint?.highWatermark ?? 0),
    mayHaveGrown: fence.hasDeposed || isUnserved || pointers.length > 0 || !isEndRecorded,
    lacksLater: lastEpoch > (last?.epoch ?? 0),
    mayBeSealed: (manifest?.epoch ?? 0) > (last?.epoch ?? 0),
  };
  const found = { ...folder, ...listed, tail, damage, files: new FoundFiles(fence, tail.replay.patches) };
  return { ...found, segments: listed.expected.map((name) => foundSegment(takeover, found, name)) };
}

export function walOf({ fence: { disk, folder }, clock, assignedMs, resources }: Takeover): ReplaySource {
  return { disk, folder, clock, assignedMs, walReader: resources.walReader };
}

async function readSideFiles({ disk, folder }: Fence, entries: readonly Entry[]) {
  const events: LogEvent[] = [];
  const read = async <T>(name: string, what: string, from: (disk: ReadOnlyDisk, at: string) => Promise<Content<T>>) => {
    const file = entries.some((entry) => entry.name === name) ? await from(disk, folder) : undefined;
    if (file?.kind === "damaged") events.push({ message: `ignored damaged ${what}`, why: file.why });
    return file?.value ?? null;
  };
  const [manifest, checkpoint, snapshot, cleaner] = await settleAll([
    read(MANIFEST_NAME, "manifest", readManifest),
    read(CHECKPOINT_NAME, "checkpoint", readCheckpoint),
    read(SNAPSHOT_NAME, "producer snapshot", readSnapshot),
    read(CLEANER_CHECKPOINT_NAME, "cleaner checkpoint", readCleanerCheckpoint),
  ]);
  return { manifest, checkpoint, snapshot, cleaner, events };
}
