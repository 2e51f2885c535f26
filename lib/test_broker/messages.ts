/** Reads and changes the requests and responses of any API, by the names that their fields have in common. */

import type { Broker } from "../broker/handlers/shared/served_broker.ts";
import { DeferredReply, deferReply, type Reply, ReplyWithRelease } from "../network/server/handler.ts";

/** A message, or a struct in one. */
export type Part = Readonly<Record<string, unknown>>;

/** A topic that a request names, or one of its partitions. */
export interface Place {
  readonly topic: string;
  readonly partition?: number | undefined;
  /** In a commit. */
  readonly offset?: unknown;
}

/** What a client's request is about. */
export interface RequestSummary {
  readonly api: string;
  readonly clientId: string;
  /** The node id of the broker that got it. */
  readonly broker: number;
  readonly groups: readonly string[];
  readonly memberId?: string | undefined;
  /** Null if it is about all topics. */
  readonly places: readonly Place[] | null;
}

export type TopicNames = Pick<Broker["topics"], "get" | "getById">;

/** The fields in which requests name groups. */
export const GROUP_FIELDS: readonly string[] = ["groupId", "groups", "groupIds", "groupsNames", "coordinatorKeys"];

/** The APIs whose requests name topics, and need a permission on each. */
export const TOPIC_APIS: readonly string[] = [
  "AddPartitionsToTxn",
  "AlterConfigs",
  "AlterShareGroupOffsets",
  "CreatePartitions",
  "CreateTopics",
  "DeleteRecords",
  "DeleteShareGroupOffsets",
  "DeleteTopics",
  "DescribeConfigs",
  "DescribeProducers",
  "DescribeShareGroupOffsets",
  "DescribeTopicPartitions",
  "Fetch",
  "IncrementalAlterConfigs",
  "ListOffsets",
  "Metadata",
  "OffsetCommit",
  "OffsetDelete",
  "OffsetFetch",
  "OffsetForLeaderEpoch",
  "Produce",
  "ShareAcknowledge",
  "ShareFetch",
  "TxnOffsetCommit",
];

export function groupsIn(request: Part): string[] {
  const named = [...GROUP_FIELDS, "key"].flatMap((field) => request[field] ?? []) as (string | Part)[];
  return [...new Set(named.map((one) => typeof one === "string" ? one : `${one.groupId}`))].filter(Boolean);
}

/** Returns the topics and partitions in a request of one of {@link TOPIC_APIS}; null if it asks for all. */
export function placesIn(part: Part, topics: TopicNames): Place[] | null {
  if (part.topics === null) return null;
  const topic = topicOf(part, topics);
  if (topic !== undefined) {
    const partitions = childrenOf(part).filter((child) => partitionOf(child) !== undefined);
    if (partitions.length === 0) return [{ topic }];
    return partitions.map((child) => ({ topic, partition: partitionOf(child), offset: child.committedOffset }));
  }
  const below = childrenOf({ ...part, forgottenTopicsData: null }).map((child) => placesIn(child, topics));
  if (below.includes(null)) return null;
  return [...(part.topicNames as string[] ?? []).map((topic) => ({ topic })), ...below.flat() as Place[]];
}

export function topicOf(part: Part, topics: TopicNames): string | undefined {
  const name = part.name || part.topic || part.topicName || part.resourceName;
  return name as string || topics.getById(`${part.topicId}`)?.name;
}

export function partitionOf(part: Part): number | undefined {
  return part[partitionField(part)] as number | undefined;
}

export function partitionField(part: Part): string {
  return "partitionIndex" in part ? "partitionIndex" : "index" in part ? "index" : "partition";
}

/** Changes the structs of a topic, or of a partition. Handlers share parts between responses, so these are copied. */
export function changedAt(part: Part, place: Place, topics: TopicNames, change: (part: Part) => Part): Part {
  const topic = topicOf(part, topics);
  if (topic === undefined) return mapChildren(part, (child) => changedAt(child, place, topics, change));
  if (topic !== place.topic) return part;
  if (place.partition === undefined) return change(part);
  return mapChildren(part, (child) => partitionOf(child) === place.partition ? change(child) : child);
}

/** Changes the struct of each partition. */
export function withPartitions(part: Part, change: (partition: Part) => Part): Part {
  return mapChildren(part, (child) => partitionOf(child) === undefined ? withPartitions(child, change) : change(child));
}

/** Returns the same object if `change` has changed none of its structs. */
export function mapChildren(part: Part, change: (child: Part) => Part): Part {
  let copy = part;
  for (const [name, value] of Object.entries(part)) {
    if (!Array.isArray(value)) continue;
    const changed = value.map((one) => isStruct(one) ? change(one) : one);
    if (changed.some((one, at) => one !== value[at])) copy = { ...copy, [name]: changed };
  }
  return copy;
}

function childrenOf(part: Part): Part[] {
  return Object.values(part).filter(Array.isArray).flat().filter(isStruct);
}

function isStruct(value: unknown): value is Part {
  return typeof value === "object" && value !== null && !ArrayBuffer.isView(value);
}

/** Changes a response when it is ready, without holding up the next request. */
export function changedReply(
  reply: Reply<Part>,
  change: (response: Part | null) => Part | null | Promise<Part | null>,
): Reply<Part> {
  const changed = async () => {
    while (reply instanceof DeferredReply) reply = await reply.reply;
    if (!(reply instanceof ReplyWithRelease)) return await change(reply);
    try {
      return new ReplyWithRelease((await change(reply.response))!, reply.release);
    } catch (error) {
      reply.release();
      throw error;
    }
  };
  return deferReply(changed());
}

/** Returns a line such as `Produce invoices/0 from billing-1`. */
export function describeRequest({ api, clientId, groups, places }: RequestSummary): string {
  const named = places?.map(({ topic, partition }) => partition === undefined ? topic : `${topic}/${partition}`) ?? [];
  const shown = named.length > 6 ? [...named.slice(0, 5), `and ${named.length - 5} more`] : named;
  return [api, ...shown, ...groups.map((group) => `for group ${group}`), clientId && `from ${clientId}`].join(" ")
    .trim();
}
