/**
 * Receives frames of many megabytes one after the other, as far as their senders keep up. Read side by side, they would
 * all be complete late, and each would hold its buffer until then.
 *
 * Only bytes that do arrive make a frame wait, so a slow or silent client holds up nobody.
 */

import { othersTurn } from "../clock.ts";

/** Longer frames are bulk frames. Most clients stay below this by default. */
export const USUAL_FRAME_BYTES = 1024 * 1024 + 64 * 1024;
/** The next frame begins when less than this arrives in two turns. */
const BUSY_BYTES = 256 * 1024;

/** The queue of bulk frames that have not begun, shared by all connections of an event loop. */
export class BulkFrames {
  #receivedBytes = 0;
  /** The id of the connection that received last. */
  #receiver = -1;
  /** The turn of the last frame in the queue. */
  #last: Promise<void> | null = null;

  /** Counts bytes of a bulk frame that has begun. */
  received(connectionId: number, bytes: number): void {
    this.#receiver = connectionId;
    this.#receivedBytes += bytes;
  }

  /** Resolves when the caller's frame may begin. Callers are served in order. */
  async turn(connectionId: number): Promise<void> {
    if (this.#last === null && this.#receiver === connectionId) return;
    const turn = this.#last = Promise.resolve(this.#last).then(async () => {
      do {
        this.#receivedBytes = 0;
        // A busy connection reads once in each turn, so a single turn could just miss it.
        await othersTurn();
        await othersTurn();
      } while (this.#receivedBytes >= BUSY_BYTES);
    });
    await turn;
    if (this.#last === turn) this.#last = null;
  }
}
