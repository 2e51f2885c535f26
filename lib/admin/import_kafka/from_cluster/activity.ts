/** Finds the clients that still use the source's topics, by comparing two observations of end offsets and groups. */

import { mapLimited } from "../../../base/async/map_limited.ts";
import { retry } from "../../../base/async/retry.ts";
import type { Clock } from "../../../base/clock.ts";
import { counted } from "../../../base/counted.ts";
import { ErrorCode, isRetriable } from "../../../base/errors.ts";
import { partitionKey } from "../../../base/topic_partition.ts";
import { BrokerRefusal } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { ConnectionFailure } from "../../../network/client/connection.ts";
import { CLIENT_BACKOFF } from "../../../network/client/leaders.ts";
import { LATEST } from "../../../network/client/offsets.ts";
import { listTransactionsRequest } from "../../../protocol/messages/list_transactions.ts";
import {
  committedOffsets,
  type CommittedPartitionOffset,
  describeGroup,
  type ListedGroup,
  listGroups,
} from "../../operations/groups.ts";
import { type ListedTransaction, listTransactions } from "../../operations/transactions.ts";
import { ImportError } from "../outcome.ts";
import { isSourceFailure, type Source, SourceProblem, type SourceTopic } from "./source.ts";
import type { TopicCopy } from "./topic_copy.ts";

/** A group, as far as it concerns the observed topics. */
export interface ObservedGroup {
  readonly groupId: string;
  readonly offsets: readonly CommittedPartitionOffset[];
  /** Client IDs and hosts. */
  readonly members: readonly string[];
}

export interface Observation {
  /** When the observation was complete, in monotonic ms. */
  readonly endedMs: number;
  readonly topics: readonly SourceTopic[];
  /** By {@link partitionKey}. Read after the groups, so a caught-up group's offsets never exceed these end offsets. */
  readonly endOffsets: ReadonlyMap<string, number>;
  readonly groups: readonly ObservedGroup[];
  readonly shareGroups: readonly string[];
  /** The groups whose offsets this user may not read. */
  readonly deniedGroups: readonly string[];
}

const GROUPS_AT_ONCE = 32;

/** Looks at the selected topics for which `isWanted` holds. Waits for a failover. @throws {ImportError} */
export async function observe(
  source: Source,
  clock: Clock,
  isWanted: (topic: string) => boolean,
): Promise<Observation> {
  const { client } = source;
  const look = async () => {
    const metadata = await source.metadata();
    if (metadata.lacksCoordinator) throw new BrokerRefusal("some groups", ErrorCode.COORDINATOR_NOT_AVAILABLE);
    const topics = metadata.topics.filter(({ name }) => isWanted(name));
    const groups = await observeGroups(client, new Set(topics.map(({ name }) => name)));
    return { ...groups, topics, endOffsets: await endOffsetsOf(source, topics), endedMs: clock.monotonicMs() };
  };
  const isPassing = (error: unknown) =>
    error instanceof BrokerRefusal ? isRetriable(error.code) : isSourceFailure(error);
  return await retry(clock, look, { backoff: CLIENT_BACKOFF, timeoutMs: client.timeoutMs, isRetriable: isPassing });
}

/** Returns the end of each partition, by {@link partitionKey}. @throws {ConnectionFailure} @throws {ImportError} */
export async function endOffsetsOf(source: Source, topics: readonly SourceTopic[]): Promise<Map<string, number>> {
  const endOffsets = new Map<string, number>();
  for (const [key, end] of await source.offsetsAt(topics.flatMap(({ partitions }) => partitions), LATEST)) {
    if (end instanceof SourceProblem) {
      throw end.isTransient ? new ConnectionFailure(end.text) : new ImportError(end.text);
    }
    endOffsets.set(partitionKey(key), end.offset);
  }
  return endOffsets;
}

/** Returns whether two observations have found the same records and the same committed offsets. */
export function isUnchanged(before: Observation, after: Observation): boolean {
  return grownTopics(before, after).length + committingGroups(before, after).length === 0;
}

/** Returns a sentence for each client that a cut-over would leave behind. The copies must have reached `after`. */
export async function activeClients(
  client: ClusterClient,
  copies: ReadonlyMap<string, TopicCopy>,
  [before, after]: readonly [Observation, Observation],
): Promise<string[]> {
  const grown = grownTopics(before, after);
  const writersOf = (topic: string) =>
    new Set(copies.get(topic)?.partitions.flatMap(({ producers }) => [...producers]));
  const open = new Set(copies.values().flatMap((copy) => openProducersOf(copy)));
  const transactions = await transactionsOf(client, [...open, ...grown.flatMap(({ name }) => [...writersOf(name)])]);
  const committing = committingGroups(before, after);
  const hasLag = ({ topic, partition, offset }: CommittedPartitionOffset) =>
    offset < (copies.get(topic)?.partitions[partition]?.log.dataEndOffset ?? 0);
  const reading = after.groups.filter((group) =>
    !committing.includes(group) && group.members.length > 0 && group.offsets.some(hasLag)
  );
  // The outcome is decided, and its markers may be in some partitions only.
  const ending = transactions.filter(({ producerId, state }) => state === "PrepareCommit" && open.has(producerId));
  return [
    ...grown.map(({ name }) => {
      const writers = Array.from(writersOf(name), (producerId) => producerText(producerId, transactions));
      return `${name} is still being written${writers.length > 0 ? `, by ${writers.join(", ")}` : ""}`;
    }),
    ...committing.map((group) => `the group ${group.groupId} still commits offsets${membersText(group)}`),
    ...reading.map((group) => `the group ${group.groupId} has members and records left to read${membersText(group)}`),
    ...ending.map(({ transactionalId }) => `the transaction of ${transactionalId} is being committed`),
  ];
}

/** Returns a sentence for each topic in which a cut-over aborts transactions. */
export async function abortedTransactions(client: ClusterClient, copies: readonly TopicCopy[]): Promise<string[]> {
  const transactions = await transactionsOf(client, copies.flatMap(openProducersOf));
  return copies.flatMap((copy) => {
    const producers = openProducersOf(copy).map((producerId) => producerText(producerId, transactions));
    if (producers.length === 0) return [];
    return `${copy.name}: aborted ${counted(producers.length, "open transaction")}, of ${producers.join(", ")}.`;
  });
}

/** Formats a group's members: ` (billing-1 at 10.0.0.7)`; empty without members. */
export function membersText({ members }: ObservedGroup): string {
  return members.length === 0 ? "" : ` (${members.join(", ")})`;
}

function openProducersOf({ partitions, producerIds }: TopicCopy): number[] {
  return [...new Set(partitions.flatMap(({ log }) => log.openProducerIds))].map((id) => producerIds.atSource(id));
}

/** Lists the transactions of these producers. Empty before Kafka 3.0, which introduced ListTransactions. */
async function transactionsOf(client: ClusterClient, ids: readonly number[]): Promise<ListedTransaction[]> {
  const producerIds = [...new Set(ids)].filter((id) => id >= 0);
  if (producerIds.length === 0 || !await client.serves((await client.nodeIds())[0], listTransactionsRequest)) return [];
  return await listTransactions(client, { producerIds });
}

function producerText(producerId: number, transactions: readonly ListedTransaction[]): string {
  const transaction = transactions.find((one) => one.producerId === producerId);
  if (transaction !== undefined) return `the transactional ID ${transaction.transactionalId}`;
  return producerId < 0 ? "a producer without idempotence" : `the producer ID ${producerId}`;
}

function grownTopics(before: Observation, after: Observation): SourceTopic[] {
  const formerIds = new Map(before.topics.map(({ name, topicId }) => [name, topicId]));
  return after.topics.filter(({ name, topicId, partitions }) =>
    formerIds.get(name) !== topicId ||
    partitions.map(partitionKey).some((key) => before.endOffsets.get(key) !== after.endOffsets.get(key))
  );
}

function committingGroups(before: Observation, after: Observation): ObservedGroup[] {
  const textOf = ({ offsets }: ObservedGroup) => offsets.map((one) => `${partitionKey(one)}@${one.offset}`).join();
  const former = new Map(before.groups.map((group) => [group.groupId, textOf(group)]));
  return after.groups.filter((group) => (former.get(group.groupId) ?? "") !== textOf(group));
}

async function observeGroups(client: ClusterClient, topics: ReadonlySet<string>) {
  const listed = await listGroups(client);
  const deniedGroups: string[] = [];
  const observed = await mapLimited(listed.filter(({ type }) => type !== "share"), GROUPS_AT_ONCE, async (group) => {
    try {
      return await observeGroup(client, group, topics);
    } catch (error) {
      const code = error instanceof BrokerRefusal ? error.code : null;
      if (code === ErrorCode.GROUP_AUTHORIZATION_FAILED) deniedGroups.push(group.groupId);
      else if (code !== ErrorCode.GROUP_ID_NOT_FOUND) throw error;
    }
  });
  return {
    groups: observed.flatMap((group) => group && group.offsets.length + group.members.length > 0 ? group : []),
    shareGroups: listed.filter(({ type }) => type === "share").map(({ groupId }) => groupId),
    deniedGroups,
  };
}

async function observeGroup(
  client: ClusterClient,
  { groupId, state }: ListedGroup,
  topics: ReadonlySet<string>,
): Promise<ObservedGroup> {
  const offsets = (await committedOffsets(client, groupId)).filter(({ topic }) => topics.has(topic));
  const all = state === "Empty" ? [] : (await describeGroup(client, groupId)).members;
  // During a rebalance, no member has partitions.
  const isRebalancing = offsets.length > 0 && all.every(({ partitions }) => partitions.length === 0);
  const members = all.filter(({ partitions }) => isRebalancing || partitions.some(({ topic }) => topics.has(topic)));
  return { groupId, offsets, members: members.map(({ clientId, host }) => `${clientId} at ${host}`) };
}
