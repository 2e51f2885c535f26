import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { joinGroupRequest, joinGroupResponse } from "../../../../lib/protocol/messages/join_group.ts";
import { withSimulatedBroker } from "../../../support/brokers/simulated_broker.ts";
import { joinOf } from "../../../support/groups/group_requests.ts";

Deno.test("Without a session, a coordinator completes no waiting join, and shows no groups or offsets", async () => {
  await withSimulatedBroker(async (simulated, { pass }) => {
    const { session, groups } = simulated.broker;
    const joining = simulated.call(joinGroupRequest, joinGroupResponse, 3, joinOf("g"));
    await pass(100);
    assert.notEqual(groups.offsetsPartition(0), undefined);
    session.isValid = session.confirm = () => false;
    await pass(1_000);
    assert.equal((await joining).errorCode, ErrorCode.NOT_COORDINATOR);
    assert.equal(groups.availability, ErrorCode.COORDINATOR_NOT_AVAILABLE);
    assert.equal(groups.offsetsPartition(0), undefined);
  }, { "group.initial.rebalance.delay.ms": 500 });
});
