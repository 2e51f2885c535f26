import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import {
  checkLeaderEpoch,
  currentLeader,
  nodeEndpoints,
  notLeaderError,
} from "../../../../../lib/broker/handlers/shared/leader_hint.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import type { PartitionLeadership } from "../../../../../lib/broker/partitions/leadership/assignment_view.ts";
import type { BrokerAddress } from "../../../../../lib/broker/partitions/leadership/cluster_view.ts";
import type { Partition } from "../../../../../lib/broker/partitions/partition.ts";
import type { PartitionStateName } from "../../../../../lib/broker/partitions/partition_status.ts";
import type { RequestContext } from "../../../../../lib/network/server/handler.ts";

const addresses: BrokerAddress[] = [
  { nodeId: 1, host: "one", port: 9092, rack: "r1" },
  { nodeId: 2, host: "two", port: 9092, rack: null },
];

function brokerThatKnows(place: PartitionLeadership | null): Broker {
  return {
    nodeId: 1,
    cluster: {
      leadershipOf: () => place,
      isListed: () => true,
      addresses: (listener: string) => listener === "INSIDE" ? addresses : [],
    },
    topics: { readable: { get: (name: string) => name === "t" ? { partitionCount: 3 } : undefined } },
  } as unknown as Broker;
}

const partition = (state: PartitionStateName) => ({ topic: "t", index: 0, state });
const on = (name: string) => ({ listener: { name } }) as RequestContext;
const hint = (leaderId: number) => ({ currentLeader: { leaderId, leaderEpoch: 5 } });

Deno.test("The CurrentLeader hint has the leader and epoch of the controller's assignment", () => {
  const elsewhere = brokerThatKnows({ nodeId: 2, leaderEpoch: 5, movesTo: null, chosen: null });
  assert.deepEqual(currentLeader(elsewhere, partition("closed")), {
    leaderId: 2,
    leaderEpoch: 5,
  });
  const here = brokerThatKnows({ nodeId: 1, leaderEpoch: 5, movesTo: null, chosen: null });
  assert.deepEqual(currentLeader(here, partition("opening")), {
    leaderId: 1,
    leaderEpoch: 5,
  });
});

Deno.test("The CurrentLeader hint is -1 if the leader is unknown, or is this broker with the partition closed", () => {
  const here = brokerThatKnows({ nodeId: 1, leaderEpoch: 5, movesTo: null, chosen: null });
  assert.deepEqual(currentLeader(here, partition("closed")), { leaderId: -1, leaderEpoch: -1 });
  assert.deepEqual(currentLeader(brokerThatKnows(null), partition("leading")), { leaderId: -1, leaderEpoch: -1 });
});

Deno.test("Another broker's partition gets NOT_LEADER_OR_FOLLOWER, a missing one UNKNOWN_TOPIC_OR_PARTITION", () => {
  const broker = brokerThatKnows(null);
  for (const index of [0, 2]) assert.equal(notLeaderError(broker, "t", index), ErrorCode.NOT_LEADER_OR_FOLLOWER);
  for (const index of [-1, 3]) assert.equal(notLeaderError(broker, "t", index), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  assert.equal(notLeaderError(broker, "other", 0), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
});

Deno.test("NodeEndpoints lists each hinted leader once, with its address on the request's listener", () => {
  const broker = brokerThatKnows(null);
  assert.deepEqual(nodeEndpoints(broker, on("INSIDE"), []), []);
  assert.deepEqual(nodeEndpoints(broker, on("INSIDE"), [hint(-1), hint(-1)]), []);
  assert.deepEqual(nodeEndpoints(broker, on("INSIDE"), [hint(2), hint(-1), hint(2)]), [addresses[1]]);
  assert.deepEqual(nodeEndpoints(broker, on("INSIDE"), [hint(2), hint(1), hint(9)]), addresses);
  assert.deepEqual(nodeEndpoints(broker, on("OUTSIDE"), [hint(2)]), []);
});

Deno.test("An older leader epoch gets FENCED_LEADER_EPOCH, a newer one UNKNOWN_LEADER_EPOCH, and -1 passes", () => {
  const led = { leaderEpoch: 5 } as Partition;
  const outcome = (epoch: number) => checkLeaderEpoch(led, epoch);
  assert.deepEqual([-1, 4, 5, 6].map(outcome), [
    ErrorCode.NONE,
    ErrorCode.FENCED_LEADER_EPOCH,
    ErrorCode.NONE,
    ErrorCode.UNKNOWN_LEADER_EPOCH,
  ]);
});
