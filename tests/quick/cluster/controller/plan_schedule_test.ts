import assert from "node:assert/strict";
import { type PlanBasis, PlanSchedule } from "../../../../lib/cluster/controller/plan_schedule.ts";
import type { Assignment } from "../../../../lib/cluster/membership/assignment.ts";

const [first, second] = [1, 2].map((assignmentVersion) => ({ assignmentVersion }) as Assignment);
const basis: PlanBasis = { state: "", requests: new Set(["a"]), previous: first, isBehind: true, atMs: 0 };

/** Returns whether a plan is due at once, and a second later. */
function dueAfter(next: Assignment | null, changes: Partial<PlanBasis>, awaitsBrokers = false): boolean[] {
  const schedule = new PlanSchedule();
  schedule.planned(basis, next, awaitsBrokers);
  return [1, 1000].map((atMs) => schedule.isDue({ ...basis, ...changes, atMs }));
}

Deno.test("The controller recomputes the assignment at once when its inputs change", () => {
  assert.deepEqual(dueAfter(null, { state: "a broker died" }), [true, true]);
  assert.deepEqual(dueAfter(null, { requests: new Set(["b"]) }), [true, true]);
  assert.deepEqual(dueAfter(null, { previous: second }), [true, true]);
  assert.deepEqual(dueAfter(null, { isBehind: false }, true), [true, true]);
});

Deno.test("The controller recomputes the assignment at once if the last result was not written", () => {
  assert.deepEqual(dueAfter(second, {}), [true, true]);
});

Deno.test("The controller recomputes the assignment shortly after a write or a withdrawn request", () => {
  assert.deepEqual(dueAfter(second, { previous: second }), [false, true]);
  assert.deepEqual(dueAfter(null, { requests: new Set() }), [false, true]);
});

Deno.test("The controller does not recompute an unchanged assignment while its inputs are unchanged", () => {
  assert.deepEqual(dueAfter(null, {}, true), [false, false]);
  assert.deepEqual(dueAfter(null, { isBehind: false }), [false, false]);
});
