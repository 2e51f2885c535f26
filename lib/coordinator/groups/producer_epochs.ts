/**
 * The epochs of the transactional producers that wrote to a group shard, and of their coordinators. As in a partition,
 * they fence late writes and markers. There is one journal entry per producer.
 */
import { type Clock, inheritedAgeMs } from "../../base/clock.ts";
import type { ProducerStatus } from "../../protocol/records/control.ts";
import type { JournalEntry } from "../../storage/journal/journal.ts";
import { producerType } from "./entry_types.ts";

/** How long an idle producer's epochs are kept: longer than any marker can be in flight. */
const RETENTION_MS = 24 * 3_600_000;

type Epochs = Omit<ProducerStatus, "isOpen">;

/** The epochs by producer id. Changes apply at once, and return the entries that make them durable. */
export class ProducerEpochs {
  /** `sinceMs` is the monotonic time of the last change. */
  readonly #producers = new Map<number, Epochs & { readonly sinceMs: number }>();

  /** @param isOpen whether a producer has pending offsets in the shard */
  constructor(private readonly clock: Clock, private readonly isOpen: (producerId: number) => boolean) {}

  /** Returns a producer's epochs, and whether it has an open transaction. */
  statusOf(producerId: number): ProducerStatus | undefined {
    const epochs = this.#producers.get(producerId);
    return epochs && { ...epochs, isOpen: this.isOpen(producerId) };
  }

  /** Records an accepted write, or a marker with its coordinator epoch. */
  record(producerId: number, producerEpoch: number, markerEpoch?: number): JournalEntry[] {
    const known = this.#producers.get(producerId);
    if (markerEpoch === undefined && known?.producerEpoch === producerEpoch) return [];
    const coordinatorEpoch = markerEpoch ?? known?.coordinatorEpoch ?? -1;
    this.#producers.set(producerId, { producerEpoch, coordinatorEpoch, sinceMs: this.clock.monotonicMs() });
    return [producerType.encode({ producerId }, { producerEpoch, coordinatorEpoch, changedAtMs: this.clock.wallMs() })];
  }

  /** Forgets idle producers. */
  expire(): JournalEntry[] {
    const nowMs = this.clock.monotonicMs();
    const removals: JournalEntry[] = [];
    for (const [producerId, { sinceMs }] of this.#producers) {
      if (nowMs - sinceMs < RETENTION_MS || this.isOpen(producerId)) continue;
      this.#producers.delete(producerId);
      removals.push(producerType.encode({ producerId }, null));
    }
    return removals;
  }

  /** Loads an entry. Returns false for another type of entry. @throws {MalformedFrame} */
  restore(entry: JournalEntry): boolean {
    const stored = producerType.decode(entry);
    if (stored === null) return false;
    const { changedAtMs, ...epochs } = stored.value;
    const sinceMs = this.clock.monotonicMs() - inheritedAgeMs(this.clock, changedAtMs, RETENTION_MS);
    this.#producers.set(stored.key.producerId, { ...epochs, sinceMs });
    return true;
  }
}
