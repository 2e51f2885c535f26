/** The values that one broker reports. */

import assert from "node:assert/strict";
import { apiVersionsRequest, apiVersionsResponse } from "../../../lib/protocol/messages/api_versions.ts";
import { produceRequest } from "../../../lib/protocol/messages/produce.ts";
import { writeTxnMarkersRequest, writeTxnMarkersResponse } from "../../../lib/protocol/messages/write_txn_markers.ts";
import { Compression } from "../../../lib/protocol/records/batch.ts";
import type { Disk } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { operate } from "../../support/clients/operations.ts";
import { commit, scrape, scrapes, scrapeText, withHealth } from "../../support/metrics/scrape.ts";
import { admin, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";

const HOUR_MS = 3_600_000;
const eager = { "metrics.lag.interval.ms": 100 };
const traffic = (name: string, labels = '{topic="t"}') => `kafka_server_brokertopicmetrics_${name}_total${labels}`;
const ofGroup = (group: string, partition = 0) => `{consumergroup="${group}",topic="t",partition="${partition}"}`;
const first = '{topic="t",partition="0"}';

async function lagAt(wire: WireBroker, ...offsets: number[]): Promise<number[][]> {
  const positions = offsets.map((offset) => ({ topic: "t", partition: 0, offset }));
  const results = await operate(wire.client, "DescribeLag", { positions });
  return results.map(({ lag, lagMs }) => [lag, lagMs <= 0 ? lagMs : Math.round(lagMs / HOUR_MS)]);
}

Deno.test("Topic metrics count records, bytes and requests, and a duplicate batch only as a request", async () => {
  await using wire = await WireBroker.start({}, withHealth);
  const port = wire.broker.healthPort;
  await wire.createTopic("t");
  await until(async () => (await wire.listOffset("t", -1)).errorCode === 0, "the log to open");
  const batch = batchOf(["a", "b", "c"], { producerId: 1, producerEpoch: 0, baseSequence: 0 });
  for (const version of [12, 13]) await wire.append("t", batch, { version });
  await wire.produce("t", batch.with(-1, 7));
  await wire.produce("unknown", batch);
  // It is read again after the wait, but sent once.
  await wire.fetch("t", 0, { minBytes: 10_000, maxWaitMs: 20 });
  await wire.fetch("t", 99);
  await wire.client.call(apiVersionsRequest, apiVersionsResponse, 3, {
    clientSoftwareName: "lib",
    clientSoftwareVersion: "1.2",
  });
  await scrapes(port, {
    [traffic("messagesin")]: 3,
    [traffic("bytesin")]: batch.length,
    [traffic("bytesout")]: batch.length,
    [traffic("totalproducerequests")]: 3,
    [traffic("failedproducerequests")]: 1,
    [traffic("totalfetchrequests")]: 2,
    [traffic("failedfetchrequests")]: 0,
    [traffic("totalproducerequests", '{topic="unknown"}')]: undefined,
    [`kafka_log_log_size${first}`]: batch.length,
    'kafka_network_requestmetrics_requests_total{request="Produce",version="12"}': 3,
    'kafka_server_socket_server_metrics_connection_count{listener="PLAINTEXT"}': 1,
    'kaas_client_connections{software="lib",version="1.2"}': 1,
    'kaas_takeover_step_seconds_count{step="epoch raised"}': 1,
  });
  const status = () => operate(wire.client, "DescribeStatus");
  await until(async () => (await status()).topics.length > 0, "rates");
  const { topics: [rates], folders: [folder] } = await status();
  assert.equal(Math.round(3 * rates.bytesInPerSecond / rates.recordsInPerSecond), batch.length);
  assert.ok(folder.syncP99Ms > 0 && folder.freeBytes > 0 && folder.totalBytes >= folder.freeBytes);

  await wire.client.send(produceRequest, 9, wire.produceInput("t", { 0: batchOf(["d"]) }, { acks: 0 }));
  await scrapes(port, {
    [traffic("totalproducerequests")]: 4,
    'kaas_request_duration_seconds_count{request="Produce"}': 5,
  });
  await wire.deleteTopic("t");
  await scrapes(port, { [traffic("messagesin")]: undefined, [traffic("messagesin", "")]: 4 });
});

Deno.test("Lag counts only existing records; in seconds, it is the wait of the next one, also within a batch", async () => {
  await using wire = await WireBroker.start(eager, withHealth);
  await wire.createTopic("t");
  const records = [5, 3, 2].map((hours) => ({ value: "x", timestamp: Date.now() - hours * HOUR_MS }));
  await wire.append("t", { records, compression: Compression.gzip });
  assert.deepEqual(await lagAt(wire, 0), [[3, 0]]);
  // The next leader knows only the timestamps.
  await wire.restart();
  assert.deepEqual(await lagAt(wire, 0, 1, 2, 3, 9, -1), [[3, 5], [2, 3], [1, 2], [0, 0], [-2, -1], [-1, -1]]);
  await wire.deleteRecords("t", 1);
  assert.deepEqual(await lagAt(wire, 0), [[2, 3]]);
  await commit([wire], "g", "t", [0]);
  await scrapes(wire.broker.healthPort, { [`kafka_consumergroup_lag${ofGroup("g")}`]: 2 });
  assert.match((await tryAdmin("groups describe g", wire)).out, /lag 2, /);

  await commit([wire], "g", "t", [2]);
  const all = await scrapes(wire.broker.healthPort, { [`kafka_consumergroup_lag${ofGroup("g")}`]: 1 });
  assert.equal(Math.round(all[`kaas_consumergroup_lag_seconds${ofGroup("g")}`] / 3600), 2);
  assert.match((await tryAdmin("groups describe g", wire)).out, /LAG +SECONDS.*\nt +0 +2 +3 +1 +7\d{3}\.\d /);
  await tryAdmin("groups delete g", wire);
  assert.doesNotMatch(await scrapeText(wire.broker.healthPort), /consumergroup=/);
});

Deno.test("Lag in seconds is 0 at a transaction marker, and unknown for a record without a timestamp", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  await wire.append("t", batchOf(["x"], { timestamp: -1 }));
  const topics = [{ name: "t", partitionIndexes: [0] }];
  await wire.client.call(writeTxnMarkersRequest, writeTxnMarkersResponse, 1, {
    markers: [{ producerId: 1, producerEpoch: 0, transactionResult: true, coordinatorEpoch: 0, topics }],
  });
  assert.deepEqual(await lagAt(wire, 0, 1), [[2, -1], [1, 0]]);
});

Deno.test("Metrics report offsets and lag without opening idle partitions, unless those need recovery", async () => {
  await using wire = await WireBroker.start({ ...eager, "node.id": 0 }, withHealth);
  await wire.createTopic("t", {}, 3);
  const batch = batchOf(["a", "b", "c"]);
  for (const partition of [0, 1, 1]) await wire.append("t", batch, { partition });
  await wire.deleteRecords("t", 1);
  await commit([wire], "g", "t", [3]);
  await wire.restart(() => Deno.remove(`${wire.folder}/t/1/recovery-checkpoint.json`));
  await scrapes(wire.broker.healthPort, {
    [`kafka_topic_partition_oldest_offset${first}`]: 1,
    [`kafka_topic_partition_current_offset${first}`]: 3,
    [`kafka_log_log_size${first}`]: batch.length,
    'kafka_topic_partition_current_offset{topic="t",partition="1"}': 6,
    'kafka_topic_partition_current_offset{topic="t",partition="2"}': 0,
    [`kaas_consumergroup_lag_seconds${ofGroup("g")}`]: 0,
    'kaas_partitions{state="unopened"}': 2,
  });
});

Deno.test("kaas topics stats only the segments of idle partitions, and sees later records", async () => {
  const statted: string[] = [];
  const stat: Disk["stat"] = (path) => {
    statted.push(path);
    return realDisk.stat(path);
  };
  await using wire = await WireBroker.start({ "node.id": 0 }, { disk: { ...realDisk, stat } });
  await wire.createTopic("t", {}, 3);
  const batch = batchOf(["a"]);
  for (const partition of [0, 1, 1]) await wire.append("t", batch, { partition });
  await wire.restart();
  statted.length = 0;
  const bytes = async () => (await admin("topics list", wire))[0].bytes;
  assert.equal(await bytes(), 3 * batch.length);
  assert.deepEqual(statted.filter((path) => /\/t\/\d\/./.test(path)).map((path) => path.slice(-4)), [".log", ".log"]);
  await wire.append("t", batch);
  assert.equal(await bytes(), 4 * batch.length);
});

Deno.test("Series beyond metrics.max.* are counted in kaas_metrics_omitted, and still in the totals", async () => {
  const limits = { "metrics.max.topics": 0, "metrics.max.partitions": 1, "metrics.max.group.offsets": 2 };
  await using wire = await WireBroker.start({ ...eager, ...limits }, withHealth);
  await wire.createTopic("t", {}, 3);
  await wire.append("t", batchOf(["a"]));
  await commit([wire], "large", "t", [0, 0, 0]);
  await commit([wire], "small", "t", [0]);
  const all = await scrapes(wire.broker.healthPort, {
    [traffic("messagesin")]: undefined,
    [traffic("messagesin", "")]: 1,
    [`kafka_consumergroup_lag${ofGroup("large")}`]: undefined,
    [`kafka_consumergroup_lag${ofGroup("small")}`]: 1,
    kafka_server_replicamanager_leadercount: 3,
    'kaas_metrics_omitted{kind="topics"}': 1,
    'kaas_metrics_omitted{kind="partitions"}': 2,
    'kaas_metrics_omitted{kind="groups"}': 1,
  });
  assert.deepEqual(Object.keys(all).filter((name) => /partition="[12]"/.test(name)), []);
});

Deno.test("metrics.max.group.offsets prefers a group with members to empty groups", async () => {
  await using wire = await WireBroker.start({ ...eager, "metrics.max.group.offsets": 1 }, withHealth);
  await wire.createTopic("t");
  for (const groupId of [..."abcdefghijklmnopqrstuvwxyz", "live"]) await commit([wire], groupId, "t", [0]);
  const member = { memberId: "m", rebalanceTimeoutMs: 60_000, subscribedTopicNames: ["t"], topicPartitions: [] };
  await new LooseClient(wire.client).call("ConsumerGroupHeartbeat", { groupId: "live", ...member });
  await scrapes(wire.broker.healthPort, { [`kafka_consumergroup_lag${ofGroup("live")}`]: 0 });
});

Deno.test("A scrape is answered while the volume hangs, without the values that it would have to read", async () => {
  const reached = Promise.withResolvers<void>();
  const released = Promise.withResolvers<void>();
  let hangs = false;
  const disk: Disk = Object.create(realDisk);
  disk.list = async (path) => {
    if (hangs && path.endsWith("/t/0")) {
      reached.resolve();
      await released.promise;
    }
    return await realDisk.list(path);
  };
  await using wire = await WireBroker.start(eager, { ...withHealth, disk });
  await wire.createTopic("t");
  await commit([wire], "g", "t", [0]);
  hangs = true;
  await scrape(wire.broker.healthPort);
  await reached.promise;
  const values = (value?: number) => ({
    [`kafka_log_log_size${first}`]: value,
    [`kafka_consumergroup_lag${ofGroup("g")}`]: value,
  });
  await scrapes(wire.broker.healthPort, { ...values(), kafka_server_replicamanager_leadercount: 1 });
  released.resolve();
  await scrapes(wire.broker.healthPort, values(0));
});
