import assert from "node:assert/strict";
import { ErrorCode, errorName } from "../../../../../lib/base/errors.ts";
import { offsetFetchHandler } from "../../../../../lib/broker/handlers/groups/offset_fetch.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { handlersOf } from "../../../../../lib/broker/handlers/table.ts";
import { coordinatorKinds, GROUP_SHARDS } from "../../../../../lib/cluster/membership/shard_layout.ts";
import type { Topic } from "../../../../../lib/cluster/topics/topic_registry.ts";
import { dataFoldersOf } from "../../../../../lib/config/data_folder_settings.ts";
import { offsetFetchRequest, offsetFetchResponse } from "../../../../../lib/protocol/messages/offset_fetch.ts";
import { ZERO_UUID } from "../../../../../lib/protocol/schema.ts";
import { DiskError } from "../../../../../lib/volume/disk/disk.ts";
import { withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";
import { addTopic, loadState } from "../../../../support/brokers/cluster_state.ts";
import { withGroupBroker } from "../../../../support/groups/group_broker.ts";
import { until } from "../../../../support/processes/broker_process.ts";
import { unsyncedDisk } from "../../../../support/volumes/unsynced_disk.ts";
import { HookedDisk } from "../../../storage/support.ts";

const messages = { request: offsetFetchRequest, response: offsetFetchResponse };

Deno.test("OffsetFetch does not return a deleted topic's offset for a recreated topic of that name", () =>
  withGroupBroker(async (broker) => {
    const { topicId } = broker.topics.get("t")!;
    const ids = [crypto.randomUUID(), topicId, undefined];
    const offsets = ids.map((topicId, partition) => ({
      topic: "t",
      topicId,
      partition,
      offset: 5,
      leaderEpoch: 0,
      metadata: "",
    }));
    const committer = { groupId: "g", memberId: "", instanceId: null, generationId: -1, retentionMs: -1 };
    await broker.groups.of("g").commit({ ...committer, offsets });
    const fetched = async (topics: { name: string; topicId: string; partitionIndexes: number[] }[] | null) => {
      const { groups } = await ask(offsetFetchHandler(broker), messages, 8, { groups: [{ groupId: "g", topics }] });
      return groups[0].topics[0].partitions.map(({ committedOffset }) => committedOffset);
    };
    assert.deepEqual(await fetched(null), [5, 5]);
    assert.deepEqual(await fetched([{ name: "t", topicId, partitionIndexes: [0, 1, 2] }]), [-1, 5, 5]);
    broker.topics.isInDoubt = () => true;
    assert.deepEqual(await fetched(null), [5, 5], "also while the topic's files hang");
  }));

Deno.test("OffsetFetch lists a topic that it refuses after the others, as Kafka does", () =>
  withGroupBroker(async (broker) => {
    const topics = [crypto.randomUUID(), broker.topics.get("t")!.topicId]
      .map((topicId) => ({ name: "", topicId, partitionIndexes: [0] }));
    const { groups } = await ask(offsetFetchHandler(broker), messages, 10, { groups: [{ groupId: "g", topics }] });
    const errorCodes = groups[0].topics.map(({ partitions }) => partitions[0].errorCode);
    assert.deepEqual(errorCodes, [ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_ID]);
  }));

/** Commits offset 5 in partition 0 for the group `g`, as soon as it has a coordinator. */
async function commit({ groups }: Broker, topic: string, topicId: string | undefined): Promise<void> {
  await groups.of("g").loaded;
  const offsets = [{ topic, topicId, partition: 0, offset: 5, leaderEpoch: 0, metadata: "" }];
  const committer = { groupId: "g", memberId: "", instanceId: null, generationId: -1, retentionMs: -1 };
  assert.deepEqual(await groups.of("g").commit({ ...committer, offsets }), [ErrorCode.NONE]);
}

/** Resolves to the offset of the group `g` in partition 0, or to the name of the error. */
async function offsetIn(broker: Broker, name: string) {
  const topics = [{ name, topicId: ZERO_UUID, partitionIndexes: [0] }];
  const { groups: [group] } = await ask(offsetFetchHandler(broker), messages, 8, {
    groups: [{ groupId: "g", topics }],
  });
  return group.errorCode === ErrorCode.NONE
    ? group.topics[0].partitions[0].committedOffset
    : errorName(group.errorCode);
}

Deno.test("OffsetFetch reads a topic that the coordinator does not know yet before it returns an offset", async () => {
  const disk = new HookedDisk(unsyncedDisk);
  await withGroupBroker(async (broker) => {
    const dataFolder = dataFoldersOf(broker.config)[0];
    const elsewhere = await loadState({ disk, clock: broker.clock, dataFolder, nodeId: 9 });
    const create = async (name: string) => {
      const plan = { name, partitionCount: 1, replicationFactor: 1, overrides: new Map(), leaders: new Map() };
      return (await elsewhere.topics.create(name, () => plan) as Topic).topicId;
    };
    await commit(broker, "restored", await create("restored"));
    assert.equal(await offsetIn(broker, "restored"), 5);

    await commit(broker, "recreated", crypto.randomUUID());
    assert.equal(await offsetIn(broker, "recreated"), -1);
    await create("recreated");
    for (const kind of ["io", "hung"] as const) {
      disk.hook = (operation, path) =>
        path.includes("/recreated") ? Promise.reject(new DiskError(kind, operation, path)) : undefined;
      assert.equal(await offsetIn(broker, "recreated"), "COORDINATOR_LOAD_IN_PROGRESS");
    }
    disk.hook = () => undefined;
    await until(() => !broker.topics.isInDoubt("recreated"), "the topic to be read");
    assert.equal(await offsetIn(broker, "recreated"), -1);
  }, { disk });
});

Deno.test("Offsets that were imported without a topic id get that of their topic, or are dropped if it is gone", () =>
  withAdminBroker(async (first, restart) => {
    await addTopic(first, "t", 1);
    for (const topic of ["t", "gone"]) await commit(first, topic, undefined);
    const broker = await restart();
    const stored = () => broker.groups.of("g").offsetsOf("g")?.all().map(({ topicId }) => topicId);
    await until(() => stored()?.length === 1 && stored()![0] === broker.topics.get("t")!.topicId, "the topic id");
    assert.equal(await offsetIn(broker, "t"), 5);
  }, { shardKinds: coordinatorKinds.filter(({ name }) => name === GROUP_SHARDS) }));

Deno.test("OffsetFetch returns NOT_COORDINATOR if the broker's session turns out to be revoked", () =>
  withGroupBroker(async (broker) => {
    const { session } = broker;
    session.verify = async () => {
      await null;
      session.isValid = () => false;
      return false;
    };
    const request = { groups: [{ groupId: "g", topics: null }] };
    const handler = handlersOf(broker).find((one) => one.request === messages.request)!;
    const { groups } = await ask(handler, messages, 8, request);
    assert.equal(groups[0].errorCode, ErrorCode.NOT_COORDINATOR);
  }));
