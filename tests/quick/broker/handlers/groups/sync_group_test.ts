import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { syncGroupHandler } from "../../../../../lib/broker/handlers/groups/sync_group.ts";
import { groupShardOf } from "../../../../../lib/cluster/membership/shard_layout.ts";
import { syncGroupRequest, syncGroupResponse } from "../../../../../lib/protocol/messages/sync_group.ts";
import { ask } from "../../../../support/brokers/ask.ts";
import { withGroupBroker } from "../../../../support/groups/group_broker.ts";

Deno.test("SyncGroup returns REBALANCE_IN_PROGRESS while the coordinator loads", () =>
  withGroupBroker(async (broker) => {
    const messages = { request: syncGroupRequest, response: syncGroupResponse };
    const request = { groupId: "g", memberId: "m", generationId: 1, assignments: [] };
    broker.groups.lead(groupShardOf("g"), 2);
    const { errorCode } = await ask(syncGroupHandler(broker), messages, 4, request);
    assert.equal(errorCode, ErrorCode.REBALANCE_IN_PROGRESS);
  }));
