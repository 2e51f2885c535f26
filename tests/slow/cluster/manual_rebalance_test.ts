/** With `auto.leader.rebalance.enable=false`, leaders return only on request. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { electLeadersRequest, electLeadersResponse } from "../../../lib/protocol/messages/elect_leaders.ts";
import { TestCluster } from "../../support/brokers/cluster_load.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { admin } from "../../support/processes/admin.ts";
import { brokerIsKaas, brokersAreOwned, until } from "../../support/processes/broker_process.ts";

Deno.test("A restarted broker leads again after a preferred election or kaas rebalance", {
  ignore: !brokersAreOwned || !brokerIsKaas,
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const cluster = await TestCluster.start(2, { settings: { "auto.leader.rebalance.enable": "false" } });
  cleanup.defer(() => cluster.stop());
  const [first, second] = cluster.brokers;
  const kaas = (command: string) => admin([...command.split(" "), "--bootstrap", first.bootstrap]);
  const leadersOf = async (topic: string) =>
    (await cluster.metadata([topic], first)).topics[0].partitions.map(({ leaderId }) => leaderId).sort().join("");
  await cluster.createTopic("chosen", 1, {}, 1);
  await cluster.createTopic("free", 4);
  await second.terminate();
  await second.restart();
  await until(async () => (await cluster.metadata([], first)).brokers.length === 2, "the broker to be back");
  assert.equal(await leadersOf("chosen"), "0");

  const client = cleanup.adopt(await RawClient.connect(first.port), (one) => one.close());
  await until(async () => {
    const election = { electionType: 0, topicPartitions: [{ topic: "chosen", partitions: [0] }], timeoutMs: 30_000 };
    const { replicaElectionResults } = await client.call(electLeadersRequest, electLeadersResponse, 2, election);
    return replicaElectionResults[0].partitionResult[0].errorCode === ErrorCode.NONE;
  }, "the election");
  assert.deepEqual([await leadersOf("chosen"), await leadersOf("free")], ["1", "0000"]);
  await kaas("rebalance");
  assert.deepEqual([await leadersOf("free"), await leadersOf("__consumer_offsets")], ["0011", "000111"]);

  // Partitions without a replica list return too, whether or not the election names them.
  for (const topicPartitions of [null, [{ topic: "free", partitions: [0, 1, 2, 3] }]]) {
    await second.terminate();
    await second.restart();
    await until(async () => (await kaas("rebalance --dry-run")).moves.length > 0, "the broker to be back");
    const election = { electionType: 0, topicPartitions, timeoutMs: 30_000 };
    const { replicaElectionResults } = await client.call(electLeadersRequest, electLeadersResponse, 2, election);
    const { partitionResult } = replicaElectionResults.find(({ topic }) => topic === "free")!;
    assert.equal(partitionResult.filter(({ errorCode }) => errorCode === ErrorCode.NONE).length, 2);
    assert.deepEqual(
      [await leadersOf("free"), await leadersOf("__consumer_offsets")],
      ["0011", topicPartitions ? "000000" : "000111"],
    );
  }
});
