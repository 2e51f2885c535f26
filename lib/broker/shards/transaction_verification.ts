/**
 * Verifies transactional writes with the local or remote coordinator, and adds partitions to the transaction if the
 * request calls for it (KIP-890).
 *
 * The result is an {@link VerificationResult}, which must be checked immediately before the write: the transaction may have
 * ended meanwhile, and nothing may be written after its end marker.
 */

import { ErrorCode } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { GROUP_SHARDS, TRANSACTION_SHARDS, transactionShardOf } from "../../cluster/membership/shard_layout.ts";
import type { ProducerIdentity } from "../../coordinator/transactions/transaction.ts";
import { partitionKey } from "../../partition_state.ts";
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
} from "../../protocol/messages/add_partitions_to_txn.ts";
import type { TransactionContext } from "./transaction_context.ts";
import type { VerificationGuard } from "./verification_guards.ts";

/** The result of verifying a transactional write. */
export interface VerificationResult {
  /** Returns NONE if the partition may be written to now, or else the error. */
  refusalOf(participant: TopicPartition): ErrorCode;
  /** Must be called after all writes. */
  release(): void;
}

/** The coordinator's answers; null for a participant that it was not asked about. */
interface Verification {
  refusalOf(participant: TopicPartition): ErrorCode | null;
  release(): void;
}

type ParticipatingBroker = Pick<
  TransactionContext,
  "transactions" | "cluster" | "connections" | "verificationGuards" | "nodeId" | "partitions" | "groups"
>;

const ADD_PARTITIONS_VERSION = 5;

/** Verifies or adds all partitions together. Returns synchronously if no save or remote call is needed. */
export function verifyOrAddPartitions(
  broker: ParticipatingBroker,
  transactionalId: string,
  producer: ProducerIdentity,
  participants: readonly TopicPartition[],
  joins: boolean,
): VerificationResult | Promise<VerificationResult> {
  const unknown = participants.filter((participant) => ownVerdict(broker, producer, participant) === null);
  const admissionWith = (asked: Verification | null): VerificationResult => ({
    refusalOf: (participant) =>
      ownVerdict(broker, producer, participant) ?? asked?.refusalOf(participant) ?? ErrorCode.CONCURRENT_TRANSACTIONS,
    release: () => asked?.release(),
  });
  if (unknown.length === 0) return admissionWith(null);
  const { transactions, cluster, nodeId } = broker;
  const owner = cluster.coordinatorOf(TRANSACTION_SHARDS, transactionShardOf(transactionalId));
  if (owner !== nodeId && owner !== null) {
    return verifyRemotely(broker, owner, transactionalId, producer, unknown, joins).then(admissionWith);
  }
  const admissionAfter = (refusal: ErrorCode) =>
    admissionWith({
      refusalOf: (participant) =>
        refusal || transactions.of(transactionalId).verify(transactionalId, producer, [participant]),
      release: () => {},
    });
  const added = joins ? transactions.of(transactionalId).add(transactionalId, producer, unknown) : ErrorCode.NONE;
  return added instanceof Promise ? added.then(admissionAfter) : admissionAfter(added);
}

/**
 * Returns what a participant can decide without the coordinator: that the epoch is old, or that the transaction is open
 * there. Returns null if the coordinator must be asked.
 */
function ownVerdict(
  { partitions, groups }: ParticipatingBroker,
  { producerId, producerEpoch }: ProducerIdentity,
  { topic, partition }: TopicPartition,
): ErrorCode | null {
  const owner = topic === GROUP_SHARDS ? groups.ofShard(partition) : partitions.get(topic, partition)?.openLog;
  const known = owner?.statusOf(producerId);
  if (known === undefined) return null;
  if (producerEpoch < known.producerEpoch) return ErrorCode.INVALID_PRODUCER_EPOCH;
  return known.isOpen && producerEpoch === known.producerEpoch ? ErrorCode.NONE : null;
}

/** Returns a participant's local partition or coordinator. Each takeover creates a new object. */
function ownerOf({ partitions, groups }: ParticipatingBroker, { topic, partition }: TopicPartition): unknown {
  return topic === GROUP_SHARDS ? groups.ofShard(partition) : partitions.get(topic, partition);
}

async function verifyRemotely(
  broker: ParticipatingBroker,
  owner: number,
  transactionalId: string,
  { producerId, producerEpoch }: ProducerIdentity,
  participants: readonly TopicPartition[],
  joins: boolean,
): Promise<Verification> {
  const { verificationGuards, connections } = broker;
  const taken = new Map<string, { readonly guard: VerificationGuard; readonly owner: unknown }>();
  const topics = new Map<string, number[]>();
  for (const participant of participants) {
    if (taken.has(partitionKey(participant))) continue;
    taken.set(partitionKey(participant), {
      guard: verificationGuards.take(participant, producerId),
      owner: ownerOf(broker, participant),
    });
    if (!topics.has(participant.topic)) topics.set(participant.topic, []);
    topics.get(participant.topic)!.push(participant.partition);
  }
  const reply = await connections.call(
    owner,
    addPartitionsToTxnRequest,
    addPartitionsToTxnResponse,
    ADD_PARTITIONS_VERSION,
    {
      transactions: [{
        transactionalId,
        producerId,
        producerEpoch,
        verifyOnly: !joins,
        topics: Array.from(topics, ([name, partitions]) => ({ name, partitions })),
      }],
      v3AndBelowTransactionalId: "",
      v3AndBelowProducerId: -1,
      v3AndBelowProducerEpoch: -1,
      v3AndBelowTopics: [],
    },
  );
  const codes = new Map<string, ErrorCode>();
  for (const { name, resultsByPartition } of reply?.resultsByTransaction[0]?.topicResults ?? []) {
    for (const { partitionIndex, partitionErrorCode } of resultsByPartition) {
      codes.set(partitionKey({ topic: name, partition: partitionIndex }), partitionErrorCode as ErrorCode);
    }
  }
  return {
    refusalOf(participant) {
      const key = partitionKey(participant);
      const before = taken.get(key);
      if (before === undefined) return null;
      const code = codes.get(key) ?? ErrorCode.COORDINATOR_NOT_AVAILABLE;
      // While another broker led the participant, a marker could be written without tripping the guard.
      const mayHaveEnded = before.guard.isTripped || before.owner !== ownerOf(broker, participant);
      return code === ErrorCode.NONE && mayHaveEnded ? ErrorCode.CONCURRENT_TRANSACTIONS : code;
    },
    release() {
      for (const { guard } of taken.values()) guard.release();
    },
  };
}
