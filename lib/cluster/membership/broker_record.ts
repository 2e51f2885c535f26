/**
 * A broker's registration in its session lease, `DATA/__cluster/brokers/<node id>.json`: its addresses, whether it is
 * draining, and the partitions that need action from the controller.
 */

import * as z from "zod";
import { parseLease } from "../lease/lease.ts";
import { brokerIdOf } from "./worker_ids.ts";

const partitionAt = z.object({
  topic: z.string(),
  partition: z.int(),
  epoch: z.int(),
  /** Distinguishes a recreated topic, whose epochs restart. Absent for shards. */
  topicId: z.string().nullish(),
  /** When the partition stopped being served, in wall-clock ms. Only for metrics. */
  endedMs: z.number().optional(),
  /** The offset below which its leader has synced the log. */
  syncedOffset: z.int().optional(),
});

const silenceSchema = z.object({
  /** For how long no majority of the brokers has reached this broker. */
  brokersMs: z.number(),
  /** For how long no client has written or read. */
  clientsMs: z.number(),
  /** Whether a majority has ever reached this process. Its address may simply be wrong. */
  wasReached: z.boolean(),
  /** The longest time that the broker has recently taken to look at its sockets. Stored records may lack it. */
  pollMs: z.number().optional(),
});

const recordSchema = z.looseObject({
  nodeId: z.int().nonnegative(),
  /** Whether the node id comes from a setting, so that the broker needs it again after a crash. */
  hasFixedId: z.boolean().optional(),
  rack: z.string().nullable(),
  listeners: z.array(z.looseObject({
    name: z.string(),
    host: z.string(),
    port: z.int(),
    /** Marks the listener at which other brokers authenticate. */
    interBroker: z.enum(["plain", "tls"]).optional(),
  })),
  /** How many workers this node's broker has, each with a record of its own; 1 if absent. */
  workers: z.int().positive().optional(),
  /** URL of the broker's health checks; null if it has none. */
  health: z.string().nullable().optional(),
  /** How clients can authenticate (`tls`, or a SASL mechanism in lower case), and `acls` if those are enforced. */
  security: z.array(z.string()).optional(),
  /** Whether the broker's health listener asks for authentication. Dedicated controllers then do so too. */
  healthNeedsLogin: z.boolean().optional(),
  /** The broker's `delete.topic.enable`, which the Kubernetes operator honors too; true if absent. */
  deletesTopics: z.boolean().optional(),
  /** Whether the broker's `delete.topic.retention.ms` was positive at its start; true if absent. */
  keepsDeletedTopics: z.boolean().optional(),
  /** The static settings that belong to the cluster, as this broker was started with them. */
  settings: z.record(z.string(), z.string()).optional(),
  /** See `rebalanceIntervalMs` in `balance_policy.ts`; 0 if absent. */
  rebalanceIntervalMs: z.number().nullish(),
  /** Set while all data folders are full: why. Dedicated controllers then create no partitions either. */
  noRoom: z.string().optional(),
  /** When this record was written, in wall-clock ms. Only for metrics. */
  writtenMs: z.number().optional(),
  /** Whether an operator has declared the broker gone permanently. The record then only preserves the broker epoch. */
  unregistered: z.boolean().optional(),
  /** What `reachability.ts` has measured. Only the first worker of a broker has it. */
  silence: silenceSchema.optional(),
  /** About how many partitions were handed over to the broker and are not open yet. Further moves wait for those. */
  takeovers: z.int().optional(),
  /** Whether the broker shuts down, and has closed its listeners before its files. */
  isClosing: z.boolean().optional(),
  /** Whether the broker asks to be drained. */
  draining: z.boolean(),
  /** Version of the assignment that it has applied. */
  assignmentVersion: z.int(),
  /**
   * Partitions that the broker has closed, or that stalled under that leader epoch. Listed until they are reassigned.
   */
  given: z.array(partitionAt.extend({ why: z.enum(["closed", "stalled"]) })),
  /** Leaders and replica lists chosen manually through this broker. Listed until the assignment includes them. */
  leaderChoices: z.array(
    z.object({ topic: z.string(), partition: z.int(), broker: z.string(), replicas: z.array(z.string()).optional() }),
  ),
  /**
   * Topic changes made through this broker: their count, and the latest names. If the controller has missed more
   * changes than are named, it reloads all topics.
   */
  changes: z.object({ count: z.int(), latest: z.array(z.string()) }),
});

/** A partition at a specific leader epoch. */
export type PartitionAtEpoch = z.infer<typeof partitionAt>;

export type Silence = z.infer<typeof silenceSchema>;

/** The broker-specific keys of the lease. */
export type BrokerRegistration = z.infer<typeof recordSchema>;

/** A partition that its leader has closed, or that has stalled. The key in the file is `given`. */
export type Release = BrokerRegistration["given"][number];

/** A preferred leader, or a replica list, that an operator has chosen. */
export type LeaderChoice = BrokerRegistration["leaderChoices"][number];

/** The whole file. */
export type BrokerRecord = BrokerRegistration & ReturnType<typeof parseLease>;

/** Validates the file's JSON. @throws {z.ZodError} */
export function parseBrokerRecord(json: unknown): BrokerRecord {
  return { ...recordSchema.parse(json), ...parseLease(json) };
}

/** Returns a record without the keys that every lease has. */
export function registrationOf(record: BrokerRecord): BrokerRegistration {
  return z.object(recordSchema.shape).parse(record);
}

/** Returns a broker's name in the assignment. */
export function brokerName(nodeId: number): string {
  return `kaas-${nodeId}`;
}

/** The inverse of {@link brokerName}. Returns -1 for any other name, such as that of a dedicated controller. */
export function nodeIdOf(name: string): number {
  return Number(/^kaas-(\d+)$/.exec(name)?.[1] ?? -1);
}

/** Returns the id of the broker whose worker has this name. */
export function brokerIdByName(name: string): number {
  return brokerIdOf(nodeIdOf(name));
}

/** Returns the listener at which other brokers reach a broker. */
export function listenerForBrokers(
  record: BrokerRegistration | undefined,
): BrokerRegistration["listeners"][number] | null {
  return record?.listeners.find(({ interBroker }) => interBroker) ?? null;
}

/** Returns whether a release refers to a deleted topic with the same name as `assigned`. */
export function isOfOtherTopic(
  { topicId }: PartitionAtEpoch,
  assigned: { readonly topicId: string } | undefined,
): boolean {
  return topicId != null && assigned !== undefined && assigned.topicId !== topicId;
}
