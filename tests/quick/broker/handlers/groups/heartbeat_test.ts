import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { heartbeatHandler } from "../../../../../lib/broker/handlers/groups/heartbeat.ts";
import { groupShardOf } from "../../../../../lib/cluster/membership/shard_layout.ts";
import { heartbeatRequest, heartbeatResponse } from "../../../../../lib/protocol/messages/heartbeat.ts";
import { ask } from "../../../../support/brokers/ask.ts";
import { withGroupBroker } from "../../../../support/groups/group_broker.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";

Deno.test("Heartbeat never returns COORDINATOR_LOAD_IN_PROGRESS, which the Java consumer cannot handle", () =>
  withGroupBroker(async (broker) => {
    const messages = { request: heartbeatRequest, response: heartbeatResponse };
    const request = { groupId: "g", memberId: "m", generationId: 1 };
    const clock = new SimulatedClock();
    const handler = heartbeatHandler({ ...broker, clock });
    for (const [epoch, waitedMs, expected] of [[2, 0, ErrorCode.UNKNOWN_MEMBER_ID], [3, 60_000, ErrorCode.NONE]]) {
      broker.groups.lead(groupShardOf("g"), epoch);
      const asking = ask(handler, messages, 4, request);
      clock.advance(waitedMs);
      assert.equal((await asking).errorCode, expected);
    }
  }));
