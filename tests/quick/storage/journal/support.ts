/** Helpers for the tests of journals. */

import type { Journal } from "../../../../lib/storage/journal/journal.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";

const text = new TextDecoder();

export function stateOf(journal: Journal): Record<string, string> {
  return Object.fromEntries(Array.from(journal.entries(), ({ key, value }) => [text.decode(key), text.decode(value!)]));
}

export async function newDisk(seed = 1, syncTurns?: number): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk({ random: new SeededRandom(seed), syncTurns });
  await disk.makeFolder("data");
  await disk.syncFolder("");
  return disk;
}
