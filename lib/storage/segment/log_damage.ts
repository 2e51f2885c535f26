/** What a log knows of its damage. `lib/storage/repair/README.md` says who finds each kind, and what ends it. */

import { EMPTY } from "../../base/empty.ts";
import { difference, type OffsetRange, union } from "../../base/offset_range.ts";
import type { Segment } from "./segment.ts";

/** How a log is connected to the backups of its cluster. */
export interface LogBackup {
  /** Returns the log's offsets in the latest backup. They were all synced on the volume once. @throws {DiskError} */
  offsets(): Promise<OffsetRange | undefined>;
  onSharesChanged?(): void;
}

export interface DamageOptions {
  /** Set if the cluster has backups. */
  readonly backup?: LogBackup | undefined;
  /** Called when a segment may be damaged. The broker should then call `PartitionLog.heal`. */
  onSuspect?(): void;
}

/**
 * - `suspect`: waits to be examined, and to be healed if there is a backup.
 * - `unreadable`: gave I/O errors when it was examined. Served again as soon as the errors end.
 * - `lost`: missing, corrupt, or in a file that nobody has confirmed. Not served until the next takeover.
 * - `undecided`: may belong to an aborted transaction, which only lost records could tell. Unlike the undecided offsets
 *   of `ProducerState`, these are never saved, because the records may come back.
 * - `given-up`: skipped by consumers. Unlike the offsets that compaction removes, these may have had a needed marker.
 */
export type DamageKind = "suspect" | "unreadable" | "lost" | "undecided" | "given-up";

export class LogDamage {
  /** Why the last attempt to heal has failed, for example because the object store is unavailable. */
  healingFailure: string | null = null;
  /** The ranges of one kind are ascending and disjoint. */
  #ranges: readonly (OffsetRange & { readonly kind: DamageKind })[] = EMPTY;
  readonly backup: LogBackup | undefined;
  readonly #onSuspect: (() => void) | undefined;

  constructor({ backup, onSuspect }: DamageOptions) {
    this.backup = backup;
    this.#onSuspect = onSuspect;
  }

  /** Whether retention, compaction and tiering must pause: a segment awaits healing, and the last attempt has not failed. */
  get holdsRemovals(): boolean {
    return this.healingFailure === null && this.offsets("suspect").length > 0;
  }

  /** The offsets that consumers cannot read, ascending. */
  get unavailable(): OffsetRange[] {
    return union(this.#ranges.filter(({ kind }) => kind === "unreadable" || kind === "lost"));
  }

  offsets(kind: DamageKind): OffsetRange[] {
    return union(this.#ranges.filter((range) => range.kind === kind));
  }

  /** Returns the first offset of this kind from `offset` on; Infinity if there is none. */
  next(kind: DamageKind, offset: number): number {
    for (const range of this.#ranges) {
      if (range.kind === kind && range.endOffset > offset) return Math.max(offset, range.firstOffset);
    }
    return Infinity;
  }

  /** Whether a segment has damage of this kind. An empty segment can be suspect too. */
  has(kind: DamageKind, { baseOffset, endOffset }: Pick<Segment, "baseOffset" | "endOffset">): boolean {
    return this.next(kind, baseOffset) < Math.max(endOffset, baseOffset + 1);
  }

  /** Whether consumers cannot read some offsets of a segment. */
  isDamaged(segment: Pick<Segment, "baseOffset" | "endOffset">): boolean {
    return this.has("lost", segment) || this.has("unreadable", segment);
  }

  add(kind: DamageKind, ranges: readonly OffsetRange[]): void {
    if (ranges.length > 0) this.#set(kind, union([...this.offsets(kind), ...ranges]));
  }

  remove(kind: DamageKind, ranges: readonly OffsetRange[]): void {
    this.#set(kind, difference(this.offsets(kind), ranges));
  }

  /** Asks for a segment to be examined. */
  suspect({ baseOffset }: Segment): void {
    if (this.#onSuspect === undefined) return;
    this.add("suspect", [{ firstOffset: baseOffset, endOffset: baseOffset + 1 }]);
    this.#onSuspect();
  }

  /** Records that a read has found offsets of a segment lost. If that is news, the segment becomes suspect. */
  lose(segment: Segment, range: OffsetRange): void {
    if (difference([range], this.offsets("lost")).length > 0) this.suspect(segment);
    this.add("lost", [range]);
  }

  #set(kind: DamageKind, ranges: readonly OffsetRange[]): void {
    this.#ranges = [...this.#ranges.filter((one) => one.kind !== kind), ...ranges.map((one) => ({ ...one, kind }))];
  }
}
