/**
 * DescribeProducers (KIP-664): the active producers of a partition, with their open transactions. In Kafka every replica
 * answers, which `kafka-transactions find-hanging --broker-id` relies on. So a replica that does not lead asks the leader.
 */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { topicNameProblem } from "../../../cluster/topics/topic_name.ts";
import { partitionKey } from "../../../partition_state.ts";
import { describeProducersRequest, describeProducersResponse } from "../../../protocol/messages/describe_producers.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import { type CheckingHandler, TOPIC_DENIED } from "../shared/guard.ts";
import { notLeaderError } from "../shared/leader_hint.ts";
import { RepeatedKeyResponses } from "../shared/repeated_keys.ts";
import { type Broker, readablePartition } from "../shared/served_broker.ts";

type DescribeProducersRequest = ValueOf<typeof describeProducersRequest>;
type DescribeProducersResponse = InputOf<typeof describeProducersResponse>;
type PartitionProducers = DescribeProducersResponse["topics"][number]["partitions"][number];
type DescribingBroker = Pick<Broker, "cluster" | "groups" | "connections" | "nodeId" | "partitions" | "topics">;

export function describeProducersHandler(
  broker: DescribingBroker,
): CheckingHandler<DescribeProducersRequest, DescribeProducersResponse> {
  return {
    request: describeProducersRequest,
    response: describeProducersResponse,
    largeReplies: true,
    isRepeatable: true,
    async handle(request, { principal }, access) {
      const items = new YieldingItems();
      const answers = new RepeatedKeyResponses();
      const topics = await items.map(request.topics, async ({ name, partitionIndexes }) => ({
        name,
        partitions: await items.map(partitionIndexes, (index) => describe(broker, access, answers, name, index)),
      }));
      // Two brokers that take each other for the leader must not ask in a circle.
      if (!principal.isBroker) await askLeaders(broker, topics, answers);
      return { throttleTimeMs: 0, topics };
    },
  };
}

/** Replaces the refusals of the partitions that this broker follows. Each leader gets one request. */
async function askLeaders(
  { cluster, connections, nodeId }: DescribingBroker,
  topics: readonly { readonly name: string; readonly partitions: PartitionProducers[] }[],
  answers: RepeatedKeyResponses,
): Promise<void> {
  const followed = topics.flatMap(({ name, partitions }) =>
    partitions.flatMap(({ partitionIndex: index, errorCode }, at) => {
      const leadership = errorCode === ErrorCode.NOT_LEADER_OR_FOLLOWER ? cluster.leadershipOf(name, index) : null;
      if (!leadership?.replicas?.includes(nodeId) || leadership.nodeId === nodeId) return [];
      return [{ name, index, leader: leadership.nodeId, partitions, at }];
    })
  );
  for (const [leader, led] of Map.groupBy(followed, ({ leader }) => leader)) {
    const asked = [...Map.groupBy(led, ({ name, index }) => partitionKey({ topic: name, partition: index })).values()];
    const reply = await connections.call(leader, describeProducersRequest, describeProducersResponse, 0, {
      topics: asked.map(([{ name, index }]) => ({ name, partitionIndexes: [index] })),
    });
    reply?.topics.forEach(({ partitions: [answer] }, position) => {
      for (const { partitions, at } of asked[position]) partitions[at] = answers.of(answer, () => answer);
    });
  }
}

async function describe(
  broker: DescribingBroker,
  access: Access,
  answers: RepeatedKeyResponses,
  topic: string,
  partitionIndex: number,
): Promise<PartitionProducers> {
  const nameProblem = topicNameProblem(topic);
  if (nameProblem !== null) return refused(partitionIndex, ErrorCode.INVALID_TOPIC_EXCEPTION, nameProblem);
  if (!access.allows("Read", "topic", topic)) {
    return refused(partitionIndex, TOPIC_DENIED.errorCode, TOPIC_DENIED.message);
  }
  const partition = readablePartition(broker, topic, partitionIndex);
  if (partition === undefined) {
    const message = `there is no partition ${partitionIndex} of topic ${topic} here`;
    return refused(partitionIndex, notLeaderError(broker, topic, partitionIndex), message);
  }
  const log = await partition.log();
  if (typeof log === "number") return refused(partitionIndex, log, "the partition cannot be opened now");
  return answers.of(partition, () => ({
    partitionIndex,
    errorCode: ErrorCode.NONE,
    errorMessage: null,
    activeProducers: log.activeProducers().map((producer) => ({
      producerId: producer.producerId,
      producerEpoch: producer.producerEpoch,
      lastSequence: producer.window.at(-1)?.lastSequence ?? -1,
      lastTimestamp: producer.lastTimestampMs,
      coordinatorEpoch: producer.coordinatorEpoch,
      currentTxnStartOffset: producer.transactionFirstOffset,
    })),
  }));
}

function refused(partitionIndex: number, errorCode: ErrorCode, errorMessage: string): PartitionProducers {
  return { partitionIndex, errorCode, errorMessage, activeProducers: [] };
}
