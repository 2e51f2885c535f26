/**
 * A log's use of its broker's write-ahead log.
 *
 * Invariant: the log's folder durably has a pointer to the WAL before the first entry, and keeps that pointer until
 * the segments have all entries. A log that never uses the WAL has no pointer.
 */

import { segmentStem, walPointerName } from "../../partition_state.ts";
import { baseOffset, HEADER_BYTES } from "../../protocol/records/batch.ts";
import type { Segment } from "../segment/segment.ts";
import { encodeLabel, MAX_BATCHES_BYTES, type WalLabel } from "../wal/wal_entry.ts";
import type { WalMember, WriteAheadLog } from "../wal/write_ahead_log.ts";
import type { LogState } from "./log_state.ts";

/** The WAL that a log may use, and how the log is known there. */
export interface WalAccess {
  readonly wal: WriteAheadLog;
  readonly label: WalLabel;
}

/** The batches of a segment that were committed to the WAL since the last write-back. */
interface LoggedRange {
  readonly segment: Segment;
  readonly start: number;
  end: number;
  endOffset: number;
}

export class LogWal implements WalMember {
  readonly id: number;
  readonly label: Uint8Array;
  readonly #wal: WriteAheadLog;
  #pointerPath: string | null = null;
  #isLeaving = false;
  #logged: LoggedRange | null = null;

  constructor(private readonly state: LogState, { wal, label }: WalAccess, readonly writeBack: () => Promise<unknown>) {
    this.#wal = wal;
    this.id = wal.newMemberId();
    this.label = encodeLabel(label);
  }

  get hasPointer(): boolean {
    return this.#pointerPath !== null;
  }

  /** Returns whether the active segment's new batches should be committed to the WAL. */
  admits(): boolean {
    const { sizeBytes, readableBytes, file } = this.state.active;
    const bytes = sizeBytes - readableBytes;
    return bytes > 0 && bytes <= MAX_BATCHES_BYTES && file.isSynced && !this.#isLeaving && this.#wal.admits(this);
  }

  /**
   * Resolves to true when the batches appended so far are durable in the WAL, and to false if the WAL has not taken them.
   * @throws {DiskError} if the pointer cannot be created
   */
  async commit(): Promise<boolean> {
    const { active, logEndOffset: endOffset } = this.state;
    const { baseOffset: segmentBase, writtenBytes, readableBytes: position, sizeBytes } = active;
    const followsWriteBack = position === writtenBytes;
    const piece = {
      memberId: this.id,
      segmentBase,
      position,
      length: sizeBytes - position,
      endOffset,
      followsWriteBack,
    };
    active.beginCommit();
    if (!this.hasPointer) await this.#createPointer();
    if (!this.hasPointer || !await this.#wal.commit(this, active, piece)) return false;
    active.logged(sizeBytes);
    if (followsWriteBack) this.#logged = null;
    this.#logged ??= { segment: active, start: position, end: 0, endOffset: 0 };
    this.#logged.end = sizeBytes;
    this.#logged.endOffset = endOffset;
    return true;
  }

  /** Returns whether a segment has acknowledged batches that wait for their write-back. */
  awaitsWriteBack(segment: Segment): boolean {
    return this.#logged?.segment === segment;
  }

  /**
   * Makes a new segment of the batches whose write-back has found the file `lostPath` gone. They may have been
   * acknowledged long after the loss. Durable when it resolves. @throws {DiskError}
   */
  async rescue(lostPath: string): Promise<void> {
    const { fence, folder, leaderEpoch, highWatermark } = this.state;
    if (this.#logged?.segment.logPath !== lostPath || this.#logged.endOffset !== highWatermark) return;
    const { segment, start, end } = this.#logged;
    const read = (position: number, into: Uint8Array) => segment.read(segment.file, position, into);
    const header = new Uint8Array(HEADER_BYTES);
    if (await read(start, header) < HEADER_BYTES) return;
    await fence.copy({ read }, `${folder}/${segmentStem(leaderEpoch, baseOffset(header))}.log`, { start, end });
    await fence.sync();
  }

  /** See {@link WriteAheadLog.withdraw}. */
  withdraw(): void {
    this.#wal.withdraw(this);
  }

  /** See {@link WriteAheadLog.synced}. */
  synced(): void {
    this.#logged = null;
    this.#wal.synced(this);
  }

  /** Sends all later commits to the segment. */
  leave(): void {
    this.#isLeaving = true;
  }

  /** Removes the pointer, once the log has left and been flushed. A crash may bring it back. @throws {DiskError} */
  async removePointer(): Promise<void> {
    if (this.#pointerPath !== null) await this.state.fence.remove([this.#pointerPath]);
    this.#pointerPath = null;
  }

  async #createPointer(): Promise<void> {
    const { fence, folder, leaderEpoch: epoch } = this.state;
    const address = await this.#wal.address();
    if (address === null || this.state.phase === "closed") return;
    const path = `${folder}/${walPointerName({ ...address, epoch, memberId: this.id })}`;
    await fence.create(path);
    await fence.sync();
    this.#pointerPath = path;
  }
}
