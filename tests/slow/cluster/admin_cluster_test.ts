/** `kaas admin cluster|brokers|partitions|drain` on the folder of brokers that run, with producers that write. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { requestDrain } from "../../../lib/cluster/controller/drain_requests.ts";
import { electLeadersRequest, electLeadersResponse } from "../../../lib/protocol/messages/elect_leaders.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { Load, longSessions, openFiles } from "../../support/brokers/cluster_load.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { admin, adminText, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";

clusterTest(
  "Admin commands describe a cluster from its data folder, and a drain lasts across a restart until it is undone",
  { brokerCount: 2 },
  async (cluster) => {
    const data = ["--data", cluster.dataFolder];
    const says = (...args: string[]) => adminText([...args, ...data]);
    const json = async (...args: string[]) => JSON.parse(await says(...args, "--json"));
    await cluster.createTopic("orders", 4);
    await cluster.spread("orders", cluster.brokers);
    const loads = [0, 1, 2, 3].map((partition) => new Load(cluster, "orders", partition));
    for (const load of loads) await load.progress(3);

    const facts = await json("cluster");
    assert.deepEqual(facts.brokers, { up: 2, known: 2, draining: 0 });
    assert.deepEqual([facts.topics, facts.partitions, facts.withoutLiveLeader], [1, 4, 0]);
    assert.match(await says("cluster"), /^controller kaas-0 in epoch 1, assignment \d+\n2 brokers up of 2 known/);
    assert.match(
      await says("brokers"),
      /NODE +STATE +EPOCH +PARTITIONS +COORDINATORS +HOST +ADDRESSES\n +0 +up +1 +2 /,
    );
    assert.equal((await json("partitions", "orders", "--broker", "1")).length, 2);
    assert.match(await says("partitions"), /TOPIC +PARTITION +LEADER +EPOCH +MOVES TO +PREFERRED LEADER\norders +0 /);
    assert.match((await tryAdmin(["partitions", "nowhere", ...data])).err, /there is no topic nowhere/);

    assert.match(await says("drain", "1"), /^broker 1 is drained: 2 partitions and \d+ coordinators moved\n$/);
    assert.deepEqual(await json("partitions", "--broker", "1"), []);
    const open = openFiles(cluster.brokers[1].pid(), `${cluster.dataFolder}/orders/`);
    assert.deepEqual(open, [], "what was relinquished is closed");
    assert.match(
      await says("drain", "1", "--status"),
      /^broker 1 is drained and leads 0 partitions and 0 coordinators\n$/,
    );
    assert.equal((await json("brokers"))[1].draining, true);
    for (const command of ["cluster", "brokers"]) {
      const served = () => run(["admin", command, "--bootstrap", cluster.brokers[1].bootstrap]);
      await until(async () => await says(command) === (await served()).out, `a broker to say the same of ${command}`);
    }
    for (const load of loads) await load.progress(3);
    await cluster.brokers[1].terminate();
    await cluster.brokers[1].restart();
    await cluster.createTopic("more", 2);
    assert.deepEqual(await json("partitions", "--broker", "1"), [], "the order stands");
    const alone = await tryAdmin(["drain", "0", ...data]);
    assert.deepEqual([alone.code, /no other live broker can take over/.test(alone.err)], [1, true]);
    const unknown = await tryAdmin(["drain", "7", ...data]);
    assert.match(unknown.err, /no broker 7 has ever registered/);

    assert.equal(await says("drain", "1", "--cancel"), "broker 1 is no longer being drained\n");
    assert.equal(await says("drain", "1", "--cancel"), "broker 1 was not being drained\n");
    await until(async () => (await json("partitions", "--broker", "1")).length === 3, "broker 1 to get its share");
    for (const load of loads) await load.progress(3);
    for (const load of loads) await load.verify();
  },
);

clusterTest("ElectLeaders fails for a preferred leader that is drained", { brokerCount: 2 }, async (cluster) => {
  await cluster.createTopic("orders", 1, {}, 1);
  assert.equal((await run(["admin", "drain", "1", "--data", cluster.dataFolder])).code, 0);
  const [first] = cluster.brokers;
  await until(
    async () => (await cluster.metadata(["orders"], first)).topics[0].partitions[0]?.leaderId === 0,
    "a move",
  );
  using client = await RawClient.connect(first.port);
  const { replicaElectionResults } = await client.call(electLeadersRequest, electLeadersResponse, 2, {
    electionType: 0,
    timeoutMs: 1000,
    topicPartitions: [{ topic: "orders", partitions: [0] }],
  });
  assert.equal(replicaElectionResults[0].partitionResult[0].errorCode, ErrorCode.PREFERRED_LEADER_NOT_AVAILABLE);
});

clusterTest("A rebalance by load has a dry run, and can reset manually chosen leaders", {
  brokerCount: 2,
  settings: longSessions,
}, async (cluster) => {
  const data = ["--data", cluster.dataFolder];
  const json = (...args: string[]) => admin([...args, ...data]);
  await cluster.createTopic("orders", 4, {}, 0);
  const loads = [0, 1, 2, 3].map((partition) => new Load(cluster, "orders", partition));
  for (const load of loads) await load.progress(3);
  assert.equal((await json("partitions", "--broker", "0")).length, 4, "what was chosen by hand stays");

  const dry = await json("rebalance", "--release", "--dry-run");
  assert.deepEqual([dry.by, dry.moves.length, dry.shares[0].partitions], ["count", 2, [4, 2]]);
  assert.equal((await json("partitions", "--broker", "0")).length, 4, "a dry run changes nothing");
  const { code, out, err } = await tryAdmin(["rebalance", "--release", ...data]);
  assert.equal(code, 0, err);
  assert.match(out, /^by count: 2 moves\nPARTITION +FROM +TO +KIB\/S\norders\//);
  await until(async () => (await json("partitions", "--broker", "0")).length === 2, "the spread by count");
  assert.equal((await tryAdmin(["rebalance", ...data])).out, "balanced by count\n");

  // One partition is as busy as all others together would be with a hundred times their load.
  await Deno.mkdir(`${cluster.dataFolder}/__cluster/loads`, { recursive: true });
  const busy = (await json("partitions", "--broker", "1"))[0];
  const measured = { bytesPerSecond: { [`orders/${busy.partition}`]: 5_000_000 } };
  // Only the file of a live broker counts. One that leads nothing empties it once, and then leaves it alone.
  const file = `${cluster.dataFolder}/__cluster/loads/2.json`;
  await Deno.writeTextFile(file, JSON.stringify(measured));
  await requestDrain(realDisk, cluster.dataFolder, 2);
  await cluster.add();
  await until(() => !Deno.readTextFileSync(file).includes("orders"), "the old loads to go", 60_000);
  await Deno.writeTextFile(file, JSON.stringify(measured));
  const byLoad = await json("rebalance", "--by", "load");
  assert.equal(byLoad.moves.length, 1);
  assert.notEqual(byLoad.moves[0].partition, `orders/${busy.partition}`);
  await until(async () => (await json("partitions", "--broker", "1")).length === 1, "the busy one to be alone");
  for (const load of loads) await load.progress(3);
  assert.equal((await json("partitions", "--broker", "0")).length, 3, "nothing moves back");
  for (const load of loads) await load.verify();
  assert.match((await tryAdmin(["rebalance", "--by", "moon", ...data])).err, /Allowed choices are count, load/);
});
