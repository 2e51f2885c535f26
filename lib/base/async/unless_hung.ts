import { atNextTick, type Clock, whenSettled } from "../clock.ts";

const POLL_MS = 250;

/**
 * Waits for `work`, and rejects if it fails. Resolves to false once `isHung` returns true; the work is not stopped. All
 * callers share one timer, since thousands of partitions may wait for their takeover at once.
 */
export function unlessHung(clock: Clock, isHung: () => boolean, work: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const poll = () => {
      if (!isHung()) return void (timer = atNextTick(clock, POLL_MS, poll));
      watcher.cancel();
      resolve(false);
    };
    let timer = isHung() ? clock.schedule(0, poll) : atNextTick(clock, POLL_MS, poll);
    const watcher = whenSettled(work, () => {
      timer.cancel();
      work.then(() => resolve(true), reject);
    });
  });
}
