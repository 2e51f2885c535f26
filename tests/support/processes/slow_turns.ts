/**
 * Preloaded into a broker, to hold up the thread that serves clients. The broker's other threads keep running.
 *
 * - SIGUSR2 makes each turn of the event loop long, as in an overload.
 * - SIGWINCH blocks the thread for good.
 */

import { sleepThread } from "../../../lib/volume/disk/machine.ts";

const TURN_MS = 500;

function longTurn(): void {
  sleepThread(TURN_MS);
  setImmediate(longTurn);
}

if (!("WorkerGlobalScope" in globalThis)) {
  Deno.addSignalListener("SIGUSR2", longTurn);
  Deno.addSignalListener("SIGWINCH", () => sleepThread(Infinity));
}
