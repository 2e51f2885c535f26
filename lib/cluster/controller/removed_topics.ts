/**
 * Keeps a name from having two topics at once. A broker serves a deleted topic until it applies an assignment without
 * that topic. So another topic of that name enters the assignment only when all live brokers have done so, whichever
 * process has created or restored it. Pure.
 *
 * Names are compared in lower case, because on some volumes such names share a folder.
 */

import type { Assignment, RemovedTopic } from "../membership/assignment.ts";
import type { PlannedTopic } from "./assignment_plan.ts";

/** Returns the removals in `assignment` that a live broker has yet to apply. */
export function pendingRemovals(
  assignment: Assignment | null,
  live: readonly { readonly assignmentVersion: number }[],
): RemovedTopic[] {
  const appliedVersion = Math.min(...live.map(({ assignmentVersion }) => assignmentVersion));
  return assignment?.removed?.filter(({ version }) => version > appliedVersion) ?? [];
}

/**
 * Returns the topics and the removals of the assignment that follows `previous`.
 * @param stored the topics on the volume
 * @param pending the result of {@link pendingRemovals}
 */
export function withoutReusedNames(
  stored: readonly PlannedTopic[],
  previous: Assignment | null,
  pending: readonly RemovedTopic[],
): { topics: PlannedTopic[]; removed: RemovedTopic[] } {
  const version = (previous?.assignmentVersion ?? 0) + 1;
  const assigned = previous?.topics ?? [];
  const storedIds = new Map(stored.map(({ name, topicId }) => [name, topicId]));
  const assignedIds = new Map(assigned.map(({ name, topicId }) => [name, topicId]));
  const gone = assigned.filter(({ name, topicId }) => storedIds.get(name) !== topicId);
  const removed = [...pending, ...gone.map(({ name }) => ({ name: name.toLowerCase(), version }))];
  const blocked = new Set(removed.map(({ name }) => name));
  const topics = stored.filter(({ name, topicId }) =>
    assignedIds.get(name) === topicId || !blocked.has(name.toLowerCase())
  );
  return { topics, removed };
}
