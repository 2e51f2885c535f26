/**
 * The first part of a takeover: reads what the former leader has left, and changes nothing. Only the segments from the
 * checkpoint on are touched, so a long log costs no more than a short log. The others are loaded when they are needed.
 */

import { basename } from "node:path";
import { settleAll } from "../../base/async/settle_all.ts";
import type { Clock } from "../../base/clock.ts";
import { assert } from "../../base/errors.ts";
import { intersection, type OffsetRange, rangeOf } from "../../base/offset_range.ts";
import { partitionPoint } from "../../base/partition_point.ts";
import {
  BEGUN_NAME,
  CHECKPOINT_NAME,
  CLEANER_CHECKPOINT_NAME,
  MANIFEST_NAME,
  segmentFileName,
  type SegmentState,
  SNAPSHOT_NAME,
} from "../../partition_state.ts";
import { DiskError, type FileHandle, ignoreGone, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import type { Content } from "../../volume/disk/json_file.ts";
import { type Fence, FencedError } from "../../volume/fence.ts";
import type { LogConfig } from "../log/log_config.ts";
import type { StorageLogger } from "../log/log_state.ts";
import type { StorageResources } from "../log/resources.ts";
import { stubFile } from "../remote/stub.ts";
import { AbortedTransactions } from "../segment/aborted_transactions.ts";
import { type DamageOptions, LogDamage } from "../segment/log_damage.ts";
import { isBadSector } from "../segment/record_check.ts";
import { Segment } from "../segment/segment.ts";
import { SegmentFile } from "../segment/segment_file.ts";
import { type CleanerCheckpoint, readCleanerCheckpoint, rewrittenUpTo } from "../side_files/cleaner_checkpoint.ts";
import { type Manifest, readManifest } from "../side_files/manifest.ts";
import { type ProducerSnapshot, readSnapshot } from "../side_files/producer_snapshot.ts";
import { readCheckpoint, type RecoveryCheckpoint, type SegmentSizes } from "../side_files/recovery_checkpoint.ts";
import type { StillAwaited } from "./awaited_wals.ts";
import type { StepObserver } from "./handover_steps.ts";
import { listedSegments, logNameOf } from "./listed_segments.ts";
import { currentSize, listedPartitionFolder, type PartitionFolder } from "./partition_folder.ts";
import type { LogEvent } from "./recovery.ts";
import { scanLog, type ScanOutcome } from "./recovery_scan.ts";
import { findReturned, hasSkipped } from "./returned_records.ts";
import { type Patch, patchedSize, patchedSource, type WalExamination } from "./wal_examination.ts";
import { readWalReplay } from "./wal_replay.ts";

/** What is known about a log that the previous leader has handed over. */
export interface Handover {
  /** The offset below which the previous leader has synced the log. */
  readonly syncedOffset: number;
}

export interface Takeover extends DamageOptions {
  readonly fence: Fence;
  readonly leaderEpoch: number;
  readonly config: LogConfig;
  readonly clock: Clock;
  readonly logger: StorageLogger;
  readonly resources: StorageResources;
  readonly handover?: Handover | undefined;
  /** When the partition was assigned to this broker, in monotonic ms. See `WalSource`. */
  readonly assignedMs?: number | undefined;
  /** Called after each durable step. */
  readonly onStep?: StepObserver;
}

/** What the folder held when the fence was acquired. A side file is null if it is missing or damaged. */
interface FoundFolder extends PartitionFolder {
  readonly manifest: Manifest | null;
  readonly checkpoint: RecoveryCheckpoint | null;
  readonly snapshot: ProducerSnapshot | null;
  readonly cleaner: CleanerCheckpoint | null;
  /** The offset below which the log is known to have been synced. */
  readonly syncedOffset: number;
  /** The offsets of this log that the latest backup has. */
  readonly backedUp: OffsetRange | undefined;
  /**
   * The .log files that should exist. Empty if an earlier version may have compacted the log since they were listed.
   */
  readonly listed: SegmentSizes;
  /** Whether the checkpoint lists segments that have been lost or merged, or cannot be relied on for that. */
  readonly isListOutdated: boolean;
  /** The live segments, including those that have no file. */
  readonly expected: readonly SegmentState[];
  /** Log messages about damaged side files, which were ignored. */
  readonly events: readonly LogEvent[];
}

/** All that a takeover has read. Check the fence before acting on it: a newer leader may have changed the files. */
export interface FoundLog extends FoundFolder {
  readonly replay: WalExamination;
  /** All damaged WALs whose records a segment lacks. They include `newlyAwaited`, the last leader's WAL, if set. */
  readonly awaited: readonly StillAwaited[];
  readonly newlyAwaited: StillAwaited | null;
  /** The live segments. Reads of the last segment already include the bytes that the WAL replay will write. */
  readonly segments: readonly Segment[];
  readonly files: FoundFiles;
  readonly scan: ScanOutcome;
  /** What earlier leaders have found and is still true, and what this takeover has found. */
  readonly damage: LogDamage;
  /** The offsets that earlier leaders have found lost, and that can be read again. */
  readonly returned: readonly OffsetRange[];
  /** Whether the former leader has not released its fence. */
  readonly hasCrashed: boolean;
}

/** Opens segments for a takeover, which checks the fence once for all of them. */
class FoundFiles {
  #isChecked = false;

  constructor(private readonly fence: Fence, private readonly patches: readonly Patch[]) {}

  /** Whether to open the last segment for writing: after a crash or with WAL records to replay, it may need a sync. */
  get expectsWrites(): boolean {
    return this.fence.hasDeposed || this.patches.length > 0;
  }

  /** Call after checking the fence. Allows writes to the open handles; each later `open` checks the fence itself. */
  checked(): void {
    this.#isChecked = true;
  }

  async open(path: string, mode: "read" | "write"): Promise<FileHandle> {
    const { fence, patches } = this;
    const handle = await (this.#isChecked ? fence.open(path, mode) : fence.openUnchecked(path, mode));
    if (mode === "read") return handle;
    let sizeBytes: number | undefined;
    const size = async () => sizeBytes ??= patchedSize(await handle.size(), patches);
    const readPatched: FileHandle["read"] = async (...range) =>
      patchedSource(handle, patches, await size()).read(...range);
    return {
      path,
      size,
      read: patches.length > 0 ? readPatched : (position, into) => handle.read(position, into),
      write: (position, bytes) => {
        assert(this.#isChecked, "a takeover writes to a segment only after the check of its fence");
        return handle.write(position, bytes);
      },
      sync: () => handle.sync(),
      truncate: (size) => handle.truncate(size),
      identity: () => handle.identity(),
      close: () => handle.close(),
    };
  }
}

/**
 * Reads a partition's write-ahead log and newest segments. The caller closes the segments.
 * @throws {DiskError} no handle stays open
 */
export async function readLog(takeover: Takeover, folder: FoundFolder, awaited: StillAwaited[]): Promise<FoundLog> {
  const { fence, clock, config: { indexIntervalBytes }, assignedMs, resources: { walReader } } = takeover;
  const { expected } = folder;
  const logged = await readWalReplay({ fence, clock, assignedMs, walReader, state: folder.state });
  // The patches are for the last file. If a later segment is missing, that file was synced.
  const replay = expected.at(-1)?.stem === folder.state.live.at(-1)?.stem ? logged : { ...logged, patches: [] };
  const newlyAwaited = awaitedAfter(replay, folder);
  if (newlyAwaited !== null) awaited = [...awaited, newlyAwaited];
  const syncedOffset = Math.max(folder.syncedOffset, replay.syncedOffset);
  const files = new FoundFiles(fence, replay.patches);
  const damage = recordedDamage(takeover, folder, awaited);
  const segments = expected.map((name) => segmentOf(takeover, folder, name, { files, damage }));
  try {
    const { disk, hasDeposed: hasCrashed } = fence;
    const { returned, hasTransactions } = await findReturned(segments, damage);
    for (const segment of segments.slice(0, -1)) if (segment.listed.isMissing) damage.lose(segment, rangeOf(segment));
    const hints = hintsAfter(returned, hasTransactions, segments, folder);
    const nowMs = clock.wallMs();
    const log = { segments, damage, syncedOffset };
    const scan = await scanLog({ ...folder, ...hints, ...log, disk, indexIntervalBytes, nowMs });
    await loadEmptyFront(disk, segments);
    return { ...folder, ...log, replay, awaited, newlyAwaited, files, scan, hasCrashed, returned };
  } catch (error) {
    await Promise.all(segments.map((segment) => segment.close()));
    throw error;
  }
}

/** Returns the damage that earlier leaders have recorded. */
function recordedDamage(takeover: Takeover, folder: FoundFolder, awaited: readonly StillAwaited[]) {
  const { checkpoint, snapshot, state, expected } = folder;
  const damage = new LogDamage(takeover);
  damage.add("lost", [...checkpoint?.lost ?? [], ...snapshot?.lost ?? []]);
  damage.add("given-up", checkpoint?.givenUp ?? []);
  for (const { baseOffset, isGivenUp } of state.awaitedWals) {
    const endOffset = expected.find((segment) => segment.baseOffset === baseOffset)?.endOffset ?? null;
    if (endOffset === null) continue;
    const range = rangeOf({ baseOffset, endOffset });
    // The checkpoint lacks these offsets up to version 0.5.0, or if the takeover that missed them was interrupted.
    const isRecorded = damage.has("lost", { baseOffset, endOffset }) ||
      damage.has("given-up", { baseOffset, endOffset });
    if (!isRecorded) damage.add("lost", [range]);
    const isSettled = !awaited.some((one) => one.baseOffset === baseOffset);
    if (isGivenUp && isSettled) damage.add("given-up", intersection(damage.offsets("lost"), range));
  }
  return damage;
}

/**
 * Returns the side files from which the scan starts. If the producer snapshot was made without records that have
 * returned, and those concern a transaction, only a scan of the whole log finds the state of all transactions.
 */
function hintsAfter(
  returned: readonly OffsetRange[],
  hasTransactions: boolean,
  segments: readonly Segment[],
  { checkpoint, snapshot }: FoundFolder,
) {
  if (snapshot === null) return {};
  const incompleteBelow = Math.max(
    snapshot.incompleteBelow ?? checkpoint?.lost?.at(-1)?.endOffset ?? 0,
    // Nothing proves that the copy of a crashed leader's last segment was complete, even if it has been accepted.
    segments.findLast(hasSkipped)?.endOffset ?? 0,
  );
  const undecided = snapshot.undecided?.filter((range) => intersection(returned, range).length === 0);
  const lacksTransactions = hasTransactions && returned[0]?.firstOffset < incompleteBelow;
  const isOutdated = lacksTransactions || undecided?.length !== snapshot.undecided?.length;
  if (!isOutdated) return { snapshot: { ...snapshot, incompleteBelow } };
  return { checkpoint: null, snapshot: { ...snapshot, offset: null, undecided } };
}

/** Reads the side files. @throws {FencedError} if they have a higher epoch */
export async function readFolder({ fence, leaderEpoch, handover, backup }: Takeover): Promise<FoundFolder> {
  const { disk, folder, entries } = fence;
  const events: LogEvent[] = [];
  const ifListed = <T>(name: string, read: (disk: ReadOnlyDisk, folder: string) => Promise<Content<T>>) =>
    entries.some((entry) => entry.name === name) ? read(disk, folder) : Promise.resolve({ kind: "missing" } as const);
  const [manifest, checkpoint, snapshot, cleaner] = await settleAll([
    ifListed(MANIFEST_NAME, readManifest).then((file) => contentOf(file, "manifest", events)),
    ifListed(CHECKPOINT_NAME, readCheckpoint).then((file) => contentOf(file, "checkpoint", events)),
    ifListed(SNAPSHOT_NAME, readSnapshot).then((file) => contentOf(file, "producer snapshot", events)),
    ifListed(CLEANER_CHECKPOINT_NAME, readCleanerCheckpoint).then((file) =>
      contentOf(file, "cleaner checkpoint", events)
    ),
  ]);
  const { state, names } = listedPartitionFolder(entries);
  const epoch = Math.max(manifest?.epoch ?? -1, state.epoch);
  if (epoch > leaderEpoch) throw new FencedError(folder, `the volume already has epoch ${epoch}`);
  const recorded = isOwn(checkpoint) ? [checkpoint!.highWatermark, manifest?.highWatermark ?? 0] : [];
  const backedUp = backup && await backup.offsets();
  const syncedOffset = Math.max(handover?.syncedOffset ?? 0, backedUp?.endOffset ?? 0, ...recorded);
  const segments = { state, names, ...await listedSegments(fence, { state, names }, { manifest, checkpoint }) };
  return { ...segments, manifest, checkpoint, snapshot, cleaner, syncedOffset, backedUp, events };
}

/** Returns a side file's content, or null if it is missing or damaged. Damage is added to `events`. */
function contentOf<T>(file: Content<T>, name: string, events: LogEvent[]): T | null {
  if (file.kind === "present") return file.value;
  if (file.kind === "damaged") events.push({ message: `ignored damaged ${name}`, why: file.why });
  return null;
}

/** Whether this implementation wrote the checkpoint. Those of others may name offsets that are unsynced or deleted. */
function isOwn(checkpoint: RecoveryCheckpoint | null): boolean {
  return checkpoint?.logStartOffset !== undefined;
}

/** Like {@link isOwn}, also for a log that has a manifest but no checkpoint yet. */
export function hasOwnSideFiles({ checkpoint, manifest, names }: FoundFolder): boolean {
  return isOwn(checkpoint) || (manifest !== null && names.has(BEGUN_NAME));
}

/** Whether the newest segment is lost: the manifest, the checkpoint or `.begun` implies a segment that is gone. */
export function lacksLastSegment(folder: FoundFolder): boolean {
  const { state, names, manifest, checkpoint } = folder;
  const last = state.live.at(-1);
  // `.begun`, manifest and checkpoint are written after the segment is durably created, so a crash cannot cause this.
  if (last === undefined) return names.has(BEGUN_NAME);
  if ((manifest?.epoch ?? 0) > last.epoch) return hasOwnSideFiles(folder);
  return isOwn(checkpoint) && checkpoint!.segmentBase > last.baseOffset;
}

/** Returns the former leader's WAL if that WAL has lost records of the last segment; otherwise null. */
function awaitedAfter({ loss }: WalExamination, folder: FoundFolder): StillAwaited | null {
  const last = folder.state.live.at(-1);
  if (loss === null || last?.epoch !== loss.pointer.epoch || lacksLastSegment(folder)) return null;
  return { ...loss.pointer, baseOffset: last.baseOffset, isGivenUp: false, endOffset: loss.gaps.at(-1)!.endOffset };
}

/** Builds a live segment from its file names. */
function segmentOf(
  takeover: Takeover,
  folder: FoundFolder,
  name: SegmentState,
  { files, damage }: Pick<FoundLog, "files" | "damage">,
): Segment {
  const { fence, resources } = takeover;
  const { names, checkpoint, cleaner, listed, backedUp } = folder;
  const logName = logNameOf(name);
  const isMissing = !name.isRemote && !names.has(logName);
  const extent = { endOffset: name.endOffset ?? Infinity, sizeBytes: isMissing ? 0 : listed.get(logName) ?? 0 };
  const mode = name.endOffset === null && files.expectsWrites ? "write" : "read";
  const segment = new Segment(
    fence.folder,
    name,
    extent,
    (path) => new SegmentFile(files, resources.handles, path, mode),
  );
  const isCompacted = name.baseOffset < rewrittenUpTo(cleaner) || listed.get(logName) === MERGED_BYTES;
  const [oldestListed = logName] = listed.keys();
  // Compaction has merged a segment that is not listed, so any file of that name is from before that pass.
  const unlistedBytes = isCompacted && checkpoint?.sealedSizes !== undefined && logName > oldestListed
    ? MERGED_BYTES
    : 0;
  const abortedChecksum = abortedChecksumOf(segment, folder);
  segment.listed = { bytes: listed.get(logName) ?? unlistedBytes, abortedChecksum, isCompacted, isMissing };
  if (name.isRemote) segment.stub = UNREAD_STUB;
  if (!isMissing) {
    segment.loadLater(
      name.isRemote ? stubLoader(takeover, segment, damage, backedUp) : sizeLoader(fence, segment, damage),
    );
  }
  segment.hasStub = names.has(segmentFileName(name.stem, "remote"));
  if (checkpoint?.damaged?.includes(logName)) damage.suspect(segment);
  if (name.abortedIndexBytes === null && abortedChecksum === 0) segment.aborted = new AbortedTransactions();
  return segment;
}

/** Returns the checksum that a segment's aborted transactions should have: 0 without any, or undefined if not known. */
function abortedChecksumOf({ baseOffset, endOffset, abortedPath }: Segment, { snapshot, names, cleaner }: FoundFolder) {
  const { abortedIn = [], abortedChecksums } = snapshot ?? {};
  // Accept any base offset within this segment, because compaction may have merged such a segment into this one.
  const [first, end] = [baseOffset, endOffset].map((offset) => partitionPoint(abortedIn, (one) => one < offset));
  if (abortedChecksums === undefined) {
    const lacksSegment = cleaner === null && end > first && abortedIn[end - 1] > baseOffset;
    return lacksSegment ? NO_CHECKSUM : end > first || names.has(basename(abortedPath)) ? undefined : 0;
  }
  const checksums = abortedChecksums.slice(first, end);
  return checksums.includes(null) ? undefined : checksums.reduce((sum: number, one) => (sum + one!) >>> 0, 0);
}

/** The listed size of a segment that compaction has merged into another. No .log file has this size. */
const MERGED_BYTES = 1;

/** Stands for a `.txnindex` that is known to be wrong. */
const NO_CHECKSUM = 1;

/** A placeholder that marks a segment as remote until its `.remote` file has been read. */
const UNREAD_STUB = { url: "", modifiedMs: 0 };

function sizeLoader(fence: Fence, segment: Segment, damage: LogDamage): () => Promise<void> {
  return async () => {
    const { disk } = fence;
    const bytes = await segment.lend(() =>
      currentSize(disk, segment.logPath, segment.estimatedBytes || undefined).catch(async (error) => {
        if (!isBadSector(error)) throw error;
        // A file that cannot be opened must not keep the healer, or retention, from the whole log.
        damage.suspect(segment);
        return (await disk.stat(segment.logPath)).size;
      })
    );
    // The file may be missing because a newer leader has removed it. Throw FencedError then, rather than report damage.
    if (bytes === 0) await fence.check();
    segment.sizeBytes = bytes;
    if (bytes < segment.listed.bytes) damage.suspect(segment);
    if (segment.mayBeOtherVersion) segment.aborted = null;
  };
}

/** A damaged stub fails only the reads of its own segment. */
function stubLoader(
  { fence, resources, clock, logger }: Takeover,
  segment: Segment,
  damage: LogDamage,
  backedUp: OffsetRange | undefined,
): () => Promise<void> {
  return async () => {
    const { value } = await stubFile(fence.disk, segment.stubPath).read();
    if (value === undefined) await fence.check();
    if (segment.isEnding) throw new DiskError("closed", "read", segment.stubPath);
    if (value === undefined) logger.error("synced records are damaged", { file: segment.stubPath });
    const stub = value ?? { url: "", extents: [], modifiedMs: clock.wallMs() };
    await segment.switchTo(stub, fence, resources);
    const isShort = segment.sizeBytes < segment.listed.bytes ||
      (value?.records?.endOffset ?? Infinity) < segment.endOffset;
    if (value === undefined || isShort) damage.suspect(segment);
    if (value !== undefined || segment.isEnding || segment.baseOffset >= (backedUp?.endOffset ?? 0)) return;
    // A damaged `.remote` file can be healed only once the log is open. Read the segment as empty, so opening succeeds.
    const open = (path: string) => Promise.resolve(resources.remote.open(path, stub));
    segment.reopen({ open }, resources.handles, "read");
  };
}

/** Loads the oldest segments as long as their files are empty, because the log starts after those. */
async function loadEmptyFront(disk: ReadOnlyDisk, segments: readonly Segment[]): Promise<void> {
  for (const segment of segments) {
    if (segment.isRemote) return;
    if (!segment.isLoaded && (await disk.stat(segment.logPath).catch(ignoreGone))?.size) return;
    await segment.load();
    if (segment.sizeBytes > 0) return;
  }
}
