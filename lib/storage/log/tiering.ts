/**
 * Moves sealed segments between the volume and an object store. A leader uploads nothing: it uses the objects of the
 * latest backup.
 *
 * Invariants:
 * - A .log file is removed only after its copy has been read back and its stub is durable. A stub is removed only
 *   after its .log file is durable. A crash in between leaves both.
 * - No lock of the log is held while a move waits for the object store, and no takeover has to scan a tiered segment.
 */

import { basename } from "node:path";
import { ErrorCode } from "../../base/errors.ts";
import { copyInto } from "../../volume/disk/copy_file.ts";
import { DiskError, type FileHandle, ignoreDiskError } from "../../volume/disk/disk.ts";
import { blocksOf, hasBlocks, lengthOf } from "../remote/extent.ts";
import { ignoreLost } from "../remote/object_store.ts";
import { type Stub, stubFile } from "../remote/stub.ts";
import { checkFile, isOwnFile } from "../segment/file_check.ts";
import { Segment } from "../segment/segment.ts";
import { isTiered } from "./log_config.ts";
import { LogState } from "./log_state.ts";
import { LogSync } from "./log_sync.ts";
import { deleteRecords, type TrimOperations } from "./log_trim.ts";
import { ageOf } from "./retention.ts";
import { SegmentIndexing } from "./segment_indexing.ts";

/** A partition's segments in the latest backup. Every method throws `DiskError`. */
export interface SegmentCopies {
  /** The URL of the backup repository. */
  readonly url: string;
  /** Returns the bytes that the backup has of each segment, by the name of its stub. */
  sizes(): Promise<ReadonlyMap<string, number>>;
  stub(name: string): Promise<Stub | undefined>;
  /** Downloads the stub's data, bypassing any cache, to prove that the object store has that data. */
  verify(stub: Stub): Promise<void>;
}

export interface TieringOptions {
  /** The segments' copies in the latest backup; null if there is no backup yet. */
  readonly copies: SegmentCopies | null;
  hasFreeSpace(bytes: number): Promise<boolean>;
  /** Reloads the topic's settings from the volume, so that outdated settings cannot delete records. */
  confirmSettings(): Promise<void>;
}

/** The parts of a log that are needed to change its segments. */
export interface SegmentChangeParts {
  readonly state: LogState;
  readonly sync: LogSync;
  readonly indexing: SegmentIndexing;
  /** Serializes `run` with all other changes to the segments. */
  exclusively<T>(run: (rolling: TrimOperations) => Promise<T>): Promise<T>;
  roll(): Promise<void>;
}

type NamedFile = Pick<FileHandle, "path" | "read" | "size" | "identity">;

/** The segments of which the log has said why they stay on a volume that is short of space. */
const reportedWaits = new WeakSet<Segment>();

/** Runs one pass over a log. Passes of the same log must not overlap. @throws {DiskError} */
export async function tier(parts: SegmentChangeParts, options: TieringOptions): Promise<void> {
  const { state } = parts;
  await state.loadSegments();
  for (const segment of state.segments.all.filter(({ hasStub, isRemote }) => hasStub && !isRemote)) {
    // The stub may be all that is left of the segment, beside a file that somebody has put there.
    const { gaps, mismatch } = await segment.lend(() => checkFile(segment.file, segment.sizeBytes, segment));
    if (gaps.length > 0 || mismatch !== null) state.damage.suspect(segment);
    else await changing(parts, segment, () => removeStub(state, segment));
  }
  if (state.config.tiering === "discard") await discardTiered(parts, options);
  await retryFailedReads(state);
  const { copies } = options;
  if (copies !== null) {
    // Point a remote segment at the latest backup's copy if its reads fail, or if it was tiered to another repository.
    const strays = state.segments.all.filter(({ stub, remoteFailure }) =>
      stub && (remoteFailure !== null || (stub.tiered && stub.url !== copies.url))
    );
    for (const segment of strays) await adoptCopy(parts, segment, copies).catch(ignoreLost);
    if (state.config.tiering === "on") await offloadDue(parts, copies, options);
  }
  await downloadAll(parts, options);
}

/** Repeats failed remote reads, so that the reported failure ends even if no consumer reads there again. */
async function retryFailedReads({ segments }: LogState): Promise<void> {
  for (const { remoteFailure, file } of segments.all) {
    if (remoteFailure === null) continue;
    await file.read(remoteFailure.position, new Uint8Array(remoteFailure.length)).catch(ignoreDiskError);
  }
}

/** Runs `change` under the log's lock, unless the segment or the leadership is gone. */
function changing(
  { state, exclusively }: SegmentChangeParts,
  segment: Segment,
  change: (rolling: TrimOperations) => Promise<void>,
) {
  return exclusively(async (rolling) => {
    if (state.refusal() === null && state.segments.has(segment)) await change(rolling);
  });
}

async function offloadDue(parts: SegmentChangeParts, copies: SegmentCopies, options: TieringOptions): Promise<void> {
  const { state, sync } = parts;
  const sizes = state.segments.all.length > 1 ? await copies.sizes() : new Map();
  const isCopied = (segment: Segment) =>
    sync.isFinished(segment) && segment.endOffset <= state.lastStableOffset &&
    (sizes.get(basename(segment.stubPath)) ?? 0) >= segment.sizeBytes;
  const local = state.segments.all.filter(({ isRemote, sizeBytes }) => !isRemote && sizeBytes > 0);
  state.copiedOffset = (local.find((segment) => !isCopied(segment)) ?? state.active).baseOffset;
  let localBytes = local.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const isShort = !await options.hasFreeSpace(0);
  for (const segment of local) {
    const { localRetentionBytes, localRetentionMs } = state.config;
    localBytes -= segment.sizeBytes;
    const isDue = (localRetentionBytes >= 0 && localBytes >= localRetentionBytes) ||
      (localRetentionMs >= 0 && (await ageOf(segment, parts)).ageMs > localRetentionMs);
    // A volume that is short of space cannot wait until the whole segment is due. Moving it early loses nothing.
    if (!isDue && !(isShort && await isPartlyDue(parts, segment, localBytes))) return;
    if (segment === state.active) return await parts.roll();
    if (isInDoubt(state, segment)) continue;
    if (isCopied(segment)) await offload(parts, segment, copies);
    else if (isShort && !reportedWaits.has(segment)) {
      reportedWaits.add(segment);
      state.logger.warn("a tiered segment keeps its space until the next base backup", {
        file: segment.logPath,
      });
    }
    if (!segment.isRemote) return;
  }
}

/**
 * A better file may be put in the place of a damaged segment at any time, and must not be removed. And a segment is
 * downloaded to erase records from it.
 */
function isInDoubt({ damage, isErasing }: LogState, segment: Segment): boolean {
  return isErasing || damage.holdsRemovals || damage.isDamaged(segment) || damage.has("suspect", segment);
}

/** Returns whether the start of a segment exceeds the local retention. `laterBytes` are those of the later segments. */
async function isPartlyDue(
  { state, indexing }: SegmentChangeParts,
  segment: Segment,
  laterBytes: number,
): Promise<boolean> {
  const { localRetentionBytes, localRetentionMs } = state.config;
  if (localRetentionBytes >= 0 && segment.sizeBytes + laterBytes > localRetentionBytes) return true;
  if (localRetentionMs < 0) return false;
  await indexing.indexes(segment);
  return (segment.indexes?.times.olderUpTo(state.clock.wallMs() - localRetentionMs) ?? -1) >= 0;
}

async function offload(parts: SegmentChangeParts, segment: Segment, copies: SegmentCopies): Promise<void> {
  const { state, state: { fence }, sync, indexing } = parts;
  const name = basename(segment.stubPath);
  const copy = await copies.stub(name);
  if (copy === undefined || lengthOf(copy.extents) < segment.sizeBytes) return;
  await copies.verify(copy);
  // The file or the copy is damaged, or the backup still has the file from before a compaction.
  const { gaps = [], endOffset = segment.endOffset } = copy.records ?? {};
  const isWhole = gaps.length === 0 && endOffset >= segment.endOffset;
  const matchesCopy = async (file: NamedFile) =>
    isWhole && await isOwnFile(file, segment) && await hasBlocks(file, blocksOf(copy.extents));
  const identity = await withNamedFile(
    state,
    segment,
    async (file) => await matchesCopy(file) && await file.identity(),
  );
  if (identity === false) return void state.damage.suspect(segment);
  await indexing.verifyTimestamps(segment);
  if (isInDoubt(state, segment)) return;
  const { maxTimestamp, hasUntimedBatches, hasWrongTimestamps } = segment.times;
  const stub = {
    ...copy,
    sum: segment.fingerprint?.sum,
    modifiedMs: Math.max(copy.modifiedMs, segment.times.appendedMs),
    tiered: { maxTimestamp, hasUntimedBatches, hasWrongTimestamps },
  };
  await changing(parts, segment, async ({ flush }) => {
    // A takeover starts its scan at the checkpoint's segment, even if the checkpoint is at the end of that.
    await sync.coverBySnapshot(segment.endOffset + 1, flush);
    segment.hasStub = true;
    await stubFile(state.disk, segment.stubPath).write(fence, stub);
  });
  // From now on, the stub protects the objects from garbage collection. Until now only the backup did, and this process
  // may have been paused for long. So check that the backup still has the same objects.
  if (JSON.stringify((await copies.stub(name))?.extents) !== JSON.stringify(copy.extents)) return;
  await changing(parts, segment, async () => {
    if (await withNamedFile(state, segment, (file) => file.identity()) !== identity) return;
    await switchTo(state, segment, stub);
    await fence.remove([segment.logPath]);
  });
}

/** Opens the file that a removal would hit. The segment's own handle may be that of a file which somebody has replaced. */
function withNamedFile<T>({ disk }: LogState, segment: Segment, use: (file: NamedFile) => Promise<T>): Promise<T> {
  return segment.lend(async () => {
    const file = await disk.open(segment.logPath, "read");
    const read: FileHandle["read"] = (position, into) =>
      segment.isEnding ? Promise.reject(new DiskError("closed", "read", file.path)) : file.read(position, into);
    const stoppable = { path: file.path, read, size: () => file.size(), identity: () => file.identity() };
    return await use(stoppable).finally(() => file.close());
  });
}

/** Points a stub that leads to another repository, or to a lost object, to the copy in the latest backup. */
async function adoptCopy(parts: SegmentChangeParts, segment: Segment, copies: SegmentCopies): Promise<void> {
  const { state } = parts;
  const copy = await copies.stub(basename(segment.stubPath));
  if (copy === undefined || lengthOf(copy.extents) < segment.sizeBytes) return;
  await copies.verify(copy);
  const stub = { ...copy, sum: segment.fingerprint?.sum, tiered: segment.stub?.tiered ?? copy.tiered };
  await changing(parts, segment, async () => {
    await stubFile(state.disk, segment.stubPath).write(state.fence, stub);
    await switchTo(state, segment, stub);
  });
}

/** Downloads the remote segments that belong on the volume, newest first. A lost object fails only its own segment. */
async function downloadAll(parts: SegmentChangeParts, { hasFreeSpace }: TieringOptions): Promise<void> {
  const { state } = parts;
  let loss: unknown;
  for (const segment of state.segments.all.filter(({ isRemote }) => isRemote).reverse()) {
    if (segment.isEnding || (isTiered(state.config) && segment.stub?.tiered)) continue;
    if (!await hasFreeSpace(segment.sizeBytes)) throw new DiskError("no-space", "download", segment.logPath);
    if (state.refusal() !== null) return;
    await download(parts, segment).catch((error) => ignoreLost(loss = error));
  }
  if (loss !== undefined) throw loss;
}

/** Brings a segment to the volume, and removes its stub. @throws {DiskError} */
export async function download(parts: SegmentChangeParts, segment: Segment): Promise<void> {
  const { state, state: { fence } } = parts;
  if (!segment.isRemote) return await changing(parts, segment, () => removeStub(state, segment));
  const temporary = fence.temporaryFor(segment.logPath);
  try {
    await segment.lend(() => copyInto(state.disk, segment.file, temporary, { end: segment.sizeBytes }), {
      isRemote: true,
    });
    await changing(parts, segment, async () => {
      if (!segment.isRemote) return;
      await fence.install([{ temporary, path: segment.logPath }]);
      await switchTo(state, segment, null);
      await removeStub(state, segment);
    });
  } finally {
    await fence.discard(temporary);
  }
}

async function removeStub({ fence }: LogState, segment: Segment): Promise<void> {
  await fence.sync();
  await fence.remove([segment.stubPath]);
  await fence.sync();
  segment.hasStub = false;
}

/** Deletes the tiered segments at the start of the log. Restored segments that wait for their download stay. */
async function discardTiered({ state, sync, exclusively }: SegmentChangeParts, options: TieringOptions): Promise<void> {
  if (!state.segments.first.stub?.tiered) return;
  await options.confirmSettings();
  await exclusively(async (rolling) => {
    if (state.config.tiering !== "discard") return;
    const { errorCode } = await deleteRecords(
      state,
      sync,
      state.segments.all.find(({ stub }) => !stub?.tiered)!.baseOffset,
      rolling,
    );
    if (errorCode !== ErrorCode.NONE) throw new DiskError("io", "discard the tiered segments of", state.folder);
  });
}

function switchTo(state: LogState, segment: Segment, stub: Stub | null): Promise<void> {
  if (state.phase !== "leading") throw new DiskError("closed", "move", segment.logPath);
  return state.segments.move(segment, stub, state.fence, state.resources);
}
