/** What must hold on NFS while all machines work. */

import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type { VolumeReport } from "../../../lib/admin/check_volume/run.ts";
import { servedAcls } from "../../../lib/admin/operations/acls.ts";
import { alterConfigs, describeConfigs, ResourceType } from "../../../lib/admin/operations/configs.ts";
import { servedUsers, storePassword } from "../../../lib/admin/operations/users.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../lib/protocol/messages/create_topics.ts";
import { deleteTopicsRequest, deleteTopicsResponse } from "../../../lib/protocol/messages/delete_topics.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { askAny } from "../../support/brokers/cluster_load.ts";
import { overload } from "../../support/brokers/overload.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { adminText } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { type Lab, MOUNT, outputOf } from "./lab/lab.ts";
import { DATA, kaasInGuest, type LabBroker, type LabCluster, TIMEOUT_MS } from "./lab/lab_cluster.ts";

const RECREATIONS = 30;

export async function deleteTopic(broker: LabBroker, name: string): Promise<void> {
  const request = { topics: [{ name, topicId: ZERO_UUID }], topicNames: [], timeoutMs: TIMEOUT_MS };
  const { responses } = await askAny([broker], deleteTopicsRequest, deleteTopicsResponse, 6, request);
  assert.equal(responses[0].errorCode, 0);
}

/** Waits until `read` returns `expected`, and shows the difference if it never does. */
async function becomes<T>(read: () => Promise<T>, expected: T): Promise<void> {
  let actual: T | undefined;
  await until(async () => isDeepStrictEqual(actual = await read(), expected), "a value")
    .finally(() => assert.deepEqual(actual, expected));
}

/** Runs `check-volume` on two machines. Its checks include the assumptions of the fence. */
export async function checkAsPair({ clients: [first, second] }: Lab): Promise<VolumeReport> {
  const command = [...kaasInGuest(), "admin", "check-volume", MOUNT];
  const serving = outputOf(second.spawn(...command, `--serve=${second.host}:7000`));
  // If the check fails, the peer ends with the lab. Its unhandled rejection would cancel the tests that follow.
  serving.catch(() => {});
  const { stdout, stderr } = await first.spawn(...command, `--peer=${second.host}:7000`, "--seconds=20", "--json")
    .output();
  assert.ok(stdout.length > 0, new TextDecoder().decode(stderr));
  await serving;
  return JSON.parse(new TextDecoder().decode(stdout));
}

export async function onlyLeadersHoldFiles(cluster: LabCluster): Promise<void> {
  const { brokers, lab: { server } } = cluster;
  const holders = async (topic: string) => {
    const open = await Promise.all(brokers.map(({ guest }) => guest.sh("ls -l /proc/$(cat /run/kaas.pid)/fd || true")));
    return brokers.filter((_, i) => open[i].includes(`/${topic}/`)).map(({ nodeId }) => nodeId);
  };
  const policies = {
    retained: { "retention.bytes": "30000" },
    compacted: { "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.01" },
  };
  for (const [topic, policy] of Object.entries(policies)) {
    await cluster.createTopic(topic, 1, { "segment.bytes": "20000", ...policy }, 1);
    for (const leader of brokers) {
      await cluster.move(topic, 0, leader);
      for (let i = 0; i < 3; i++) await cluster.produce(topic, 0, "x".repeat(15_000));
      await becomes(() => holders(topic), [leader.nodeId]);
    }
    const bytes = async () => Number(await server.sh(`cat ${DATA}/${topic}/0/*.log | wc -c`));
    await until(async () => await bytes() < 70_000, `${topic} to shrink`, TIMEOUT_MS);
  }
  const hiddenFiles = () => server.sh(`find ${DATA} -name '.nfs*' || true`);
  await becomes(hiddenFiles, "");
  // Topics that earlier cases have deleted are kept for an undelete.
  const deletedTopics = () => server.sh(`ls -A ${DATA}/.deleted 2>/dev/null || true`);
  const kept = await deletedTopics();
  for (const topic of Object.keys(policies)) await adminText(`topics delete ${topic} --purge --yes`, brokers[0]);
  await becomes(deletedTopics, kept);
  await becomes(hiddenFiles, "");
}

export async function recreatedTopicsAgree(cluster: LabCluster): Promise<void> {
  const { brokers } = cluster;
  for (let round = 0; round < RECREATIONS; round++) {
    const numPartitions = 2 + round % 2;
    // A topic is created through another broker than the one that has just deleted it.
    const [creator, deleter] = [round, round + 2].map((i) => brokers[i % brokers.length]);
    const { topics: [{ errorCode, topicId }] } = await askAny([creator], createTopicsRequest, createTopicsResponse, 7, {
      topics: [{ name: "again", numPartitions, replicationFactor: -1, assignments: [], configs: [] }],
    });
    assert.equal(errorCode, 0, `round ${round}`);
    for (const broker of brokers) {
      await becomes(async () => {
        const [topic] = (await cluster.metadata(["again"], broker)).topics;
        return [topic.topicId, topic.partitions.length];
      }, [topicId, numPartitions]);
    }
    await Promise.all(Array.from({ length: numPartitions }, async (_, partition) => {
      await cluster.produce("again", partition, `round ${round}`);
      const values = (await cluster.readAll("again", partition)).map(([, value]) => value);
      assert.deepEqual(new Set(values), new Set([`round ${round}`]));
    }));
    await deleteTopic(deleter, "again");
  }
}

export async function topicsComeBack(cluster: LabCluster): Promise<void> {
  const { brokers } = cluster;
  const patiently = (command: string) => adminText(`${command} --timeout=${TIMEOUT_MS / 1000}`, brokers[0]);
  const onEach = <T>(run: (partition: number) => Promise<T>) =>
    Promise.all(brokers.map((_, partition) => run(partition)));
  const has = (topic: string, ...values: string[]) =>
    onEach(async (partition) =>
      assert.deepEqual(new Set((await cluster.readAll(topic, partition)).map(([, value]) => value)), new Set(values))
    );
  await cluster.createTopic("kept", brokers.length);
  await onEach((partition) => cluster.produce("kept", partition, "before"));
  await patiently("groups reset-offsets readers --topic kept --to-offset 1 --execute");
  await patiently("snapshots create first");
  await onEach((partition) => cluster.produce("kept", partition, "after"));
  await deleteTopic(await cluster.plainBroker(), "kept");
  await patiently("topics undelete kept");
  await has("kept", "before", "after");
  assert.match(await patiently("groups describe readers"), /kept +0 +1 /);
  await patiently("topics restore kept --snapshot first --execute");
  await onEach((partition) => cluster.produce("kept", partition, "restored"));
  await patiently(`topics clone kept copy --to-datetime now`);
  await patiently("topics delete kept --purge --yes");
  await patiently("snapshots delete first --yes");
  await has("copy", "before", "restored");
  await patiently("topics delete copy --purge --yes");
}

/** Each partition has a leader on another machine, whose cache the controller does not share. */
export async function erasuresHold(cluster: LabCluster): Promise<void> {
  const { brokers } = cluster;
  const patiently = (command: string) => adminText(`${command} --timeout=${TIMEOUT_MS / 1000}`, brokers[0]);
  const write = (value: string) => Promise.all(brokers.map((_, at) => cluster.produce("erased", at, value)));
  await cluster.createTopic("erased", brokers.length);
  await Promise.all(brokers.map((broker, partition) => cluster.move("erased", partition, broker)));
  for (const value of ["secret", "kept"]) await write(value);
  await patiently("snapshots create whole --topics erased");
  const { id } = JSON.parse(await patiently("backup run --json"));
  await Promise.all(brokers.map((_, at) => cluster.move("erased", at, brokers.at(at - 1)!)));
  await write("later");
  assert.match(await patiently('erase erased --filter value=="secret" --yes'), /whole +never served +none/);
  const dropped = new RegExp(`drops ${brokers.length} records`);
  assert.match(await patiently(`topics restore erased --from backup --backup ${id} --execute`), dropped);
  await write("later");
  assert.match(await patiently("topics restore erased --snapshot whole --execute"), dropped);
  for (const partition of brokers.keys()) assert.deepEqual(await cluster.readAll("erased", partition), [[1, "kept"]]);
}

export async function backupsRestore(cluster: LabCluster): Promise<void> {
  const { brokers, lab: { server } } = cluster;
  const patiently = (command: string) => adminText(`${command} --timeout=${TIMEOUT_MS / 1000}`, brokers[0]);
  const readAll = (topic: string) => Promise.all(brokers.map((_, partition) => cluster.readAll(topic, partition)));
  await cluster.createTopic("tiered", brokers.length);
  for (const value of ["a", "b", "c"]) {
    await Promise.all(brokers.map((_, partition) => cluster.produce("tiered", partition, value)));
    await patiently("backup run");
  }
  const written = await readAll("tiered");
  await patiently("topics clone tiered copy --from backup");
  await patiently("configs alter --topic tiered --set remote.storage.enable=true --set local.retention.ms=1");
  await becomes(
    () => server.sh(`find ${DATA}/tiered -name '*.log' -size +0; find ${DATA}/copy -name '*.remote'; true`),
    "",
  );
  await patiently("backup run");
  await brokers[0].guest.sh(
    `rm ${DATA}/tiered/1/*.remote && truncate --size=30 $(find ${DATA}/copy -name '*.log' -size +0)`,
  );
  assert.deepEqual(await readAll("copy"), written);
  await patiently("backup run");
  assert.deepEqual(await readAll("tiered"), written);
  await patiently("backup status");
  await patiently("backup verify");
  await Promise.all(brokers.map((broker) => broker.stop("KILL")));
  await brokers[0].guest.sh(
    `rm -r ${DATA} && ${kaasInGuest().join(" ")} admin restore file://${MOUNT} --data ${DATA} --yes`,
  );
  for (const { guest } of brokers) await guest.sh(`ls ${MOUNT}`);
  await cluster.start();
  assert.deepEqual([await readAll("tiered"), await readAll("copy")], [written, written]);
}

export async function changesReachAllBrokers(cluster: LabCluster): Promise<void> {
  const clients = cluster.brokers.map((broker) => new ClusterClient({ bootstrap: [broker], timeoutMs: TIMEOUT_MS }));
  await cluster.createTopic("set", 1);
  const settings = [
    [{ type: ResourceType.topic, name: "set" }, "retention.ms"],
    [{ type: ResourceType.broker, name: "" }, "log.retention.ms"],
  ] as const;
  const stateOf = async (client: ClusterClient) => [
    ...(await describeConfigs(client, settings.map(([resource]) => resource)))
      .map(({ configs }, i) => Number(configs.find(({ name }) => name === settings[i][1])?.value) / 1e9),
    (await servedUsers(client)).mechanisms.size,
    (await servedAcls(client).list()).length,
  ];
  try {
    for (const [i, client] of clients.entries()) {
      for (const [resource, name] of settings) {
        await alterConfigs(client, resource, new Map([[name, String((i + 1) * 1e9)]]), false);
      }
      await storePassword(await servedUsers(client), `user${i}`, "secret");
      await adminText(`acls allow user${i} --topic other --describe`, cluster.brokers[i]);
      for (const other of clients) await becomes(() => stateOf(other), Array(4).fill(i + 1));
    }
  } finally {
    for (const client of clients) client.close();
  }
}

export async function queuesMove(cluster: LabCluster): Promise<void> {
  await cluster.createTopic("jobs", 1);
  for (const broker of [...cluster.brokers, cluster.brokers[0]]) {
    const value = crypto.randomUUID();
    await cluster.produce("jobs", 0, value);
    await cluster.move("jobs", 0, broker);
    const consumer = startCommand(cluster.bootstrap, "consume jobs --share-group workers");
    await consumer.output();
    assert.deepEqual(new Set(consumer.lines()), new Set([value]));
  }
  await adminText(`groups delete workers --timeout=${TIMEOUT_MS / 1000}`, cluster.brokers[0]);
  assert.doesNotMatch(await cluster.lab.server.sh(`ls -A ${DATA}/jobs/0`), /\.nfs/);
  await deleteTopic(cluster.brokers[0], "jobs");
}

/** A guest has a kernel of its own, and so cgroup v2, whichever version this machine has. */
export async function fitsCgroup({ brokers: [broker] }: LabCluster): Promise<void> {
  const root = "/sys/fs/cgroup";
  const startWith = (limit: string) =>
    broker.start(["sh", "-ec", `echo ${limit} >$0/memory.max; echo $$ >$0/cgroup.procs; exec "$@"`, `${root}/kaas`]);
  await broker.stop("TERM");
  await broker.guest.sh(`mount -t cgroup2 none ${root}; cd ${root}; echo +memory >cgroup.subtree_control; mkdir kaas`);
  await assert.rejects(startWith("415M"), /limit is 415 MiB, and this broker needs at least 416 MiB/);
  await startWith("416M");
  await overload(broker);
  assert.equal(await broker.stop("TERM"), 0);
}
