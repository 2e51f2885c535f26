/**
 * Finds out which offsets of the suspect segments are lost, and heals them from the latest backup, if there is one.
 *
 * A segment ends where the next begins, so a missing segment is damage at the end of the segment before it. The repair
 * is always the same: from the first damage on, the backup's segments are restored under their original names, and the
 * records written since the backup are appended to the last of them. That also undoes any compaction since the backup.
 *
 * The log serves while the new files are written, and refuses clients during these steps, each durable before the next:
 *
 * 1. Set the side files back to the backup's time. A crash leaves a longer scan and a longer compaction.
 * 2. Put the new files in place, last to first. Each hides the rest of the damaged file, so a crash leaves less damage.
 * 3. Stall the log. The takeover under the next leader epoch rebuilds the state in memory from the files.
 *
 * Invariant: no offset that could be read before a healing is unreadable after it.
 */

import { basename } from "node:path";
import type { ErrorCode } from "../../base/errors.ts";
import { errorText } from "../../base/observability/logger.ts";
import { difference, intersection, type OffsetRange, rangeOf, union } from "../../base/offset_range.ts";
import { parseAwaitedWal, parseLostSegment, segmentFileName, stemOfFile } from "../../partition_state.ts";
import { baseOffset, nextOffset, sizeInBytes } from "../../protocol/records/batch.ts";
import type { Replacement } from "../../volume/disk/atomic_replace.ts";
import { copyInto, readAt } from "../../volume/disk/copy_file.ts";
import { DiskError, ignoreDiskError, ignoreNotFound } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import type { TemporaryPath } from "../../volume/fence.ts";
import { isTiered } from "../log/log_config.ts";
import { type LogState, stallKindOf } from "../log/log_state.ts";
import { deleteRecords } from "../log/log_trim.ts";
import type { SegmentChangeParts } from "../log/tiering.ts";
import { blocksOf, concatenated, type Extent, hasBlocks, lengthOf, matchesExtent } from "../remote/extent.ts";
import { type Stub, stubFile } from "../remote/stub.ts";
import { type AbortedTransaction, AbortedTransactions } from "../segment/aborted_transactions.ts";
import type { ScanSource } from "../segment/batch_scan.ts";
import { checkRecords, wholeSegment } from "../segment/record_check.ts";
import { salvage } from "../segment/salvage.ts";
import type { Segment } from "../segment/segment.ts";
import {
  type CleanerCheckpoint,
  cleanerCheckpointFile,
  readCleanerCheckpoint,
} from "../side_files/cleaner_checkpoint.ts";
import { snapshotFile } from "../side_files/producer_snapshot.ts";
import { checkpointFile, readCheckpoint } from "../side_files/recovery_checkpoint.ts";
import { readPartitionFolder } from "../takeover/partition_folder.ts";
import { type BoundedSegment, boundedSegments, type LogImage } from "./log_image.ts";

/** A log in a backup. Methods resolve to undefined for a lost object, and throw `StoreError` for other failures. */
export interface BackedUpLog {
  readonly image: LogImage;
  readonly isLatest: boolean;
  stub(stem: string): Promise<Stub | undefined>;
  file(name: string): Promise<Uint8Array | undefined>;
  extent(extent: Extent): Promise<Uint8Array | undefined>;
}

export interface HealingOptions {
  /** Yields the log in the latest backup, and then in earlier backups as long as objects turn out to be lost. */
  backups(): AsyncIterable<BackedUpLog> | Iterable<BackedUpLog>;
  /** Whether a person has decided to give up the records that no backup has; see `segment/salvage.ts`. */
  readonly acceptsLosses?: boolean;
  /** Reads from the repository at `url`. Resolves to undefined if the object is lost. */
  storedExtent(url: string, extent: Extent): Promise<Uint8Array | undefined>;
  hasFreeSpace(bytes: number): Promise<boolean>;
}

/** An offset range to heal, and its data on the volume: a sealed segment, or the offsets before the first segment. */
interface Region extends OffsetRange {
  /** Holds the latest error from reading `file`, if any. Later reads update the array. */
  readonly readErrors?: readonly DiskError[];
  readonly segment?: Segment;
  readonly gaps: readonly OffsetRange[];
  /** The .log file; empty if there is none. */
  readonly file: ScanSource;
  readonly fileBytes: number;
  /** The position in the file of the first record that was appended after the backup. */
  readonly youngerPosition: number;
}

/** The planned replacement of a segment. */
interface HealedSegment {
  /** The path of the segment's files, without a suffix. */
  readonly stemPath: string;
  /** Creates the .log file, with durable content. */
  write(path: TemporaryPath): Promise<unknown>;
  readonly sizeBytes: number;
  readonly gaps: readonly OffsetRange[];
  /** Whether every block of the backed-up segment was found intact, on the volume or in the object store. */
  readonly isCopyWhole: boolean;
  /** Set if the records stay in the object store. */
  readonly stub: Stub | undefined;
  /** The segment's aborted transactions; null if they must be rebuilt from the log. */
  readonly aborted: AbortedTransactions | null;
}

const NO_FILE = { file: { read: () => Promise.resolve(0) }, fileBytes: 0, youngerPosition: 0 };

/**
 * Heals the suspect segments, and resolves to the paths of those healed. If any file has changed, the log has stalled.
 * Calls must not overlap. @throws {DiskError} the segments stay suspect then
 */
export async function heal(parts: SegmentChangeParts, options: HealingOptions): Promise<string[]> {
  const { state, state: { damage } } = parts;
  if (damage.suspects.size === 0 || state.refusal() !== null) return [];
  try {
    await state.loadSegments();
    const suspects = new Set(damage.suspects);
    if (suspects.has(state.active)) await parts.roll();
    await parts.exclusively(({ flush }) => flush());
    const healing = await planHealing(parts, suspects, options);
    const healed = await healing.apply();
    if (healing.readError !== undefined && !healing.helps) throw healing.readError;
    for (const segment of suspects) damage.suspects.delete(segment);
    damage.healingFailure = null;
    return healed;
  } catch (error) {
    damage.healingFailure = errorText(error, { forPeople: true });
    state.stallIfFenced(error);
    throw error;
  } finally {
    await parts.exclusively(({ flush }) => parts.sync.checkpoint(flush))
      .catch((error) => state.tolerate("checkpoint could not be written", error));
  }
}

/** Plans the repair from the newest backup that improves the log. Without any, plans a salvage if that is allowed. */
async function planHealing(
  parts: SegmentChangeParts,
  suspects: ReadonlySet<Segment>,
  options: HealingOptions,
): Promise<Healing> {
  const cleaner = (await readCleanerCheckpoint(parts.state.disk, parts.state.folder)).value;
  let healing: Healing | undefined;
  for await (const backup of options.backups()) {
    // Compaction may have removed tombstones written after this older backup, whose deleted keys would then return.
    if (!backup.isLatest && (cleaner?.cleanedUpTo ?? 0) > backup.image.logEndOffset) break;
    healing = await new Healing(parts, backup, cleaner, options).plan(suspects);
    if (healing.helps) return healing;
  }
  const withoutBackup = new Healing(parts, undefined, cleaner, options);
  return options.acceptsLosses ? await withoutBackup.planSalvage(suspects) : healing ?? withoutBackup.plan(suspects);
}

class Healing {
  /** Set if the plan leaves out a region that the volume cannot read now, and that the backup cannot replace. */
  readError: DiskError | undefined;
  /** Whether somebody has put lost records back, or removed a segment. Only a takeover can adapt the log to that. */
  #haveFilesChanged = false;
  readonly #state: LogState;
  readonly #copies: readonly BoundedSegment[];
  /** The segments to replace, and their replacements; both in log order. */
  readonly #replaced: Segment[] = [];
  readonly #healed: HealedSegment[] = [];
  /** The lost offsets that the plan restores or gives up, and those that it leaves. */
  readonly #resolved: OffsetRange[] = [];
  readonly #remaining: OffsetRange[] = [];

  /** @param cleaner set if the log has been compacted. Otherwise a segment that differs from the backup is damaged. */
  constructor(
    private readonly parts: SegmentChangeParts,
    private readonly backup: BackedUpLog | undefined,
    private readonly cleaner: CleanerCheckpoint | undefined,
    private readonly options: HealingOptions,
  ) {
    this.#state = parts.state;
    const copies = backup ? boundedSegments(backup.image) : [];
    this.#copies = copies.filter(({ bytes, endOffset }) => bytes > 0 && endOffset > parts.state.logStartOffset);
  }

  get helps(): boolean {
    return this.#healed.length > 0;
  }

  /** Works out which segments to replace from the backup. Changes no file. */
  async plan(suspects: ReadonlySet<Segment>): Promise<this> {
    const { segments, logStartOffset } = this.#state;
    const sealed = segments.all.filter((segment) => this.parts.sync.isFinished(segment));
    const front = { firstOffset: 0, endOffset: segments.first.baseOffset };
    if (logStartOffset < front.endOffset) await this.#planRegion({ ...front, ...NO_FILE, gaps: [front] });
    for (const segment of sealed) {
      if (suspects.has(segment) || this.#mustUndoCompaction(segment)) {
        await this.#planRegion(await this.#examine(segment));
      }
    }
    return this;
  }

  /** Plans to rewrite segments without their lost records. Moves the log start offset past missing first segments. */
  async planSalvage(suspects: ReadonlySet<Segment>): Promise<this> {
    const { state, sync, indexing, exclusively } = this.parts;
    const { live } = (await readPartitionFolder(state.disk, state.folder)).state;
    // A file that has been put back is not given up.
    this.#haveFilesChanged = live.some(({ baseOffset }) =>
      state.damage.isLost(baseOffset) && state.segments.floor(baseOffset).baseOffset !== baseOffset &&
      baseOffset >= state.manifest.logStartOffset
    );
    if (this.#haveFilesChanged) return this;
    await exclusively((rolling) => deleteRecords(state, sync, state.segments.first.baseOffset, rolling));
    for (const segment of state.segments.all.filter((one) => suspects.has(one) && sync.isFinished(one))) {
      const region = await this.#examine(segment);
      const stub = segment.isRemote ? (await stubFile(state.disk, segment.stubPath).read()).value : undefined;
      const load = async (extent: Extent) =>
        await this.options.storedExtent(stub!.url, extent) ?? new Uint8Array(extent.length);
      const source = stub ? concatenated(stub.extents, load) : region.file;
      const sourceBytes = stub ? lengthOf(stub.extents) : region.fileBytes;
      const { gaps } = stub ? await checkRecords(source, wholeSegment(segment, sourceBytes)) : region;
      this.#noteGaps(region, gaps);
      if (gaps.length === 0) continue;
      this.#resolved.push(...gaps);
      for (const gap of gaps) state.logger.warn("discarding damaged records", { folder: state.folder, ...gap });
      await indexing.aborted(segment);
      const damaged = { segment, source, sourceBytes, aborted: segment.aborted!.entries() };
      this.#replaced.push(segment);
      this.#healed.push({
        stemPath: stemOfFile(segment.logPath),
        write: async (path) => await salvage(damaged, await state.disk.open(path, "create")),
        sizeBytes: sourceBytes,
        gaps: [],
        isCopyWhole: false,
        stub: undefined,
        aborted: segment.aborted,
      });
    }
    return this;
  }

  /** Carries the plan out. Resolves to the paths of the segments that have got records from the backup. */
  async apply(): Promise<string[]> {
    const { damage, logger, fence, folder } = this.#state;
    const message = damage.hasBackup ? "damaged records are not in the backup" : "synced records are damaged";
    for (const range of this.#remaining) logger.error(message, { folder, ...range });
    if (this.#haveFilesChanged && !this.helps) this.#state.stall("healed", "segments were put back or removed");
    if (!this.helps) return [];
    const temporaries = new Map<HealedSegment, TemporaryPath>();
    try {
      for (const healed of this.#healed.filter(({ stub }) => stub === undefined)) {
        if (!await this.options.hasFreeSpace(healed.sizeBytes)) throw new DiskError("no-space", "heal", folder);
        const temporary = fence.temporaryFor(segmentFileName(healed.stemPath, "log"));
        temporaries.set(healed, temporary);
        await healed.write(temporary);
      }
      await this.parts.exclusively(({ flush }) => this.#install(temporaries, flush));
    } finally {
      for (const temporary of temporaries.values()) await fence.discard(temporary);
    }
    return this.backup ? this.#healed.map(({ stemPath }) => segmentFileName(stemPath, "log")) : [];
  }

  /**
   * Whether an intact segment must be restored too. Restoring an earlier segment brings back records that compaction
   * had removed. Their tombstones and transaction markers may have been compacted out of this segment, and must return.
   */
  #mustUndoCompaction({ baseOffset, endOffset, sizeBytes }: Segment): boolean {
    if (this.cleaner === undefined || this.#healed.length === 0) return false;
    const copy = this.#copies.find((one) => one.baseOffset === baseOffset);
    return copy !== undefined && (copy.bytes !== sizeBytes || copy.endOffset !== endOffset);
  }

  async #examine(segment: Segment): Promise<Region> {
    const { disk } = this.#state;
    const offsets = rangeOf(segment);
    if (segment.isRemote) {
      const { value: stub } = await stubFile(disk, segment.stubPath).read();
      const copy = this.#copies.find(({ baseOffset }) => baseOffset === segment.baseOffset);
      const stubEnd = stub ? (stub.records ?? copy ?? segment).endOffset : segment.baseOffset;
      const gaps = intersection([...stub?.records?.gaps ?? [], { firstOffset: stubEnd, endOffset: Infinity }], offsets);
      return { ...offsets, ...NO_FILE, segment, gaps };
    }
    const readErrors: DiskError[] = [];
    // A person who accepts the loss has decided that a read error is not going to pass.
    const { acceptsLosses } = this.options;
    const fileBytes = await segment.lend(() => currentSize(this.#state, segment.logPath)).catch((error) => {
      if (!isBadSector(error)) throw error;
      if (!acceptsLosses) readErrors[0] = error;
      return 0;
    });
    this.#haveFilesChanged ||= fileBytes === undefined;
    if (!fileBytes) return { ...offsets, ...NO_FILE, segment, gaps: [offsets], readErrors };
    const read: ScanSource["read"] = (at, into) => segment.lend(() => readAt(disk, segment.logPath, at, into));
    const file: ScanSource = acceptsLosses
      ? pastBadSectors({ read })
      : { read: (at, into) => read(at, into).catch((error) => Promise.reject(readErrors[0] = error)) };
    const backupEnd = this.backup?.image.logEndOffset ?? 0;
    let youngerPosition = 0;
    const { gaps } = await checkRecords(pastBadSectors(file), wholeSegment(segment, fileBytes), (bytes, start, at) => {
      if (nextOffset(bytes, start) <= backupEnd) youngerPosition = at + sizeInBytes(bytes, start);
      else if (baseOffset(bytes, start) === backupEnd) youngerPosition = at;
    });
    return { ...offsets, segment, gaps, file, fileBytes, youngerPosition, readErrors };
  }

  /** Plans to restore a region if that repairs something and loses no readable offset. Records the remaining gaps. */
  async #planRegion(region: Region): Promise<void> {
    const { logStartOffset } = this.#state;
    const { segment } = region;
    const served = { firstOffset: logStartOffset, endOffset: region.endOffset };
    const gaps = intersection(region.gaps, served);
    this.#noteGaps(region, gaps);
    const copies = this.#copiesIn(region);
    const changedOffset = await this.#firstChange(region, copies);
    const firstOffset = Math.min(gaps[0]?.firstOffset ?? Infinity, changedOffset);
    const needed = copies.filter(({ endOffset }) => endOffset > firstOffset);
    const healed: HealedSegment[] = [];
    for (const [at, copy] of needed.entries()) {
      healed.push(await this.#rebuild(region, copy, needed[at + 1]?.baseOffset ?? region.endOffset));
    }
    const gapsInFront = intersection(gaps, { firstOffset: 0, endOffset: needed[0]?.baseOffset ?? Infinity });
    const gapsAfter = intersection([...gapsInFront, ...healed.flatMap(({ gaps }) => gaps)], served);
    const undoesChange = changedOffset < Infinity && healed.every(({ isCopyWhole }) => isCopyWhole);
    const isBetter = difference(gapsAfter, gaps).length === 0 &&
      (undoesChange || difference(gaps, gapsAfter).length > 0);
    const remaining = isBetter ? gapsAfter : gaps;
    // The read error may be transient. Leave the region as it is, rather than drop its records.
    if (remaining.length > 0 && region.readErrors?.length) return void (this.readError = region.readErrors[0]);
    if (isBetter) this.#healed.push(...healed);
    if (isBetter && segment) this.#replaced.push(segment);
    this.#resolved.push(...difference(gaps, remaining));
    this.#remaining.push(...remaining);
  }

  /** Replaces what the log knows of the losses in a region. */
  #noteGaps({ segment, ...region }: Region, gaps: readonly OffsetRange[]): void {
    const { damage, logStartOffset } = this.#state;
    const readable = difference(intersection([region], { firstOffset: logStartOffset, endOffset: Infinity }), gaps);
    const lost = difference(damage.lost, readable);
    const hasReturned = difference(damage.lost, lost).length > 0 && !segment?.isRemote && !damage.healingFailure;
    this.#haveFilesChanged ||= hasReturned;
    damage.lost = union([...hasReturned ? damage.lost : lost, ...gaps]);
    if (segment) segment.isDamaged = gaps.length > 0;
  }

  /** Returns the backup's segments that fit into a region, by their offsets and by their leader epochs. */
  #copiesIn({ segment, firstOffset, endOffset }: Region): BoundedSegment[] {
    const next = this.#state.segments.floor(endOffset);
    return this.#copies.filter((copy) =>
      copy.baseOffset >= firstOffset && copy.endOffset <= endOffset &&
      copy.epoch >= (segment?.epoch ?? 0) && copy.epoch <= next.epoch
    );
  }

  /** Returns the base offset of the first segment that differs from the backup, even with valid CRCs; or Infinity. */
  async #firstChange({ segment, file, fileBytes }: Region, copies: readonly BoundedSegment[]): Promise<number> {
    if (segment && this.#mustUndoCompaction(segment)) return segment.baseOffset;
    if (this.cleaner !== undefined) return Infinity;
    for (const { baseOffset, stem } of copies) {
      if (baseOffset !== segment?.baseOffset) return baseOffset;
      const blocks = blocksOf((await this.backup!.stub(stem))?.extents ?? []);
      const inFile = blocks.filter(({ start, length }) => start + length <= fileBytes);
      if (!await hasBlocks(pastBadSectors(file), inFile)) return baseOffset;
    }
    return Infinity;
  }

  /** Joins a backed-up segment and the records appended since. Downloads only the blocks that the volume lacks. */
  async #rebuild(region: Region, copy: BoundedSegment, endOffset: number): Promise<HealedSegment> {
    const state = this.#state;
    const backup = this.backup!;
    const stub = await backup.stub(copy.stem);
    const blocks = blocksOf(stub?.extents ?? []);
    const hasName = copy.baseOffset === region.segment?.baseOffset;
    const lostBlocks = new Set<Extent>();
    let isChecked = false;
    const stored = concatenated(blocks, async (block) => {
      if (state.refusal() !== null) throw new DiskError("closed", "heal", state.folder);
      const local = new Uint8Array(block.length);
      if (hasName) {
        await (isChecked && lostBlocks.has(block) ? region.file : pastBadSectors(region.file)).read(block.start, local);
      }
      if (matchesExtent(block, local) || lostBlocks.has(block)) return local;
      const remote = await backup.extent(block);
      if (remote !== undefined) return remote;
      if (isChecked) throw new DiskError("io", "download", block.key);
      lostBlocks.add(block);
      return local;
    });
    const storedBytes = lengthOf(blocks);
    // Keep the local records that are newer than the backup. If `copy` is segment 100 but the local file is segment 0,
    // keep them only in a compacted log, where the two may have been merged. Otherwise a deposed leader wrote them.
    const hasYounger = copy === this.#copies.at(-1) && copy.endOffset < endOffset && (hasName || this.cleaner);
    const youngerPosition = this.cleaner ? region.youngerPosition : storedBytes;
    const youngerBytes = hasYounger ? Math.max(0, region.fileBytes - youngerPosition) : 0;
    const content: ScanSource = {
      async read(position, into) {
        const length = await stored.read(position, into);
        if (length === into.length || youngerBytes === 0) return length;
        return length +
          await region.file.read(youngerPosition + position + length - storedBytes, into.subarray(length));
      },
    };
    const sizeBytes = storedBytes + youngerBytes;
    const { gaps } = await checkRecords(content, wholeSegment({ baseOffset: copy.baseOffset, endOffset }, sizeBytes));
    isChecked = true;
    const isCopyWhole = stub !== undefined && lostBlocks.size === 0;
    const staysRemote = isTiered(state.config) && isCopyWhole && youngerBytes === 0 && stub.tiered !== undefined;
    return {
      stemPath: `${state.folder}/${copy.stem}`,
      write: (path) => copyInto(state.disk, content, path, { end: sizeBytes }),
      sizeBytes,
      gaps,
      isCopyWhole,
      stub: staysRemote ? stub : undefined,
      aborted: await this.#abortedOf(region, copy, endOffset),
    };
  }

  async #abortedOf({ segment }: Region, copy: BoundedSegment, endOffset: number): Promise<AbortedTransactions | null> {
    const bytes = await this.backup!.file(segmentFileName(copy.stem, "txnindex"));
    const aborted = bytes ? AbortedTransactions.decode(bytes) : copy.mayHaveAborted ? null : new AbortedTransactions();
    aborted?.truncate(copy.endOffset);
    if (segment === undefined || copy.endOffset === endOffset) return aborted;
    await this.parts.indexing.aborted(segment).catch(ignoreDiskError);
    if (segment.aborted === null) return null;
    const isYounger = ({ lastOffset }: AbortedTransaction) => lastOffset >= copy.endOffset && lastOffset < endOffset;
    for (const transaction of segment.aborted.entries().filter(isYounger)) aborted?.add(transaction);
    return aborted;
  }

  async #install(temporaries: ReadonlyMap<HealedSegment, TemporaryPath>, flush: () => Promise<ErrorCode>) {
    const { state, sync, indexing } = this.parts;
    if (state.refusal() !== null || !this.#replaced.every((segment) => state.segments.has(segment))) {
      throw new DiskError("closed", "heal", state.folder);
    }
    state.isHealing = true;
    try {
      await sync.checkpoint(flush);
      for (const segment of this.#replaced) {
        segment.isReplaced = true;
        await Promise.all([segment.drain(), indexing.settled(segment)]);
      }
      await sync.exclusively(async () => {
        if (state.stalled !== null) return;
        await this.#stopAwaiting();
        await state.fence.replace(await this.#sideFiles());
        for (const healed of this.#healed.toReversed()) await putInPlace(state, healed, temporaries.get(healed));
        state.stall("healed", "segments were healed from the backup");
      });
      if (state.stalled?.kind !== "healed") throw new DiskError("closed", "heal", state.folder);
    } catch (error) {
      if (state.phase !== "closed") state.stall(stallKindOf(error), "segments could not be healed", error);
      throw error;
    }
  }

  /**
   * Stops awaiting damaged WALs for salvaged segments, whose files no longer have gaps for the lost records. Stops
   * awaiting a lost segment if the backup restores it, since that copy must not be taken for the whole segment.
   */
  async #stopAwaiting(): Promise<void> {
    const { disk, fence, folder } = this.#state;
    const isSalvaged = (name: string) =>
      this.#replaced.some(({ baseOffset }) => baseOffset === parseAwaitedWal(name)?.baseOffset);
    const isRestored = (name: string) =>
      this.#resolved.some(({ endOffset }) => endOffset > (parseLostSegment(name)?.baseOffset ?? Infinity));
    const names = (await disk.list(folder)).map(({ name }) => name).filter(this.backup ? isRestored : isSalvaged);
    await fence.remove(names.map((name) => `${folder}/${name}`));
  }

  async #sideFiles(): Promise<Replacement[]> {
    const { disk, folder, segments, logStartOffset, damage } = this.#state;
    const lost = difference(damage.lost, this.#resolved);
    const files: Replacement[] = [];
    const { value: checkpoint } = await readCheckpoint(disk, folder);
    if (checkpoint) {
      const stillDamaged = this.#healed.filter(({ gaps }) => gaps.length > 0).map(({ stemPath }) =>
        segmentFileName(stemPath, "log")
      );
      const others = segments.all.filter((one) => one.isDamaged && !one.isReplaced).map(({ logPath }) => logPath);
      const damaged = [...stillDamaged, ...others].map((path) => basename(path));
      files.push(checkpointFile(folder, { ...checkpoint, sealedSizes: undefined, damaged, lost }));
    }
    if (this.backup === undefined) return files;
    const { logEndOffset: offset, producers, undecided, cleaner: formerCleaner } = this.backup.image;
    const cleanedUpTo = this.cleaner?.cleanedUpTo ?? 0;
    if (this.cleaner) {
      const horizonMs = formerCleaner?.horizonMs ?? this.cleaner.horizonMs;
      files.push(
        cleanerCheckpointFile(folder, { ...this.cleaner, cleanedUpTo: formerCleaner?.cleanedUpTo ?? 0, horizonMs }),
      );
    }
    // The current producer state may be wrong, if it was rebuilt from the damaged log. Go back to the backup's producer
    // state, provided that all batches since the backup still exist and can be replayed.
    const isReplayable = Math.max(logStartOffset, cleanedUpTo) <= offset &&
      lost.every(({ endOffset }) => endOffset <= offset);
    if (isReplayable) {
      const abortedIn = segments.all.filter(({ mayHaveAborted }) => mayHaveAborted).map(({ baseOffset }) => baseOffset);
      files.push(snapshotFile(folder, { entries: () => producers, undecided }, { offset, abortedIn }));
    }
    return files;
  }
}

async function putInPlace(
  { disk, fence }: LogState,
  { stemPath, stub, aborted }: HealedSegment,
  temporary: TemporaryPath | undefined,
): Promise<void> {
  const abortedPath = segmentFileName(stemPath, "txnindex");
  await fence.remove([segmentFileName(stemPath, "index"), segmentFileName(stemPath, "timeindex")]);
  // If the aborted transactions are unknown, write an empty .txnindex. It lacks a CRC, so it is rebuilt from the log.
  const bytes = aborted?.encode() ?? new Uint8Array(0);
  if (aborted?.count !== 0 || await exists(disk, abortedPath)) await fence.put([{ path: abortedPath, bytes }]);
  await fence.sync();
  if (stub) await stubFile(disk, segmentFileName(stemPath, "remote")).write(fence, stub);
  else {await fence.install([{ temporary: temporary!, path: segmentFileName(stemPath, "log") }]).then(() =>
      fence.sync()
    );}
  await fence.remove([segmentFileName(stemPath, stub ? "log" : "remote")]);
  await fence.sync();
}

/** Returns undefined for a missing file. Opening the file bypasses the attribute cache of a network volume. */
async function currentSize({ fence }: LogState, path: string): Promise<number | undefined> {
  const file = await fence.open(path, "read").catch(ignoreNotFound);
  return await file?.size().finally(() => file.close());
}

/** File systems with checksums report corrupt blocks as EIO. */
function isBadSector(error: unknown): error is DiskError {
  return error instanceof DiskError && error.kind === "io";
}

/** Reads zeros in place of bad sectors. */
function pastBadSectors(file: ScanSource): ScanSource {
  return {
    read: (position, into) =>
      file.read(position, into).catch((error) => {
        if (!isBadSector(error)) throw error;
        return into.fill(0).length;
      }),
  };
}
