/** The cleaner thread: executes the calls of `cleaner_thread.ts`. */

import { serveCalls } from "../../base/async/thread.ts";
import { systemClock } from "../../base/clock.ts";
import { BorrowedDisk } from "../../volume/disk/lent_disk.ts";
import { lowerThreadPriority, sleepThread } from "../../volume/disk/machine.ts";
import { CleaningInterrupted } from "./cleaner_pace.ts";
import { type CleanerMessage, failureOf } from "./cleaner_thread.ts";
import { CleanerPace } from "./cleaner_thread_pace.ts";
import { CleanerThrottle } from "./cleaner_throttle.ts";
import { type CleaningTask, InlineCleaningTask } from "./cleaning_task.ts";

/**
 * How long the thread runs before it yields the CPU, in ms. Linux does not preempt a running thread for several ms,
 * even if another one wakes up. On a busy machine, a request would wait that long at each thread it passes through.
 * Each pause costs about 60 µs.
 */
const RUN_MS = { whileServing: 0.2, otherwise: 0.5 };
/** Sleep between runs while clients are being served. */
const PAUSE_MS = 0.6;

/** Serves calls from the main thread until this thread is terminated. */
export function serveAsCleaner(): void {
  lowerThreadPriority();
  // Kept until the next pass: V8 discards optimized code for an object shape once no such object is left.
  let work: CleaningTask | null = null;
  let disk: BorrowedDisk | null = null;
  const answer = (message: CleanerMessage) => {
    if (message.kind === "call") return Reflect.apply(work![message.method], work, message.parameters);
    disk?.end(new CleaningInterrupted("the compaction pass was interrupted"));
    disk = new BorrowedDisk(message.port);
    const throttle = new CleanerThrottle(message.throttle);
    const throwIfAborted = () => {
      if (throttle.isEnding) throw new CleaningInterrupted("compaction was cancelled");
    };
    const pace = new CleanerPace({
      clock: systemClock,
      bytesPerSecond: () => throttle.bytesPerSecond,
      runMs: () => throttle.isServing ? RUN_MS.whileServing : RUN_MS.otherwise,
      yieldFor: (owedMs) => sleepThread(Math.max(owedMs, throttle.isServing ? PAUSE_MS : 0)),
    });
    work = new InlineCleaningTask(message.plan, { disk, throwIfAborted, pace });
  };
  serveCalls({ answer, failureOf });
}
