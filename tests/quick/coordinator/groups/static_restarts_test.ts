/** What a large classic group writes when its static members restart, and what the next coordinator makes of it. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { successorType } from "../../../../lib/coordinator/groups/entry_types.ts";
import { successorEntry } from "../../../../lib/coordinator/groups/group_store.ts";
import type { JournalEntry } from "../../../../lib/storage/journal/journal.ts";
import {
  assignmentIn,
  type GroupWorld,
  type Membership,
  membershipOf,
  withGroups,
} from "../../../support/groups/group_world.ts";

function staticGroup(world: GroupWorld, size: number): Promise<Membership[]> {
  return world.stable("g", Array.from({ length: size }, (_, at) => ({ instance: `i${at}` })));
}

async function restart(world: GroupWorld, { instance }: Membership): Promise<Membership> {
  return membershipOf((await world.join("g", { instance, clientId: "restarted" })).reply, instance);
}

function successorsIn(world: GroupWorld): JournalEntry[] {
  return [...world.groups.journal!.entries()].filter((entry) => successorType.decode(entry) !== null);
}

Deno.test("The restart of a static member writes as much in a group of 400 as in one of 40", async () => {
  const written: number[] = [];
  for (const size of [40, 400]) {
    await withGroups(async (world) => {
      const members = await staticGroup(world, size);
      const journal = world.groups.journal!;
      const append = journal.append.bind(journal);
      let bytes = 0;
      journal.append = (entries) => {
        for (const { key, value } of entries) bytes += key.length + (value?.length ?? 0);
        return append(entries);
      };
      for (const member of members.slice(0, 10)) await restart(world, member);
      written.push(bytes);
    });
  }
  assert.ok(written[0] > 0);
  assert.equal(written[1], written[0]);
});

Deno.test("After a crash, restarted static members keep their assignments, and their former ids are fenced", () =>
  withGroups(async (world) => {
    let members = await staticGroup(world, 40);
    for (let round = 0; round < 3; round++) {
      const former = members;
      members = [];
      for (const member of former) members.push(await restart(world, await restart(world, member)));
      await world.crash();
      for (const [at, member] of members.entries()) {
        assert.equal(world.beat("g", former[at]), ErrorCode.FENCED_INSTANCE_ID);
        assert.equal(assignmentIn((await world.sync("g", member)).reply), String(at));
      }
      assert.ok(world.membersOf("g").every(({ clientId }) => clientId === "restarted"));
      assert.equal((await world.join("g", members[1])).reply.leader, members[0].id);
      assert.equal(successorsIn(world).length, 40);
    }
  }));

Deno.test("Saving the whole group removes the successors, and one that a crash leaves has no effect", () =>
  withGroups(async (world) => {
    const [first, second] = await staticGroup(world, 40);
    const earlier = await restart(world, first);
    const { metadata } = successorType.decode(successorsIn(world)[0])!.value;
    const latest = await restart(world, earlier);
    await world.leave("g", second.id, second.instance);
    assert.deepEqual(successorsIn(world), []);

    const leftOver = successorEntry("g", first.id, { memberId: earlier.id, metadata, assignment: new Uint8Array() });
    await world.groups.journal!.append([leftOver]);
    await world.crash();
    await world.settle();
    assert.equal(world.beat("g", latest), ErrorCode.REBALANCE_IN_PROGRESS);
    assert.equal(world.beat("g", earlier), ErrorCode.FENCED_INSTANCE_ID);
    assert.deepEqual(successorsIn(world), []);
  }));
