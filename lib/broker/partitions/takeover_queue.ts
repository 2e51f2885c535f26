/**
 * Paces a broker's takeovers. If all ran at once, they would take turns at each file operation, all end together, and
 * meanwhile leave no room for requests.
 *
 * The takeovers that somebody waits for run in order. Other partitions are opened only while the queue has room.
 */

import { type Clock, finishesWithin } from "../../base/clock.ts";
import type { Arrival } from "./partition_moves.ts";

interface Partition {
  readonly arrival: Arrival | undefined;
  opened(): Promise<void>;
}

/** Enough to keep the threads of a data folder busy. */
const AT_ONCE = 64;
/** A takeover that runs this long, because it hangs or has much to scan, no longer holds up the others. */
const SLOW_MS = 1000;

/** When each takeover in progress began, in monotonic ms. */
export class Openings {
  readonly #beganMs = new Map<Partition, number>();
  /** Remembered, because a `Map` scans its deleted entries to find the first, and a request asks for each partition. */
  #oldestMs: number | undefined;

  /** There must be a takeover in progress. */
  get oldestMs(): number {
    return this.#oldestMs ??= this.#beganMs.values().next().value!;
  }

  begin(partition: Partition, nowMs: number): void {
    this.#beganMs.set(partition, nowMs);
  }

  end(partition: Partition): void {
    this.#beganMs.delete(partition);
    this.#oldestMs = undefined;
  }
}

export class TakeoverQueue {
  /** By the id of the data folder, so that a hung folder does not hold up the others. The home folder has none. */
  readonly #folders = new Map<string | null, { count: number; readonly waiting: (() => void)[] }>();
  /** The partitions that are opening, unless they hang. */
  readonly #opening = new Set<Partition>();
  /** Clients were using the partitions that have been handed over, which therefore come first. */
  readonly #unrequested = { handedOver: [] as (() => void)[], others: [] as (() => void)[] };

  constructor(private readonly clock: Clock) {}

  /** The number of queued and running takeovers. */
  get size(): number {
    return this.#opening.size + this.#unrequested.handedOver.length + this.#unrequested.others.length;
  }

  /** How many takeovers that nobody waits for may begin now. */
  get room(): number {
    return AT_ONCE / 2 - this.#opening.size;
  }

  /** Calls {@link Partition.opened} when there is room. */
  openWhenRoom(partition: Partition): Promise<void> {
    return new Promise((resolve) => {
      const queue = this.#unrequested[partition.arrival?.handover ? "handedOver" : "others"];
      queue.push(() => resolve(this.track(partition, partition.opened())));
      this.#fillRoom();
    });
  }

  /** Counts a partition against the room until `opened` resolves. */
  async track(partition: Partition, opened: Promise<unknown>): Promise<void> {
    this.#opening.add(partition);
    await opened.finally(() => this.#opening.delete(partition));
    this.#fillRoom();
  }

  /** Runs a takeover in its turn. */
  async run<T>(folderId: string | null, takeOver: () => Promise<T>): Promise<T> {
    const folder = this.#folders.get(folderId) ?? { count: 0, waiting: [] };
    this.#folders.set(folderId, folder);
    if (folder.count++ >= AT_ONCE) await new Promise<void>((resolve) => folder.waiting.push(resolve));
    const takeover = takeOver();
    await finishesWithin(this.clock, SLOW_MS, takeover).finally(() => {
      folder.count--;
      folder.waiting.shift()?.();
    });
    return await takeover;
  }

  #fillRoom(): void {
    const { handedOver, others } = this.#unrequested;
    while (this.room > 0 && handedOver.length + others.length > 0) (handedOver.shift() ?? others.shift())!();
  }
}
