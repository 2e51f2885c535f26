/** Starts the parts of a process in order and stops them in reverse. */
import { type Clock, onTicks, type Timer } from "./clock.ts";

/** A part of a process. `stop` must be safe to call when `start` failed or was never called. */
export interface Part {
  start?(): void | Promise<void>;
  stop(): void | Promise<void>;
}

/**
 * Combines parts, each of which may depend on the earlier parts. `start` ends at the first failure, or when `stop` is
 * called. `stop` runs once: it stops every part, even after a failure, and then throws the first error.
 */
export function inOrder(...parts: readonly Part[]): { start(): Promise<void>; stop(): Promise<void> } {
  let stopping: Promise<void> | null = null;
  return {
    async start() {
      for (const part of parts) if (stopping === null) await part.start?.();
    },
    stop: () => stopping ??= stopAll(parts.toReversed()),
  };
}

/** Runs `work`. If it fails, stops `part` and throws the error of `work`. */
export async function stopOnFailure<T>(part: Part, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    await stopAll([part]).catch(() => {});
    throw error;
  }
}

/** Returns a part that calls `poll` when it starts, and then every `intervalMs`. */
export function polling(clock: Clock, intervalMs: number, poll: () => void | Promise<void>): Part {
  let timer: Timer | null = null;
  return {
    start() {
      timer = onTicks(clock, intervalMs, poll);
      return poll();
    },
    stop: () => timer?.cancel(),
  };
}

async function stopAll(parts: readonly Part[]): Promise<void> {
  const errors: unknown[] = [];
  for (const part of parts) {
    try {
      await part.stop();
    } catch (error) {
      errors.push(error);
    }
  }
  if (errors.length > 0) throw errors[0];
}
