/** A member that has left or was replaced stays away after a crash, in whatever state its group was. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { type GroupWorld, type Membership, membershipOf, withGroups } from "../../../../support/groups/group_world.ts";

const { NONE } = ErrorCode;

/** Each brings a stable group into a state, and returns the members as they know themselves then. */
const situations: Record<string, (world: GroupWorld, members: Membership[]) => Promise<Membership[]>> = {
  "stable": (_, members) => Promise.resolve(members),
  async "waiting for joins"(world, members) {
    // This member does not know its ID yet, so the next coordinator must not wait for it.
    assert.ok((await world.join("g")).isWaiting);
    return members;
  },
  async "waiting for the assignment"(world, members) {
    const joins = await Array.fromAsync(members, ({ id, instance }) => world.join("g", { id, instance }));
    return joins.map(({ reply }, at) => membershipOf(reply, members[at].instance));
  },
};

/** Each ends a member. Resolves, as soon as a client knows of that, to the member that takes its place, if any. */
const endings: Record<string, (world: GroupWorld, gone: Membership, others: Membership[]) => Promise<Membership[]>> = {
  async "leaves"(world, { id, instance }) {
    assert.deepEqual(await world.groups.leave("g", [{ memberId: id, groupInstanceId: instance }]), [NONE]);
    return [];
  },
  async "times out"(world, _, others) {
    for (let step = 0; step < 2; step++) {
      for (const member of others) world.beat("g", member);
      await world.pass(6000);
    }
    return [];
  },
  async "restarts"(world, { instance }, others) {
    const again = await world.join("g", { instance });
    for (const { id, instance } of again.isWaiting ? others : []) await world.join("g", { id, instance });
    return [membershipOf(again.reply, instance)];
  },
};

for (const [situation, bringAbout] of Object.entries(situations)) {
  for (const [ending, end] of Object.entries(endings)) {
    for (const instance of ending === "restarts" ? ["i"] : ["i", null]) {
      const kind = instance === null ? "dynamic" : "static";
      Deno.test(`A ${kind} member that ${ending} while its group is ${situation} is not awaited after a crash`, () =>
        withGroups(async (world) => {
          const [gone, ...others] = await bringAbout(world, await world.stable("g", [{ instance }, {}, {}]));
          const staying = [...others, ...await end(world, gone, others)];
          await world.crash();
          const ids = world.membersOf("g").map(({ memberId }) => memberId);
          assert.deepEqual(ids.sort(), staying.map(({ id }) => id).sort());
          const needsRebalance = ending !== "restarts" || situation !== "stable";
          assert.equal(world.stateOf("g"), needsRebalance ? "PreparingRebalance" : "Stable");
          if (!needsRebalance) return;
          const joins = await Array.fromAsync(staying, ({ id, instance }) => world.join("g", { id, instance }));
          for (const { reply } of joins) assert.equal(reply.errorCode, NONE);
        }));
    }
  }
}

Deno.test("Members that leave at once share their saves, and each is answered only when it is gone for good", () =>
  withGroups(async (world) => {
    const [last, ...leaving] = await world.stable("g", Array.from({ length: 50 }, () => ({})));
    const before = world.groups.journal!.feed.endOffset;
    const answers = leaving.map(({ id }) => world.groups.leave("g", [{ memberId: id, groupInstanceId: null }]));
    assert.deepEqual(await answers.at(-1), [NONE]);
    assert.equal(world.groups.journal!.feed.endOffset - before, 2);
    await world.crash();
    assert.deepEqual(world.membersOf("g").map(({ memberId }) => memberId), [last.id]);
  }));
