/** The commands say who loads the cluster, and what is large, hot or stuck. */

import assert from "node:assert/strict";
import { statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { systemClock } from "../../../lib/base/clock.ts";
import { createAclsRequest, createAclsResponse } from "../../../lib/protocol/messages/acls.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { batchOf, WireBroker, WireClient } from "../../support/brokers/wire_broker.ts";
import { operate } from "../../support/clients/operations.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { commit } from "../../support/metrics/scrape.ts";
import { admin, adminText, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";

const MINUTE_MS = 60_000;

/** Repeats a step until it is disposed of. */
function repeating(step) {
  let isRunning = true;
  const done = (async () => {
    while (isRunning) await step().then(() => new Promise((resolve) => setTimeout(resolve, 20)));
  })();
  return { [Symbol.asyncDispose]: () => (isRunning = false, done) };
}

async function clientOf(port, clientId) {
  const client = new WireClient(await RawClient.connect(port, { clientId }));
  await client.nameSoftware("some-library", "1.2");
  return Object.assign(client, { [Symbol.dispose]: () => client.client.close() });
}

async function eventually(command, at, isRight) {
  let result;
  await until(async () => isRight(result = await admin(command, at)), command);
  return result;
}

Deno.test("kaas clients names the flooder, its throttling, and only the topics that the caller may describe", async () => {
  await using wire = await WireBroker.start({
    "authorizer.class.name": "StandardAuthorizer",
    "allow.everyone.if.no.acl.found": true,
  });
  for (const topic of ["hot", "calm"]) await wire.createTopic(topic, {}, 3);
  using flooder = await clientOf(wire.port, "flooder\x1b[2J");
  using reader = await clientOf(wire.port, "reader");
  {
    await using _flood = repeating(() => flooder.append("hot", batchOf(["x".repeat(20_000)]), { partition: 2 }));
    // Each of its records comes over a new connection.
    await using _calm = repeating(async () => {
      using once = await clientOf(wire.port, "cron");
      await once.append("calm", batchOf(["y"]));
      await reader.fetch("calm", 0);
    });
    // The first rates may cover little more than the handshake.
    const isFlooding = (one) => one.topics.length > 0 && one.bytesInPerSecond > 100 * one.bytesOutPerSecond;
    const all = await eventually("clients", wire, (all) => all[2]?.bytesInPerSecond > 0 && isFlooding(all[0]));
    const { bytesInPerSecond: _in, bytesOutPerSecond: _out, ...first } = all[0];
    assert.deepEqual(first, {
      user: "ANONYMOUS",
      clientId: "flooder\x1b[2J",
      address: "127.0.0.1",
      library: "some-library 1.2",
      connections: 1,
      throttleMs: 0,
      topics: ["hot"],
    });
    assert.equal(all.filter(({ clientId }) => clientId === "cron").length, 1);
    assert.match(await adminText("clients", wire), /^USER.*\nANONYMOUS +flooder\\u001b\[2J .* hot\n/);

    const ofCalm = await eventually("clients --topic calm", wire, (all) => all.at(0)?.bytesOutPerSecond > 0);
    assert.deepEqual(ofCalm.map((one) => [one.clientId, one.bytesInPerSecond > 0]), [
      ["reader", false],
      ["cron", true],
    ]);

    const [{ partitions }] = await admin("topics describe hot", wire);
    assert.deepEqual(partitions.map((one) => [one.bytes > 0, one.bytesInPerSecond > 0]), [
      [false, false],
      [false, false],
      [true, true],
    ]);
    const [calm, hot] = await admin("topics", wire);
    assert.ok(
      hot.bytesInPerSecond > calm.bytesInPerSecond && calm.bytesOutPerSecond > 0 && hot.bytesOutPerSecond === 0,
    );

    await adminText(["quotas", "alter", "--client-id", "*", "--set", "producer_byte_rate=20000"], wire);
    await eventually("clients", wire, (all) => all[0].throttleMs > 0);
  }
  assert.match((await tryAdmin("clients --topic hto", wire)).err, /there is no topic hto/);

  const deny = (resourceType, resourceName) =>
    wire.client.call(createAclsRequest, createAclsResponse, 3, {
      creations: [{ principal: "User:*", host: "*", operation: 8, permissionType: 2, resourceType, resourceName }],
    });
  await deny(2, "hot");
  const shown = await adminText("clients --json", wire);
  assert.ok(shown.includes("flooder") && shown.includes('"calm"') && !shown.includes('"hot"'));
  assert.equal((await tryAdmin("clients --topic hot", wire)).code, 1);
  await deny(4, "kafka-cluster");
  assert.match((await tryAdmin("clients", wire)).err, /Describe/);
  assert.deepEqual((await admin("topics", wire)).map(({ topic, bytes }) => [topic, bytes]), [["calm", null]]);
});

Deno.test("kaas groups sees that an offset does not move, even if its commit is repeated", async () => {
  let skewMs = 0;
  const clock = {
    ...systemClock,
    wallMs: () => systemClock.wallMs() + skewMs,
    monotonicMs: () => systemClock.monotonicMs() + skewMs,
  };
  await using wire = await WireBroker.start({ "broker.session.timeout.ms": 30 * MINUTE_MS }, { clock });
  await wire.createTopic("t");
  for (let count = 0; count < 10; count++) await wire.append("t", batchOf(["x"], { timestamp: Date.now() }));
  const commitAll = async (offsets) => {
    for (const [group, offset] of Object.entries(offsets)) await commit([wire], group, "t", [offset]);
  };
  const listed = async () =>
    (await admin("groups", wire)).map(({ groupId, lag, progress }) => [groupId, lag, progress]);
  await commitAll({ done: 10, poisoned: 3, slow: 3 });
  assert.deepEqual(await listed(), [["done", 0, "caught up"], ["poisoned", 7, "behind"], ["slow", 7, "behind"]]);
  skewMs = 2 * MINUTE_MS;
  await commitAll({ done: 10, poisoned: 3, slow: 4 });
  assert.deepEqual(await listed(), [["done", 0, "caught up"], ["poisoned", 7, "stuck"], ["slow", 6, "behind"]]);
  const [{ offsets: [{ stillSeconds, lagSeconds }] }] = await admin("groups describe poisoned", wire);
  assert.ok(stillSeconds >= 120 && lagSeconds >= 120);
  skewMs += MINUTE_MS;
  assert.deepEqual((await listed())[1], ["poisoned", 7, "stopped"]);
});

Deno.test("kaas topics and kaas groups give sizes and lag without opening a partition", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", { "segment.bytes": "1048576", "retention.ms": "-1" }, 3);
  const nowMs = Date.now();
  for (let offset = 0; offset < 30; offset++) {
    const batch = batchOf(["x".repeat(100_000)], { timestamp: nowMs - (30 - offset) * MINUTE_MS });
    await wire.append("t", batch, { partition: 1 });
  }
  await commit([wire], "g", "t", [0, 25, 0]);
  const before = await admin("topics describe t", wire);
  await wire.restart();
  const stored = (all) => all[0].partitions.map((one) => [one.logStartOffset, one.logEndOffset, one.bytes]);
  assert.deepEqual(stored(await admin("topics describe t", wire)), stored(before));
  assert.equal((await admin("topics", wire))[0].bytes, before[0].partitions[1].bytes);
  const [group] = await admin("groups", wire);
  assert.equal(group.lag, 5);
  assert.ok(group.lagSeconds >= 300 && group.lagSeconds <= 300 + (Date.now() - nowMs) / 1000 + 1);
  assert.equal((await admin("groups describe g", wire))[0].totalLag, 5);
  const { partitions } = await operate(wire.client, "DescribeHealth", {
    includePartitions: true,
  });
  assert.deepEqual(partitions.map(({ state }) => state), ["unopened", "unopened", "unopened"]);
});

const { bavail, bsize } = statfsSync(tmpdir());

clusterTest(
  "In a cluster, clients add up, a shared problem appears once with the largest topic, and a new controller is logged",
  { brokerCount: 3, settings: { "log.dir.reserve.bytes": String(Math.max(0, bavail * bsize - 2 ** 31)) } },
  async (cluster) => {
    const [first] = cluster.brokers;
    await cluster.createTopic("large", 3);
    await cluster.createTopic("small", 1);
    await cluster.spread("large", cluster.brokers);
    for (const [topic, partition] of [["large", 0], ["large", 1], ["large", 2], ["small", 0]]) {
      using client = await clientOf((await cluster.leadingWorker(topic, partition)).port, "loader");
      await until(
        async () => (await client.produce(topic, batchOf(["x".repeat(102_400)]), { partition })).errorCode === 0,
        "a write",
      );
    }
    const loaders = (await admin("clients", first)).filter(({ clientId }) => clientId === "loader");
    assert.deepEqual(loaders.map(({ topics }) => topics.sort()), [["large", "small"]]);
    let out;
    await until(async () => /brokers 0, 1, 2/.test(out = (await tryAdmin("health", first)).out), "all to notice");
    assert.equal(out.match(/- .*is nearly full.*lower a retention/g).length, 1);
    assert.match(out, /the largest topics are large \(300 KiB\), small \(100 KiB\)/);

    const { controller } = await admin(["cluster", "--data", cluster.dataFolder]);
    const [killed] = cluster.brokers.splice(Number(/\d+$/.exec(controller)), 1);
    await killed.kill();
    cluster.brokers.push(killed);
    for (const broker of cluster.brokers.slice(0, 2)) {
      await until(() => /the controller has changed/.test(broker.logs()), "the change to be logged", 60_000);
    }
  },
);
