/**
 * OffsetForLeaderEpoch (0–4): the end offset of a leader epoch, which lets a client detect log truncation (KIP-101,
 * KIP-320).
 *
 * Versions: 1 adds the epoch to the response; 2 the client's current leader epoch; 3 the replica id; 4 is flexible.
 */
import { ErrorCode } from "../../../base/errors.ts";
import {
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
} from "../../../protocol/messages/offset_for_leader_epoch.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { checkLeaderEpoch, notLeaderError } from "../shared/leader_hint.ts";
import { type Broker, readablePartition } from "../shared/served_broker.ts";

type Request = ValueOf<typeof offsetForLeaderEpochRequest>;
type Response = InputOf<typeof offsetForLeaderEpochResponse>;
type PartitionRequest = Request["topics"][number]["partitions"][number];
type PartitionResponse = Response["topics"][number]["partitions"][number];

export function offsetForLeaderEpochHandler(
  broker: Pick<Broker, "groups" | "partitions" | "topics">,
): CheckingHandler<Request, Response> {
  return {
    request: offsetForLeaderEpochRequest,
    response: offsetForLeaderEpochResponse,
    waitsForEarlier: true,
    async handle(request, _, access) {
      const topics = [];
      for (const { topic, partitions } of request.topics) {
        const answers: PartitionResponse[] = [];
        const denial = !access.holds("ClusterAction", "cluster") && access.check("Describe", "topic", topic);
        for (const requested of partitions) {
          answers.push(denial ? answerOf(requested, denial) : await answer(broker, topic, requested));
        }
        topics.push({ topic, partitions: answers });
      }
      return { throttleTimeMs: 0, topics };
    },
  };
}

async function answer(
  broker: Pick<Broker, "groups" | "partitions" | "topics">,
  topic: string,
  requested: PartitionRequest,
): Promise<PartitionResponse> {
  const partition = readablePartition(broker, topic, requested.partition);
  if (partition === undefined) return answerOf(requested, notLeaderError(broker, topic, requested.partition));
  const refused = checkLeaderEpoch(partition, requested.currentLeaderEpoch);
  if (refused !== ErrorCode.NONE) return answerOf(requested, refused);
  const log = await partition.log();
  if (typeof log === "number") return answerOf(requested, log);
  if (partition.mayBeBehind) return answerOf(requested, ErrorCode.NOT_LEADER_OR_FOLLOWER);
  const { epoch, endOffset } = log.endOffsetForEpoch(requested.leaderEpoch);
  return answerOf(requested, ErrorCode.NONE, epoch, endOffset);
}

function answerOf(
  { partition }: PartitionRequest,
  errorCode: ErrorCode,
  leaderEpoch = -1,
  endOffset = -1,
): PartitionResponse {
  return { errorCode, partition, leaderEpoch, endOffset };
}
