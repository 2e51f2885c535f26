import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { shardOptions } from "../../../../lib/broker/shards/create_coordinators.ts";
import { OwnedShards } from "../../../../lib/broker/shards/owned_shards.ts";
import { joinGroupRequest, joinGroupResponse } from "../../../../lib/protocol/messages/join_group.ts";
import { CommitBarrier } from "../../../../lib/storage/commit_barrier.ts";
import { Journal } from "../../../../lib/storage/journal/journal.ts";
import { withSimulatedBroker } from "../../../support/brokers/simulated_broker.ts";
import { drainEventLoop } from "../../../support/event_loop.ts";
import { joinOf } from "../../../support/groups/group_requests.ts";
import { Rest } from "../../../support/schemas/rest.ts";
import { soleOwner } from "../../../support/volumes/no_session.ts";

Deno.test("Without a broker session, a pending JoinGroup gets NOT_COORDINATOR and groups are unavailable", async () => {
  await withSimulatedBroker(async (simulated, { pass }) => {
    const { session, groups } = simulated.broker;
    const joining = simulated.call(joinGroupRequest, joinGroupResponse, 3, joinOf("g"));
    await pass(100);
    assert.notEqual(groups.offsetsPartition(0), undefined);
    session.isValid = session.confirm = () => false;
    await pass(1_000);
    assert.equal((await joining).errorCode, ErrorCode.NOT_COORDINATOR);
    assert.equal(groups.availability, ErrorCode.COORDINATOR_NOT_AVAILABLE);
    assert.equal(groups.offsetsPartition(0), undefined);
  }, { "group.initial.rebalance.delay.ms": 500 });
});

Deno.test("Large coordinator journals load one at a time, without blocking small ones or waiting for a hung one", async () => {
  await withSimulatedBroker(async ({ clock, storage }, { disk, pass }) => {
    const options = shardOptions(storage.platform, storage, "__cluster/test");
    const { folderOf } = options;
    for (const [shard, bytes] of [3e6, 3e6, 1].entries()) {
      const journal = await Journal.open({ ...soleOwner, disk, clock, folder: folderOf(shard), epoch: 1 });
      await journal.append([{ key: Uint8Array.of(1), value: new Uint8Array(bytes) }]);
      await journal.close();
    }
    const opened: string[] = [];
    const hung = new Set<string>();
    const guardedDisk = { isHung: (folder: string) => hung.has(folder) };
    const loading = {
      loaded: new Promise(() => {}),
      availability: ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
      list: () => [],
      stop: async () => {},
    };
    const shards = new OwnedShards(
      { ...options, guardedDisk },
      {
        absent: loading,
        shardOf: () => 0,
        create(options) {
          void Journal.open(options).then((journal) => journal.close()).then(() => opened.push(options.folder));
          return loading;
        },
      },
    );
    const passTurns = async () => {
      for (let turn = 0; turn < 20; turn++) await pass(100).then(drainEventLoop);
    };
    for (const shard of [0, 1, 2]) {
      shards.lead(shard, 2);
      await passTurns();
    }
    assert.deepEqual(opened, [0, 2].map(folderOf));
    hung.add(folderOf(0));
    await passTurns();
    assert.deepEqual(opened, [0, 2, 1].map(folderOf));
  });
});

Deno.test("The schema registry returns 5xx, not 404, for an unknown ID if its broker's session is revoked", async () => {
  await withSimulatedBroker(async ({ broker }, { pass }) => {
    await broker.schemas.service();
    broker.session.verify = () => false;
    let status: number | undefined;
    const asking = Rest.of(broker).call("GET /schemas/ids/1").then((reply) => status = reply.status);
    while (status === undefined) await pass(1000).then(drainEventLoop);
    assert.ok(await asking >= 500, `status ${status}`);
  });
});

Deno.test("A journal that is opened with a revoked broker session rejects appends", async () => {
  await withSimulatedBroker(async ({ broker: { clock } }, { disk }) => {
    const barrier = new CommitBarrier(clock, () => true, () => false);
    const journal = await Journal.open({ ...soleOwner, disk, clock, barrier, folder: "data/__cluster/test", epoch: 1 });
    await assert.rejects(journal.append([]));
    await journal.close();
  });
});
