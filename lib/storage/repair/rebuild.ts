/**
 * Writes new files for damaged segments, under temporary names, from a backup and from what the volume still has.
 *
 * The two are merged by offset, so no valid batch is dropped. Compaction makes an exception necessary: the backup may
 * have an earlier version of a segment, with keys whose tombstones have since been removed from later segments. Such a
 * version is used only together with the backup's version of all later segments, which *undoes* compaction.
 */

import { difference, intersection, type OffsetRange, rangeOf, rangesFrom } from "../../base/offset_range.ts";
import { segmentFileName, type SegmentName, segmentStem } from "../../partition_state.ts";
import { readAt } from "../../volume/disk/copy_file.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import type { TemporaryPath } from "../../volume/fence.ts";
import {
  type Block,
  blocksOf,
  concatenated,
  type Extent,
  hasBlocks,
  lengthOf,
  matchesExtent,
} from "../remote/extent.ts";
import type { Stub } from "../remote/stub.ts";
import { AbortedTransactions } from "../segment/aborted_transactions.ts";
import { checkFile } from "../segment/file_check.ts";
import { Fingerprint } from "../segment/fingerprint.ts";
import { readAborted } from "../segment/load_aborted.ts";
import type { Segment } from "../segment/segment.ts";
import { erasedFile } from "../side_files/erased_records.ts";
import type { ExaminedLog, Finding } from "./examination.ts";
import { type Loss, shownOffsets } from "./loss_report.ts";
import { salvage, type SegmentCopy } from "./salvage.ts";

/** A log in a backup. Methods resolve to undefined for a lost object, and throw `StoreError` for other failures. */
export interface BackedUpLog {
  readonly segments: readonly BackedUpSegment[];
  readonly endOffset: number;
  readonly isLatest: boolean;
  /** Whether it may have records of transactions that were aborted, then or later. */
  readonly mayHaveAborted: boolean;
  stub(stem: string): Promise<Stub | undefined>;
  file(name: string): Promise<Uint8Array | undefined>;
  extent(extent: Extent): Promise<Uint8Array | undefined>;
  /** Returns the wanted batches that the incremental backups have. */
  laterBatches(wanted: WantedBatches): Promise<readonly BatchRun[]>;
}

/** Incremental backups name no files. A leader epoch and an offset identify a record, even if offsets were reused. */
export interface WantedBatches {
  readonly epoch: number;
  /** Ascending, and not empty. */
  readonly offsets: readonly OffsetRange[];
}

/** Batches with consecutive offsets. */
export interface BatchRun {
  readonly baseOffset: number;
  endOffset: number;
  readonly extents: Extent[];
}

interface BackedUpSegment extends SegmentName {
  readonly stem: string;
  readonly endOffset: number;
  readonly bytes: number;
  readonly fingerprint?: string | undefined;
}

export interface RebuildOptions {
  readonly log: ExaminedLog;
  readonly backup: BackedUpLog | undefined;
  /** What a person was shown, and has accepted. */
  readonly accepted: readonly Loss[];
  readonly isTiered: boolean;
  readonly compacts: boolean;
  readonly wasHealed: ((path: string) => boolean) | undefined;
  examine(segment: Segment): Promise<Finding>;
  /** Returns a path for a file of about this size, which the caller removes in the end. @throws {DiskError} */
  temporaryFor(path: string, bytes: number): Promise<TemporaryPath>;
}

export interface NewFile {
  /** The path of the segment's files, without a suffix. */
  readonly stemPath: string;
  /** A stub if the records stay in the object store. */
  readonly content: TemporaryPath | Stub;
  /** Null if the segment keeps its fingerprint. */
  readonly fingerprint: Fingerprint | null;
  /** Replaces the `.txnindex`. */
  readonly aborted?: Uint8Array | undefined;
}

export interface Rebuilt {
  readonly finding: Finding;
  /** Empty if the segment is better left as it is. */
  readonly files: readonly NewFile[];
  /** The offsets that neither the volume nor the backup has, and of those, the ones that the new files give up. */
  readonly gaps: readonly OffsetRange[];
  readonly givenUp: readonly OffsetRange[];
  readonly undoesCompaction: boolean;
}

/** Returns a result for each segment on which the backup or a person's decision has a bearing. @throws {DiskError} */
export async function rebuild(options: RebuildOptions, all: readonly Finding[]): Promise<Rebuilt[]> {
  const { log, backup } = options;
  // If a new file cannot be read either, the fault is not the file's, and more copies would only fill the volume.
  const isFutile = ({ readError, segment }: Finding) => readError && options.wasHealed?.(segment.logPath);
  const findings = all.filter((one) => !isFutile(one) || acceptedOf(options, one));
  // Compaction may have removed tombstones that are newer than an earlier backup. Only the latest holds them back.
  const mayUndo = backup?.isLatest ||
    !log.segments.some((one) => one.mayBeCompacted && one.endOffset > (backup?.endOffset ?? 0));
  const results: Rebuilt[] = [];
  const start = findings.find((one) => hasOtherVersion(options, one.segment) && needsBackup(options, one));
  const undone = start && mayUndo && !await lacksErased(options)
    ? await undoCompaction(options, start.segment, findings)
    : [];
  for (const finding of findings.filter(({ segment }) => !undone.some((one) => one.finding.segment === segment))) {
    const usable = hasOtherVersion(options, finding.segment) ? { ...options, backup: undefined } : options;
    const isAltered = await differsFromBackup(usable, finding);
    const later = await laterCopies(usable, finding);
    const isWanted = isAltered || later.length > 0 || needsBackup(usable, finding) || needsNoBackup(usable, finding);
    if (!isWanted) continue;
    const rebuilt = await rebuildSegment(usable, finding, isAltered ? "backup" : "volume", later);
    const isWorthTrial = finding.isUnconfirmed && finding.isProvable && rebuilt.files.length === 0;
    const tried = isWorthTrial ? await rebuildSegment(usable, finding, "trial", later) : rebuilt;
    results.push(tried.files.length > 0 ? tried : rebuilt);
  }
  return [...results, ...undone].sort((a, b) => a.finding.segment.baseOffset - b.finding.segment.baseOffset);
}

/** An erased record that the backup lacks may have replaced a value that the backup has, and nothing would show that. */
async function lacksErased({ log: { fence }, backup, compacts }: RebuildOptions): Promise<boolean> {
  if (!compacts) return false;
  const { kind, value } = await erasedFile(fence.disk, fence.folder).read();
  return kind === "damaged" || (value?.offsets.at(-1) ?? -1) >= backup!.endOffset;
}

/** Returns nothing if the backup lacks any of the records that it would have to replace. */
async function undoCompaction(options: RebuildOptions, first: Segment, findings: readonly Finding[]) {
  const group: Rebuilt[] = [];
  for (const segment of options.log.segments) {
    if (segment.baseOffset < first.baseOffset || !hasOtherVersion(options, segment)) continue;
    const finding = findings.find((one) => one.segment === segment) ?? await options.examine(segment);
    group.push({ ...await rebuildSegment(options, finding, "backup"), undoesCompaction: true });
    if (group.at(-1)!.gaps[0]?.firstOffset < options.backup!.endOffset) return [];
  }
  return group.every(({ files }) => files.length > 0) ? group : group.map((one) => ({ ...one, files: [] }));
}

function copiesOf({ log, backup }: RebuildOptions, { epoch, baseOffset, endOffset }: Segment): BackedUpSegment[] {
  const nextEpoch = log.segments.find((one) => one.baseOffset >= endOffset)?.epoch ?? log.leaderEpoch;
  return backup?.segments.filter((copy) =>
    copy.bytes > 0 && copy.endOffset > baseOffset && copy.baseOffset < endOffset &&
    copy.epoch >= epoch && copy.epoch <= nextEpoch
  ) ?? [];
}

function hasOtherVersion(options: RebuildOptions, segment: Segment): boolean {
  const [copy] = segment.mayBeCompacted ? copiesOf(options, segment) : [];
  if (copy === undefined) return false;
  const own = segment.fingerprint;
  const theirs = Fingerprint.parse(copy.fingerprint);
  const isSame = own && theirs ? own.sum === theirs.sum : copy.bytes === (own?.bytes ?? segment.listed.bytes);
  return !isSame || copy.baseOffset !== segment.baseOffset || copy.endOffset !== segment.endOffset;
}

/** Returns the offsets for which the volume has no batches that can be trusted. */
function wantedBy({ segment, loss, isUnconfirmed }: Finding): readonly OffsetRange[] {
  return isUnconfirmed ? [rangeOf(segment)] : loss?.offsets ?? [];
}

function needsBackup(options: RebuildOptions, finding: Finding): boolean {
  return copiesOf(options, finding.segment).some((copy) => intersection(wantedBy(finding), rangeOf(copy)).length > 0);
}

/** Incremental backups have the records as they were produced, so they are of no use for a compacted segment. */
async function laterCopies(options: RebuildOptions, finding: Finding): Promise<SegmentCopy[]> {
  const { backup } = options;
  const offsets = rangesFrom(wantedBy(finding), backup?.endOffset ?? Infinity);
  if (offsets.length === 0 || finding.segment.mayBeCompacted) return [];
  return (await backup!.laterBatches({ epoch: finding.segment.epoch, offsets })).map((run) => ({
    ...run,
    bytes: lengthOf(run.extents),
    file: concatenated(run.extents, (extent) => download(options, extent)),
  }));
}

function needsNoBackup(options: RebuildOptions, finding: Finding): boolean {
  const { loss, gaps, hasGivenUp, readError } = finding;
  return loss === null ? (gaps.length > 0 || hasGivenUp) && !readError : acceptedOf(options, finding) !== undefined;
}

/** A batch's CRC omits its leader epoch, so only the backup can show that this has changed. */
async function differsFromBackup(options: RebuildOptions, { segment, copy, gaps }: Finding): Promise<boolean> {
  const stored = copiesOf(options, segment).find(({ baseOffset }) => baseOffset === segment.baseOffset);
  if (!stored || gaps.length + segment.givenUp.length > 0 || segment.mayBeCompacted || segment.isRemote) return false;
  const stub = await options.backup!.stub(stored.stem);
  if (stub === undefined || stub.records?.gaps.length) return false;
  return !await hasBlocks(
    copy.file,
    blocksOf(stub.extents).filter(({ start, length }) => start + length <= copy.bytes),
  );
}

/** A person has confirmed a file only as it was shown. */
function acceptedOf({ accepted }: RebuildOptions, { loss, isUnconfirmed }: Finding): Loss | undefined {
  return accepted.find(({ segment, found }) => segment === loss?.segment && (!isUnconfirmed || found === loss.found));
}

/**
 * @param source `volume`: its batches fill the gaps of the backup, unless they are unconfirmed. `backup`: they must not.
 *   `trial`: the backup fills the gaps of an unconfirmed file, and the result must match the fingerprint.
 * @param later what the incremental backups have of the segment
 */
async function rebuildSegment(
  options: RebuildOptions,
  finding: Finding,
  source: "volume" | "backup" | "trial",
  later: readonly SegmentCopy[] = [],
): Promise<Rebuilt> {
  const { log, log: { fence: { disk, folder } }, backup } = options;
  const { segment, isUnconfirmed, readError } = finding;
  const prefersBackup = source === "backup";
  const stored = await Array.fromAsync(copiesOf(options, segment), (copy) => storedCopy(options, finding, copy));
  const accepted = acceptedOf(options, finding);
  const local = isUnconfirmed && !accepted
    ? []
    : [{ ...finding.copy, firstOffset: prefersBackup ? backup!.endOffset : 0 }];
  const saved = segment.aborted ?? await readAborted(disk, segment);
  const aborted = saved instanceof AbortedTransactions ? saved.entries() : null;
  const dispensable = [{ firstOffset: 0, endOffset: log.logStartOffset }, ...accepted ? shownOffsets(accepted) : []];
  // A log that has lost its list of segments begins with an invented name, and the backup knows the true one.
  const first = stored[0]?.baseOffset < segment.baseOffset && segment === log.segments[0] ? stored[0] : segment;
  const names = [first, ...stored.filter(({ baseOffset }) => baseOffset > segment.baseOffset)];
  const files: NewFile[] = [];
  const gaps: OffsetRange[] = [];
  const isPlain = source === "volume" && names.length === 1 && segment.endOffset !== Infinity &&
    !(isUnconfirmed || accepted || readError || finding.hasGivenUp);
  const damaged = isPlain && (segment.fingerprint?.endOffset ?? 0) >= segment.endOffset ? finding.copy : undefined;
  let isOther = false;
  let isRecognized = true;
  for (const [at, { epoch, baseOffset }] of names.entries()) {
    const part = { baseOffset, endOffset: names[at + 1]?.baseOffset ?? finding.endOffset };
    const stemPath = `${folder}/${segmentStem(epoch, baseOffset)}`;
    const same = stored.find((copy) => copy.baseOffset === baseOffset && copy.endOffset === part.endOffset);
    const index = same && aborted === null ? await backup!.file(segmentFileName(same.stem, "txnindex")) : undefined;
    const isNewVersion = names.length > 1 || (prefersBackup && segment.mayBeCompacted);
    const known = { ...part, fingerprint: isNewVersion ? null : segment.fingerprint, givenUp: segment.givenUp };
    if (options.isTiered && same?.stub?.tiered && finding.copy.bytes === 0 && segment.givenUp.length === 0) {
      const check = await checkFile(same.file, same.bytes, known);
      if (check.gaps.length === 0 && check.mismatch === null) {
        files.push({ stemPath, content: same.stub, fingerprint: null, aborted: index });
        continue;
      }
    }
    const copies = [...source === "trial" ? [finding.copy] : [], ...stored, ...later, ...local];
    const bytes = Math.max(0, ...[...stored, finding.copy].map(({ bytes }) => bytes)) +
      later.reduce((sum, { bytes }) => sum + bytes, 0);
    const content = await options.temporaryFor(`${stemPath}.log`, bytes);
    const written = await salvage(
      { segment: part, copies, aborted: aborted ?? [], givenUp: segment.givenUp, dispensable, damaged },
      await disk.open(content, "create"),
    );
    gaps.push(...written.gaps);
    const { fingerprint, mismatch, identity } = await checkFile(
      { read: (position, into) => readAt(disk, content, position, into) },
      written.sizeBytes,
      known,
    );
    const dropsRecords = written.gaps.some((gap) => intersection(dispensable, gap).length > 0);
    isRecognized &&= identity === "passes" && !isNewVersion;
    isOther ||= source === "trial" ? !isRecognized : mismatch !== null && !dropsRecords;
    Object.assign(fingerprint, { bytes: written.sizeBytes, isCompacted: segment.mayBeCompacted });
    files.push({ stemPath, content, fingerprint, aborted: index });
  }
  const result = { finding, gaps, givenUp: [], undoesCompaction: false, files: [] };
  if (isOther) return { ...result, gaps: finding.gaps };
  if (difference(gaps, dispensable).length === 0) return { ...result, files, givenUp: gaps };
  // Less damage is worth a new file, if the segment's fingerprint still recognizes that. The backup can then go on.
  const isBetter = difference(gaps, finding.gaps).length === 0 &&
    difference(finding.loss?.offsets ?? [], gaps).length > 0 &&
    !dispensable.some((range) => intersection(gaps, range).length > 0);
  return isBetter && isPlain && isRecognized ? { ...result, files: [{ ...files[0], fingerprint: null }] } : result;
}

/** Returns a segment of the backup. Reading it downloads only the blocks that the volume lacks. */
async function storedCopy(options: RebuildOptions, { segment, copy }: Finding, stored: BackedUpSegment) {
  const stub = await options.backup!.stub(stored.stem);
  const blocks = blocksOf(stub?.extents ?? []);
  const file = concatenated(blocks, async (block: Block) => {
    const local = new Uint8Array(block.length);
    if (stored.baseOffset === segment.baseOffset && !segment.isRemote) await copy.file.read(block.start, local);
    return matchesExtent(block, local) ? local : await download(options, block);
  });
  return { ...stored, stub, file, bytes: lengthOf(blocks) };
}

/** A lost object reads as zeros, which a scan takes for damage. */
async function download({ log, backup }: RebuildOptions, extent: Extent): Promise<Uint8Array> {
  if (log.isStopped()) throw new DiskError("closed", "heal", log.fence.folder);
  return await backup!.extent(extent) ?? new Uint8Array(extent.length);
}
