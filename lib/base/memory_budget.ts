/**
 * The budget for all memory that clients can make a worker hold. Sizes are bytes, and estimates where they stand for
 * objects.
 *
 * The budget has a pool for each use, so that lasting state cannot block requests, and no stage of a request waits for
 * memory that an earlier stage holds. In a pool, a client may take seven eighths of what the others leave, so a modest
 * client finds room (Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet switches"). Many
 * applications can be one client, so a large item also leaves room for the smaller items of its own client.
 */

import { currentClient } from "./client.ts";

export const DEFAULT_BUDGET_BYTES = 1536 << 20;

/** The part of the budget that each pool gets. */
const parts = {
  /** Large request frames, from their first byte until they are handled. */
  requests: 8 / 48,
  /** Decoded requests, and responses until they are written. */
  responses: 8 / 48,
  /** Groups, their offsets, and transactional ids. */
  coordinators: 24 / 48,
  console: 1.75 / 48,
  fetchSessions: 5.25 / 48,
  /** Batches that wait for the helper thread. Most lie in request frames, so this part is not additional. */
  decompression: 8 / 48,
  /** The growth of read buffers beyond their first size. */
  connections: 1 / 48,
};
/** The part of a pool that a client may hold while it is alone. */
const CLIENT_FRACTION = 7 / 8;
/** An allocation must leave three times its size free for smaller ones, but at most this fraction of the pool. */
const LARGEST_MARGIN = 1 / 32;
/** A waiter that needs more than this fraction of a pool proceeds once this much is free, or it could wait forever. */
const LARGEST_WAIT = 0.4;
/** A client that holds up to this part of a pool never loses idle state to others. */
const MODEST = 1 / 4;

export type MemoryBudget = Readonly<Record<keyof typeof parts, MemoryPool>>;

/** Creates a budget. `requestBytes`, if positive, replaces the size of the pool for requests. */
export function memoryBudget(totalBytes = DEFAULT_BUDGET_BYTES, requestBytes = -1): MemoryBudget {
  const pools = Object.entries(parts).map(([name, part]) => [name, new MemoryPool(totalBytes * part)]);
  return { ...Object.fromEntries(pools), ...requestBytes > 0 && { requests: new MemoryPool(requestBytes) } };
}

interface Waiter {
  readonly bytes: number;
  grant(): void;
}

/** The memory for one use. */
export class MemoryPool {
  usedBytes = 0;
  /** How often a client had to wait, or was refused. */
  shortages = 0;
  /** Called at each shortage. */
  readonly shortageListeners = new Set<(client: string) => void>();
  /** Each frees some state that a client has long left idle, and returns whether there was any. */
  readonly reclaimers = new Set<(client: string) => boolean>();
  readonly #held = new Map<string, number>();
  readonly #waiting = new Map<string, Set<Waiter>>();
  /** Like `usedBytes`, but a client counts for its limit at most, so that its excess blocks nobody else. */
  #countedBytes = 0;

  constructor(readonly limitBytes: number) {}

  /** The bytes of each client that holds any. */
  get held(): ReadonlyMap<string, number> {
    return this.#held;
  }

  /** Returns how much more a client may take; negative if it is above its limit. */
  roomFor(client: string): number {
    return CLIENT_FRACTION * (this.limitBytes - this.#countedBytes) -
      (1 - CLIENT_FRACTION) * (this.#held.get(client) ?? 0);
  }

  /** Returns whether a client may take `bytes` more, and counts a shortage if not. */
  admits(client: string, bytes: number): boolean {
    if (bytes <= 0 || bytes <= this.roomFor(client)) return true;
    this.shortages++;
    this.reportShortage(client);
    return this.#reclaim(client) && bytes <= this.roomFor(client);
  }

  reportShortage(client: string): void {
    for (const listener of this.shortageListeners) listener(client);
  }

  /** Idle state is taken from the largest client, so that a greedy client cannot displace that of a modest client. */
  #reclaim(client: string): boolean {
    if (this.reclaimers.size === 0) return false;
    const [largest] = this.#held.entries().reduce((a, b) => b[1] > a[1] ? b : a, [client, MODEST * this.limitBytes]);
    const payer = [largest, client].find((one) => [...this.reclaimers].filter((reclaim) => reclaim(one)).length > 0);
    if (payer && payer !== client) this.reportShortage(payer);
    return payer !== undefined;
  }

  /** Like {@link admits}, for memory that is soon released: one item may be larger than the limit. */
  admitsBriefly(client: string, bytes: number): boolean {
    return this.admits(client, this.#roomNeededBy(bytes));
  }

  #roomNeededBy(bytes: number): number {
    const marginBytes = Math.min(3 * bytes, LARGEST_MARGIN * this.limitBytes);
    return Math.min(bytes + marginBytes, LARGEST_WAIT * this.limitBytes);
  }

  /** Returns whether some request waits because of what this client holds. */
  isBlockedBy(client: string): boolean {
    const held = this.#held.get(client) ?? 0;
    return this.#waiting.has(client) || (this.#waiting.size > 0 && this.#held.values().every((other) => other <= held));
  }

  /** Charges a client, whether or not there is room. Negative `bytes` release memory. */
  charge(client: string, bytes: number): void {
    if (bytes === 0) return;
    const before = this.#held.get(client) ?? 0;
    if (before + bytes === 0) this.#held.delete(client);
    else this.#held.set(client, before + bytes);
    const clientLimitBytes = Math.ceil(CLIENT_FRACTION * this.limitBytes);
    this.#countedBytes += Math.min(before + bytes, clientLimitBytes) - Math.min(before, clientLimitBytes);
    this.usedBytes += bytes;
    if (bytes < 0 && this.#waiting.size > 0) this.#wake();
  }

  /** After {@link admitsBriefly} has refused: calls `grant`, which must charge, once there is room. Can be cancelled. */
  whenRoom(client: string, bytes: number, grant: () => void): { cancel(): void } {
    const waiter = { bytes: this.#roomNeededBy(bytes), grant };
    this.#waiting.set(client, (this.#waiting.get(client) ?? new Set<Waiter>()).add(waiter));
    return { cancel: () => this.#remove(client, waiter) };
  }

  #wake(): void {
    for (const [client, waiters] of this.#waiting) {
      let room = this.roomFor(client);
      for (const waiter of waiters) {
        if (room <= 0) break;
        if (waiter.bytes > room) continue;
        this.#remove(client, waiter);
        waiter.grant();
        room = this.roomFor(client);
      }
    }
  }

  #remove(client: string, waiter: Waiter): void {
    const waiters = this.#waiting.get(client);
    if (waiters?.delete(waiter) && waiters.size === 0) this.#waiting.delete(client);
  }
}

/** The memory of one thing whose size changes. Growth is charged to the client that causes it. */
export class MemoryReservation {
  #bytes = 0;
  /** The clients that are charged, in order of their first growth. */
  #payers: { readonly client: string; bytes: number }[] = [];
  #wait: { cancel(): void } | null = null;

  constructor(private readonly pool: MemoryPool) {}

  get bytes(): number {
    return this.#bytes;
  }

  get isWaiting(): boolean {
    return this.#wait !== null;
  }

  /** Sets the size, whether or not there is room. What is freed goes to `client` first, then to the other payers. */
  resize(bytes: number, client = currentClient()): void {
    while (bytes !== this.#bytes) {
      const isGrowth = bytes > this.#bytes;
      let at = this.#payers.findIndex((payer) => payer.client === client);
      // Unlike `push`, `concat` allocates no spare slots, which every idle group would keep.
      if (at < 0 && isGrowth) this.#payers = this.#payers.concat({ client, bytes: 0 });
      if (at < 0) at = this.#payers.length - 1;
      const payer = this.#payers[at];
      const change = Math.max(bytes - this.#bytes, -payer.bytes);
      this.#bytes += change;
      if ((payer.bytes += change) === 0) this.#payers.splice(at, 1);
      this.pool.charge(payer.client, change);
    }
  }

  /** Grows to `bytes` and returns true if there is room. Otherwise waits for room, grows, and calls `granted`. */
  reserve(bytes: number, client: string, granted: () => void): boolean {
    if (this.#wait !== null) return false;
    if (this.pool.admitsBriefly(client, bytes - this.#bytes)) {
      this.resize(bytes, client);
      return true;
    }
    this.#wait = this.pool.whenRoom(client, bytes - this.#bytes, () => {
      this.#wait = null;
      this.resize(bytes, client);
      granted();
    });
    return false;
  }

  /** Frees everything, and ends a wait. */
  release(): void {
    this.#wait?.cancel();
    this.#wait = null;
    this.resize(0);
  }
}
