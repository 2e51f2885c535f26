/** What must hold on NFS when a machine, a link or the server fails. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { sleep, systemClock } from "../../../lib/base/clock.ts";
import { apiVersionsRequest, apiVersionsResponse } from "../../../lib/protocol/messages/api_versions.ts";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import { tableIn } from "../../../lib/storage/wal/commit_table.ts";
import { saltOf, scanEntries, UNSCANNED } from "../../../lib/storage/wal/wal_entry.ts";
import { askAny, Load } from "../../support/brokers/cluster_load.ts";
import { KeyedLoad } from "../../support/brokers/keyed_load.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { goesOn, verifyLog } from "../../support/clients/written_records.ts";
import { until } from "../../support/processes/broker_process.ts";
import { ClientProcess } from "../../support/processes/client_process.ts";
import { Registrations, registryOwnerIn } from "../../support/schemas/registrations.ts";
import { Rest } from "../../support/schemas/rest.ts";
import { deleteTopic } from "./healthy_cases.ts";
import { type Guest, MOUNT } from "./lab/lab.ts";
import { DATA, HEALTH_PORT, type LabBroker, type LabCluster, TIMEOUT_MS } from "./lab/lab_cluster.ts";

const REPLAY_ATTEMPTS = 3;

/** Resolves when both producers have had further records acknowledged in every partition. */
type Progress = () => Promise<void>;

/** Runs `fault` beside an idempotent and a transactional Java producer, and then checks every acknowledgement. */
export async function underLoad(cluster: LabCluster, fault: (progress: Progress) => Promise<void>): Promise<void> {
  const partitions = cluster.brokers.length;
  const topics = [crypto.randomUUID(), crypto.randomUUID()];
  for (const topic of topics) {
    await cluster.createTopic(topic, partitions);
    await Promise.all(cluster.brokers.map((broker, partition) => cluster.move(topic, partition, broker)));
  }
  const client = ClientProcess.start("kafka-clients-4.4", cluster.bootstrap)!;
  try {
    const config = {
      // Only a timeout tells a client that a machine has lost power.
      "request.timeout.ms": "5000",
      "socket.connection.setup.timeout.ms": "2000",
      "socket.connection.setup.timeout.max.ms": "2000",
      "delivery.timeout.ms": String(TIMEOUT_MS),
      "max.block.ms": String(TIMEOUT_MS),
      "transaction.timeout.ms": String(TIMEOUT_MS),
    };
    const writers = topics.map((topic, i) =>
      client.write({ topic, partitions, config, everyMs: 50, idempotent: true, ...i > 0 && { transactionalId: topic } })
    );
    const progress = () => goesOn(writers, "progress");
    await progress();
    await fault(progress);
    await progress();
    const written = await Promise.all(writers.map((writer) => client.stop(writer)));
    await Promise.all(topics.map((topic, i) => verifyLog(client, topic, written[i].offsets)));
    for (const topic of topics) await deleteTopic(cluster.brokers[0], topic);
  } finally {
    await client.close();
  }
}

/** Creates a topic on `leader`, and writes to it until all its partitions use the WAL. */
export async function loadThroughWal(
  cluster: LabCluster,
  topic: string,
  partitions: number,
  leader: LabBroker,
): Promise<KeyedLoad> {
  await cluster.createTopic(topic, partitions, {}, leader.nodeId);
  const load = new KeyedLoad(cluster, topic, partitions, 200);
  await load.progress(5, TIMEOUT_MS);
  // On a busy host, the first use can be so slow that the controller moves some partitions away.
  await cluster.reassign(topic, [...Array(partitions).keys()], leader);
  const usesWal = async () => await pointerCount(cluster, topic, leader) >= partitions;
  await until(() => load.send().then(usesWal), "all partitions to use the WAL", TIMEOUT_MS);
  return load;
}

function pointerCount(cluster: LabCluster, topic: string, { nodeId }: LabBroker): Promise<number> {
  return cluster.count(`${topic}/*/*-${nodeId}-*.wal`);
}

/** The producers go on while `victim` is away, and the other brokers keep their sessions. */
export function survivesLossOf(cluster: LabCluster, victim: LabBroker, fault: "off" | "cut"): Promise<void> {
  const others = cluster.brokers.filter((broker) => broker !== victim);
  const expiries = () => others.map(({ logs }) => logs.split(/session (?:expired|revoked)/).length);
  return underLoad(cluster, async (progress) => {
    const before = expiries();
    await victim.guest.turn(fault);
    await until(async () => (await cluster.metadata()).brokers.length === others.length, "a failover", TIMEOUT_MS);
    await progress();
    if (fault === "cut") await assertAnswers(victim);
    await victim.guest.turn(fault === "off" ? "on" : "heal");
    await cluster.start();
    assert.deepEqual(expiries(), before);
  });
}

/** The survivors revoke the session of a process that got SIGKILL, and the producers go on. */
export function survivesKillOf(cluster: LabCluster, victim: LabBroker): Promise<void> {
  const revocations = () => cluster.brokers.map(({ logs }) => logs).join().split("refuses connections").length;
  return underLoad(cluster, async (progress) => {
    const before = revocations();
    await victim.stop("KILL");
    await until(() => revocations() > before, "a revocation", TIMEOUT_MS);
    await progress();
    await cluster.start();
  });
}

/** A leader is frozen until its partitions have moved. It wakes up in its session's time, with requests in its sockets. */
export function survivesRevocationOf(cluster: LabCluster, victim: LabBroker): Promise<void> {
  const others = cluster.brokers.filter((broker) => broker !== victim);
  return underLoad(cluster, async () => {
    await victim.guest.sh("kill -STOP $(cat /run/kaas.pid)");
    const isReplaced = async () => (await cluster.metadata([], others[0])).brokers.length === others.length;
    await until(isReplaced, "a failover", TIMEOUT_MS);
    await victim.guest.sh("kill -CONT $(cat /run/kaas.pid)");
    await cluster.start();
  });
}

/**
 * The leader of 200 busy partitions loses power, and then a successor that has replayed only some of them. A busy host
 * can let the replay end first, or make the controller pass over that successor. The case then begins again.
 */
export async function survivesLossDuringReplay(cluster: LabCluster): Promise<void> {
  for (let attempt = 1; !await interruptReplay(cluster, `keyed${attempt}`); attempt++) {
    assert.ok(attempt < REPLAY_ATTEMPTS, "the successor never lost power during its replay");
    await cluster.start();
  }
}

/** Checks every acknowledgement. Resolves to whether the successor lost power before the replay had ended. */
async function interruptReplay(cluster: LabCluster, topic: string): Promise<boolean> {
  const survivor = await cluster.controller();
  const [leader, successor] = cluster.brokers.filter((broker) => broker !== survivor);
  const load = await loadThroughWal(cluster, topic, 200, leader);

  // The successor is frozen from within its machine, as soon as it has a segment of the topic open.
  const freezing = successor.guest.sh(
    `pid=$(cat /run/kaas.pid); until ls -l /proc/$pid/fd 2>/dev/null | grep -q '/${topic}/.*log$'; do sleep 0.05; done; kill -STOP $pid`,
  ).then(() => true, () => false);
  const busy = load.progress(10, 2 * TIMEOUT_MS);
  await load.progress(2, TIMEOUT_MS);
  await leader.guest.turn("off");
  const isFrozen = await Promise.race([freezing, busy.then(() => false)]);
  await successor.guest.turn("off");
  const isInterrupted = isFrozen && await pointerCount(cluster, topic, leader) > 0;

  await busy;
  await load.progress(1, TIMEOUT_MS);
  await load.verify();
  const isSwept = async () => await cluster.count(`.wal@kaas/${leader.nodeId}/*.wal`) === 0;
  await until(isSwept, "the dead machine's WAL to be removed", TIMEOUT_MS);
  assert.equal(await cluster.count(".wal@kaas/*/.nfs*"), 0);
  await deleteTopic(survivor, topic);
  for (const { guest } of [leader, successor]) await guest.turn("on");
  return isInterrupted;
}

/** Busy partitions move to another broker. One of the two loses power when it has done its part for only some of them. */
export async function survivesLossDuringHandover(cluster: LabCluster, role: "leader" | "successor"): Promise<void> {
  const topic = `lost-${role}`;
  const partitions = 60;
  const survivor = await cluster.controller();
  const [leader, successor] = cluster.brokers.filter((broker) => broker !== survivor);
  const load = await loadThroughWal(cluster, topic, partitions, leader);
  const { guest } = role === "leader" ? leader : successor;
  // The old leader ends by removing its owner folder, and the successor by beginning a segment.
  const list = () => cluster.paths(`${topic}/*/${role === "leader" ? ".owner.leader.*" : "*.log"}`);
  const before = await list();
  const doneCount = () =>
    list().then((now) => (role === "leader" ? before.difference(now) : now.difference(before)).size);

  let isLoading = true;
  const loading = until(() => load.send().then(() => !isLoading), "the power cut", 2 * TIMEOUT_MS);
  try {
    await cluster.lab.delay(40);
    const moving = cluster.reassign(topic, [...Array(partitions).keys()], successor, survivor);
    const cutting = until(async () => await doneCount() > 0, "a handover", TIMEOUT_MS).then(async () => {
      await guest.turn("off");
      assert.ok(await doneCount() < partitions, "the power cut came after the last handover");
    });
    await Promise.all([moving, cutting]);
  } finally {
    isLoading = false;
    await cluster.lab.delay(0);
  }
  await loading;
  await load.progress(2, TIMEOUT_MS);
  await load.verify();
  await deleteTopic(survivor, topic);
  await guest.turn("on");
  for (const { logs } of cluster.brokers) assert.doesNotMatch(logs, /write-ahead log is damaged|synced records/);
}

/** On a slow volume, a leader's commits overlap. Its link is cut, so that all of them are in flight, and then its power. */
export async function survivesLossAmidCommits(cluster: LabCluster): Promise<void> {
  const { lab } = cluster;
  const leader = await cluster.plainBroker();
  await cluster.createTopic("overlap", 4, {}, leader.nodeId);
  const load = new KeyedLoad(cluster, "overlap", 4, 200);
  await load.progress(1, TIMEOUT_MS);
  await lab.delay(40);
  let isLoading = true;
  const loading = Promise.all(Array.from({ length: 8 }, async (_, producer) => {
    await sleep(systemClock, 10 * producer);
    while (isLoading) await load.send();
  }));
  try {
    await until(async () => await mostCommitsInFlight(lab.server, leader) > 2, "commits that overlap", TIMEOUT_MS);
    await leader.guest.turn("cut");
    await leader.guest.turn("off");
  } finally {
    isLoading = false;
    await lab.delay(0);
  }
  await loading;
  await load.progress(1, TIMEOUT_MS);
  await load.verify();
  await deleteTopic(cluster.reachable[0], "overlap");
  for (const action of ["heal", "on"] as const) await leader.guest.turn(action);
  for (const { logs } of cluster.brokers) assert.doesNotMatch(logs, /write-ahead log is damaged|synced records/);
}

/** Reads from the tables in a broker's WAL, as the server has them, how many commits were in flight at once. */
async function mostCommitsInFlight(server: Guest, { nodeId }: LabBroker): Promise<number> {
  const folder = `${DATA}/.wal@kaas/${nodeId}`;
  const [, walId, sequence] =
    /(\w{8})-(\d+)-\d-\d+\.wal/.exec(await server.sh(`ls -t ${folder} 2>/dev/null || true`)) ?? [];
  if (walId === undefined) return 0;
  const bytes = Uint8Array.fromBase64(await server.sh(`cat ${folder}/${walId}-${sequence}-*.wal 2>/dev/null | base64`));
  const read = (position: number, into: Uint8Array) => Promise.resolve(Buffer.from(bytes).copy(into, 0, position));
  let most = 0;
  const key = { walId: parseInt(walId, 16), salt: saltOf(Number(sequence)) };
  await scanEntries({ read }, key, { ...UNSCANNED, endPosition: bytes.length }, (entry) => {
    const table = tableIn(entry);
    if (table !== null) most = Math.max(most, table.number - table.durableCount + 1);
  });
  return most;
}

/** A broker whose link is cut in the middle of its writes. */
export async function exitsWithoutVolume(cluster: LabCluster): Promise<void> {
  const victim = await cluster.plainBroker();
  await cluster.createTopic("last", 1, {}, victim.nodeId);
  const load = new Load(cluster, "last", 0);
  await load.progress(20);
  await victim.guest.turn("cut");
  const stopping = victim.stop("TERM");
  // Linux keeps the remains of any process with open NFS files until the server answers, even after SIGKILL.
  const hasExited = async () => await victim.guest.sh("ls /proc/$(cat /run/kaas.pid)/fd || true") === "";
  await until(hasExited, "the broker's exit", TIMEOUT_MS);
  await assert.rejects(Deno.connect({ hostname: victim.host, port: victim.port }), Deno.errors.ConnectionRefused);
  await load.progress(5, TIMEOUT_MS);
  await victim.guest.turn("heal");
  assert.equal(await stopping, 1);
  await load.verify();
}

export function survivesServerReboots(cluster: LabCluster): Promise<void> {
  return underLoad(cluster, async (progress) => {
    for (let round = 0; round < 2; round++) {
      await cluster.lab.server.turn("off");
      await cluster.lab.server.turn("on");
      await progress();
    }
  });
}

/** Another program fills the export. Reads and deletions go on, and writing resumes when there is room. */
export async function survivesFullExport(cluster: LabCluster): Promise<void> {
  const { lab: { server }, brokers } = cluster;
  for (const topic of ["kept", "dropped"]) await cluster.createTopic(topic, 1);
  await cluster.produce("kept", 0);
  await underLoad(cluster, async () => {
    await server.sh(`cat /dev/zero >${MOUNT}/filler || sync`);
    await until(() => brokers.every(({ logs }) => logs.includes("data folder is full")), "a full folder", TIMEOUT_MS);
    assert.deepEqual((await cluster.readAll("kept", 0))[0], [0, "x"]);
    await deleteTopic(brokers[0], "dropped");
    await server.sh(`rm ${MOUNT}/filler`);
  });
}

/** Asserts that a broker without its volume answers what needs no volume. */
async function assertAnswers(broker: LabBroker): Promise<void> {
  const software = { clientSoftwareName: "test", clientSoftwareVersion: "1" };
  assert.equal((await askAny([broker], apiVersionsRequest, apiVersionsResponse, 3, software)).errorCode, 0);
  const ask = (path: string) =>
    fetch(`http://${broker.host}:${HEALTH_PORT}${path}`, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  assert.equal((await ask("/livez")).status, 200);
  await until(async () => /volume does not respond/.test(await (await ask("/healthz")).text()), "a reason");
  // Some clients give up if their first request is not answered. A client that asks again is sent away.
  const request = { topics: [], allowAutoTopicCreation: false, includeTopicAuthorizedOperations: false };
  await askAny([broker], metadataRequest, metadataResponse, 12, request);
  using client = await RawClient.connect(broker.port, { hostname: broker.host });
  const askMetadata = () => client.call(metadataRequest, metadataResponse, 12, request);
  await assert.rejects(askMetadata().then(askMetadata));
}

/** All machines register schemas at once, while the registry's owner loses power. */
export async function keepsSchemaIds(cluster: LabCluster): Promise<void> {
  const registryOf = ({ host }: LabBroker) => Rest.at(`http://${host}:8081`);
  const all = cluster.brokers.map(registryOf);
  const registrations = new Registrations();
  await registrations.add(all, 3);
  const owner =
    cluster.brokers[registryOwnerIn(await cluster.lab.server.sh(`cat ${DATA}/__cluster/assignment.json`)) - 1];
  const survivors = cluster.brokers.filter((broker) => broker !== owner).map(registryOf);
  await Promise.all([registrations.add(survivors, 10), owner.guest.turn("off")]);
  await registrations.add(survivors, 1);
  await owner.guest.turn("on");
  await cluster.start();
  await registrations.verify(all);
}
