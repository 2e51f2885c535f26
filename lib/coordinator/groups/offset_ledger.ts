/**
 * One group's offsets in all their stages: pending in a transaction, being written, and visible.
 *
 * Invariants:
 * - the commit or deletion that was written last wins, whenever transactions end;
 * - a change is decided against all earlier changes, durable or not, but readers see it only once it is durable.
 */

import { Buffer } from "node:buffer";
import type { TopicPartition } from "../../base/topic_partition.ts";
import type { JournalEntry } from "../../storage/journal/journal.ts";
import type { CommittedOffsets, DurableOffsets } from "./durable_offsets.ts";
import { offsetEntry, offsetRemoval, pendingOffsetEntry, pendingOffsetRemoval } from "./group_store.ts";
import { isOlder, memoryOfOffset, OffsetTable, type PartitionOffset } from "./offsets.ts";

/** A change that must be appended to the journal before the next one is made. */
export interface OffsetChange {
  /** Encoded on demand, because there may be very many. */
  readonly entries: Iterable<JournalEntry>;
  /** To be called once the entries are durable, in journal order. */
  apply(): void;
}

/** Picks offsets from one stage. */
export type OffsetSelector = (offsets: CommittedOffsets) => PartitionOffset[];

/** The offsets of one group. */
export class OffsetLedger {
  readonly #writing = new OffsetTable();
  /** The offsets of open transactions, by producer id. */
  readonly #pending = new Map<number, OffsetTable>();
  /** Pending offsets whose tombstones are being written. */
  readonly #closing = new Set<PartitionOffset>();
  #unappliedRemovals = 0;

  /**
   * @param visible the offsets that clients see
   * @param resized called when {@link bytes} may have changed
   */
  constructor(readonly visible: DurableOffsets, private readonly resized: () => void = () => {}) {}

  get groupId(): string {
    return this.visible.groupId;
  }

  get isEmpty(): boolean {
    return this.visible.isEmpty && this.isSettled;
  }

  /** Whether no commit is being written or waits for its transaction. */
  get isSettled(): boolean {
    return this.#writing.isEmpty && this.#pending.size === 0;
  }

  /** Whether tombstones for {@link visible} are being written. */
  get isRemoving(): boolean {
    return this.#unappliedRemovals > 0;
  }

  /** The approximate memory of all stages. */
  get bytes(): number {
    const idBytes = Buffer.byteLength(this.groupId);
    return [this.#writing, ...this.#pending.values()].reduce(
      (sum, { bytes, size }) => sum + bytes + size * idBytes,
      this.visible.bytes,
    );
  }

  /** Returns by how much these offsets would raise {@link bytes} permanently, or until their transaction ends. */
  growthBy(offsets: readonly PartitionOffset[], producerId?: number): number {
    if (producerId === undefined) return offsets.reduce((sum, one) => sum + Math.max(0, this.visible.growthBy(one)), 0);
    const replaced = this.#pending.get(producerId);
    return offsets.reduce((sum, one) => {
      const before = replaced?.get(one.topic, one.partition);
      return sum + Math.max(0, memoryOfOffset(one) - memoryOfOffset(before)) + (before ? 0 : 2 * this.groupId.length);
    }, 0);
  }

  /** Whether a commit is being written. */
  get isWriting(): boolean {
    return !this.#writing.isEmpty;
  }

  /** Whether the partition's offset may change when a transaction ends. */
  isUnstable(topic: string, partition: number): boolean {
    for (const offsets of this.#pending.values()) if (offsets.get(topic, partition) !== undefined) return true;
    return false;
  }

  /** Whether another commit for the partition is being written or waits for its transaction. */
  isChanging({ topic, partition }: PartitionOffset): boolean {
    return this.#writing.get(topic, partition) !== undefined || this.isUnstable(topic, partition);
  }

  /** Returns the topics that have offsets in any stage. */
  topics(): Set<string> {
    return new Set(this.#stages().flatMap((offsets) => offsets.topics()));
  }

  hasTopic(topic: string): boolean {
    return this.#stages().some((offsets) => offsets.hasTopic(topic));
  }

  commit(offsets: readonly PartitionOffset[]): OffsetChange {
    for (const one of offsets) this.#writing.set(one);
    this.resized();
    return {
      entries: offsets.values().map((one) => offsetEntry(this.groupId, one.topic, one.partition, one)),
      apply: () => {
        for (const one of offsets) {
          this.visible.set(one);
          this.#writing.delete(one);
        }
        this.resized();
      },
    };
  }

  /** Writes a topic's offsets that have no topic id again, with that id. Null if there are none, or they may be changing. */
  addTopicId(topic: string, topicId: string): OffsetChange | null {
    const offsets = this.visible.ofTopic(topic)
      .filter((one) => one.topicId === undefined && this.#writing.get(topic, one.partition) === undefined);
    return offsets.length === 0 || this.isRemoving ? null : this.commit(offsets.map((one) => ({ ...one, topicId })));
  }

  /** Holds offsets until the producer's transaction ends. Any later marker finds them, even before they are durable. */
  hold(producerId: number, offsets: readonly PartitionOffset[]): OffsetChange {
    const pending = this.#pending.get(producerId) ?? new OffsetTable();
    for (const one of offsets) pending.set(one);
    if (!pending.isEmpty) this.#pending.set(producerId, pending);
    this.resized();
    return { entries: offsets.values().map((one) => pendingOffsetEntry(this.groupId, producerId, one)), apply() {} };
  }

  /** Discards the producer's pending offsets, or publishes those that no later commit has replaced. */
  endTransaction(producerId: number, commits: boolean): OffsetChange {
    const held = this.#pending.get(producerId)?.all().filter((one) => !this.#closing.has(one)) ?? [];
    const winners = !commits ? [] : held.filter((one) => {
      const latest = this.#writing.get(one.topic, one.partition) ?? this.visible.get(one.topic, one.partition);
      return latest === undefined || !isOlder(one, latest);
    });
    // The tombstones come last, so that a repeated marker can finish what a crash interrupted.
    return combineChanges([this.commit(winners), this.#close(producerId, held)]);
  }

  /** Deletes the selected offsets from all stages. */
  delete(select: OffsetSelector): OffsetChange {
    return this.#delete(select(this.visible), select);
  }

  /** Deletes all offsets, without reading them. */
  clear(): OffsetChange {
    return this.#delete(this.visible.partitions(), (offsets) => offsets.all());
  }

  #delete(visible: readonly TopicPartition[], select: OffsetSelector): OffsetChange {
    const closed = Array.from(this.#pending, ([producerId, offsets]) => this.#close(producerId, select(offsets)));
    // A commit in flight reaches the journal before the tombstones. So for its partition, `select` must judge that
    // commit rather than the visible offset.
    const latest = visible.filter(({ topic, partition }) => !this.#writing.get(topic, partition));
    return combineChanges([...closed, this.remove([...latest, ...select(this.#writing)])]);
  }

  /** Removes the latest offsets of these partitions, except pending offsets. */
  remove(offsets: readonly TopicPartition[]): OffsetChange {
    this.#unappliedRemovals++;
    return {
      entries: offsets.values().map(({ topic, partition }) => offsetRemoval(this.groupId, topic, partition)),
      apply: () => {
        // Removing the last partition first moves no other rows of the index.
        for (const one of offsets.toReversed()) this.visible.delete(one);
        this.#unappliedRemovals--;
        this.resized();
      },
    };
  }

  #stages(): CommittedOffsets[] {
    return [this.visible, this.#writing, ...this.#pending.values()];
  }

  #close(producerId: number, offsets: readonly PartitionOffset[]): OffsetChange {
    for (const one of offsets) this.#closing.add(one);
    return {
      entries: offsets.values().map((one) => pendingOffsetRemoval(this.groupId, producerId, one)),
      apply: () => {
        const pending = this.#pending.get(producerId);
        for (const one of offsets) {
          pending?.delete(one);
          this.#closing.delete(one);
        }
        if (pending?.isEmpty) this.#pending.delete(producerId);
        this.resized();
      },
    };
  }
}

/** Combines changes into one. */
export function combineChanges(changes: readonly OffsetChange[]): OffsetChange {
  return {
    entries: changes.values().flatMap(({ entries }) => entries),
    apply: () => changes.forEach((change) => change.apply()),
  };
}
