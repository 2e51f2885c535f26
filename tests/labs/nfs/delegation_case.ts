/**
 * A dead machine's delegation would block its successor for the NFS lease. The server either still lists a delegation
 * or has counted its return, so this case also finds one that lasted for only a moment.
 */

import assert from "node:assert/strict";
import { adminText } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { loadThroughWal, underLoad } from "./failure_cases.ts";
import { deleteTopic } from "./healthy_cases.ts";
import { type Guest, type Lab, MOUNT, outputOf } from "./lab/lab.ts";
import { DATA, kaasInGuest, type LabBroker, type LabCluster, TIMEOUT_MS } from "./lab/lab_cluster.ts";

/** The operation's number in RFC 8881. */
const DELEGRETURN = 8;
const PARTITIONS = 12;
const LARGE_BYTES = 1_000_000;

export async function onlySealedSegmentsAreDelegated(cluster: LabCluster): Promise<void> {
  const { lab, lab: { server } } = cluster;
  const controller = await cluster.controller();
  const [leader, successor] = cluster.brokers.filter((broker) => broker !== controller);
  await awaitDelegating(lab);
  const { returned } = await delegationsOf(server);
  const assertNoneBy = async (cause: string) =>
    assert.deepEqual({ cause, ...await delegationsOf(server) }, { cause, held: [], returned });
  const commit = (offset: number) =>
    adminText(
      `groups reset-offsets undelegated --topic small --to-offset ${offset} --execute --timeout=${TIMEOUT_MS / 1000}`,
      controller,
    );

  // The controller's probe and the checks of retention run beside all of this.
  const load = await loadThroughWal(cluster, "small", PARTITIONS, leader);
  await commit(1);
  await assertNoneBy("the WAL and a group's commit");

  await cluster.createTopic("rolled", 1, { "segment.bytes": "20000" }, leader.nodeId);
  for (let i = 0; i < 4; i++) await cluster.produce("rolled", 0, "x".repeat(15_000));
  assert.ok(await cluster.count("rolled/0/*.log") >= 4);
  await assertNoneBy("rolls");

  await readActiveSegment(cluster, "large", successor);
  await assertNoneBy("reads of an active segment");

  await underLoad(cluster, async (progress) => {
    const writeToAll = async () => {
      await Promise.all([load.progress(5, TIMEOUT_MS), progress()]);
      for (const topic of ["rolled", "large"]) await cluster.produce(topic, 0);
    };
    await assertNoneBy("transactions");

    await cluster.reassign("small", [...Array(PARTITIONS).keys()], successor);
    await cluster.move("rolled", 0, successor);
    assert.equal(await leader.stop("TERM"), 0);
    await cluster.start();
    await writeToAll();
    await commit(2);
    await assertNoneBy("handovers and a restart");

    await load.progress(5, TIMEOUT_MS);
    await successor.guest.turn("off");
    await writeToAll();
    await commit(3);
    await assertNoneBy("a failover");

    await outputOf(leader.guest.spawn(...kaasInGuest(), "admin", "inspect-partition", `${DATA}/rolled/0`, "--verify"));
    await assertNoneBy("inspect-partition");
  });

  await load.verify();
  await cluster.readAll("rolled", 0);
  assert.deepEqual((await delegationsOf(server)).held, [], "a sealed segment stays delegated");
  for (const topic of ["small", "rolled", "large"]) await deleteTopic(controller, topic);
  await successor.guest.turn("on");
}

async function delegationsOf(server: Guest): Promise<{ held: string[]; returned: number }> {
  // In this order, a delegation that is returned in between is not missed.
  const text = await server.sh("cat /proc/fs/nfsd/clients/*/states /proc/net/rpc/nfsd");
  const counts = text.match(/^proc4ops \d+ (.*)/m)![1].split(" ");
  return { held: [...text.match(/type: deleg.*/g) ?? []], returned: Number(counts[DELEGRETURN]) };
}

/** A server that has just started grants no delegations. Waits until each client gets one, and its return is counted. */
async function awaitDelegating({ server, clients }: Lab): Promise<void> {
  for (const client of clients) {
    const isDelegating = async () => {
      const canary = `canary-${crypto.randomUUID()}`;
      await server.sh(`echo >${MOUNT}/${canary}`);
      await client.sh(`cat ${MOUNT}/${canary}`);
      const { held, returned } = await delegationsOf(server);
      await client.sh(`rm ${MOUNT}/${canary}`);
      return held.join().includes(canary) && (await delegationsOf(server)).returned > returned;
    };
    await until(isDelegating, `a delegation for ${client.name}`, TIMEOUT_MS);
  }
}

/** Writes more to one segment than a broker keeps in memory, and reads it back. */
async function readActiveSegment(cluster: LabCluster, topic: string, { guest, nodeId }: LabBroker): Promise<void> {
  const readBytes = async () => Number(await guest.sh(`awk '$1 == "bytes:" { print $2 + $4 }' /proc/self/mountstats`));
  await cluster.createTopic(topic, 1, {}, nodeId);
  for (let i = 0; i < 40; i++) await cluster.produce(topic, 0, "x".repeat(LARGE_BYTES));
  const before = await readBytes();
  await cluster.readAll(topic, 0);
  assert.ok(await readBytes() - before > LARGE_BYTES, "the records came from memory");
  assert.equal(await cluster.count(`${topic}/0/*.log`), 1);
  await cluster.produce(topic, 0);
}
