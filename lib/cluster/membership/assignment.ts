/**
 * The assignment of partitions to leaders; see `assignment_file.ts`. Only the controller writes it. A file
 * whose controller epoch differs from that of the controller lease is from a deposed controller and is ignored.
 */

import * as z from "zod";
import { partitionKey } from "../../partition_state.ts";

const partitionSchema = z.looseObject({
  topic: z.string(),
  partition: z.int().nonnegative(),
  broker: z.string(),
  epoch: z.int().nonnegative(),
  role: z.string(),
  /** The next leader, once `broker` has closed the partition. */
  moveTo: z.string().optional(),
  /** The manually chosen leader. The partition returns to it whenever possible. */
  preferred: z.string().optional(),
  /** The brokers that should lead, the preferred one first. Absent with replication factor 1. */
  replicas: z.array(z.string()).min(1).optional(),
  /** Whether the partition stays away from its preferred leader until the next rebalance or election. */
  displaced: z.boolean().optional(),
  /** The length of a list that is still to be made, because the cluster has fewer brokers. */
  factor: z.int().positive().optional(),
  /** The brokers to avoid because the partition stalled on them, and the time of the last stall in wall-clock ms. */
  stalled: z.looseObject({ on: z.array(z.string()), atMs: z.number() }).optional(),
});

const somePartitionsSchema = z.array(partitionSchema).min(1);

/** Schema of the balance policy; see `balance_policy.ts`. */
export const balancePolicySchema = z.looseObject({
  /** Whether to balance by partition count or by bytes in and out. */
  by: z.enum(["count", "load"]),
  /** Incremented to clear all manually chosen leaders. */
  releases: z.int().nonnegative(),
  /** Incremented to ask for a rebalance. */
  requests: z.int().nonnegative().optional(),
});

const topicSchema = z.looseObject({
  name: z.string(),
  topicId: z.string(),
  /** Counts the reported changes. */
  revision: z.int(),
  /** A hash of the partition count and settings. It reveals a change whose broker died before reporting it. */
  digest: z.int().optional(),
});

const removedTopicSchema = z.looseObject({
  /** In lower case. */
  name: z.string(),
  /** The first assignment version without the topic. */
  version: z.int(),
});

const vacancySchema = z.looseObject({
  cause: z.string(),
  /** When the former leader stopped serving, by its wall clock. If it died, its last renewal. */
  sinceMs: z.number(),
  assignedMs: z.number(),
  /** The {@link leadershipKey} of each partition under its former leader. */
  ended: z.array(z.string()),
  /** By the same key: the offset below which the former leader has synced the log, if reported. */
  syncedOffsets: z.record(z.string(), z.int()).optional(),
});

export const assignmentSchema = z.looseObject({
  controllerEpoch: z.int().nonnegative(),
  assignmentVersion: z.int().nonnegative(),
  generatedAt: z.string(),
  controller: z.string(),
  brokers: z.array(z.looseObject({
    id: z.string(),
    health: z.string(),
    /** Whether the broker is "draining" because the others cannot reach it. */
    unreachable: z.boolean().optional(),
    /** Whether the broker is "dead", and will be "draining" when it is back. */
    drained: z.boolean().optional(),
    /** Whether the broker is "dead" without a sign that its connections were closed, so clients may still wait for it. */
    silent: z.boolean().optional(),
    /** Whether balancing waits before it gives the broker partitions again; see `returning_brokers.ts`. */
    returning: z.boolean().optional(),
    lastSeen: z.string(),
    /** Broker epoch: the epoch of the session that the broker leads in. */
    brokerEpoch: z.int().optional(),
    /** Number of the broker's topic changes that this assignment reflects. */
    changes: z.int().optional(),
  })),
  partitions: z.array(partitionSchema),
  /** The topics of `partitions`. */
  topics: z.array(topicSchema).optional(),
  /** The topics that some broker may still serve, although they have left; see `removed_topics.ts`. */
  removed: z.array(removedTopicSchema).optional(),
  /** Shards of the coordinators' state; `topic` is the kind of coordinator. */
  coordinators: z.array(partitionSchema).optional(),
  /** The policy used to plan this assignment. */
  balance: balancePolicySchema.optional(),
  /** A rebalance is due once the brokers have changed, and runs until nothing is left to move. Due if absent. */
  rebalance: z.enum(["due", "running", "done"]).optional(),
  vacancies: z.array(vacancySchema).optional(),
});

/** One partition's leader. `epoch` is the leader epoch. */
export type PartitionAssignment = z.infer<typeof partitionSchema>;

/** One topic. Brokers reread it from the volume when its entry changes. */
export type AssignedTopic = z.infer<typeof topicSchema>;

/** A topic that has left the assignment. */
export type RemovedTopic = z.infer<typeof removedTopicSchema>;

/** Partitions that have just got a new leader. Without this hint, a takeover is slower and has no metrics. */
export type Vacancy = z.infer<typeof vacancySchema>;
/** The whole file. Keys that kaas does not know are kept. */
export type Assignment = z.infer<typeof assignmentSchema>;

/** Validates the file's JSON. @throws {z.ZodError} */
export function parseAssignment(json: unknown): Assignment {
  return assignmentSchema.parse(json);
}

/** Validates one or more partitions of an assignment. @throws {z.ZodError} */
export function parsePartitions(json: unknown): PartitionAssignment[] {
  return somePartitionsSchema.parse(json);
}

/** Returns whether a partition avoids a broker, because it has stalled there. */
export function avoidsBroker({ stalled }: PartitionAssignment, broker: string): boolean {
  return stalled?.on.includes(broker) === true;
}

/** Returns whether an entry records a manually chosen replica list, whose first broker is to lead. */
export function hasManualReplicas(entry: PartitionAssignment, wanted: readonly string[]): boolean {
  return wanted[0] === entry.preferred && wanted.join() === (entry.replicas?.join() ?? entry.preferred) &&
    !avoidsBroker(entry, wanted[0]) && !entry.displaced;
}

/** Returns `topic/partition@epoch`. */
export function leadershipKey(entry: Pick<PartitionAssignment, "topic" | "partition" | "epoch">): string {
  return `${partitionKey(entry)}@${entry.epoch}`;
}

/** Returns whether `a` supersedes `b`. */
export function isNewerAssignment(a: Assignment, b: Assignment): boolean {
  return a.controllerEpoch > b.controllerEpoch ||
    (a.controllerEpoch === b.controllerEpoch && a.assignmentVersion > b.assignmentVersion);
}

/** Returns whether two assignments list the same topics in the same state. */
export function haveSameTopics({ topics: a = [] }: Assignment, { topics: b = [] }: Assignment): boolean {
  const isSame = (x: AssignedTopic, y: AssignedTopic) =>
    x.name === y.name && x.topicId === y.topicId && x.revision === y.revision && x.digest === y.digest;
  return a.length === b.length && a.every((topic, at) => isSame(topic, b[at]));
}

/** Whether an assignment lists a topic with this name and id. */
export function hasTopic(assignment: Assignment | null, topic: { name: string; topicId: string }): boolean {
  return assignment?.topics?.some(({ name, topicId }) => name === topic.name && topicId === topic.topicId) === true;
}
