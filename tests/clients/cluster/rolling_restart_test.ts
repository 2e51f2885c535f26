/**
 * Three brokers are stopped and started again one after the other under everything that kafka-clients does: producers with
 * acks=all, idempotent and transactional ones, groups of both protocols, and a copy in transactions. None of them sees an
 * error, no record is lost or there twice, and no group rebalances.
 */

import assert from "node:assert/strict";
import { longSessions, TestCluster } from "../../support/brokers/cluster_load.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { goesOn, verifyLog } from "../../support/clients/written_records.ts";
import { adminText } from "../../support/processes/admin.ts";
import { brokerIsKaas, brokersAreOwned, until } from "../../support/processes/broker_process.ts";
import { type ClientEvent, ClientProcess, type Running } from "../../support/processes/client_process.ts";

const PARTITIONS = 6;
const TOPICS = ["plain", "idempotent", "transactional"] as const;

function assignedOf({ events }: Running<unknown>): number {
  let count = 0;
  for (const event of events) {
    if (event.event === "assigned") count += event.partitions.length;
    if (event.event === "revoked" || event.event === "lost") count -= event.partitions.length;
  }
  return count;
}

Deno.test({
  name: "Three brokers are restarted in turn: kafka-clients see no error, no loss, no duplicate and no rebalance",
  ignore: clientCommand("kafka-clients-4.4") === null || !brokersAreOwned || !brokerIsKaas,
  async fn() {
    const settings = { ...longSessions, "group.initial.rebalance.delay.ms": "500" };
    const cluster = await TestCluster.start(3, { settings });
    const bootstrap = cluster.brokers.map((broker) => broker.bootstrap).join();
    const client = ClientProcess.start("kafka-clients-4.4", bootstrap)!;
    let lastEvents: (() => string)[] = [];
    try {
      for (const topic of [...TOPICS, "copied"]) await cluster.createTopic(topic, PARTITIONS);
      await cluster.spread("plain", cluster.brokers);
      const groups = (["classic", "consumer"] as const).map((protocol) =>
        [0, 1].map(() => client.member({ groupId: protocol, protocol, topics: TOPICS }))
      );
      const members = groups.flat();
      lastEvents = members.map(tellerOf);
      const half = TOPICS.length * PARTITIONS / 2;
      const isBalanced = () => members.every((member) => assignedOf(member) === half);
      const ended = Promise.race(members.map(({ result }) => result));
      await Promise.race([until(isBalanced, "the groups to be balanced"), ended]);
      assert.ok(isBalanced(), "somebody ended before the groups were balanced");
      const writing = TOPICS.map((topic) =>
        client.write({
          topic,
          partitions: PARTITIONS,
          idempotent: topic !== "plain",
          ...(topic === "transactional" ? { transactionalId: "writer" } : {}),
        })
      );
      const copying = client.copy({
        groupId: "copiers",
        transactionalId: "copier",
        topic: "transactional",
        output: "copied",
      });
      lastEvents.push(...[...writing, copying].map(tellerOf));
      await goesOn([...writing, copying], "progress");
      await goesOn(members, "records");
      const before = members.map(({ events }) => events.length);

      for (const broker of cluster.brokers) {
        assert.equal(await broker.terminate(), 0);
        await goesOn([...writing, copying], "progress");
        await goesOn(members, "records");
        await broker.restart();
      }
      await adminText(["rebalance", "--data", cluster.dataFolder]);
      await until(() => isEven(cluster), "each broker to have its partitions again");
      await goesOn([...writing, copying], "progress");

      const written = [];
      for (const one of writing) written.push((await client.stop(one)).offsets);
      for (const [at, topic] of TOPICS.entries()) await verifyLog(client, topic, written[at]);
      const total = written.flat().reduce((sum, offsets) => sum + offsets.length, 0);
      for (const group of groups) await verifyGroup(group, total, written);
      for (const [at, member] of members.entries()) {
        const later = member.events.slice(before[at]).map(({ event }) => event);
        assert.deepEqual([...new Set(later)].sort(), ["committed", "records"], "no member was asked to rebalance");
      }
      // Only now: who is left is asked to rebalance when another one leaves.
      for (const member of members) await client.stopMember(member);
      const transactional = written[TOPICS.indexOf("transactional")];
      const copies = transactional.flat().length;
      await until(
        () => copying.events.some((event) => event.event === "progress" && event.acked >= copies),
        "the copy",
      );
      assert.equal((await client.stop(copying)).copied, copies);
      assert.deepEqual(copying.events.filter(({ event }) => event !== "progress"), []);
      await verifyLog(client, "copied", transactional.map((offsets) => offsets.map(() => null)));
    } catch (error) {
      for (const broker of cluster.brokers) console.error(`broker on ${broker.port}:\n${broker.logs()}`);
      console.error(`The clients' last events:\n${lastEvents.map((tell) => tell()).join("\n")}`);
      throw error;
    } finally {
      await client.close();
      await cluster.stop();
    }
  },
});

/** Tells what became of a command, but for the many records. */
function tellerOf({ events }: Running<unknown>): () => string {
  const isRare = ({ event }: ClientEvent) => event !== "records" && event !== "committed";
  return () => JSON.stringify(events.filter(isRare).slice(-6)).slice(0, 2000);
}

/** Whether all brokers lead as many partitions as each other. */
async function isEven(cluster: TestCluster): Promise<boolean> {
  const { topics, brokers } = await cluster.metadata([...TOPICS, "copied"]);
  const leaders = topics.flatMap(({ partitions }) => partitions.map(({ leaderId }) => leaderId));
  const shares = brokers.map(({ nodeId }) => leaders.filter((leaderId) => leaderId === nodeId).length);
  return shares.length === cluster.brokers.length && new Set(shares).size === 1;
}

/** The members of a group were given every record once. */
async function verifyGroup(
  group: readonly Running<unknown>[],
  total: number,
  written: readonly (readonly (readonly number[])[])[],
): Promise<void> {
  const given = () =>
    group.flatMap(({ events }) => events.flatMap((event) => event.event === "records" ? event.records : []));
  await until(() => given().length >= total, "the group to read everything");
  const places = given().map(([topic, partition, offset]) => `${topic}/${partition}:${offset}`);
  const all = written.flatMap((partitions, at) =>
    partitions.flatMap((offsets, partition) => offsets.map((offset) => `${TOPICS[at]}/${partition}:${offset}`))
  );
  assert.deepEqual(places.sort(), all.sort());
}
