/**
 * The seeds of random tests. They are the same in every run, unless the environment selects others:
 *
 *     KAAS_TEST_SEED=42        this seed alone
 *     KAAS_TEST_ROUNDS=1-50    50 times as many. A test of 200 seeds has 0 to 199 in round 0, 200 to 399 in round 1, …
 */

const chosenSeed = Deno.env.get("KAAS_TEST_SEED");
const [firstRound, lastRound = firstRound] = (Deno.env.get("KAAS_TEST_ROUNDS") ?? "0").split("-").map(Number);
if (!(firstRound <= lastRound)) throw new Error("KAAS_TEST_ROUNDS must be FIRST-LAST, such as 1-50");

/** Whether a single seed is replayed. Tests then print its log, and expect no totals over many seeds. */
export const isReplay = chosenSeed !== undefined;

/** Returns the consecutive seeds of a test that has `perRound` seeds in each round. */
export function seeds(perRound: number): number[] {
  if (isReplay) return [Number(chosenSeed)];
  return Array.from({ length: (lastRound - firstRound + 1) * perRound }, (_, i) => firstRound * perRound + i);
}

/** Runs the {@link seeds} one after the other. A failure names its seed. */
export async function forEachSeed(perRound: number, run: (seed: number) => Promise<unknown>): Promise<void> {
  for (const seed of seeds(perRound)) {
    await run(seed).catch((cause) => {
      throw new Error(`KAAS_TEST_SEED=${seed}: ${cause}`, { cause });
    });
  }
}
