/** Finds out what a segment lacks, and whether its file can be trusted. Changes nothing. */

import { basename } from "node:path";
import { difference, intersection, type OffsetRange, offsetsText, rangeOf } from "../../base/offset_range.ts";
import { readAt } from "../../volume/disk/copy_file.ts";
import { DiskError, type FileHandle, ignoreNotFound, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { WAL_FOLDER } from "../../volume/layout.ts";
import { concatenated, type Extent, lengthOf } from "../remote/extent.ts";
import { stubFile } from "../remote/stub.ts";
import type { BatchVisitor, ScanRange, ScanSource } from "../segment/batch_scan.ts";
import { checkFile, type FileCheck } from "../segment/file_check.ts";
import type { LogDamage } from "../segment/log_damage.ts";
import { isBadSector, pastBadSectors, wholeSegment } from "../segment/record_check.ts";
import type { Segment } from "../segment/segment.ts";
import { scanToEnd } from "../segment/torn_tail.ts";
import { patchedSize, patchedSource, type WalReplay } from "../wal/wal_replay.ts";
import type { EarlierLoss, Loss } from "./loss_report.ts";
import type { SegmentCopy } from "./salvage.ts";
import { type SegmentOffsets, segmentOffsets, SKIPPED_OFFSETS } from "./segment_offsets.ts";
import type { Leader } from "./set_aside.ts";
import { decide, END_TABLE, SEGMENT_TABLE, type SegmentVerdict } from "./verdict.ts";

/** What is known about the end of a log, apart from the file of the last segment. */
export interface LogTail {
  readonly replay: WalReplay;
  /** The offset below which the side files, the backup or a handover show the log to have been synced. */
  readonly syncedOffset: number;
  /** The offset that the side files name, whichever program wrote them. Damage below it is no torn tail. */
  readonly claimedOffset: number;
  /** Whether records may have followed the synced offset, because nothing shows that the log was closed there. */
  readonly mayHaveGrown: boolean;
  /** Whether the manifest implies a later segment, of which not even the name is known. */
  readonly lacksLater: boolean;
  /** Whether even a manifest of another program implies one. Compaction may then have left gaps in the last file. */
  readonly mayBeSealed: boolean;
}

/** What an examination needs of a log. */
export interface ReadLog {
  readonly fence: { readonly disk: ReadOnlyDisk; open(path: string, mode: "read"): Promise<FileHandle> };
  readonly logStartOffset: number;
  /** Set unless the log is open. The last segment then has the end offset Infinity. */
  readonly tail?: LogTail;
  /** Returns true once the leadership is ending. */
  isStopped(): boolean;
}

/** A log that this broker has fenced. It may be open or not. */
export interface ExaminedLog extends Leader, Omit<ReadLog, "fence"> {
  readonly segments: readonly Segment[];
  readonly damage: LogDamage;
}

/** Reads from the repository at `url`. Resolves to undefined if the object is lost. */
export type StoredExtent = (url: string, extent: Extent) => Promise<Uint8Array | undefined>;

export interface ExaminationOptions {
  /** The losses that were recorded before. */
  readonly earlier: readonly EarlierLoss[];
  readonly storedExtent: StoredExtent | undefined;
  /** Whether to read a remote segment in the object store, and not only its stub. */
  readonly readsRemote: boolean;
}

export interface Finding
  extends Pick<FileCheck, "hasGivenUp" | "identity">, Omit<SegmentOffsets, "lacking" | "doubted"> {
  readonly segment: Segment;
  /** What is there of the segment, with the records of the write-ahead log. */
  readonly copy: SegmentCopy;
  /** Of that copy; undefined if it was not read. */
  readonly fingerprint: FileCheck["fingerprint"] | undefined;
  readonly isMissing: boolean;
  /** Set if the .log file is to be set aside, and has been ignored. */
  readonly mismatch: string | null;
  /** Set if the gaps may be due to an error that passes. */
  readonly readError: DiskError | undefined;
  /** Null if no person is needed. */
  readonly loss: Loss | null;
}

/** A segment's file, or the objects that stand for it. */
interface Content {
  readonly file: ScanSource;
  readonly bytes: number;
  readonly isMissing?: boolean;
  /** For a remote segment that is not to be read. */
  readonly gaps?: OffsetRange[];
}

const NO_FILE: Content = { file: { read: () => Promise.resolve(0) }, bytes: 0, isMissing: true };

/** @throws {DiskError} unless it is an I/O error of the segment's file */
export async function examine(log: ReadLog, segment: Segment, options: ExaminationOptions): Promise<Finding> {
  let readError: DiskError | undefined;
  const judged = (content: Content) => judge(log, segment, content, options, () => readError);
  const local = segment.isRemote ? NO_FILE : await localContent(log, segment, (error) => readError = error);
  const inStore = async () => segment.hasStub ? await remoteContent(log, segment, options) : NO_FILE;
  if (local.isMissing) return await judged(await inStore());
  const finding = await judged(local);
  const isSpare = segment.hasStub && finding.gaps.length > 0 && readError === undefined;
  const mismatch = finding.mismatch ?? (isSpare ? "is damaged" : null);
  // Errors may come and go, so a repair could salvage batches that nobody was asked to confirm. Nor does what could be
  // read of a file show that it is the wrong one.
  const isIgnored = readError !== undefined && (finding.identity === "blank" || mismatch !== null);
  if (isIgnored) return await judged(mismatch === null ? { ...NO_FILE, isMissing: false } : await inStore());
  if (mismatch === null) return finding;
  const without = await judged(await inStore());
  const problem = `${basename(segment.logPath)} ${mismatch}, and was set aside`;
  return { ...without, mismatch, loss: without.loss && { ...without.loss, problem } };
}

async function localContent(log: ReadLog, segment: Segment, onError: (error: DiskError) => void): Promise<Content> {
  const { fence, fence: { disk } } = log;
  // Opening the file bypasses the attribute cache of a network volume.
  const bytes = await segment.lend(async () => {
    const file = await fence.open(segment.logPath, "read").catch(ignoreNotFound);
    return await file?.size().finally(() => file.close());
  }).catch((error) => {
    if (!isBadSector(error)) throw error;
    onError(error);
    return 0;
  });
  const read: ScanSource["read"] = (position, into) =>
    log.isStopped()
      ? Promise.reject(new DiskError("closed", "read", segment.logPath))
      : segment.lend(() => readAt(disk, segment.logPath, position, into));
  return bytes === undefined ? NO_FILE : { file: bytes > 0 ? pastBadSectors({ read }, onError) : NO_FILE.file, bytes };
}

async function remoteContent(log: ReadLog, segment: Segment, options: ExaminationOptions): Promise<Content> {
  const { value: stub } = await stubFile(log.fence.disk, segment.stubPath).read();
  if (stub === undefined || !segment.mayHaveStub(stub)) return { ...NO_FILE, isMissing: stub === undefined };
  const load = async (extent: Extent) => await options.storedExtent!(stub.url, extent) ?? new Uint8Array(extent.length);
  const content = { file: concatenated(stub.extents, load), bytes: lengthOf(stub.extents) };
  if (options.readsRemote) return content;
  const { gaps = [], endOffset = segment.endOffset } = stub.records ?? {};
  return {
    ...content,
    gaps: intersection([...gaps, { firstOffset: endOffset, endOffset: Infinity }], rangeOf(segment)),
  };
}

async function judge(
  log: ReadLog,
  segment: Segment,
  content: Content,
  { earlier }: ExaminationOptions,
  errorSoFar: () => DiskError | undefined,
): Promise<Finding> {
  const { baseOffset, givenUp, mayBeCompacted, fingerprint: known } = segment;
  const before = earlier.filter((one) => intersection(one.doubted, rangeOf(segment)).length > 0);
  const tail = segment.endOffset === Infinity && log.tail ? withEarlierLosses(log.tail, before) : undefined;
  const copy = tail ? await lastCopy(segment, content, tail) : { ...content, baseOffset, endOffset: segment.endOffset };
  const check = content.gaps === undefined
    ? await checkFile(copy.file, copy.bytes, { ...copy, fingerprint: known, givenUp, mayBeCompacted })
    : { gaps: content.gaps, fingerprint: undefined, hasGivenUp: false, mismatch: null, identity: "passes" as const };
  const readError = errorSoFar() ?? tail?.replay.readError;

  const isUnreadable = errorSoFar() !== undefined;
  const { isEndUnknown, wasClosed, lacksEnd, intactBytes } = tail
    ? judgeEnd(tail, before, { ...content, endOffset: copy.endOffset, isUnreadable })
    : { isEndUnknown: false, wasClosed: false, lacksEnd: false, intactBytes: undefined };
  const { lacking, doubted, ...offsets } = segmentOffsets({
    range: rangeOf(segment),
    foundOffset: copy.endOffset,
    foundGaps: check.gaps,
    syncedOffset: Math.max(tail?.syncedOffset ?? 0, tail?.replay.syncedOffset ?? 0),
    isEndUnknown,
    logStartOffset: log.logStartOffset,
    givenUp,
    doubted: earlier.flatMap(({ doubted }) => doubted),
    fingerprintOffset: known?.endOffset ?? 0,
    replayed: tail?.replay.offsets ?? [],
    isUnrecognized: check.identity === "unrecognized",
    isRemote: segment.isRemote,
    hasReadError: readError !== undefined,
  });
  const { isUnconfirmed, gaps } = offsets;
  const { isMissing = false } = content;
  const finding = { ...check, ...offsets, segment, copy, isMissing, readError };
  const [verdict] = decide(SEGMENT_TABLE, {
    lacksOffsets: lacking.length > 0,
    isUnconfirmed,
    isUnreadable,
    isLast: tail !== undefined,
    isMissing,
    isWalDamaged: Boolean(tail?.replay.damagedPaths.length),
    isOnlyEndInDoubt: isEndUnknown && !lacksEnd && check.gaps.length === 0,
    lacksLater: tail?.lacksLater ?? false,
    isShortOfWal: copy.endOffset < (tail?.replay.syncedOffset ?? 0),
  });
  const problem = problemOf(verdict, finding, tail);
  if (problem === null) return { ...finding, loss: null };
  const loss = {
    segment: basename(segment.logPath),
    problem,
    offsets: lacking,
    isEndUnknown,
    isUnconfirmed,
    wasClosed,
    mayPass: readError !== undefined,
    doubted,
    found: `${isMissing ? "no file" : check.fingerprint} ${offsetsText(gaps)}`,
    intactBytes,
  };
  return { ...finding, loss };
}

/** @param file the last segment's; its `endOffset` includes the records of the write-ahead log */
function judgeEnd(
  { replay, syncedOffset, lacksLater, mayHaveGrown }: LogTail,
  before: readonly EarlierLoss[],
  file: Content & { readonly endOffset: number; readonly isUnreadable: boolean },
) {
  const isAtFault = file.isUnreadable || file.isMissing === true || lacksLater || file.endOffset < syncedOffset;
  const [{ position } = { position: 0 }] = replay.patches;
  const isShortOfWal = replay.damagedPaths.length === 0 &&
    (file.endOffset < replay.syncedOffset || file.bytes < position);
  const facts = {
    isWalEndLost: !replay.isEndKnown,
    // A takeover that is interrupted leaves the same traces as a crashed leader.
    wasClosed: !mayHaveGrown || before.some((one) => one.wasClosed),
    isCutShort: isAtFault || isShortOfWal,
    wasCutShort: before.some((one) => one.isEndUnknown && one.intactBytes !== file.bytes),
  };
  const isEndUnknown = decide(END_TABLE, facts)[0].startsWith("unknown");
  const intactBytes = isEndUnknown && !isAtFault && !facts.wasCutShort ? file.bytes : undefined;
  return { isEndUnknown, wasClosed: facts.wasClosed, lacksEnd: facts.isCutShort, intactBytes };
}

/** Offsets that were lost had been synced. That stays known if more damage takes the batch that has shown it. */
function withEarlierLosses(tail: LogTail, losses: readonly EarlierLoss[]): LogTail {
  const unproven = losses.filter(({ isEndUnknown, intactBytes }) => !isEndUnknown || intactBytes !== undefined)
    .flatMap(({ doubted, isEndUnknown }) =>
      doubted.map(({ endOffset }) => endOffset - (isEndUnknown ? SKIPPED_OFFSETS : 0))
    )
    .filter((endOffset) => endOffset > tail.replay.syncedOffset);
  return { ...tail, syncedOffset: Math.max(tail.syncedOffset, ...unproven) };
}

/** Returns the last segment of a log that is being taken over, without a torn tail. */
async function lastCopy({ epoch, baseOffset }: Segment, content: Content, tail: LogTail): Promise<SegmentCopy> {
  const bytes = patchedSize(content.bytes, tail.replay.patches);
  const file = patchedSource(content.file, tail.replay.patches, bytes);
  const range = { ...wholeSegment({ baseOffset, endOffset: Infinity }, bytes), verify: "checksums" } as const;
  const { position, nextOffset } = await scanLast(file, range, epoch, tail, () => {});
  return { file, bytes: position, baseOffset, endOffset: nextOffset };
}

/** Scans the last segment of a log. @throws {DiskError} */
export function scanLast(file: ScanSource, range: ScanRange, epoch: number, tail: LogTail, visit: BatchVisitor) {
  const syncedOffset = Math.max(tail.syncedOffset, tail.claimedOffset, tail.replay.syncedOffset);
  // Infinity allows no gaps between batches.
  const endOffset = tail.mayBeSealed ? Number.MAX_SAFE_INTEGER : Infinity;
  return scanToEnd(file, { ...range, endOffset }, { epoch, syncedOffset }, visit);
}

/** Returns null if no person is needed. */
function problemOf(verdict: SegmentVerdict, finding: Omit<Finding, "loss">, tail: LogTail | undefined): string | null {
  const { segment, copy, gaps } = finding;
  const name = basename(segment.isRemote ? segment.stubPath : segment.logPath);
  const { damagedPaths = [], readError } = tail?.replay ?? {};
  const files = damagedPaths.map((path) => path.slice(path.lastIndexOf(WAL_FOLDER))).join(", ");
  const wal = `the write-ahead log ${readError ? "cannot be read" : "is missing or damaged"} at ${files}`;
  const has = offsetsText(difference([rangeOf(copy)], gaps));
  return {
    "intact": null,
    "unreadable, but not needed": null,
    "unreadable end": `${name} cannot be read`,
    "unreadable records": `${name} cannot be read`,
    "unreadable and unconfirmed": `${name} cannot be read`,
    "unconfirmed": finding.isProvable
      ? `${name} has ${has}, but is shortened or damaged, so that nothing shows that it is the right file`
      : `${name} has ${has}, but nothing shows that it is the lost file, or all of it`,
    "missing": `${name} is missing`,
    "missing, and write-ahead log": `${name} is missing, and ${wal}`,
    "write-ahead log": wal,
    "end in doubt": `no file is damaged now, but nothing shows that ${name} has all of its records`,
    "lacks later": `the segment after ${name} is missing`,
    "short of write-ahead log": `${name} is shortened or damaged, or the write-ahead log is an older copy`,
    "damaged": `${name} is shortened or damaged`,
  }[verdict];
}
