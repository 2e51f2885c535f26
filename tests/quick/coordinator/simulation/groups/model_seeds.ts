/** Runs a group model with many seeds. A failure names its seed and history; `KAAS_TEST_SEED=n` runs that one alone. */

import { seeds } from "../../../../support/seeds.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";

/** Makes random things happen to a coordinator, and checks it after each. */
export interface Model {
  readonly history: readonly string[];
  step(): Promise<void>;
  end(): Promise<void>;
}

export async function runModel(
  seedCount: number,
  steps: number,
  start: (random: SeededRandom) => Promise<Model>,
): Promise<void> {
  for (const seed of seeds(seedCount)) {
    const model = await start(new SeededRandom(seed));
    try {
      for (let step = 0; step < steps; step++) await model.step();
      await model.end();
    } catch (error) {
      throw new Error(`KAAS_TEST_SEED=${seed}\n${model.history.slice(-100).join("\n")}`, { cause: error });
    }
  }
}
