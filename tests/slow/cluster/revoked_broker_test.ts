/** A broker whose session was revoked, and that has not renewed it since, must not answer from its old state. */

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { revocationWaitMs } from "../../../lib/cluster/lease/revocation.ts";
import { brokersFolder } from "../../../lib/cluster/membership/membership.ts";
import { describeGroupsRequest, describeGroupsResponse } from "../../../lib/protocol/messages/describe_groups.ts";
import { endTxnRequest, endTxnResponse } from "../../../lib/protocol/messages/end_txn.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { Fence } from "../../../lib/volume/fence.ts";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";

const SESSION_MS = 600_000;
const producer = { producerId: 1, producerEpoch: 0 };
const { NOT_LEADER_OR_FOLLOWER: NOT_LEADER, NOT_COORDINATOR } = ErrorCode;

const cases: Record<string, [ErrorCode, (wire: WireBroker) => Promise<{ errorCode: number }>]> = {
  "a fetch past its end": [NOT_LEADER, (wire) => wire.fetch("t", 8)],
  "a fetch that diverges": [NOT_LEADER, (wire) => wire.fetch("t", 8, { lastFetchedEpoch: 0 })],
  "its end offset": [NOT_LEADER, (wire) => wire.listOffset("t", -1)],
  "a batch after a gap": [NOT_LEADER, (wire) => wire.produce("t", batchOf(["b"], { ...producer, baseSequence: 8 }))],
  "an unknown group": [
    NOT_COORDINATOR,
    async ({ client }) =>
      (await client.call(describeGroupsRequest, describeGroupsResponse, 0, {
        groups: ["g"],
        includeAuthorizedOperations: false,
      })).groups[0],
  ],
  "an unknown transaction": [
    NOT_COORDINATOR,
    ({ client }) =>
      client.call(endTxnRequest, endTxnResponse, 3, { ...producer, transactionalId: "x", committed: true }),
  ],
};

for (const [name, [expected, ask]] of Object.entries(cases)) {
  Deno.test(`A broker with a revoked session returns a not-leader or not-coordinator error for ${name}`, async () => {
    const errors: string[] = [];
    const logger = { ...silentLogger, error: (message: string) => void errors.push(message) };
    await using wire = await WireBroker.start({ "broker.session.timeout.ms": SESSION_MS }, { logger });
    await wire.createTopic("t");
    await wire.append("t", batchOf(["a"], { ...producer, baseSequence: 0 }));
    assert.notEqual((await ask(wire)).errorCode, expected);
    // A renewal that the new topic has caused would find the revocation first.
    await pause(1000);
    await Fence.revokeUpTo(realDisk, brokersFolder(wire.folder), "0", 1);
    await pause(revocationWaitMs(SESSION_MS));
    const hadNoticed = errors.length > 0;
    const { errorCode } = await ask(wire);
    assert.deepEqual(errors, ["session revoked: leading no partitions until a new one starts"]);
    if (!hadNoticed) assert.equal(errorCode, expected);
  });
}
