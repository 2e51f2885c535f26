/** Bounds what the clients of one listener can cost before they have authenticated. */

import { SLICE_MS } from "../../base/async/yielding.ts";
import { afterMicrotasks, type Clock, nextTurn, sleep } from "../../base/clock.ts";
import type { ReportLimit } from "../../base/observability/limit_hits.ts";
import { memoryOfFrame } from "../../network/server/frame_buffers.ts";

/** Enough for all but an unusually large OAuth token. Frame and length prefix fit the connection's own buffer. */
const SMALL_FRAME_BYTES = 16 * 1024 - 4;
/** The memory of the larger frames that clients may send at once. */
const MAX_LARGE_BYTES = 32 << 20;
/** The pause between turns, so that authentications never take the whole event loop. */
const PAUSE_MS = 2;
/** Timers fire late on a busy broker. One step runs per this many ms of delay, or a burst would time out. */
const MS_PER_STEP = 4;
const MAX_STEPS_PER_TURN = 32;
/** An authentication behind so many others waits noticeably. */
const LONG_QUEUE = 100;

interface Pending {
  readonly clientHost: string;
  close(reason: string): void;
}

export class PendingLogins {
  readonly #byHost = new Map<string, Set<Pending>>();
  /** The memory reserved for each client that sends frames above {@link SMALL_FRAME_BYTES}: that of its longest. */
  readonly #largeSenders = new Map<Pending, number>();
  #largeBytes = 0;
  readonly #waitingSenders = new Map<Pending, { readonly bytes: number; granted(): void }>();
  /** Authentications that wait for their first step, and authentications that wait for a later step. */
  readonly #beginning = new Map<Pending, () => void>();
  readonly #continuing = new Map<Pending, () => void>();
  #count = 0;
  #isPacing = false;

  constructor(
    private readonly clock: Clock,
    private readonly maxCount: number,
    private readonly maxFrameBytes: number,
    private readonly reportLimit?: ReportLimit,
  ) {}

  /**
   * Adds a connection. If there are too many, the address with the most loses the connection that has been without
   * progress longest, so a flood locks nobody else out.
   */
  add(connection: Pending): void {
    if (this.#count >= this.maxCount) {
      const [oldest] = this.#byHost.values().reduce((most, own) => own.size > most.size ? own : most);
      this.reportLimit?.("max.unauthenticated.connections", oldest.clientHost);
      oldest.close("max.unauthenticated.connections is reached");
    }
    const { clientHost } = connection;
    this.#byHost.set(clientHost, (this.#byHost.get(clientHost) ?? new Set<Pending>()).add(connection));
    this.#count++;
  }

  /** Removes a connection that has authenticated or closed, and ends its wait for a turn. */
  delete(connection: Pending): void {
    const own = this.#byHost.get(connection.clientHost);
    if (own?.delete(connection)) this.#count--;
    if (own?.size === 0) this.#byHost.delete(connection.clientHost);
    this.#largeBytes -= this.#largeSenders.get(connection) ?? 0;
    this.#waitingSenders.delete(connection);
    if (this.#largeSenders.delete(connection)) this.#admitWaitingSenders();
    this.#release(connection);
  }

  /** Returns whether a frame is short enough for a client that has not authenticated. */
  allowsLength({ clientHost }: Pending, bytes: number): boolean {
    if (bytes > this.maxFrameBytes) this.reportLimit?.("sasl.server.max.receive.size", clientHost);
    return bytes <= this.maxFrameBytes;
  }

  /** Reserves memory for a frame and returns true if there is room. Otherwise does so later, and calls `granted`. */
  admitsFrame(connection: Pending, bytes: number, granted?: () => void): boolean {
    if (this.#reserve(connection, bytes)) return true;
    this.reportLimit?.("the bound on large authentication messages", connection.clientHost);
    if (granted) this.#waitingSenders.set(connection, { bytes, granted });
    return false;
  }

  #admitWaitingSenders(): void {
    for (const [connection, { bytes, granted }] of this.#waitingSenders) {
      if (!this.#reserve(connection, bytes)) return;
      this.#waitingSenders.delete(connection);
      granted();
    }
  }

  #reserve(connection: Pending, bytes: number): boolean {
    if (bytes <= SMALL_FRAME_BYTES) return true;
    const growthBytes = memoryOfFrame(bytes) - (this.#largeSenders.get(connection) ?? 0);
    if (growthBytes <= 0) return true;
    if (this.#largeBytes + growthBytes > MAX_LARGE_BYTES) return false;
    this.#largeSenders.set(connection, memoryOfFrame(bytes));
    this.#largeBytes += growthBytes;
    return true;
  }

  /**
   * Resolves when the connection may take its next step. Authentications that have begun come first, so that those of a
   * burst end one after the other, and not all together at its end.
   */
  turn(connection: Pending, hasBegun = false): Promise<void> {
    if (this.#beginning.size + this.#continuing.size >= LONG_QUEUE) {
      this.reportLimit?.("the bound on the rate of authentications", connection.clientHost);
    }
    return new Promise((resolve) => {
      (hasBegun ? this.#continuing : this.#beginning).set(connection, resolve);
      if (!this.#isPacing) void this.#pace();
    });
  }

  async #pace(): Promise<void> {
    this.#isPacing = true;
    for (let steps = 1; this.#beginning.size + this.#continuing.size > 0;) {
      // Most later steps are cheap, so two count as one.
      const continuing = this.#continuing.keys().take(2 * steps).toArray();
      const beginning = this.#beginning.keys().take(steps - (continuing.length >> 1));
      const endMs = this.clock.monotonicMs() + SLICE_MS;
      for (const connection of [...continuing, ...beginning]) {
        this.#progressed(connection);
        this.#release(connection);
        await afterMicrotasks();
        if (this.clock.monotonicMs() >= endMs) break;
      }
      const startMs = this.clock.monotonicMs();
      // A timer that is set in the same iteration as the steps is due at once, and no socket is polled.
      await nextTurn();
      await sleep(this.clock, PAUSE_MS);
      steps = Math.min(Math.floor((this.clock.monotonicMs() - startMs) / MS_PER_STEP) || 1, MAX_STEPS_PER_TURN);
    }
    this.#isPacing = false;
  }

  /**
   * Moves a connection to the end of the eviction order. Otherwise a large burst would evict every authentication
   * halfway.
   */
  #progressed(connection: Pending): void {
    const own = this.#byHost.get(connection.clientHost);
    if (!own?.delete(connection)) return;
    this.#byHost.delete(connection.clientHost);
    this.#byHost.set(connection.clientHost, own.add(connection));
  }

  #release(connection: Pending): void {
    for (const queue of [this.#continuing, this.#beginning]) {
      queue.get(connection)?.();
      queue.delete(connection);
    }
  }
}
