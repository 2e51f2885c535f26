/**
 * The group coordinator against a machine that stops after the 1st, 2nd … last disk call of a history, and at random
 * moments under many groups: a commit that was acknowledged is there, a generation that was assigned is there with all
 * its members, what was deleted stays deleted.
 */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { GroupWorld, type Membership, offsetOf } from "../../../../support/groups/group_world.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { SimulatedDisk } from "../../../../support/simulation/simulated_disk.ts";

const { NONE } = ErrorCode;

/** All that lasts, as text. */
function picture({ groups }: GroupWorld): string {
  const text = new TextDecoder();
  return groups.list().map(({ groupId }) => {
    const { state, protocolType, members } = groups.describe(groupId)!;
    const parts = members.map(({ groupInstanceId, memberAssignment }) =>
      `${groupInstanceId}:${text.decode(memberAssignment)}`
    );
    const offsets = groups.offsetsOf(groupId)!.all()
      .map(({ topic, partition, offset, metadata }) => `${topic}/${partition}=${offset}${metadata}`);
    return `${groupId} ${state} ${protocolType} [${parts}] ${offsets.sort()}`;
  }).sort().join("\n");
}

interface Cast {
  members: Membership[];
}

/** Does something and says whether it was answered as done, durably. */
type Step = (world: GroupWorld, cast: Cast) => Promise<boolean>;

function isDone(outcome: ErrorCode | ErrorCode[]): boolean {
  return (Array.isArray(outcome) ? outcome : [outcome]).every((code) => code === NONE);
}

const steps: readonly Step[] = [
  async (world) => isDone(await world.commit("simple", { 0: 1, 1: 2 })),
  async (world, cast) => {
    try {
      cast.members = await world.stable("g", [{ instance: "a" }, { instance: "b" }]);
      return true;
    } catch {
      return false;
    }
  },
  async (world, { members: [one] }) => isDone(await world.commit("g", { 0: 10 }, { as: one })),
  async (world, { members: [, two] }) => isDone(await world.commit("g", { 0: 11, 3: 5 }, { as: two })),
  async (world, cast) => {
    const back = (await world.join("g", { instance: "b" })).reply;
    cast.members[1] = { id: back.memberId, instance: "b", generation: back.generationId };
    const committed = back.errorCode === NONE && await world.commit("g", { 4: 1 }, { as: cast.members[1] });
    return committed !== false && isDone(committed);
  },
  async (world) => isDone(await world.groups.deleteOffsets("simple", [{ topic: "t", partition: 1 }])),
  async (world, { members }) => {
    for (const { instance } of members) await world.leave("g", "", instance);
    // LeaveGroup is answered before it is durable. It is durable once a later commit is.
    return isDone(await world.commit("g", { 0: 12 }));
  },
  async (world) => isDone(await world.groups.deleteGroup("simple")),
  async (world) => isDone(await world.commit("simple", { 7: 7 })),
  async (world) => isDone(await world.groups.deleteGroup("g")),
];

async function begin(seed: number): Promise<GroupWorld> {
  const disk = new SimulatedDisk({ random: new SeededRandom(seed) });
  await disk.makeFolder("data");
  await disk.syncFolder("");
  return await GroupWorld.start({ seed, disk });
}

async function run(world: GroupWorld, after: () => void): Promise<number> {
  const cast: Cast = { members: [] };
  for (const [index, step] of steps.entries()) {
    if (!await step(world, cast)) return index;
    after();
  }
  return steps.length;
}

Deno.test("The group coordinator loses no acknowledged change in a crash after any disk call", async () => {
  const world = await begin(1);
  const pictures = [picture(world)];
  const before = world.disk.operations;
  assert.equal(await run(world, () => void pictures.push(picture(world))), steps.length);
  const calls = world.disk.operations - before;
  await world.stop();
  assert.ok(calls >= 2 * steps.length, `${calls} calls`);
  for (let call = 1; call <= calls; call++) {
    for (let seed = 1; seed <= 8; seed++) {
      const crashed = await begin(seed * 100 + call);
      crashed.disk.crashAfter(crashed.disk.operations + call);
      const answered = await run(crashed, () => {});
      await crashed.crash();
      const found = picture(crashed);
      // A step of several changes may have got half way.
      const isHalf = answered === 4 || answered === 6;
      const allowed = pictures.slice(answered, answered + 2);
      if (answered === 1) allowed.push(`g Empty  [] \n${pictures[1]}`);
      const why = `call ${call}, seed ${seed}: ${answered} answered, found\n${found}\nnot\n${allowed.join("\nor\n")}`;
      assert.ok(allowed.includes(found) || (isHalf && found.includes("t/0=11")), why);
      assert.deepEqual(crashed.problems, []);
      await crashed.stop();
    }
  }
});

Deno.test("After a random crash, each group has its last acknowledged offset or the one in flight", async () => {
  for (let seed = 0; seed < 100; seed++) {
    const random = new SeededRandom(seed);
    const world = await begin(seed);
    const places = Array.from({ length: 24 }, (_, index) => ({ groupId: `g${index % 8}`, partition: index >> 3 }));
    const acknowledged = new Map(places.map((place) => [place, -1]));
    const sent = new Map(places.map((place) => [place, -1]));
    let nextOffset = 0;
    for (let life = 0; life < 4; life++) {
      world.disk.crashAfter(world.disk.operations + random.between(1, 60));
      if (random.chance(0.3)) world.disk.faults = { ...world.disk.faults, sync: 0.05, write: 0.05 };
      const writers = places.map(async (place) => {
        while (world.groups.availability === NONE) {
          for (let turns = random.below(60); turns > 0; turns--) await null;
          const offset = nextOffset++;
          sent.set(place, offset);
          const codes = await world.groups.commit({
            groupId: place.groupId,
            memberId: "",
            instanceId: null,
            generationId: -1,
            retentionMs: -1,
            offsets: [offsetOf(place.partition, offset)],
          });
          if (!isDone(codes)) return;
          acknowledged.set(place, offset);
        }
      });
      await Promise.all(writers);
      await world.crash();
      assert.equal(world.groups.availability, NONE);
      for (const place of places) {
        const found = world.committed(place.groupId, place.partition) ?? -1;
        const why = `seed ${seed}, life ${life}, ${place.groupId}/${place.partition}`;
        assert.ok([acknowledged.get(place), sent.get(place)].includes(found), `${why}: found ${found}`);
        acknowledged.set(place, found);
        sent.set(place, found);
      }
    }
    await world.stop();
    assert.equal(world.disk.openHandles, 0);
  }
});

Deno.test("A thousand groups that commit at once cost a few syncs", async () => {
  const world = await begin(1);
  const syncsOf = () => world.disk.log().filter((line) => /\bsync\b/.test(line)).length;
  const before = syncsOf();
  for (let round = 1; round <= 3; round++) {
    const commits = Array.from({ length: 1000 }, (_, index) => world.commit(`group ${index}`, { 0: round, 1: round }));
    assert.ok((await Promise.all(commits)).every(isDone));
  }
  assert.ok(syncsOf() - before <= 6, `${syncsOf() - before} syncs`);
  await world.crash();
  for (let index = 0; index < 1000; index++) assert.equal(world.committed(`group ${index}`, 1), 3);
  await world.stop();
});
