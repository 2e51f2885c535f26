/**
 * A test whose full size is too slow for `test:full` runs there with less load or fewer versions. `test:release` runs
 * each test file that imports this module again, at its full size.
 */

export const isFullSize = Deno.env.get("KAAS_TEST_SIZE") === "full";
