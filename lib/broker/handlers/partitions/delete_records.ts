/**
 * DeleteRecords: advances the log start offset of partitions; -1 means the high watermark. Responds once the new log
 * start offset is durable. An offset at or below the current one has no effect. `timeout_ms` is ignored: in Kafka it bounds
 * only the wait for followers.
 */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { isInternalTopic } from "../../../cluster/topics/topic_name.ts";
import { deleteRecordsRequest, deleteRecordsResponse } from "../../../protocol/messages/delete_records.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { notLeaderError } from "../shared/leader_hint.ts";
import type { Broker } from "../shared/served_broker.ts";

type DeleteRecordsRequest = ValueOf<typeof deleteRecordsRequest>;
type DeleteRecordsResponse = InputOf<typeof deleteRecordsResponse>;
type PartitionResult = DeleteRecordsResponse["topics"][number]["partitions"][number];
type TrimmingBroker = Pick<Broker, "partitions" | "topics">;

export function deleteRecordsHandler(
  broker: TrimmingBroker,
): CheckingHandler<DeleteRecordsRequest, DeleteRecordsResponse> {
  return {
    request: deleteRecordsRequest,
    response: deleteRecordsResponse,
    waitsForEarlier: true,
    async handle(request, _, access) {
      const items = new YieldingItems();
      const asked = request.topics.filter(({ partitions }) => partitions.length > 0);
      const topics = await items.map(asked, async ({ name, partitions }) => ({
        name,
        partitions: await items.map(partitions, async ({ partitionIndex, offset }) => {
          if (!access.allows("Delete", "topic", name)) {
            return refused(partitionIndex, ErrorCode.TOPIC_AUTHORIZATION_FAILED);
          }
          const result = await trim(broker, name, { partitionIndex, offset });
          const fields = { topic: name, partition: partitionIndex, before: result.lowWatermark };
          if (result.errorCode === ErrorCode.NONE) access.changed("records deleted", fields);
          return result;
        }),
      }));
      return { throttleTimeMs: 0, topics };
    },
  };
}

async function trim(
  broker: TrimmingBroker,
  name: string,
  { partitionIndex, offset }: { readonly partitionIndex: number; readonly offset: number },
): Promise<PartitionResult> {
  if (isInternalTopic(name)) return refused(partitionIndex, ErrorCode.INVALID_TOPIC_EXCEPTION);
  const topic = broker.topics.get(name);
  const partition = broker.partitions.get(name, partitionIndex);
  if (topic === undefined || partition === undefined) {
    return refused(partitionIndex, notLeaderError(broker, name, partitionIndex));
  }
  const policy = topic.settings["cleanup.policy"];
  if (policy.includes("compact") && !policy.includes("delete")) {
    return refused(partitionIndex, ErrorCode.POLICY_VIOLATION);
  }
  const log = await partition.log();
  if (typeof log === "number") return refused(partitionIndex, log);
  return { partitionIndex, ...await log.deleteRecords(offset) };
}

function refused(partitionIndex: number, errorCode: ErrorCode): PartitionResult {
  return { partitionIndex, lowWatermark: -1, errorCode };
}
