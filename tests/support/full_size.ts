/**
 * A test whose full size is too slow for `test:full` runs there with less load or fewer versions. `test:release` runs
 * it again at its full size. Only the hour of `long_use_test.ts` belongs to `soak`.
 */

export const isFullSize = Deno.env.get("KAAS_TEST_SIZE") === "full";

/** Marks the name of a test that depends on {@link isFullSize}. `test:release` does not repeat the file's other tests. */
export function sized(name: string): string {
  return `${name} (${isFullSize ? "full" : "reduced"} size)`;
}
