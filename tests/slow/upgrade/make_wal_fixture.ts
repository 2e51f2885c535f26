/**
 * Made `tests/golden/wal/0.2.0.tar.gz`, with a checkout of 0.2.0 (commit 7fda2066):
 *
 *     deno run -A tests/slow/upgrade/make_wal_fixture.ts CHECKOUT
 *
 * The topic `t` has 12 partitions. Each has acknowledged 40 records, whose values are their offsets. The broker has
 * written some of them back to the segments, and was killed with SIGKILL while only its WAL had the rest.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { Cluster, connect } from "../../support/brokers/cluster_load.ts";
import { batchOf } from "../../support/brokers/wire_broker.ts";
import { type BrokerProcess, startBroker } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const PARTITIONS = 12;

using folder = temporaryFolder();
await using cleanup = new AsyncDisposableStack();
const broker = await startBroker({
  dataFolder: `${folder.path}/data`,
  settings: { "node.id": "0", "log.retention.ms": "-1", "broker.session.timeout.ms": "6000" },
  command: [Deno.execPath(), "run", "-A", `${Deno.args[0]}/main.ts`, "broker"],
});
cleanup.defer(() => broker.stop());
const cluster = new Cluster<BrokerProcess>();
cluster.brokers.push(broker);
await cluster.createTopic("t", PARTITIONS);
await cluster.spread("t", [broker]);
using client = await connect(broker, 30_000);
for (let offset = 0; offset < 40; offset++) {
  // The first write-back comes after 15 seconds.
  await sleep(500);
  const partitionData = Array.from({ length: PARTITIONS }, (_, index) => ({ index, records: batchOf([`${offset}`]) }));
  const topicData = [{ name: "t", topicId: ZERO_UUID, partitionData }];
  const { responses } = await client.call(produceRequest, produceResponse, 9, {
    acks: -1,
    timeoutMs: 30_000,
    topicData,
  });
  assert.ok(responses[0].partitionResponses.every(({ baseOffset }) => baseOffset === offset));
}
await broker.kill();
const flags = ["--exclude=.ballast*", "--owner=0", "--group=0", "--numeric-owner"];
execFileSync("tar", ["-czf", "tests/golden/wal/0.2.0.tar.gz", ...flags, "-C", folder.path, "data"]);
