/**
 * Random members of a group of the consumer protocol, some of them of the classic one, against what must hold of any
 * group. A failure names its seed and what happened; `KAAS_TEST_SEED=n` runs that one alone.
 */

import { ConsumerGroupModel } from "../../../quick/coordinator/simulation/groups/consumer_group_model.ts";
import { runModel } from "../../../quick/coordinator/simulation/groups/model_seeds.ts";

const SEEDS = 100;
const STEPS = 100;

Deno.test("Under random member actions, a consumer group never assigns a partition twice, and finally assigns all", () =>
  runModel(SEEDS, STEPS, ConsumerGroupModel.start));
