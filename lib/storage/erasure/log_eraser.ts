/**
 * Erases single records from one log, on its leader. `lib/storage/erasure/README.md` has the rules.
 *
 * Invariants: a record is durably listed before any segment changes, and no read returns it from then on. An offset stays
 * pending until its segment is known to lack the record. Calls must not overlap, except for reads.
 */

import { andThen } from "../../base/async/yielding.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { rangeOf, rangesFrom } from "../../base/offset_range.ts";
import type { RecordCursor } from "../../protocol/records/record.ts";
import type { CleaningOptions, LogCleaner } from "../compaction/cleaner.ts";
import type { ReadOutcome, ReadRequest } from "../log/log_reader.ts";
import { advanceLogStartOffset, cutFilesOf } from "../log/log_trim.ts";
import { download, type SegmentChangeParts } from "../log/tiering.ts";
import type { Segment } from "../segment/segment.ts";
import {
  ascending,
  erasedFile,
  type ErasedRecords,
  type ErasingLog,
  isListed,
  joined,
  MAX_ERASED_RECORDS,
  NONE_ERASED,
  offsetsIn,
  type RecordList,
  recordsIn,
} from "../side_files/erased_records.ts";
import { damaged, findRecords, type SearchedLog } from "./record_search.ts";
import { servedWithout } from "./served_batches.ts";

export interface EraserParts extends SegmentChangeParts, SearchedLog {
  readonly cleaner: LogCleaner;
  /** Asks for a call of {@link LogEraser.apply}. */
  onPending(): void;
}

export interface ErasingOptions extends CleaningOptions {
  /** Whether to remove the bytes of the records below the log start offset too. */
  readonly includesDeleted: boolean;
  hasFreeSpace(bytes: number): boolean;
}

/** What an erasure would do. */
export interface ErasurePlan {
  /** The records that the segments have. */
  readonly added: RecordList;
  /** Those, and the wanted offsets that are listed already. */
  readonly offsets: readonly number[];
  /** The names of the `.cut-<number>` files that may have erased records. */
  readonly cutFiles: readonly string[];
}

/** The asynchronous methods throw `KafkaError` or `DiskError`. */
export class LogEraser {
  constructor(private readonly parts: EraserParts, public erased: ErasedRecords) {}

  get hasPending(): boolean {
    return this.erased.check !== "done" || this.erased.pending.length > 0;
  }

  get log(): ErasingLog {
    const { manifest: { history }, logStartOffset: firstOffset, logEndOffset: endOffset } = this.parts.state;
    return { history, offsets: { firstOffset, endOffset } };
  }

  read(request: ReadRequest): ReadOutcome | Promise<ReadOutcome> {
    const { state, reader, onPending } = this.parts;
    if (this.erased.check === "due" && state.config.compacts && state.refusal() === null) {
      onPending();
      return { kind: "refused", errorCode: ErrorCode.KAFKA_STORAGE_ERROR };
    }
    const onFound = (offsets: readonly number[]) => {
      if (this.hasPending) return;
      // Somebody has put an old file back.
      this.erased = { ...this.erased, pending: offsets };
      onPending();
    };
    const serve = (read: ReadOutcome) => {
      const served = servedWithout(this.erased, read, request, onFound);
      if (typeof served !== "number") return served;
      // In a promise, since a long run of erased batches would otherwise overflow the stack.
      return Promise.resolve().then(() => this.read({ ...request, offset: served }));
    };
    return andThen(reader.read(request), serve);
  }

  /** Changes nothing. @param wanted ascending */
  async plan(wanted: readonly number[], includesDeleted: boolean): Promise<ErasurePlan> {
    const { state, state: { segments }, exclusively } = this.parts;
    const found = await findRecords(this.parts, { offsets: wanted, withOlder: state.config.compacts ? wanted : [] });
    const kept = { firstOffset: state.logStartOffset, endOffset: Infinity };
    const all = found.offsets.length > 0 ? joined([this.erased, found], kept) : recordsIn(this.erased, kept);
    if (all.offsets.length > MAX_ERASED_RECORDS) {
      const advice = "delete the oldest records with kaas delete-records, or copy the others to a new topic";
      throw refusal(`a partition can have ${MAX_ERASED_RECORDS} erased records; ${advice}`);
    }
    // A producer sends the records of a torn tail again, so they are also at the start of the next segment.
    const mayHaveRecords = (firstOffset: number) => {
      const { endOffset } = segments.floor(segments.floor(firstOffset).endOffset);
      return offsetsIn(all.offsets, { firstOffset, endOffset }).length > 0;
    };
    const cutFiles = await exclusively(() =>
      cutFilesOf(state, (offset) => includesDeleted && offset < state.logStartOffset || mayHaveRecords(offset))
    );
    const isErased = (firstOffset: number) =>
      offsetsIn(all.offsets, { firstOffset, endOffset: firstOffset + 1 }).length > 0;
    return { added: found, offsets: ascending(wanted.filter(isErased).concat(found.offsets)), cutFiles };
  }

  /** Durably lists the records, and removes the `.cut-<number>` files. @param sources where the cluster lists them */
  async accept({ added, cutFiles }: ErasurePlan, sources: readonly string[] = []): Promise<void> {
    const { fence, folder } = this.parts.state;
    if (added.offsets.length > 0) {
      await this.#add(added, { sources: [...new Set([...this.erased.sources, ...sources])] });
    }
    if (cutFiles.length > 0) await fence.remove(cutFiles.map((name) => `${folder}/${name}`)).then(() => fence.sync());
  }

  /** Looks for older values in a compacted log that comes from a copy. Until then, that log serves no read. */
  async check(): Promise<void> {
    const { check, offsets, pending, withOlder = offsets } = this.erased;
    if (check === "done") return;
    const { config: { compacts }, damage, logStartOffset } = this.parts.state;
    const found = compacts ? await this.#stillThere(pending, withOlder) : NONE_ERASED;
    // Lost records may return, and only the erased records can show which of those are older values.
    const [lost] = compacts ? rangesFrom(damage.unavailable, logStartOffset) : [];
    const isPartial = lost?.firstOffset <= withOlder.at(-1)!;
    if (check === "due" || !isPartial) await this.#add(found, { check: isPartial ? "partial" : "done" });
    if (isPartial) throw damaged(lost.firstOffset);
  }

  /** Rewrites the segments that have erased records. Resolves to false if it was interrupted, and is to be repeated. */
  async apply(options: ErasingOptions): Promise<boolean> {
    const { state, state: { segments, damage }, sync, exclusively } = this.parts;
    const { pending } = this.erased;
    const there = await this.#stillThere(pending, []);
    const due = new Set(there.offsets.map((offset) => segments.floor(offset)));
    if (options.includesDeleted) {
      await exclusively((rolling) => advanceLogStartOffset(state, sync, 0, rolling));
      if (segments.first.baseOffset < state.logStartOffset) due.add(segments.first);
    }
    state.isErasing = true;
    try {
      for (const segment of due) if (!await this.#rewrite(segment, options)) return false;
    } finally {
      state.isErasing = false;
    }
    const unreached = damage.unavailable.flatMap((range) => offsetsIn(pending, range));
    if (pending.length > unreached.length) await this.save({ ...this.erased, pending: unreached });
    if (unreached.length > 0) throw damaged(unreached[0]);
    return true;
  }

  async #rewrite(segment: Segment, options: ErasingOptions): Promise<boolean> {
    const { state, cleaner } = this.parts;
    await state.loadSegments();
    if (!state.segments.has(segment)) return false;
    if (!options.hasFreeSpace(segment.sizeBytes * (segment.isRemote ? 2 : 1))) {
      throw refusal(`the volume has no room to copy ${segment.logPath}; free some, and run the command again`);
    }
    if (segment.hasStub) await download(this.parts, segment);
    const outcome = await cleaner.shrink(segment, recordsIn(this.erased, rangeOf(segment)), options);
    if (outcome.kind === "failed") throw refusal(outcome.problem);
    if (outcome.kind === "cleaned" && outcome.unreadableBatches > 0) {
      throw refusal(`a batch in ${segment.logPath} cannot be read, and keeps its records`);
    }
    return outcome.kind === "cleaned";
  }

  #stillThere(offsets: readonly number[], withOlder: readonly number[]): Promise<RecordList> {
    const isWanted = (record: RecordCursor) => isListed(this.erased, record);
    return findRecords(this.parts, { offsets, isWanted, withOlder, skipsDamage: true });
  }

  #add(added: RecordList, changes: Partial<ErasedRecords>): Promise<void> {
    const kept = { firstOffset: this.parts.state.logStartOffset, endOffset: Infinity };
    const pending = ascending([...this.erased.pending, ...added.offsets]);
    return this.save({ ...this.erased, ...joined([this.erased, added], kept), pending, ...changes });
  }

  /** Durably replaces the list. */
  async save(erased: ErasedRecords): Promise<void> {
    const { state, state: { disk, fence, folder }, exclusively } = this.parts;
    await exclusively(async () => {
      // Healing changes the file too, and then stalls the log.
      const errorCode = state.refusal();
      if (errorCode !== null) throw new KafkaError(errorCode, state.stalled?.message);
      await erasedFile(disk, folder).write(fence, erased);
      this.erased = erased;
    });
  }
}

function refusal(message: string): KafkaError {
  return new KafkaError(ErrorCode.POLICY_VIOLATION, message);
}
