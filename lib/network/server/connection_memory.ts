/** What one connection holds of the memory budget, and for how long it may. */

import type { Clock } from "../../base/clock.ts";
import { type MemoryBudget, MemoryReservation } from "../../base/memory_budget.ts";
import type { FrameAdmission } from "./frame_reader.ts";

/** How long a large request may make no progress. Clients themselves give up after 30 s by default. */
export const FRAME_TIMEOUT_MS = 60_000;
/** The same, while other requests wait for its memory. */
export const CONTENDED_TIMEOUT_MS = 10_000;
/** How long a response may make no progress while others wait for its memory. Consumers pause to process records. */
export const UNREAD_TIMEOUT_MS = 30_000;
/** A transfer must advance by at least this many bytes to count as making progress. */
export const PROGRESS_BYTES = 32 * 1024;
/**
 * A request must also advance by this fraction of its reserved memory. Otherwise a client could declare a large frame,
 * send it slowly, and hold that memory for hours.
 */
const PROGRESS_PART = 1 / 8;
/** Smaller responses go straight into the socket's buffer, and are not worth counting. */
const UNCOUNTED_BYTES = 4096;

interface Owner {
  client(): string;
  admits(length: number): boolean;
  /** See `Login.reserveFrame`. */
  mayReceive?(bytes: number, granted: () => void): boolean;
  /** Called when a frame that had to wait can be received. */
  granted(): void;
}

/** Measures for how long a transfer has stood still. */
class Progress {
  #sinceMs = 0;
  #bytes = 0;

  /** @param stepBytes returns how many bytes count as progress */
  constructor(private readonly clock: Clock, private readonly stepBytes: () => number) {}

  get stalledMs(): number {
    return this.clock.monotonicMs() - this.#sinceMs;
  }

  restart(): void {
    this.#sinceMs = this.clock.monotonicMs();
    this.#bytes = 0;
  }

  add(bytes: number): void {
    this.#bytes += bytes;
    if (this.#bytes >= this.stepBytes()) this.restart();
  }
}

export class ConnectionMemory implements FrameAdmission {
  readonly #buffer: MemoryReservation;
  readonly #frame: MemoryReservation;
  readonly #unwritten: MemoryReservation;
  readonly received: Progress;
  readonly sent: Progress;
  #isHeldBack = false;

  constructor(private readonly budget: MemoryBudget, clock: Clock, private readonly owner: Owner) {
    this.received = new Progress(clock, () => Math.max(PROGRESS_BYTES, PROGRESS_PART * this.#frame.bytes));
    this.sent = new Progress(clock, () => PROGRESS_BYTES);
    this.#buffer = new MemoryReservation(budget.connections);
    this.#frame = new MemoryReservation(budget.requests);
    this.#unwritten = new MemoryReservation(budget.responses);
  }

  /** Whether a frame waits for room. */
  get isWaiting(): boolean {
    return this.#isHeldBack || this.#frame.isWaiting;
  }

  admits(length: number): boolean {
    return this.owner.admits(length);
  }

  mayGrow(bytes: number): boolean {
    const client = this.owner.client();
    if (bytes > this.budget.connections.roomFor(client)) return false;
    this.#buffer.resize(this.#buffer.bytes + bytes, client);
    return true;
  }

  reserve(bytes: number): boolean {
    this.received.restart();
    this.#isHeldBack = this.owner.mayReceive?.(bytes, this.owner.granted) === false;
    return !this.#isHeldBack && this.#frame.reserve(bytes, this.owner.client(), this.owner.granted);
  }

  release(): void {
    this.#frame.release();
  }

  /** Sets the bytes of the responses that are encoded and not yet written. */
  setUnwritten(bytes: number): void {
    const counted = bytes > UNCOUNTED_BYTES ? bytes : 0;
    const before = this.#unwritten.bytes;
    if (counted === before) return;
    if (before === 0 || counted < before) this.sent.restart();
    this.#unwritten.resize(counted, this.owner.client());
  }

  /** Returns why the connection has to give up its memory, or null. @param isUnfinished whether the frame is incomplete */
  overdue(isUnfinished: boolean): string | null {
    const { requests, responses } = this.budget;
    const client = this.owner.client();
    const frameMs = isUnfinished && this.#frame.bytes > 0 ? this.received.stalledMs : 0;
    if (frameMs >= FRAME_TIMEOUT_MS || (frameMs >= CONTENDED_TIMEOUT_MS && requests.isBlockedBy(client))) {
      return "did not finish its request";
    }
    const unreadMs = this.#unwritten.bytes > 0 ? this.sent.stalledMs : 0;
    return unreadMs >= UNREAD_TIMEOUT_MS && responses.isBlockedBy(client) ? "did not read its response" : null;
  }

  /** Frees all but the frame, which a handler may still use. */
  close(): void {
    this.#buffer.release();
    this.#unwritten.release();
  }
}
