/**
 * OffsetCommit (0–10): responds once the offsets are durable, or with COORDINATOR_NOT_AVAILABLE after
 * `offsets.commit.timeout.ms`. Each partition is validated separately.
 */

import { within } from "../../../base/clock.ts";
import { ErrorCode } from "../../../base/errors.ts";
import type { OffsetToCommit } from "../../../coordinator/groups/coordinator.ts";
import { deferReply } from "../../../network/server/handler.ts";
import { offsetCommitRequest, offsetCommitResponse } from "../../../protocol/messages/offset_commit.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { deniedCommit, listedTopics } from "../shared/offset_topics.ts";
import type { Broker } from "../shared/served_broker.ts";

type Request = ValueOf<typeof offsetCommitRequest>;
type Response = InputOf<typeof offsetCommitResponse>;

/** First version that consumer-protocol members may use (KIP-848). */
const EPOCHS_SINCE = 9;
/** First version that identifies topics by id. */
const TOPIC_IDS_SINCE = 10;

type CommittingBroker = Pick<Broker, "clock" | "config" | "groups" | "topics">;

export function offsetCommitHandler(broker: CommittingBroker): CheckingHandler<Request, Response> {
  return {
    request: offsetCommitRequest,
    response: offsetCommitResponse,
    denied: deniedCommit,
    handle: (request, { apiVersion }, access) => deferReply(commit(broker, request, apiVersion, access)),
  };
}

async function commit(
  { clock, config, groups, topics }: CommittingBroker,
  request: Request,
  apiVersion: number,
  access: Access,
): Promise<Response> {
  const offsets: OffsetToCommit[] = [];
  const accepted: { errorCode: number }[] = [];
  const answered = request.topics.map(({ name, topicId, partitions }) => {
    const topicName = apiVersion >= TOPIC_IDS_SINCE ? topics.readable.getById(topicId)?.name : name;
    const refusal = topicName === undefined ? ErrorCode.UNKNOWN_TOPIC_ID : access.check("Read", "topic", topicName);
    const topic = topicName === undefined || refusal ? undefined : topics.readable.get(topicName);
    const unknown = refusal || ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
    const results = partitions.map((partition) => {
      const { partitionIndex, committedOffset: offset, committedLeaderEpoch: leaderEpoch } = partition;
      if (topic === undefined || partitionIndex < 0 || partitionIndex >= topic.partitionCount) {
        return { partitionIndex, errorCode: unknown as number };
      }
      const result = { partitionIndex, errorCode: ErrorCode.NONE as number };
      accepted.push(result);
      const metadata = partition.committedMetadata ?? "";
      offsets.push({
        topic: topic.name,
        topicId: topic.topicId,
        partition: partitionIndex,
        offset,
        leaderEpoch,
        metadata,
      });
      return result;
    });
    return { name, topicId, partitions: results, exists: topic !== undefined };
  });
  const committing = groups.of(request.groupId).commit({
    groupId: request.groupId,
    memberId: request.memberId,
    instanceId: request.groupInstanceId,
    generationId: request.generationIdOrMemberEpoch,
    knowsEpochs: apiVersion >= EPOCHS_SINCE,
    retentionMs: request.retentionTimeMs,
    offsets,
  });
  const late = ErrorCode.COORDINATOR_NOT_AVAILABLE;
  const outcome = await within(clock, config.get("offsets.commit.timeout.ms"), committing, late);
  accepted.forEach((result, at) => result.errorCode = Array.isArray(outcome) ? outcome[at] : outcome);
  return { throttleTimeMs: 0, topics: listedTopics(answered, ({ exists }) => exists) };
}
