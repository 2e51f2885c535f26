/**
 * The broker's V8 flags let garbage grow to several times the live memory, which suits the threads that serve clients. A
 * helper thread has little live memory, and one task can leave hundreds of megabytes behind. V8 also knows
 * nothing of a container's limit.
 */

import { type Clock, repeat } from "../clock.ts";
import type { Component } from "../lifecycle.ts";

const MAX_GROWTH_BYTES = 64 << 20;
/** The approximate peak allocation rate of a thread, which determines how often its memory is checked. */
const BYTES_PER_MS = 2 << 20;

let leastBytes = 0;

/** Collects this thread's garbage if its memory has grown by much. Does nothing without V8's `--expose-gc`. */
export function collectGarbageIfGrown(maxGrowthBytes = MAX_GROWTH_BYTES): void {
  const bytes = usedBytes();
  leastBytes = Math.min(leastBytes, bytes);
  if (bytes < leastBytes + maxGrowthBytes) return;
  // V8 frees buffers in the background after a collection. The second, minor collection waits for that to finish.
  for (const type of ["major", "minor"]) Reflect.get(globalThis, "gc")?.({ type });
  leastBytes = usedBytes();
}

/** Keeps this thread's garbage near `maxBytes`, which may be Infinity. Starts at once. */
export function limitGarbage(clock: Clock, maxBytes: number): Component {
  const collect = () => collectGarbageIfGrown(maxBytes);
  const timer = maxBytes === Infinity ? null : repeat(clock, Math.ceil(maxBytes / BYTES_PER_MS), collect);
  return { stop: () => timer?.cancel() };
}

function usedBytes(): number {
  const { heapUsed, external } = Deno.memoryUsage();
  return heapUsed + external;
}
