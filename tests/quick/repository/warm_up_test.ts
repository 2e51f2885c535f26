/** When the warm-up of a benchmark ends. Nothing is measured. */

import assert from "node:assert/strict";
import { isWarm, type Round } from "../../../bench/support/warm_up.ts";

/** Returns the number of rounds after which the warm-up ends. Rounds default to a steady broker. */
function roundsUntilWarm(unit: string, roundAt: (index: number) => Partial<Round>): number {
  const rounds: Round[] = [];
  while (!isWarm(rounds, unit)) rounds.push({ value: 100, cpu: 1, compiling: 0, ...roundAt(rounds.length) });
  return rounds.length;
}

Deno.test("A warm-up takes ten rounds even if the first ones are equal", () => {
  assert.equal(roundsUntilWarm("MB/s", () => ({})), 10);
});

Deno.test("A warm-up goes on while the figure or the CPU time improves", () => {
  const rising = (index: number) => 10 * (1 + Math.min(index, 20));
  assert.ok(roundsUntilWarm("MB/s", (index) => ({ value: rising(index) })) > 20);
  assert.ok(roundsUntilWarm("ms", (index) => ({ value: 1 / rising(index) })) > 20);
  assert.ok(roundsUntilWarm("MB/s", (index) => ({ cpu: 1 / rising(index) })) > 20);
});

Deno.test("A warm-up outlasts a level on which the JVM still compiles", () => {
  assert.ok(roundsUntilWarm("MB/s", (index) => ({ compiling: index < 20 ? 0.3 : 0 })) > 20);
});
