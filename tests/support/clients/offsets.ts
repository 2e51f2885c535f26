/** Requests for the offsets of a topic's partition 0, which must succeed. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { listOffsetsRequest, listOffsetsResponse } from "../../../lib/protocol/messages/list_offsets.ts";
import { offsetCommitRequest, offsetCommitResponse } from "../../../lib/protocol/messages/offset_commit.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { until } from "../processes/broker_process.ts";
import type { RawClient } from "./raw_client.ts";

export async function latestOffset(client: RawClient, name: string): Promise<number> {
  const ask = async () => {
    const { topics } = await client.call(listOffsetsRequest, listOffsetsResponse, 7, {
      replicaId: -1,
      isolationLevel: 0,
      topics: [{ name, partitions: [{ partitionIndex: 0, currentLeaderEpoch: -1, timestamp: -1 }] }],
      timeoutMs: 10_000,
    });
    return topics[0].partitions[0];
  };
  await until(async () => (await ask()).errorCode !== ErrorCode.NOT_LEADER_OR_FOLLOWER, "the log to open");
  const { errorCode, offset } = await ask();
  assert.equal(errorCode, ErrorCode.NONE);
  return offset;
}

export async function commitOffset(client: RawClient, groupId: string, topic: string, offset: number): Promise<void> {
  const { topics } = await client.call(offsetCommitRequest, offsetCommitResponse, 8, {
    groupId,
    memberId: "",
    topics: [{
      name: topic,
      topicId: ZERO_UUID,
      partitions: [{ partitionIndex: 0, committedOffset: offset, committedMetadata: "" }],
    }],
  });
  assert.equal(topics[0].partitions[0].errorCode, 0);
}
