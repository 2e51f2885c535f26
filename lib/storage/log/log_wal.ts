/**
 * A log's use of its broker's write-ahead log.
 *
 * Invariant: the log's folder durably has a pointer to the WAL before the first entry, and keeps that pointer until
 * the segments have all entries. A log that never uses the WAL has no pointer.
 */

import { walPointerName } from "../../partition_state.ts";
import { encodeLabel, MAX_BATCHES_BYTES, type WalLabel } from "../wal/wal_entry.ts";
import type { WalMember, WriteAheadLog } from "../wal/write_ahead_log.ts";
import type { LogState } from "./log_state.ts";

/** The WAL that a log may use, and how the log is known there. */
export interface WalAccess {
  readonly wal: WriteAheadLog;
  readonly label: WalLabel;
}

export class LogWal implements WalMember {
  readonly id: number;
  readonly label: Uint8Array;
  readonly #wal: WriteAheadLog;
  #pointerPath: string | null = null;
  #isLeaving = false;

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
    return true;
  }

  /** See {@link WriteAheadLog.withdraw}. */
  withdraw(): void {
    this.#wal.withdraw(this);
  }

  /** See {@link WriteAheadLog.synced}. */
  synced(): void {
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
