import { type Clock, finishesWithin } from "../clock.ts";

const POLL_MS = 250;

/** Waits for `work`, and rejects if it fails. Resolves to false once `isHung` returns true; the work is not stopped. */
export async function unlessHung(clock: Clock, isHung: () => boolean, work: Promise<unknown>): Promise<boolean> {
  while (!await finishesWithin(clock, isHung() ? 0 : POLL_MS, work)) {
    if (isHung()) return false;
  }
  return true;
}
