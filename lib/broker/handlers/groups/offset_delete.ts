/** OffsetDelete (0): drops committed offsets of topics that the group does not consume. */

import { ErrorCode } from "../../../base/errors.ts";
import { offsetDeleteRequest, offsetDeleteResponse } from "../../../protocol/messages/offset_delete.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { listedTopics } from "../shared/offset_topics.ts";
import type { Broker } from "../shared/served_broker.ts";

export function offsetDeleteHandler(
  { groups, topics }: Pick<Broker, "groups" | "topics">,
): CheckingHandler<ValueOf<typeof offsetDeleteRequest>, InputOf<typeof offsetDeleteResponse>> {
  return {
    request: offsetDeleteRequest,
    response: offsetDeleteResponse,
    async handle(request, _, access) {
      const denied = new Set(
        request.topics.map(({ name }) => name).filter((name) => !access.allows("Read", "topic", name)),
      );
      const isThere = (name: string, index: number) =>
        !denied.has(name) && index >= 0 && index < (topics.readable.get(name)?.partitionCount ?? 0);
      const wanted = request.topics.filter(({ name }) => !denied.has(name)).flatMap(({ name, partitions }) =>
        partitions.map(({ partitionIndex }) => ({ topic: name, partition: partitionIndex }))
      );
      const outcome = await groups.of(request.groupId).deleteOffsets(request.groupId, wanted);
      if (!Array.isArray(outcome)) return { errorCode: outcome, throttleTimeMs: 0, topics: [] };
      if (outcome.includes(ErrorCode.NONE)) access.changed("offsets deleted", { group: request.groupId });
      let at = 0;
      const answered = request.topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => {
          if (denied.has(name)) return { partitionIndex, errorCode: ErrorCode.TOPIC_AUTHORIZATION_FAILED };
          const code = outcome[at++];
          const errorCode = isThere(name, partitionIndex) ? code : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
          return { partitionIndex, errorCode };
        }),
      }));
      return {
        errorCode: ErrorCode.NONE,
        throttleTimeMs: 0,
        topics: listedTopics(answered, ({ name }) => isThere(name, 0)),
      };
    },
  };
}
