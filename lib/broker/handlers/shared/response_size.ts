/** The size of responses with records. */

import { clientOf } from "../../../base/client.ts";
import { afterMicrotasks, finishesWithin } from "../../../base/clock.ts";
import { MemoryReservation } from "../../../base/memory_budget.ts";
import type { RequestContext } from "../../../network/server/handler.ts";
import type { Broker } from "./served_broker.ts";

/** Each response of a session repeats its unknown and forbidden partitions. A session with more of these ends. */
export const MAX_REFUSED_IN_SESSION = 100;
/** Responses shrink as their client's memory runs out, down to this size, which never waits for memory. */
export const MIN_RESPONSE_BYTES = 64 << 10;
/** Once half of the pool is used, a response gets this part of the rest, so that very many slow consumers fit. */
const PART_WHEN_SHORT = 1 / 128;
/** Well below the request timeouts of clients. */
const MAX_MEMORY_WAIT_MS = 5000;

/** Returns how many of the bytes that a client asks for one response may have. */
export function maxResponseBytes(broker: Broker, context: RequestContext, askedBytes: number): number {
  const pool = broker.memory.responses;
  const roomBytes = pool.roomFor(clientOf(context));
  const allowedBytes = Math.min(askedBytes, broker.config.get("fetch.max.bytes"), broker.quotas.maxFetchBytes(context));
  const spareBytes = roomBytes - pool.limitBytes / 2;
  const fittingBytes = Math.floor(Math.max(spareBytes, roomBytes * PART_WHEN_SHORT, MIN_RESPONSE_BYTES));
  // In a small container, even an empty pool has less to spare than clients ask for by default.
  if (fittingBytes < allowedBytes && spareBytes < pool.limitBytes / 4) pool.reportShortage(clientOf(context));
  return Math.min(allowedBytes, fittingBytes);
}

/** Memory for the records of a response, until the connection charges for them. Long polls can end all at once. */
export class RecordsMemory {
  readonly #reservation: MemoryReservation;
  /** Null if the memory is reserved. Otherwise resolves to whether it was reserved in time. */
  readonly wait: Promise<boolean> | null;

  constructor({ memory, clock }: Broker, context: RequestContext, bytes: number) {
    this.#reservation = new MemoryReservation(memory.responses);
    const granted = Promise.withResolvers<void>();
    const isReserved = this.#reservation.reserve(bytes, clientOf(context), granted.resolve);
    this.wait = isReserved ? null : finishesWithin(clock, MAX_MEMORY_WAIT_MS, granted.promise);
  }

  [Symbol.dispose](): void {
    void afterMicrotasks().then(() => this.#reservation.release());
  }
}
