/** Runs a group model with many seeds. A failure names its seed and history; `KAAS_TEST_SEED=n` runs that one alone. */

import { SeededRandom } from "../machine/seeded_random.ts";

/** Makes random things happen to a coordinator, and checks it after each. */
export interface Model {
  readonly history: readonly string[];
  step(): Promise<void>;
  end(): Promise<void>;
}

export async function runModel(
  seeds: number,
  steps: number,
  start: (random: SeededRandom) => Promise<Model>,
): Promise<void> {
  const only = Deno.env.get("KAAS_TEST_SEED");
  for (const seed of only === undefined ? Array(seeds).keys() : [Number(only)]) {
    const model = await start(new SeededRandom(seed));
    try {
      for (let step = 0; step < steps; step++) await model.step();
      await model.end();
    } catch (error) {
      throw new Error(`seed ${seed}\n${model.history.slice(-100).join("\n")}`, { cause: error });
    }
  }
}
