/** A request that follows an offset commit on its connection, without waiting for the answer, finds that commit done. */

import assert from "node:assert/strict";
import { endTxnRequest, endTxnResponse } from "../../../lib/protocol/messages/end_txn.ts";
import { initProducerIdRequest, initProducerIdResponse } from "../../../lib/protocol/messages/init_producer_id.ts";
import { offsetCommitRequest, offsetCommitResponse } from "../../../lib/protocol/messages/offset_commit.ts";
import { offsetFetchRequest, offsetFetchResponse } from "../../../lib/protocol/messages/offset_fetch.ts";
import { txnOffsetCommitRequest, txnOffsetCommitResponse } from "../../../lib/protocol/messages/txn_offset_commit.ts";
import { withWireBroker } from "../../support/brokers/wire_broker.ts";
import type { RawClient } from "../../support/clients/raw_client.ts";
import { commitOf } from "../../support/groups/group_requests.ts";
import { until } from "../../support/processes/broker_process.ts";
import { HookedDisk } from "../storage/support.ts";

const fetch = { groupId: "g", topics: [{ name: "t", partitionIndexes: [0] }], requireStable: true, groups: [] };

/** Runs a test on a broker whose syncs are slow enough for the next request to arrive meanwhile. */
function withSlowSyncs(test: (client: RawClient) => Promise<void>): Promise<void> {
  const disk = new HookedDisk();
  return withWireBroker(
    async (wire) => {
      await wire.createTopic("t");
      const client = await wire.connect();
      await until(
        async () => (await client.call(offsetFetchRequest, offsetFetchResponse, 7, fetch)).errorCode === 0,
        "the coordinator",
      );
      disk.hook = (operation) => operation === "sync" ? new Promise((resolve) => setTimeout(resolve, 50)) : undefined;
      await test(client);
    },
    {},
    { disk },
  );
}

Deno.test("OffsetFetch sees an OffsetCommit that is pipelined before it", () =>
  withSlowSyncs(async (client) => {
    await client.send(offsetCommitRequest, 8, commitOf("g", "t", { 0: { offset: 100 } }));
    await client.send(offsetFetchRequest, 7, { ...fetch, requireStable: false });
    await client.receive(offsetCommitResponse, 8);
    const { body } = await client.receive(offsetFetchResponse, 7);
    assert.equal(body.topics[0].partitions[0].committedOffset, 100);
  }));

Deno.test("Of two TxnOffsetCommits that add their group to the transaction, the second wins", () =>
  withSlowSyncs(async (client) => {
    const producer = { transactionalId: "x", producerId: -1, producerEpoch: -1 };
    await until(async () => {
      const { errorCode, producerId, producerEpoch } = await client.call(
        initProducerIdRequest,
        initProducerIdResponse,
        5,
        { ...producer, transactionTimeoutMs: 60_000 },
      );
      Object.assign(producer, { producerId, producerEpoch });
      return errorCode === 0;
    }, "a producer id");
    for (const committedOffset of [10, 20]) {
      const topics = [{ name: "t", partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: "" }] }];
      await client.send(txnOffsetCommitRequest, 5, { ...producer, groupId: "g", topics });
    }
    for (const _ of [10, 20]) await client.receive(txnOffsetCommitResponse, 5);
    await client.call(endTxnRequest, endTxnResponse, 5, { ...producer, committed: true });
    let offset: unknown = -1;
    await until(async () => {
      const { topics } = await client.call(offsetFetchRequest, offsetFetchResponse, 7, fetch);
      return (offset = topics[0].partitions[0].committedOffset) !== -1;
    }, "the end of the transaction");
    assert.equal(offset, 20);
  }));
