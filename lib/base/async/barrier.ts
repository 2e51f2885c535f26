/** Lets concurrent tasks proceed together, so that they share the cost of their next step, such as taking a lock. */

import { type Clock, finishesWithin } from "../clock.ts";

/** How long a task waits for the others at most. */
const MAX_WAIT_MS = 200;

/** A point at which tasks wait for the others that are on their way. */
export class Barrier {
  #group = newGroup();

  constructor(private readonly clock: Clock) {}

  /**
   * Runs `approach`, then waits up to {@link MAX_WAIT_MS} for the concurrent callers to finish theirs, and resolves
   * with the result. A failure rejects at once.
   */
  async after<T>(approach: () => Promise<T>): Promise<T> {
    const group = this.#group;
    group.expected++;
    const result = await approach().finally(() => {
      if (--group.expected === 0) this.#release(group);
    });
    if (group !== this.#group) return result;
    await finishesWithin(this.clock, MAX_WAIT_MS, group.released.promise);
    this.#release(group);
    return result;
  }

  /** Later tasks form a new group, so a task that hangs delays the others only once. */
  #release(group: Group): void {
    group.released.resolve();
    if (group === this.#group) this.#group = newGroup();
  }
}

type Group = ReturnType<typeof newGroup>;

function newGroup() {
  return { expected: 0, released: Promise.withResolvers<void>() };
}
