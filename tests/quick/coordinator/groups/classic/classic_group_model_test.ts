/**
 * Random sequences of requests and clock steps against what must hold of any group. A failure names its seed and what
 * happened; `KAAS_TEST_SEED=n` runs that one alone.
 */

import { GroupModel } from "../../simulation/groups/group_model.ts";
import { runModel } from "../../simulation/groups/model_seeds.ts";

const SEEDS = 250;
const STEPS = 300;

Deno.test("A classic group under random requests has one assignment per generation, and answers each in time", () =>
  runModel(SEEDS, STEPS, GroupModel.start));
