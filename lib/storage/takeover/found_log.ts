/**
 * The first part of a takeover: reads what the former leader has left, and changes nothing. Only the segments from the
 * checkpoint on are touched, so a long log costs no more than a short log. The others are loaded when they are needed.
 */

import { settleAll } from "../../base/async/settle_all.ts";
import type { Clock } from "../../base/clock.ts";
import { assert } from "../../base/errors.ts";
import { difference, type OffsetRange } from "../../base/offset_range.ts";
import {
  BEGUN_NAME,
  CHECKPOINT_NAME,
  CLEANER_CHECKPOINT_NAME,
  logFileName,
  MANIFEST_NAME,
  parseSegmentFileName,
  segmentFileName,
  SNAPSHOT_NAME,
} from "../../partition_state.ts";
import { DiskError, type FileHandle, ignoreGone, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import type { Content } from "../../volume/disk/json_file.ts";
import { type Fence, FencedError } from "../../volume/fence.ts";
import type { LogConfig } from "../log/log_config.ts";
import type { DamageOptions } from "../log/log_damage.ts";
import type { StorageLogger } from "../log/log_state.ts";
import type { StorageResources } from "../log/resources.ts";
import { stubFile } from "../remote/stub.ts";
import { AbortedTransactions } from "../segment/aborted_transactions.ts";
import { Segment } from "../segment/segment.ts";
import { SegmentFile } from "../segment/segment_file.ts";
import { type CleanerCheckpoint, readCleanerCheckpoint } from "../side_files/cleaner_checkpoint.ts";
import { type Manifest, readManifest } from "../side_files/manifest.ts";
import { type ProducerSnapshot, readSnapshot } from "../side_files/producer_snapshot.ts";
import { readCheckpoint, type RecoveryCheckpoint, type SegmentSizes } from "../side_files/recovery_checkpoint.ts";
import type { StillAwaited } from "./awaited_wals.ts";
import type { StepObserver } from "./handover_steps.ts";
import { currentSize, listedPartitionFolder, type PartitionFolder } from "./partition_folder.ts";
import type { LogEvent } from "./recovery.ts";
import { scanLog, type ScanOutcome } from "./recovery_scan.ts";
import { findReturned } from "./returned_records.ts";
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
  /** The minimum size of each segment file, from the checkpoint. Empty once compaction may have shrunk the files. */
  readonly expectedSizes: SegmentSizes;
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
  /** The offsets that earlier leaders have found lost, divided by whether they can be read again. */
  readonly stillLost: readonly OffsetRange[];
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
  const replay = await readWalReplay({ fence, clock, assignedMs, walReader, state: folder.state });
  const newlyAwaited = awaitedAfter(replay, folder);
  if (newlyAwaited !== null) awaited = [...awaited, newlyAwaited];
  const syncedOffset = Math.max(folder.syncedOffset, replay.syncedOffset);
  const files = new FoundFiles(fence, replay.patches);
  const segments = segmentsOf(takeover, folder, files, awaited);
  try {
    const { disk, hasDeposed: hasCrashed } = fence;
    const lost = folder.checkpoint?.lost ?? [];
    const { returned, hasTransactions } = await findReturned(segments, lost);
    // If markers have returned or are lost, only a scan of the whole log finds the state of the transactions.
    const scansAll = hasTransactions || (returned.length > 0 && folder.snapshot?.undecided !== undefined) ||
      hasLostAborts(folder);
    const hints = scansAll
      ? { checkpoint: null, snapshot: folder.snapshot && { ...folder.snapshot, offset: null } }
      : {};
    const nowMs = clock.wallMs();
    const scan = await scanLog({ ...folder, ...hints, disk, segments, syncedOffset, indexIntervalBytes, nowMs });
    await loadEmptyFront(disk, segments);
    const stillLost = difference(lost, returned);
    return {
      ...folder,
      syncedOffset,
      replay,
      awaited,
      newlyAwaited,
      segments,
      files,
      scan,
      hasCrashed,
      stillLost,
      returned,
    };
  } catch (error) {
    await Promise.all(segments.map((segment) => segment.close()));
    throw error;
  }
}

/** Whether a segment with abort markers is missing together with its .txnindex. Compaction merges such segments. */
function hasLostAborts({ state: { live, orphans }, snapshot, cleaner }: FoundFolder): boolean {
  if (!snapshot?.abortedIn.length || cleaner !== null || live.length === 0) return false;
  const indexes = orphans.map(({ name }) => parseSegmentFileName(name)!).filter(({ suffix }) => suffix === "txnindex");
  const present = new Set([...live, ...indexes].map(({ baseOffset }) => baseOffset));
  return snapshot.abortedIn.some((baseOffset) => baseOffset > live[0].baseOffset && !present.has(baseOffset));
}

/** Reads the side files. @throws {FencedError} if they have a higher epoch */
export async function readFolder(
  { fence: { disk, folder, entries }, leaderEpoch, handover, backup }: Takeover,
): Promise<FoundFolder> {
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
  const listed = listedPartitionFolder(entries);
  const epoch = Math.max(manifest?.epoch ?? -1, listed.state.epoch);
  if (epoch > leaderEpoch) throw new FencedError(folder, `the volume already has epoch ${epoch}`);
  const recorded = isOwn(checkpoint) ? [checkpoint!.highWatermark, manifest?.highWatermark ?? 0] : [];
  const backedUp = backup && await backup.offsets();
  const syncedOffset = Math.max(handover?.syncedOffset ?? 0, backedUp?.endOffset ?? 0, ...recorded);
  const expectedSizes = leastSizesBy(listed.names.has(CLEANER_CHECKPOINT_NAME) ? null : checkpoint);
  return { ...listed, expectedSizes, manifest, checkpoint, snapshot, cleaner, syncedOffset, backedUp, events };
}

function leastSizesBy(checkpoint: RecoveryCheckpoint | null): SegmentSizes {
  if (checkpoint?.sealedSizes === undefined) return new Map();
  const { sealedSizes, leaderEpoch, segmentBase, position } = checkpoint;
  return new Map(sealedSizes).set(logFileName(leaderEpoch ?? 0, segmentBase), position);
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

/** Builds the live segments from their file names. Each ends where the next one starts. */
function segmentsOf(
  takeover: Takeover,
  { state: { live }, names, snapshot, checkpoint, expectedSizes, backedUp }: FoundFolder,
  files: FoundFiles,
  awaited: readonly StillAwaited[],
): Segment[] {
  const { fence, resources } = takeover;
  const abortedIn = snapshot?.abortedIn ?? [];
  let next = 0;
  return live.map((name) => {
    const logName = segmentFileName(name.stem, "log");
    const extent = { endOffset: name.endOffset ?? Infinity, sizeBytes: expectedSizes.get(logName) ?? 0 };
    const mode = name.endOffset === null && files.expectsWrites ? "write" : "read";
    const segment = new Segment(
      fence.folder,
      name,
      extent,
      (path) => new SegmentFile(files, resources.handles, path, mode),
    );
    if (name.isRemote) segment.stub = UNREAD_STUB;
    segment.loadLater(name.isRemote ? stubLoader(takeover, segment, backedUp) : sizeLoader(fence, segment));
    segment.hasStub = names.has(segmentFileName(name.stem, "remote"));
    segment.awaitedOffset = awaited.find(({ baseOffset }) => baseOffset === name.baseOffset)?.endOffset ?? 0;
    segment.isDamaged = checkpoint?.damaged?.includes(logName) ?? false;
    // `abortedIn` has the base offsets of the segments that had a .txnindex. Accept any offset within this segment,
    // because compaction may have merged such a segment into this one.
    while (abortedIn[next] < name.baseOffset) next++;
    const isListed = abortedIn[next] < extent.endOffset;
    if (name.abortedIndexBytes === null && !isListed) segment.aborted = new AbortedTransactions();
    return segment;
  });
}

/** A placeholder that marks a segment as remote until its `.remote` file has been read. */
const UNREAD_STUB = { url: "", modifiedMs: 0 };

function sizeLoader(fence: Fence, segment: Segment): () => Promise<void> {
  return async () => {
    const bytes = await segment.lend(() =>
      currentSize(fence.disk, segment.logPath, segment.estimatedBytes || undefined)
    );
    // The file may be missing because a newer leader has removed it. Throw FencedError then, rather than report damage.
    if (bytes === 0) await fence.check();
    segment.sizeBytes = bytes;
  };
}

/** A damaged stub fails only the reads of its own segment. */
function stubLoader(
  { fence, resources, clock, logger }: Takeover,
  segment: Segment,
  backedUp: OffsetRange | undefined,
): () => Promise<void> {
  return async () => {
    const { value } = await stubFile(fence.disk, segment.stubPath).read();
    if (value === undefined) await fence.check();
    if (segment.isEnding) throw new DiskError("closed", "read", segment.stubPath);
    if (value === undefined) logger.error("synced records are damaged", { file: segment.stubPath });
    const stub = value ?? { url: "", extents: [], modifiedMs: clock.wallMs() };
    await segment.switchTo(stub, fence, resources);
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
