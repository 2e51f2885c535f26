/** The operations behind `kaas erase` and `kaas delete-records`. */

import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { errorText } from "../../../base/observability/logger.ts";
import { offsetsText, union } from "../../../base/offset_range.ts";
import { isInternalTopic } from "../../../cluster/topics/topic_name.ts";
import { MAX_ERASED_RECORDS } from "../../../storage/side_files/erased_records.ts";
import { DiskError } from "../../../volume/disk/disk.ts";
import { FencedError } from "../../../volume/fence.ts";
import { notLeaderError } from "../shared/leader_hint.ts";
import type { Handlers } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";

export function erasureHandlers(broker: Broker): Handlers<"EraseRecords" | "FinishErasure"> {
  return {
    async EraseRecords(order, { access, requireConditions }) {
      const { topic, partition: index, offsets } = order;
      if (isInternalTopic(topic)) throw new KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, "the topic is internal");
      if (offsets.length > MAX_ERASED_RECORDS) {
        throw new KafkaError(ErrorCode.POLICY_VIOLATION, `a partition can have ${MAX_ERASED_RECORDS} erased records`);
      }
      const partition = broker.partitions.get(topic, index);
      if (partition === undefined) throw new KafkaError(notLeaderError(broker, topic, index));
      // A partition belongs to one topic for good, so the offsets cannot reach a later one of that name.
      requireConditions();
      return await broker.eraser.erase(partition, order, ({ added, cutFiles }) => {
        if (added.offsets.length + cutFiles.length === 0) return;
        const ranges = union(added.offsets.map((firstOffset) => ({ firstOffset, endOffset: firstOffset + 1 })));
        const files = cutFiles.join() || undefined;
        access.changed("records erased", { topic, partition: index, offsets: offsetsText(ranges), files });
      }).catch(refuseForPeople);
    },

    async FinishErasure() {
      broker.eraser.finishedCount++;
      if (!await broker.scrubWals().catch(refuseForPeople)) {
        throw new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, "a write-ahead log could not be emptied");
      }
      await broker.eraser.catchUp().catch(refuseForPeople);
      await broker.backups()?.storeErasures().catch((error) => {
        const why = errorText(error, { forPeople: true });
        throw new KafkaError(ErrorCode.POLICY_VIOLATION, `the backup does not know of the erasure yet: ${why}`);
      });
      return null;
    },
  };
}

function refuseForPeople(error: unknown): never {
  const hasMoved = error instanceof FencedError || (error instanceof DiskError && error.kind === "closed");
  const errorCode = hasMoved ? ErrorCode.NOT_LEADER_OR_FOLLOWER : ErrorCode.UNKNOWN_SERVER_ERROR;
  throw error instanceof KafkaError ? error : new KafkaError(errorCode, errorText(error, { forPeople: true }));
}
