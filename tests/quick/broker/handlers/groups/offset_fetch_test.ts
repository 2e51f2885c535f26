import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { offsetFetchHandler } from "../../../../../lib/broker/handlers/groups/offset_fetch.ts";
import { handlersOf } from "../../../../../lib/broker/handlers/table.ts";
import { offsetFetchRequest, offsetFetchResponse } from "../../../../../lib/protocol/messages/offset_fetch.ts";
import { ask } from "../../../../support/brokers/ask.ts";
import { withGroupBroker } from "../../../../support/groups/group_broker.ts";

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
    assert.deepEqual(await fetched(null), [5, 5, 5], "this broker may be the one that has the former topic");
  }));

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
