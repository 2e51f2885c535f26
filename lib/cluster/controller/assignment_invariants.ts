/**
 * Checks that a plan keeps the rules on which fencing relies. It is independent of how the plan was made.
 *
 * Only the step from one assignment to the next is asserted. The previous assignment comes from the volume, so nothing is
 * assumed about its content.
 */

import { assert } from "../../base/errors.ts";
import { partitionKey } from "../../partition_state.ts";
import { type Assignment, leadershipKey, type PartitionAssignment } from "../membership/assignment.ts";
import type { Release } from "../membership/broker_record.ts";
import { indexOf } from "../membership/partition_index.ts";

interface BrokerSession {
  readonly id: string;
  readonly alive: boolean;
  readonly brokerEpoch: number;
  readonly released: readonly Release[];
}

/** @throws {AssertionError} */
export function assertValidStep(
  previous: Assignment | null,
  next: Assignment,
  brokers: readonly BrokerSession[],
): void {
  assert(next.assignmentVersion === (previous?.assignmentVersion ?? 0) + 1, "the assignment version must rise by one");
  const live = brokers.filter(({ alive }) => alive);
  const liveIds = new Set(live.map(({ id }) => id));
  const releases = new Set(
    live.flatMap(({ id, released }) => released.map((release) => `${id} ${leadershipKey(release)}`)),
  );
  const formerEpochs = new Map(previous?.brokers.map(({ id, brokerEpoch }) => [id, brokerEpoch]));
  const keepsSession = new Map(
    brokers.map(({ id, alive, brokerEpoch }) => [id, alive && formerEpochs.get(id) === brokerEpoch]),
  );
  const formerIds = new Map(previous?.topics?.map(({ name, topicId }) => [name, topicId]));
  // The epochs of a recreated topic begin again.
  const recreated = new Set(
    next.topics?.flatMap(({ name, topicId }) => (formerIds.get(name) ?? topicId) === topicId ? [] : name),
  );

  function brokenRule(before: PartitionAssignment | undefined, after: PartitionAssignment): string | null {
    if (!liveIds.has(after.broker)) return "its leader must be alive";
    if (before === undefined) return after.epoch >= 0 ? null : "its leader epoch must be at least 0";
    if (after.epoch === before.epoch) return after.broker === before.broker ? null : "a new leader needs a new epoch";
    if (!(after.epoch > before.epoch)) return "its leader epoch must not fall";
    const isStillLed = keepsSession.get(before.broker) && !releases.has(`${before.broker} ${leadershipKey(before)}`);
    return isStillLed ? "a live leader must release it first" : null;
  }

  for (const list of ["partitions", "coordinators"] as const) {
    const former = indexOf(previous?.[list] ?? []);
    next[list]?.forEach((entry, at) => {
      // Versions share their unchanged entries, which keeps this check cheap in a large cluster.
      if (entry === former.entries[at]) return;
      const before = recreated.has(entry.topic) ? undefined : former.get(entry.topic, entry.partition);
      const rule = brokenRule(before, entry);
      if (rule !== null) assert(isMalformed(former.entries, entry), `${partitionKey(entry)}: ${rule}`);
    });
  }
}

/** Returns whether the previous file lists a partition twice, or with an epoch that cannot rise. No step is valid then. */
function isMalformed(entries: readonly PartitionAssignment[], { topic, partition }: PartitionAssignment): boolean {
  const listed = entries.filter((entry) => entry.topic === topic && entry.partition === partition);
  return listed.length > 1 || listed.some(({ epoch }) => epoch > Number.MAX_SAFE_INTEGER);
}
