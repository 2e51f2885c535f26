/**
 * The broker's V8 flags let garbage grow to several times the live memory, which suits the threads that serve clients. A
 * helper thread has little live memory, and one task can leave hundreds of megabytes behind.
 */

const MAX_GROWTH_BYTES = 64 << 20;

let leastBytes = 0;

/** Collects this thread's garbage if its memory has grown by much. Does nothing without V8's `--expose-gc`. */
export function collectGarbageIfGrown(): void {
  const bytes = usedBytes();
  leastBytes = Math.min(leastBytes, bytes);
  if (bytes < leastBytes + MAX_GROWTH_BYTES) return;
  // Buffers are freed in the background, until the next collection waits for that.
  for (const type of ["major", "minor"]) Reflect.get(globalThis, "gc")?.({ type });
  leastBytes = usedBytes();
}

function usedBytes(): number {
  const { heapUsed, external } = Deno.memoryUsage();
  return heapUsed + external;
}
