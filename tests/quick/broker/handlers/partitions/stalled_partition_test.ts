import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { listOffsetsRequest, listOffsetsResponse } from "../../../../../lib/protocol/messages/list_offsets.ts";
import {
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
} from "../../../../../lib/protocol/messages/offset_for_leader_epoch.ts";
import { withSimulatedBroker } from "../../../../support/brokers/simulated_broker.ts";
import type { TestBroker } from "../../../../support/brokers/test_broker.ts";
import { NO_FAULTS } from "../../../../support/simulation/simulated_handle.ts";
import { append, batchOf } from "../../../storage/support.ts";

/** Returns the error codes for the earliest offset, the latest, and the end of the epoch. */
async function lookUp(broker: TestBroker): Promise<number[]> {
  const codes = [];
  for (const timestamp of [-2, -1]) {
    const { topics } = await broker.call(listOffsetsRequest, listOffsetsResponse, 6, {
      replicaId: -1,
      isolationLevel: 0,
      topics: [{ name: "t", partitions: [{ partitionIndex: 0, timestamp }] }],
      timeoutMs: 0,
    });
    codes.push(topics[0].partitions[0].errorCode);
  }
  const { topics } = await broker.call(offsetForLeaderEpochRequest, offsetForLeaderEpochResponse, 3, {
    topics: [{ topic: "t", partitions: [{ partition: 0, leaderEpoch: 1 }] }],
  });
  return [...codes, topics[0].partitions[0].errorCode];
}

const { NONE, NOT_LEADER_OR_FOLLOWER: NOT_LEADER } = ErrorCode;

for (
  const [name, faults, expected] of [
    ["End offset lookups get NOT_LEADER_OR_FOLLOWER once a failed partition is released", { sync: 1 }, [
      NONE,
      NOT_LEADER,
      NOT_LEADER,
    ]],
    ["End offset lookups succeed on a partition that was released for lack of space", { noSpace: 1 }, [
      NONE,
      NONE,
      NONE,
    ]],
  ] as const
) {
  Deno.test(name, () =>
    withSimulatedBroker(async (broker, { disk }) => {
      const partition = broker.broker.partitions.get("t", 0)!;
      await partition.opened();
      disk.faults = { ...NO_FAULTS, ...faults };
      await partition.openLog!.durable(append(partition.openLog!, batchOf(1)).ticket);
      disk.calm();
      assert.equal(partition.state, "stalled");
      assert.deepEqual(await lookUp(broker), [NONE, NONE, NONE]);
      partition.release();
      assert.deepEqual(await lookUp(broker), expected);
    }));
}
