/**
 * How many groups applications can leave behind, on kaas with its defaults and on Apache Kafka with a heap of 1 GB.
 *
 * Each load adds groups to a fresh broker until kaas refuses a group, or Kafka runs out of memory or only collects garbage.
 */

import { Command, Option } from "@commander-js/extra-typings";
import { sleep, systemClock } from "../../lib/base/clock.ts";
import { ErrorCode, errorName } from "../../lib/base/errors.ts";
import { WireClient } from "../../tests/support/brokers/wire_broker.ts";
import { type Loose, LooseClient } from "../../tests/support/clients/loose_client.ts";
import { subscriptionTo } from "../../tests/support/groups/group_world.ts";
import { type BrokerProcess, startBroker, until } from "../../tests/support/processes/broker_process.ts";
import { onlyFlag } from "../support/flags.ts";

const TOPIC = "shop.orders.events.v1";
const PARTITIONS = 100;
const CONNECTIONS = 100;
/** A broker is full once it has taken fewer groups than it has connections in this time. */
const TIMEOUT_MS = 20_000;
const CLASSIC_JOIN = {
  sessionTimeoutMs: 45_000,
  rebalanceTimeoutMs: 60_000,
  protocolType: "consumer",
  protocols: [{ name: "range", metadata: subscriptionTo(TOPIC) }],
};

/** Leaves one group behind. @throws {Error} if the broker refuses */
type Load = (client: LooseClient, groupId: string) => Promise<void>;

const loads: Readonly<Record<string, Load>> = {
  "one-offset": (client, groupId) => commit(client, { groupId }, 1),
  "100-offsets": (client, groupId) => commit(client, { groupId }, PARTITIONS),
  "100-offsets-with-metadata": (client, groupId) => commit(client, { groupId }, PARTITIONS, "AgAAAZQzY2VydGFpbg=="),
  async "former-member"(client, groupId) {
    const member = { groupId, memberId: "member" };
    const join = { ...member, rebalanceTimeoutMs: 60_000, subscribedTopicNames: [TOPIC], topicPartitions: [] };
    const { memberEpoch } = accepted(await client.call("ConsumerGroupHeartbeat", join));
    await commit(client, { ...member, generationIdOrMemberEpoch: memberEpoch }, 1);
    accepted(await client.call("ConsumerGroupHeartbeat", { ...member, memberEpoch: -1 }));
  },
  async "former-classic-member"(client, groupId) {
    const { memberId, generationId } = accepted(await client.call("JoinGroup", { ...CLASSIC_JOIN, groupId }, 3));
    const member = { groupId, memberId };
    accepted(await client.call("SyncGroup", { ...member, generationId }, 2));
    await commit(client, { ...member, generationIdOrMemberEpoch: generationId }, 1);
    accepted(await client.call("LeaveGroup", member, 2));
  },
  async "100-share-partitions"(client, groupId) {
    const partitions = Array.from({ length: PARTITIONS }, (_, partitionIndex) => ({ partitionIndex, startOffset: 0 }));
    const reply = await client.call("AlterShareGroupOffsets", { groupId, topics: [{ topicName: TOPIC, partitions }] });
    accepted(reply).responses[0].partitions.forEach(accepted);
  },
};

async function commit(client: LooseClient, member: object, count: number, committedMetadata = ""): Promise<void> {
  const partitions = Array.from({ length: count }, (_, partitionIndex) => ({
    partitionIndex,
    committedOffset: Math.floor(Math.random() * 1e9),
    committedLeaderEpoch: 0,
    committedMetadata,
  }));
  const { topics } = await client.call("OffsetCommit", { ...member, topics: [{ name: TOPIC, partitions }] }, 9);
  accepted(topics[0].partitions[0]);
}

function accepted(reply: Loose): Loose {
  if (reply.errorCode !== ErrorCode.NONE) throw new Error(errorName(reply.errorCode));
  return reply;
}

/** Returns how many groups the broker has taken, and its last error. */
async function fill({ port }: BrokerProcess, load: Load): Promise<{ groups: number; error: string }> {
  using stack = new DisposableStack();
  const clients: LooseClient[] = [];
  while (clients.length < CONNECTIONS) clients.push(stack.use(await LooseClient.connect(port)));
  await new WireClient(clients[0].raw).createTopic(TOPIC, {}, PARTITIONS);
  await clients[0].call("FindCoordinator", { coordinatorKeys: ["any"] });
  await until(() => load(clients[0], "first").then(() => true, () => false), "the coordinators");
  const outcome = { groups: 0, error: "no answer" };
  const addGroups = async (client: LooseClient) => {
    while (!stack.disposed) {
      try {
        await load(client, `job-${crypto.randomUUID()}`);
        outcome.groups++;
      } catch (error) {
        outcome.error = (error as Error).message;
        await sleep(systemClock, 1000);
      }
    }
  };
  clients.forEach(addGroups);
  for (let before = -Infinity; before + CONNECTIONS <= outcome.groups; await sleep(systemClock, TIMEOUT_MS)) {
    before = outcome.groups;
  }
  return { ...outcome };
}

export const idleGroupsBenchmark = new Command("idle-groups")
  .description("How many idle groups fit, beside Kafka with a heap of 1 GB. Takes about an hour")
  .addOption(onlyFlag(Object.keys(loads)))
  .addOption(new Option("--broker <name>", "measure only this broker").choices(["kafka", "kaas"]))
  .action(async (flags) => {
    console.log("| load | broker | groups | ended by |\n|---|---|---:|---|");
    for (const name of flags.only) {
      for (const side of flags.broker ? [flags.broker] : ["kafka", "kaas"]) {
        const settings = { "group.initial.rebalance.delay.ms": "0" };
        const environment = { HEAP: "1g", JAVA_TOOL_OPTIONS: "-XX:+ExitOnOutOfMemoryError" };
        const broker = await startBroker({ apacheKafka: side === "kafka", environment, settings });
        const { groups, error } = await fill(broker, loads[name]).finally(broker.stop);
        console.log(`| ${name} | ${side} | ${groups} | ${error} |`);
      }
    }
  });
