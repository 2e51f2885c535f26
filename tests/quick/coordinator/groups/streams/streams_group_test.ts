import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { NO_PARTITIONS } from "../../../../../lib/coordinator/groups/membership/topic_partitions.ts";
import { StreamsStatusCode } from "../../../../../lib/coordinator/groups/streams/topology.ts";
import { GroupWorld, markerOf, NO_DELAY, offsetOf, withGroups } from "../../../../support/groups/group_world.ts";
import { JOINING_THREAD, topologyOf, ToyThread } from "../../../../support/groups/streams_group_world.ts";

const { NONE, STALE_MEMBER_EPOCH, INVALID_REQUEST } = ErrorCode;

/** Runs a test in which `a` has both tasks, and `b` has not joined. Each task is to have a standby. */
function test(name: string, run: (world: GroupWorld, a: ToyThread, b: ToyThread) => Promise<void>): void {
  Deno.test(name, () =>
    withGroups(async (world) => {
      for (const topic of ["t", "log"]) world.topics.set(topic, 2);
      const a = new ToyThread(world, "a");
      assert.equal(await a.beat(), "a0_0 a0_1");
      await run(world, a, new ToyThread(world, "b"));
    }, { settings: { streams: { ...NO_DELAY.streams, standbyReplicas: 1 } } }));
}

const statusOf = async (thread: ToyThread) =>
  (await thread.send()).details?.status?.map(({ statusCode }) => statusCode);

test("A streams group switches a member's task between active and standby in one step", async (_, a, b) => {
  assert.deepEqual([await b.beat(), await a.beat(), await b.beat()], ["s0_0", "a0_0 s0_1", "s0_0"]);
  await a.beat();
  assert.equal(await b.beat(), "a0_1 s0_0");
  await a.beat({ memberEpoch: -1 });
  assert.equal(await b.beat(), "a0_0 a0_1");
});

test(
  "A streams member may commit with an earlier epoch for a task until it has revoked that task",
  async (world, a, b) => {
    const commit = ({ memberId: id }: ToyThread, generation: number, partition: number) =>
      world.groups.commit({
        groupId: "g",
        memberId: id,
        instanceId: null,
        generationId: generation,
        knowsEpochs: true,
        retentionMs: -1,
        offsets: [offsetOf(partition, 1)],
      });
    const first = a.epoch;
    await a.beat({ rackId: "r" });
    await b.beat();
    assert.deepEqual([await a.beat(), a.epoch], ["a0_0 s0_1", first + 1]);
    await world.crash();
    assert.deepEqual(await commit(a, first, 1), [NONE]);
    assert.equal(await commit(a, first - 1, 1), STALE_MEMBER_EPOCH);
    await a.beat();
    assert.deepEqual([await commit(a, first, 0), await commit(a, first, 1)], [[NONE], STALE_MEMBER_EPOCH]);
  },
);

Deno.test("A streams member with an older topology epoch does not trigger the creation of internal topics", () =>
  withGroups(async (world) => {
    world.topics.set("t", 2);
    const missingFor = async (id: string, epoch: number) =>
      (await new ToyThread(world, id).send({ topology: { ...JOINING_THREAD.topology, epoch } })).missing?.length;
    assert.deepEqual([await missingFor("a", 1), await missingFor("b", 0)], [1, 0]);
  }));

test("A streams member that rejoins with epoch 0 gets its tasks again", async (_, a) => {
  assert.equal(await a.beat({ memberEpoch: 0, owned: NO_PARTITIONS }), "a0_0 a0_1");
});

test(
  "A streams group reloads as Stable with its topology description, and not at all once deleted",
  async (world, a) => {
    const topologyDescription = { subtopologies: [{ subtopologyId: "0", nodes: [] }], globalStores: [] };
    assert.equal(
      await world.groups.setTopologyDescription({ groupId: "g", memberId: "a", topologyEpoch: 0, topologyDescription }),
      null,
    );
    await world.crash();
    assert.deepEqual(world.groups.list(), [{
      groupId: "g",
      protocolType: "streams",
      type: "streams",
      state: "Stable",
    }]);
    const { memberEpoch, assignment, details } = await a.send();
    assert.deepEqual([memberEpoch, assignment, details?.topologyDescriptionRequired], [a.epoch, null, false]);
    await a.beat({ memberEpoch: -1 });
    assert.equal(await world.groups.deleteGroup("g"), NONE);
    await world.crash();
    assert.deepEqual(world.groups.list(), []);
  },
);

test("A streams group is NotReady and revokes its tasks while partition counts do not match", async (world, a) => {
  world.topics.set("t", 3);
  assert.deepEqual([await a.beat(), world.groups.list()[0].state], ["", "NotReady"]);
  world.topics.set("log", 3);
  assert.equal(await a.beat(), "a0_0 a0_1 a0_2");
});

test("StreamsGroupHeartbeat rejects a different or invalid topology, and unknown tasks", async (world, a, b) => {
  assert.equal((await b.send({ topology: topologyOf({ sourceTopics: ["u"] }) })).errorCode, INVALID_REQUEST);
  assert.equal(
    (await b.send({ groupId: "new", topology: topologyOf({}) })).errorCode,
    ErrorCode.STREAMS_INVALID_TOPOLOGY,
  );
  assert.equal((await a.send({ rackId: "r", owned: new Map([["a0", new Set([2])]]) })).errorCode, INVALID_REQUEST);
  assert.deepEqual(
    [world.groups.list().length, world.groups.memberCount("g"), (await a.send()).memberEpoch],
    [1, 1, a.epoch],
  );
});

test(
  "SHUTDOWN_APPLICATION lasts until the group is empty; then the initial delay applies again",
  async (world, a, b) => {
    await b.beat();
    await a.beat({ memberEpoch: -1, shutdownApplication: true });
    assert.deepEqual(await statusOf(b), [StreamsStatusCode.SHUTDOWN_APPLICATION]);
    await b.beat({ memberEpoch: -1 });
    world.settings = { ...world.settings, streams: { ...NO_DELAY.streams, initialDelayMs: 3000 } };
    assert.deepEqual(
      [await a.beat(), await b.beat(), await statusOf(a)],
      ["", "", [
        StreamsStatusCode.ASSIGNMENT_DELAYED,
      ]],
    );
    await world.pass(3000);
    assert.deepEqual([await a.beat(), await b.beat(), await statusOf(a)], ["a0_0", "a0_1", []]);
  },
);

test(
  "A member that joins within the assignment interval is told that its assignment is delayed",
  async (world, a, b) => {
    world.settings = { ...world.settings, streams: { ...NO_DELAY.streams, assignmentIntervalMs: 1000 } };
    await a.beat();
    assert.deepEqual(await statusOf(b), [StreamsStatusCode.ASSIGNMENT_DELAYED]);
    await world.pass(1000);
    assert.deepEqual(await statusOf(b), []);
  },
);

test(
  "A streams group's offsets survive a switch to classic and back, and expire once it is empty",
  async (world, a) => {
    world.settings = { ...world.settings, offsetRetentionMs: 1000 };
    await world.commit("g", { 0: 5 }, { producerId: 1 });
    await world.groups.applyMarker(markerOf(1, true));
    await world.pass(2000);
    await world.groups.expire();
    await a.beat({ memberEpoch: -1 });
    await world.groups.expire();
    const [classic] = await world.stable("g", [{}]);
    assert.equal((await a.send()).errorCode, ErrorCode.GROUP_ID_NOT_FOUND);
    await world.leave("g", classic.id);
    assert.deepEqual([await a.beat(), world.committed("g")], ["a0_0 a0_1", 5]);
    await a.beat({ memberEpoch: -1 });
    await world.pass(1001);
    await world.groups.expire();
    assert.deepEqual(world.groups.list(), []);
  },
);
