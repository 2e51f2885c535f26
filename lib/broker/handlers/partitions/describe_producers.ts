/** DescribeProducers (KIP-664): the active producers of a partition, with their open transactions. */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { topicNameProblem } from "../../../cluster/topics/topic_name.ts";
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

export function describeProducersHandler(
  broker: Pick<Broker, "groups" | "partitions" | "topics">,
): CheckingHandler<DescribeProducersRequest, DescribeProducersResponse> {
  return {
    request: describeProducersRequest,
    response: describeProducersResponse,
    largeReplies: true,
    isRepeatable: true,
    async handle(request, _, access) {
      const items = new YieldingItems();
      const answers = new RepeatedKeyResponses();
      const topics = await items.map(request.topics, async ({ name, partitionIndexes }) => ({
        name,
        partitions: await items.map(partitionIndexes, (index) => describe(broker, access, answers, name, index)),
      }));
      return { throttleTimeMs: 0, topics };
    },
  };
}

async function describe(
  broker: Pick<Broker, "groups" | "partitions" | "topics">,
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
