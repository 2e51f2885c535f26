/**
 * Validates requests to create topics or partitions. The checks are pure and use Kafka's order and error codes. A valid
 * request yields a plan with all defaults filled in.
 *
 * A partition has one copy, on the shared volume. The replication factor is checked against the number of brokers, as
 * in Kafka, and gives the length of its list of possible leaders.
 */

import { limitReached } from "../../base/client.ts";
import { ErrorCode, isRefusal, type Refusal, refuse } from "../../base/errors.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { dataFoldersOf, isCordoned } from "../../config/data_folder_settings.ts";
import { overridesConflict, parseOverrides, type TopicOverrides } from "../../config/topic_config.ts";
import { collisionKey, internalTopicRefusal, METADATA_TOPIC, topicNameProblem } from "./topic_name.ts";
import type { TopicContent } from "./topic_staging.ts";

/** Most partitions that one request may create, as in Kafka. */
export const MAX_PARTITIONS_PER_REQUEST = 10000;

/** A manual replica assignment for one new partition. */
export interface ManualAssignment {
  readonly partitionIndex: number;
  readonly brokerIds: readonly number[];
}

/** A requested topic; -1 means the broker's default. */
export interface TopicSpec {
  readonly name: string;
  readonly numPartitions: number;
  readonly replicationFactor: number;
  readonly assignments: readonly ManualAssignment[];
  readonly configs: readonly { readonly name: string; readonly value: string | null }[];
}

/** Manually assigned replica lists, by partition: the brokers that may lead, the preferred one first. */
export type ManualLeaders = ReadonlyMap<number, readonly number[]>;

/** A topic that can be created. */
export interface TopicPlan {
  readonly name: string;
  readonly partitionCount: number;
  readonly replicationFactor: number;
  readonly overrides: TopicOverrides;
  readonly leaders: ManualLeaders;
  /** See `StoredTopic`. */
  readonly origins?: readonly string[] | undefined;
  readonly lifeId?: string | undefined;
  /** For a topic that does not begin empty. */
  readonly content?: TopicContent & {
    /** Called when all is written. If it throws, the topic is not created. */
    beforeCommit(topicId: string): Promise<void>;
    /** The same under the change lock. */
    requireConditions?(): void;
    /** Takes charge of the staged topic, if that is to take the place of a live one. */
    readonly replace?: ((topicId: string) => Promise<unknown>) | undefined;
  };
}

/** The cluster state that the checks need. */
export interface PlanContext {
  /** Returns the names of existing topics with this collision key. */
  namesLike(key: string): readonly string[];
  /** Ids of the registered brokers, whether or not they are up. */
  readonly brokerIds: readonly number[];
  readonly config: BrokerConfig;
}

/** Returns the plan for a new topic, or a refusal. */
export function planTopic(spec: TopicSpec, cluster: PlanContext): TopicPlan | Refusal {
  const nameProblem = topicNameProblem(spec.name);
  if (nameProblem !== null) return refuse(ErrorCode.INVALID_TOPIC_EXCEPTION, nameProblem);
  const internal = internalTopicRefusal(spec.name, ErrorCode.TOPIC_ALREADY_EXISTS);
  if (internal !== null) return internal;
  // A topic of this name that an earlier version has created stays usable.
  if (spec.name === METADATA_TOPIC) return refuse(ErrorCode.INVALID_REQUEST, `the name ${spec.name} is reserved`);
  const taken = nameTaken(spec.name, cluster.namesLike(collisionKey(spec.name)));
  if (taken !== null) return taken;
  const overrides = planOverrides(spec, cluster.config);
  if (isRefusal(overrides)) return overrides;
  const nowhere = noFolder(cluster);
  if (nowhere !== null) return nowhere;
  const shape = spec.assignments.length > 0 ? shapeByAssignment(spec, cluster) : shapeByNumbers(spec, cluster);
  return isRefusal(shape) ? shape : { name: spec.name, overrides, ...shape };
}

/** Refuses a name if there are topics with its collision key. `alike` are their names. */
export function nameTaken(name: string, alike: readonly string[]): Refusal | null {
  if (alike.length === 0) return null;
  if (alike.includes(name)) return refuse(ErrorCode.TOPIC_ALREADY_EXISTS, `topic ${name} already exists`);
  // Unlike Kafka, kaas does not name the other topic: the caller may have no right to describe it.
  const problem = `topic name ${name} collides with an existing topic ("." and "_" count as the same)`;
  return refuse(ErrorCode.INVALID_TOPIC_EXCEPTION, problem);
}

/** Returns the number of partitions that a new topic would have. The number may be invalid. */
export function requestedPartitions({ numPartitions, assignments }: TopicSpec, config: BrokerConfig): number {
  if (assignments.length > 0) return assignments.length;
  return numPartitions === -1 ? config.get("num.partitions") : numPartitions;
}

/**
 * Returns POLICY_VIOLATION if a request creates too many partitions, and otherwise null.
 * @param counts the new partitions of each topic in the request
 */
export function totalPartitionsRefusal(counts: readonly number[]): Refusal | null {
  // An invalid count must not make room for other topics.
  const total = counts.reduce((sum, count) => sum + Math.max(1, count), 0);
  return total > MAX_PARTITIONS_PER_REQUEST ? tooMany(total) : null;
}

type Shape = Pick<TopicPlan, "partitionCount" | "replicationFactor" | "leaders">;

function planOverrides(spec: TopicSpec, config: BrokerConfig): TopicOverrides | Refusal {
  // As in Kafka, the last value of a repeated name counts.
  const texts = new Map<string, string>();
  for (const { name, value } of spec.configs) {
    if (value === null) return refuse(ErrorCode.INVALID_CONFIG, `${name} has no value`);
    texts.set(name, value);
  }
  const overrides = parseOverrides(texts);
  if (isRefusal(overrides)) return overrides;
  return overridesConflict(overrides, config) ?? overrides;
}

function shapeByNumbers(spec: TopicSpec, cluster: PlanContext): Shape | Refusal {
  const { numPartitions, replicationFactor } = spec;
  if (replicationFactor < -1 || replicationFactor === 0) {
    const problem = `replication factor ${replicationFactor} is neither -1 (the default) nor positive`;
    return refuse(ErrorCode.INVALID_REPLICATION_FACTOR, problem);
  }
  if (numPartitions < -1 || numPartitions === 0) {
    const problem = `${numPartitions} partitions is neither -1 (the default) nor positive`;
    return refuse(ErrorCode.INVALID_PARTITIONS, problem);
  }
  if (replicationFactor > cluster.brokerIds.length) {
    const problem = `replication factor ${replicationFactor} is more than the ${cluster.brokerIds.length} brokers`;
    return refuse(ErrorCode.INVALID_REPLICATION_FACTOR, problem);
  }
  const partitionCount = requestedPartitions(spec, cluster.config);
  if (partitionCount > MAX_PARTITIONS_PER_REQUEST) return tooMany(partitionCount);
  // A default that was written for a larger cluster must not keep topics from being created.
  const fallback = Math.max(1, Math.min(cluster.config.get("default.replication.factor"), cluster.brokerIds.length));
  return {
    partitionCount,
    replicationFactor: replicationFactor === -1 ? fallback : replicationFactor,
    leaders: new Map(),
  };
}

function shapeByAssignment(spec: TopicSpec, cluster: PlanContext): Shape | Refusal {
  if (spec.replicationFactor !== -1) {
    const problem = "with a manual assignment the replication factor must be -1";
    return refuse(ErrorCode.INVALID_REQUEST, problem);
  }
  if (spec.numPartitions !== -1) {
    return refuse(ErrorCode.INVALID_REQUEST, "with a manual assignment the number of partitions must be -1");
  }
  if (spec.assignments.length > MAX_PARTITIONS_PER_REQUEST) return tooMany(spec.assignments.length);
  const leaders = new Map<number, readonly number[]>();
  const replicationFactor = spec.assignments[0].brokerIds.length;
  for (const { partitionIndex, brokerIds } of spec.assignments) {
    if (leaders.has(partitionIndex)) {
      return refuse(ErrorCode.INVALID_REPLICA_ASSIGNMENT, `partition ${partitionIndex} is assigned more than once`);
    }
    const refusal = replicasRefusal(brokerIds, cluster.brokerIds, replicationFactor);
    if (refusal !== null) return refusal;
    leaders.set(partitionIndex, brokerIds);
  }
  for (let index = 0; index < leaders.size; index++) {
    if (!leaders.has(index)) {
      const problem = `partitions must be numbered from 0 without a gap, ${index} is missing`;
      return refuse(ErrorCode.INVALID_REPLICA_ASSIGNMENT, problem);
    }
  }
  return { partitionCount: leaders.size, replicationFactor, leaders };
}

/** Refuses a replica list unless it has `factor` different brokers out of `known`. */
export function replicasRefusal(
  brokerIds: readonly number[],
  known: readonly number[],
  factor = brokerIds.length,
): Refusal | null {
  const refuseAssignment = (problem: string) => refuse(ErrorCode.INVALID_REPLICA_ASSIGNMENT, problem);
  if (brokerIds.length === 0) return refuseAssignment("a partition is assigned to no broker");
  if (new Set(brokerIds).size < brokerIds.length) {
    return refuseAssignment("a partition is assigned to one broker twice");
  }
  if (brokerIds.length !== factor) {
    return refuseAssignment(`a partition is assigned to ${brokerIds.length} brokers, another one to ${factor}`);
  }
  const unknown = brokerIds.find((id) => !known.includes(id));
  return unknown === undefined ? null : refuseAssignment(`there is no broker ${unknown}`);
}

/** A request for more partitions. `assignments` lists the brokers of each new one; `null` assigns automatically. */
export interface PartitionsSpec {
  readonly count: number;
  readonly assignments: readonly { readonly brokerIds: readonly number[] }[] | null;
}

/** Returns the manually assigned leaders of the new partitions (possibly none), or a refusal. */
export function planPartitions(
  spec: PartitionsSpec,
  present: { readonly name: string; readonly partitionCount: number; readonly replicationFactor?: number | undefined },
  cluster: PlanContext,
): { readonly leaders: ManualLeaders } | Refusal {
  const { count, assignments } = spec;
  if (count === present.partitionCount) {
    return refuse(ErrorCode.INVALID_PARTITIONS, `topic ${present.name} has ${count} partitions already`);
  }
  if (count < present.partitionCount) {
    const problem = `topic ${present.name} has ${present.partitionCount} partitions, ${count} would be fewer`;
    return refuse(ErrorCode.INVALID_PARTITIONS, problem);
  }
  const additional = count - present.partitionCount;
  if (additional > MAX_PARTITIONS_PER_REQUEST) return tooMany(additional);
  const nowhere = noFolder(cluster);
  if (nowhere !== null) return nowhere;
  const leaders = new Map<number, readonly number[]>();
  if (assignments === null) return { leaders };
  if (assignments.length !== additional) {
    const problem = `${additional} partitions are to be added, but ${assignments.length} are assigned`;
    return refuse(ErrorCode.INVALID_REPLICA_ASSIGNMENT, problem);
  }
  for (const [index, { brokerIds }] of assignments.entries()) {
    const refusal = replicasRefusal(brokerIds, cluster.brokerIds, present.replicationFactor ?? 1);
    if (refusal !== null) return refusal;
    leaders.set(present.partitionCount + index, brokerIds);
  }
  return { leaders };
}

/** Refuses if all data folders are cordoned. Kafka excludes such a broker from replica placement. */
function noFolder({ config }: PlanContext): Refusal | null {
  if (!dataFoldersOf(config).every((folder) => isCordoned(config, folder))) return null;
  return refuse(ErrorCode.INVALID_REPLICATION_FACTOR, "every data folder is cordoned (cordoned.log.dirs)");
}

function tooMany(count: number): Refusal {
  limitReached("the bound on new partitions in a request");
  const problem = `${count} partitions in one request are more than the ${MAX_PARTITIONS_PER_REQUEST} allowed`;
  return refuse(ErrorCode.POLICY_VIOLATION, problem);
}
