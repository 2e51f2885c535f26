/** OffsetForLeaderEpoch: where the epochs of a broker that was started several times end. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import {
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
} from "../../../lib/protocol/messages/offset_for_leader_epoch.ts";
import { leaderEpoch } from "../../../lib/protocol/records/batch.ts";
import { batchesOf, batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";

const newest = offsetForLeaderEpochRequest.maxVersion;

interface Question {
  readonly topic?: string;
  readonly partition?: number;
  readonly currentLeaderEpoch?: number;
  readonly version?: number;
}

async function endOf(wire: WireBroker, epoch: number, question: Question = {}) {
  const { topic = "t", partition = 0, currentLeaderEpoch = -1, version = newest } = question;
  const reply = await wire.client.call(offsetForLeaderEpochRequest, offsetForLeaderEpochResponse, version, {
    topics: [{ topic, partitions: [{ partition, currentLeaderEpoch, leaderEpoch: epoch }] }],
  });
  assert.deepEqual([reply.topics[0].topic, reply.topics[0].partitions[0].partition], [topic, partition]);
  const { errorCode, leaderEpoch: found, endOffset } = reply.topics[0].partitions[0];
  return errorCode === 0 ? [found, endOffset] : errorCode;
}

async function epochAt(wire: WireBroker, offset: number): Promise<number> {
  return leaderEpoch(batchesOf((await wire.fetch("t", offset)).records)[0]);
}

/** A broker whose topic `t` has offsets 0 to 2 in one epoch, none in at least one, and 3 and 4 in the present one. */
async function started(): Promise<{ wire: WireBroker; first: number; present: number }> {
  const wire = await WireBroker.start();
  await wire.createTopic("t");
  await wire.append("t", batchOf(["a", "b", "c"]));
  const first = await epochAt(wire, 0);
  await wire.restart();
  await wire.fetch("t", 3);
  await wire.restart();
  await wire.append("t", batchOf(["d", "e"]));
  return { wire, first, present: await epochAt(wire, 3) };
}

Deno.test("OffsetForLeaderEpoch returns the next epoch's start offset, or the log end for the current epoch", async () => {
  const { wire, first, present } = await started();
  await using _ = wire;
  assert.ok(present > first + 1, `a restart raises the epoch: ${first} before two of them, ${present} now`);
  for (let version = 0; version <= newest; version++) {
    const known = (epoch: number) => version >= 1 ? epoch : -1;
    assert.deepEqual(await endOf(wire, first, { version }), [known(first), 3]);
    assert.deepEqual(await endOf(wire, present, { version }), [known(present), 5]);
    assert.deepEqual(await endOf(wire, present + 1, { version }), [-1, -1]);
    assert.deepEqual(await endOf(wire, -1, { version }), [-1, -1]);
  }
  const [found, end] = await endOf(wire, first + 1) as number[];
  assert.ok(found >= first && found < present, "an epoch without records may count or not");
  assert.equal(end, 3);
});

Deno.test("OffsetForLeaderEpoch and ListOffsets reject a current leader epoch that is too old or too new", async () => {
  const { wire, first, present } = await started();
  await using _ = wire;
  for (let version = 2; version <= newest; version++) {
    assert.deepEqual(await endOf(wire, first, { version, currentLeaderEpoch: present }), [first, 3]);
    const behind = await endOf(wire, first, { version, currentLeaderEpoch: present - 1 });
    assert.equal(behind, ErrorCode.FENCED_LEADER_EPOCH);
    const ahead = await endOf(wire, first, { version, currentLeaderEpoch: present + 1 });
    assert.equal(ahead, ErrorCode.UNKNOWN_LEADER_EPOCH);
  }
  for (let version = 4; version <= 11; version++) {
    const codes = [];
    for (const currentLeaderEpoch of [present - 1, present, present + 1]) {
      codes.push((await wire.listOffset("t", -1, { version, currentLeaderEpoch })).errorCode);
    }
    assert.deepEqual(codes, [ErrorCode.FENCED_LEADER_EPOCH, ErrorCode.NONE, ErrorCode.UNKNOWN_LEADER_EPOCH]);
  }
});

Deno.test("ListOffsets returns the leader epoch of the offset that it found", async () => {
  const { wire, first, present } = await started();
  await using _ = wire;
  const epochs = [];
  for (const timestamp of [-2, 0, -1]) epochs.push((await wire.listOffset("t", timestamp)).leaderEpoch);
  assert.deepEqual(epochs, [first, first, present]);
  await wire.deleteRecords("t", 3);
  assert.equal((await wire.listOffset("t", -2)).leaderEpoch, present);
  assert.equal((await wire.listOffset("t", -1, { version: 3 })).leaderEpoch, -1, "a field of version 4");
});

Deno.test("OffsetForLeaderEpoch returns the log start offset for an epoch whose records are deleted", async () => {
  const { wire, first, present } = await started();
  await using _ = wire;
  await wire.deleteRecords("t", 4);
  const [, end] = await endOf(wire, first) as number[];
  assert.equal(end, 4);
  assert.deepEqual(await endOf(wire, present), [present, 5]);
});

Deno.test("OffsetForLeaderEpoch returns UNKNOWN_TOPIC_OR_PARTITION for unknown partitions, in every version", async () => {
  const { wire, first } = await started();
  await using _ = wire;
  for (let version = 0; version <= newest; version++) {
    assert.equal(await endOf(wire, first, { version, topic: "nowhere" }), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    assert.equal(await endOf(wire, first, { version, partition: 1 }), ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  }
});
