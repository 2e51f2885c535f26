/** One step of a member towards its target. */

import assert from "node:assert/strict";
import { type CurrentAssignment, INITIAL_ASSIGNMENT } from "../../../../../lib/coordinator/groups/membership/member.ts";
import { reconcile } from "../../../../../lib/coordinator/groups/membership/reconciliation.ts";
import {
  PartitionsBuilder,
  type TopicPartitions,
} from "../../../../../lib/coordinator/groups/membership/topic_partitions.ts";

function of(...indexes: number[]): TopicPartitions {
  const builder = new PartitionsBuilder();
  for (const index of indexes) builder.add("t", index);
  return builder.build();
}

function current(epoch: number, assigned: TopicPartitions, more: Partial<CurrentAssignment> = {}): CurrentAssignment {
  return { ...INITIAL_ASSIGNMENT, epoch, previousEpoch: epoch - 1, assigned, ...more };
}

const free = () => false;

function shown({ epoch, previousEpoch, state, assigned, revoking }: CurrentAssignment) {
  const list = (partitions: TopicPartitions) => [...partitions.get("t") ?? []].sort();
  return [epoch, previousEpoch, state, list(assigned), list(revoking)];
}

Deno.test("Reconciliation leaves a member at its target unchanged, whatever partitions it reports", () => {
  const before = current(5, of(1));
  for (const owned of [null, of(), of(1), of(9)]) {
    assert.equal(reconcile(before, { epoch: 5, partitions: of(1) }, owned, free), before);
  }
});

Deno.test("Reconciliation assigns unowned partitions and the target epoch at once", () => {
  const after = reconcile(current(5, of(1)), { epoch: 7, partitions: of(1, 2) }, null, free);
  assert.deepEqual(shown(after), [7, 5, "stable", [1, 2], []]);
});

Deno.test("Reconciliation keeps the member epoch and assigns nothing until a revocation is acknowledged", () => {
  const goal = { epoch: 7, partitions: of(2, 3) };
  const before = current(5, of(1, 2));
  const told = reconcile(before, goal, null, free);
  assert.deepEqual(shown(told), [5, 5, "unrevoked", [2], [1]]);
  assert.equal(reconcile(told, goal, null, free), told, "nothing said is nothing confirmed");
  assert.equal(reconcile(told, goal, of(1, 2), free), told);
  assert.deepEqual(shown(reconcile(told, goal, of(2), free)), [7, 5, "stable", [2, 3], []]);
});

Deno.test("A member that has already released its revoked partitions advances at once", () => {
  const after = reconcile(current(5, of(1, 2)), { epoch: 6, partitions: of(3) }, of(), free);
  assert.deepEqual(shown(after), [6, 5, "stable", [3], []]);
});

Deno.test("Reconciliation applies a changed target once the pending revocation is acknowledged", () => {
  const told = current(5, of(2), { state: "unrevoked", revoking: of(1) });
  const again = reconcile(told, { epoch: 8, partitions: of(1) }, of(2), free);
  assert.deepEqual(shown(again), [5, 5, "unrevoked", [], [2]]);
  assert.deepEqual(shown(reconcile(again, { epoch: 8, partitions: of(1) }, of(), free)), [8, 5, "stable", [1], []]);
});

Deno.test("Reconciliation assigns partitions as other members release them, within one member epoch", () => {
  const goal = { epoch: 6, partitions: of(1, 2, 3) };
  const taken = new Set([2, 3]);
  const isTaken = (_: string, partition: number) => taken.has(partition);
  const first = reconcile(current(5, of()), goal, null, isTaken);
  assert.deepEqual(shown(first), [6, 5, "unreleased", [1], []]);
  const waiting = reconcile(first, goal, of(1), isTaken);
  assert.equal(reconcile(waiting, goal, of(1), isTaken), waiting);
  taken.delete(2);
  const second = reconcile(first, goal, of(1), isTaken);
  assert.deepEqual(shown(second), [6, 6, "unreleased", [1, 2], []]);
  taken.clear();
  assert.deepEqual(shown(reconcile(second, goal, null, isTaken)), [6, 6, "stable", [1, 2, 3], []]);
});

Deno.test("Reconciliation can revoke partitions from a member that waits for unreleased ones", () => {
  const waiting = current(6, of(1), { state: "unreleased" });
  const after = reconcile(waiting, { epoch: 7, partitions: of(2) }, null, free);
  assert.deepEqual(shown(after), [6, 6, "unrevoked", [], [1]]);
});

Deno.test("A second revocation drops the assignment epochs of the partitions that the first one revoked", () => {
  const first = reconcile(
    reconcile(INITIAL_ASSIGNMENT, { epoch: 2, partitions: of(1, 2, 3) }, null, free),
    { epoch: 3, partitions: of(1, 2) },
    null,
    free,
  );
  const second = reconcile(first, { epoch: 4, partitions: of(1) }, of(1, 2), free);
  assert.deepEqual(second.assignedAt, new Map([["t", new Map([[1, 2], [2, 2]])]]));
});
