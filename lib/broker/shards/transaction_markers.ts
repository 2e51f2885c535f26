/**
 * Ends a transaction in its participants: appends a marker to each partition, and commits or discards the pending
 * offsets in each group shard. Remote participants are reached with one WriteTxnMarkers request per broker.
 *
 * A repeated marker is written again. It ends nothing, but its coordinator epoch fences earlier ones still in flight. A
 * hung participant gets an error, so that it blocks neither the others nor the inter-broker connection.
 */

import { unlessHung } from "../../base/async/unless_hung.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { GROUP_SHARDS } from "../../cluster/membership/shard_layout.ts";
import { partitionKey } from "../../partition_state.ts";
import { writeTxnMarkersRequest, writeTxnMarkersResponse } from "../../protocol/messages/write_txn_markers.ts";
import { buildEndTransactionMarker, markerRefusal, type SentMarker } from "../../protocol/records/control.ts";
import type { TransactionContext } from "./transaction_context.ts";

/** The parts of the broker needed to end a transaction locally. */
export type MarkerContext = Pick<
  TransactionContext,
  "partitions" | "topics" | "groups" | "verificationGuards" | "clock"
>;

const WRITE_MARKERS_VERSION = 2;

/** Ends a transaction in local and remote participants. Resolves with one code each: NONE once durable. */
export async function writeMarkers(
  broker: MarkerContext & Pick<TransactionContext, "cluster" | "connections" | "nodeId">,
  participants: readonly TopicPartition[],
  marker: SentMarker,
): Promise<ErrorCode[]> {
  const codes: ErrorCode[] = participants.map(() => ErrorCode.LEADER_NOT_AVAILABLE);
  const elsewhere = new Map<number, number[]>();
  const ending: Promise<void>[] = [];
  participants.forEach((participant, at) => {
    const nodeId = ownerOf(broker, participant);
    if (nodeId === broker.nodeId) {
      ending.push(writeLocalMarker(broker, participant, marker).then((code) => void (codes[at] = code)));
    } else if (nodeId !== null) {
      const there = elsewhere.get(nodeId);
      if (there === undefined) elsewhere.set(nodeId, [at]);
      else there.push(at);
    }
  });
  for (const [nodeId, indexes] of elsewhere) {
    const asked = indexes.map((at) => participants[at]);
    ending.push(
      endRemotely(broker, nodeId, asked, marker).then((found) => indexes.forEach((at, i) => codes[at] = found[i])),
    );
  }
  await Promise.all(ending);
  return codes.map((code, at) =>
    code !== ErrorCode.NONE && isDeleted(broker, participants[at]) ? ErrorCode.NONE : code
  );
}

/** Ends a transaction in a local partition or group shard. Resolves with NONE once durable. */
export async function writeLocalMarker(
  broker: MarkerContext,
  participant: TopicPartition,
  marker: SentMarker,
): Promise<ErrorCode> {
  if (participant.topic !== GROUP_SHARDS) return await writeMarker(broker, participant, marker);
  const { groups, verificationGuards, clock } = broker;
  const isHung = () => groups.isHung(participant.partition);
  if (isHung()) return ErrorCode.COORDINATOR_NOT_AVAILABLE;
  verificationGuards.trip(participant, marker.producerId);
  const applying = groups.ofShard(participant.partition).applyMarker(marker);
  return await unlessHung(clock, isHung, applying) ? await applying : ErrorCode.COORDINATOR_NOT_AVAILABLE;
}

function ownerOf(
  { cluster }: Pick<TransactionContext, "cluster">,
  { topic, partition }: TopicPartition,
): number | null {
  if (topic === GROUP_SHARDS) return cluster.coordinatorOf(GROUP_SHARDS, partition);
  return cluster.leadershipOf(topic, partition)?.nodeId ?? null;
}

/** A new partition can be missing from the registry or from the assignment. A deleted one is missing from both. */
function isDeleted(
  { topics, cluster }: Pick<TransactionContext, "topics" | "cluster">,
  { topic, partition }: TopicPartition,
): boolean {
  return topic !== GROUP_SHARDS && partition >= (topics.get(topic)?.partitionCount ?? 0) &&
    cluster.leadershipOf(topic, partition) === null;
}

async function writeMarker(
  { partitions, topics, verificationGuards, clock }: MarkerContext,
  participant: TopicPartition,
  marker: SentMarker,
): Promise<ErrorCode> {
  const partition = partitions.get(participant.topic, participant.partition);
  if (partition === undefined) {
    const isKnown = participant.partition >= 0 &&
      participant.partition < (topics.get(participant.topic)?.partitionCount ?? 0);
    return isKnown ? ErrorCode.NOT_LEADER_OR_FOLLOWER : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
  }
  const log = await partition.log();
  if (typeof log === "number") return log;
  const refusal = markerRefusal(marker, log.statusOf(marker.producerId));
  if (refusal !== ErrorCode.NONE) return refusal;
  const nowMs = clock.wallMs();
  const batch = buildEndTransactionMarker(marker, marker.decidedMs ?? nowMs);
  const outcome = log.append(batch, nowMs);
  if (outcome.kind === "refused") return outcome.errorCode;
  partition.appendedBytes += batch.length;
  verificationGuards.trip(participant, marker.producerId);
  // Sync regardless of `flush.*`: the coordinator forgets the partition next, so a lost marker is never resent.
  const syncing = log.sync();
  return await partition.unlessHung(syncing) ? await syncing : ErrorCode.KAFKA_STORAGE_ERROR;
}

async function endRemotely(
  { connections }: Pick<TransactionContext, "connections">,
  nodeId: number,
  participants: readonly TopicPartition[],
  { producerId, producerEpoch, coordinatorEpoch, result, bumpsEpoch, decidedMs = 0 }: SentMarker,
): Promise<ErrorCode[]> {
  const topics = Map.groupBy(participants, ({ topic }) => topic);
  const reply = await connections.call(nodeId, writeTxnMarkersRequest, writeTxnMarkersResponse, WRITE_MARKERS_VERSION, {
    decidedMs,
    markers: [{
      producerId,
      producerEpoch,
      coordinatorEpoch,
      transactionVersion: bumpsEpoch ? 2 : 1,
      transactionResult: result === "commit",
      topics: Array.from(
        topics,
        ([name, some]) => ({ name, partitionIndexes: some.map(({ partition }) => partition) }),
      ),
    }],
  });
  const codes = new Map<string, number>();
  for (const { name, partitions } of reply?.markers[0]?.topics ?? []) {
    for (const { partitionIndex, errorCode } of partitions) {
      codes.set(partitionKey({ topic: name, partition: partitionIndex }), errorCode);
    }
  }
  return participants.map((participant) =>
    (codes.get(partitionKey(participant)) ?? ErrorCode.NETWORK_EXCEPTION) as ErrorCode
  );
}
