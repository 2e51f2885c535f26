/** Finds the clients that still use the source's topics, by comparing two observations of end offsets and groups. */

import { mapLimited } from "../../../base/async/map_limited.ts";
import { retry } from "../../../base/async/retry.ts";
import type { Clock } from "../../../base/clock.ts";
import { counted } from "../../../base/counted.ts";
import { ErrorCode, isRetriable } from "../../../base/errors.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import { BrokerRefusal } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { ConnectionFailure } from "../../../network/client/connection.ts";
import { CLIENT_BACKOFF } from "../../../network/client/leaders.ts";
import { EARLIEST, LATEST } from "../../../network/client/offsets.ts";
import { partitionKey } from "../../../partition_state.ts";
import type { NamedPartitions } from "../../../protocol/messages/consumer_protocol.ts";
import { listTransactionsRequest } from "../../../protocol/messages/list_transactions.ts";
import {
  committedOffsets,
  type CommittedPartitionOffset,
  describeGroup,
  type ListedGroup,
  listGroups,
  unstablePartitions,
} from "../../operations/groups.ts";
import { allSharePositions } from "../../operations/queues/share_offsets.ts";
import {
  activeProducers,
  type ListedTransaction,
  listTransactions,
  type TransactionFilter,
} from "../../operations/transactions.ts";
import { ImportError } from "../outcome.ts";
import { type Finding, findings } from "./findings.ts";
import {
  isSourceFailure,
  READ_COMMITTED,
  type Source,
  type SourcePartition,
  SourceProblem,
  type SourceTopic,
} from "./source.ts";
import type { TopicCopy } from "./topic_copy.ts";

/** A committed offset, or a share group's start offset (KIP-932). */
export interface Position extends CommittedPartitionOffset {
  /**
   * Of a share group: how many records it has yet to finish (KIP-1226); negative if the source does not tell. The start
   * offset that Kafka reports trails the last acknowledgements, so only the lag shows that a group has finished.
   */
  readonly lag?: number;
}

/** A group, as far as it concerns the observed topics. */
export interface ObservedGroup {
  readonly groupId: string;
  readonly isShare: boolean;
  readonly offsets: readonly Position[];
  /** All topics in which the group has positions, also those that are not observed. */
  readonly allTopics: ReadonlySet<string>;
  /** Where a share group has no start offset. Kafka stores none before the first acknowledgement. */
  readonly unstarted: readonly TopicPartition[];
  /** Where an open transaction may yet commit an offset. */
  readonly unstable: readonly TopicPartition[];
  /** Client IDs and hosts. */
  readonly members: readonly string[];
  /** The partitions of the members. */
  readonly assigned: readonly TopicPartition[];
}

interface Bounds {
  readonly startOffset: number;
  /** Below the end while a transaction is open. */
  readonly stableOffset: number;
  readonly endOffset: number;
}

export interface Observation {
  /** When the observation was complete, in monotonic ms. */
  readonly endedMs: number;
  readonly topics: readonly SourceTopic[];
  /** By {@link partitionKey}. Read after the groups, so a caught-up group's offsets never exceed these end offsets. */
  readonly bounds: ReadonlyMap<string, Bounds>;
  readonly groups: readonly ObservedGroup[];
  /** The groups whose offsets this user may not read. */
  readonly deniedGroups: readonly string[];
}

/** Two observations, which may be the same, and the copies that have reached the later one, by topic. */
export interface Watch {
  readonly before: Observation;
  readonly after: Observation;
  readonly copies: ReadonlyMap<string, TopicCopy>;
}

const GROUPS_AT_ONCE = 32;

/** Looks at the selected topics. Waits for a failover. @throws {ImportError} */
export async function observe(source: Source, clock: Clock): Promise<Observation> {
  const { client } = source;
  const look = async () => {
    const { topics, offsetsPartitions } = await source.metadata();
    // Brokers leave the groups that have no coordinator out of their lists.
    const lacksCoordinator = offsetsPartitions.some(({ leaderId }) => leaderId < 0);
    if (lacksCoordinator) throw new BrokerRefusal("some groups", ErrorCode.COORDINATOR_NOT_AVAILABLE);
    const keys = topics.flatMap(({ partitions }) => partitions);
    // Asking each group about each partition is slow on a large cluster, and finds more only in an open transaction.
    const asked = await mayHaveOpenCommits(source, offsetsPartitions) ? topics.map(namedPartitionsOf) : null;
    const groups = await observeGroups(client, { keys: new Set(keys.map(partitionKey)), asked });
    return { ...groups, topics, bounds: await boundsOf(source, keys), endedMs: clock.monotonicMs() };
  };
  const isPassing = (error: unknown) =>
    error instanceof BrokerRefusal ? isRetriable(error.code) : isSourceFailure(error);
  return await retry(clock, look, { backoff: CLIENT_BACKOFF, timeoutMs: client.timeoutMs, isRetriable: isPassing });
}

/**
 * Returns false only if no open transaction can hold a group's offsets. ListTransactions omits those that the user may not
 * describe, but in Kafka, they also hold back the last stable offset of `__consumer_offsets`. In kaas, they do not.
 */
async function mayHaveOpenCommits(source: Source, offsetsPartitions: readonly SourcePartition[]): Promise<boolean> {
  if (offsetsPartitions.length === 0) return true;
  try {
    const bounds = await boundsOf(source, offsetsPartitions);
    if (bounds.values().some(({ stableOffset, endOffset }) => stableOffset < endOffset)) return true;
    return (await listedTransactions(source.client, { states: ["Ongoing", "PrepareCommit"] })).length > 0;
  } catch (error) {
    if (error instanceof ImportError || isSourceFailure(error)) return true;
    throw error;
  }
}

function namedPartitionsOf({ name, partitions }: SourceTopic): NamedPartitions {
  return { topic: name, partitions: [...partitions.keys()] };
}

async function boundsOf(source: Source, keys: readonly SourcePartition[]): Promise<Map<string, Bounds>> {
  const offsetsAt = async (timestamp: number, isolationLevel?: number) => {
    const answers = await source.offsetsAt(keys, timestamp, isolationLevel);
    return keys.map((key) => {
      const answer = answers.get(key)!;
      if (!(answer instanceof SourceProblem)) return answer.offset;
      throw answer.isTransient ? new ConnectionFailure(answer.text) : new ImportError(answer.text);
    });
  };
  const starts = await offsetsAt(EARLIEST);
  const ends = await offsetsAt(LATEST);
  // Read last, so that a record which arrives in between does not look like an open transaction.
  const stables = await offsetsAt(LATEST, READ_COMMITTED);
  return new Map(
    keys.map((
      key,
      at,
    ) => [partitionKey(key), { startOffset: starts[at], stableOffset: stables[at], endOffset: ends[at] }]),
  );
}

/** Returns whether two observations have found the same records and the same committed offsets. */
export function isUnchanged(before: Observation, after: Observation): boolean {
  const textOf = ({ groups }: Observation) => groups.map((one) => `${one.groupId} ${offsetsText(one.offsets)}`).join();
  return grownTopics(before, after).length === 0 && textOf(before) === textOf(after);
}

/** Returns the IDs of the groups that have offsets in these topics. */
export function groupsIn({ groups }: Observation, topics: readonly string[]): string[] {
  const names = new Set(topics);
  return groups.filter(({ offsets }) => offsets.some(({ topic }) => names.has(topic))).map(({ groupId }) => groupId);
}

/**
 * The rule for producers: none still writes at the source. One with an open transaction does, since it may yet commit.
 * That also goes for a transaction that ListTransactions omits, because it omits those that the user may not describe.
 */
export async function activeWriters(
  client: ClusterClient,
  { before, after, copies }: Watch,
  published: { has(topic: string): boolean },
): Promise<Finding[]> {
  const grown = grownTopics(before, after).map(({ name }) => name).filter((name) => !published.has(name));
  const writersOf = (topic: string) => copies.get(topic)?.partitions.flatMap(({ producers }) => [...producers]) ?? [];
  const undecided = after.topics.flatMap(({ partitions }) => partitions).filter((key) => {
    const { stableOffset, endOffset } = after.bounds.get(partitionKey(key))!;
    return stableOffset < endOffset && !grown.includes(key.topic);
  });
  // Before Kafka 2.8, or without the right Read, the producers stay unnamed.
  const producers = await activeProducers(client, undecided).catch((error) =>
    isSourceFailure(error) ? [] : Promise.reject(error)
  );
  const open = producers.filter(({ transactionStart }) => transactionStart >= 0);
  const transactions = await transactionsOf(client, [
    ...grown.flatMap(writersOf),
    ...open.map((one) => one.producerId),
  ]);
  const named = (preposition: string, ids: readonly number[]) =>
    ids.length === 0
      ? ""
      : `, ${preposition} ${Array.from(new Set(ids), (id) => producerText(id, transactions)).join(", ")}`;
  // No API gives the client ID or host of a producer, so without a transactional ID its records are the only clue.
  const clueTo = (topic: string) => {
    const ids = writersOf(topic);
    if (ids.length > 0 && ids.every((id) => transactions.some(({ producerId }) => producerId === id))) return "";
    const formerEnd = (key: TopicPartition) => before.bounds.get(partitionKey(key))?.endOffset ?? 0;
    const key = after.topics.find(({ name }) => name === topic)!.partitions
      .find((key) => formerEnd(key) < after.bounds.get(partitionKey(key))!.endOffset);
    if (key === undefined) return "";
    const command = `kaas consume ${topic}:${key.partition} --from ${formerEnd(key)} -n 1 --json`;
    return `; to recognize the client by a new record, run "${command}" with the source as --bootstrap`;
  };
  const written = grown.map((name) => `${name} is still being written${named("by", writersOf(name))}${clueTo(name)}`);
  return [
    ...findings("client", written),
    ...Array.from(new Set(undecided.map(({ topic }) => topic)), (name): Finding => {
      const ids = open.filter(({ topic }) => topic === name).map(({ producerId }) => producerId);
      const text = `${name} has an open transaction at the source${named("of", ids)}`;
      return { kind: published.has(name) ? "risk" : "client", text };
    }),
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

/** Formats offsets: `12 in orders/0, 7 in orders/1`. */
export function offsetsText(offsets: readonly CommittedPartitionOffset[]): string {
  return offsets.map((one) => `${one.offset} in ${partitionKey(one)}`).sort().join(", ");
}

function openProducersOf({ partitions, producerIds }: TopicCopy): number[] {
  return [...new Set(partitions.flatMap(({ log }) => log.openProducerIds))].map((id) => producerIds.atSource(id));
}

async function transactionsOf(client: ClusterClient, ids: readonly number[]): Promise<ListedTransaction[]> {
  const producerIds = [...new Set(ids)].filter((id) => id >= 0);
  return producerIds.length === 0 ? [] : await listedTransactions(client, { producerIds });
}

/** Empty before Kafka 3.0, which introduced ListTransactions. */
async function listedTransactions(client: ClusterClient, filter: TransactionFilter): Promise<ListedTransaction[]> {
  const isServed = await client.serves((await client.nodeIds())[0], listTransactionsRequest);
  return isServed ? await listTransactions(client, filter) : [];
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
    partitions.map(partitionKey).some((key) => before.bounds.get(key)?.endOffset !== after.bounds.get(key)!.endOffset)
  );
}

interface GroupScope {
  /** The {@link partitionKey} of each observed partition. */
  readonly keys: ReadonlySet<string>;
  /** Where to look for offsets in open transactions; see {@link unstablePartitions}. */
  readonly asked: readonly NamedPartitions[] | null;
}

/** Unlike {@link observe}, does not wait for a failover. @throws {KafkaError} @throws {CommandFailure} */
export async function observeGroups(client: ClusterClient, scope: GroupScope) {
  const listed = await listGroups(client);
  const deniedGroups: string[] = [];
  const observed = await mapLimited(listed, GROUPS_AT_ONCE, async (group) => {
    try {
      return await observeGroup(client, group, scope);
    } catch (error) {
      const code = error instanceof BrokerRefusal ? error.code : null;
      if (code === ErrorCode.GROUP_AUTHORIZATION_FAILED) deniedGroups.push(group.groupId);
      else if (code !== ErrorCode.GROUP_ID_NOT_FOUND) throw error;
    }
  });
  const groups = observed.filter((group) => group !== undefined)
    .filter((group) =>
      [group.offsets, group.unstarted, group.unstable, group.members].some(({ length }) => length > 0)
    );
  return { groups, deniedGroups };
}

async function observeGroup(
  client: ClusterClient,
  { groupId, type, state }: ListedGroup,
  { keys, asked }: GroupScope,
): Promise<ObservedGroup> {
  const isShare = type === "share";
  const isObserved = (key: TopicPartition) => keys.has(partitionKey(key));
  // Read first, so that a transaction which commits in between shows in the offsets.
  const unstable = isShare ? [] : (await unstablePartitions(client, groupId, asked)).filter(isObserved);
  const positions = isShare
    ? (await allSharePositions(client, groupId)).map((one) => ({ ...one, metadata: "" }))
    : await committedOffsets(client, groupId);
  const offsets = positions.filter((one) => isObserved(one) && one.offset >= 0);
  const unstarted = positions.filter((one) => isObserved(one) && one.offset < 0);
  const all = state === "Empty" ? [] : (await describeGroup(client, groupId)).members;
  // During a rebalance, no member has partitions.
  const isRebalancing = offsets.length > 0 && all.every(({ partitions }) => partitions.length === 0);
  const members = all.filter(({ partitions }) => isRebalancing || partitions.some(isObserved))
    .map(({ clientId, host }) => `${clientId} at ${host}`);
  const assigned = all.flatMap(({ partitions }) => partitions).filter(isObserved);
  const allTopics = new Set(positions.map(({ topic }) => topic));
  return { groupId, isShare, offsets, allTopics, unstarted, unstable, members, assigned };
}
