import assert from "node:assert/strict";
import { NO_PARTITIONS } from "../../../../../lib/coordinator/groups/membership/topic_partitions.ts";
import { assignTasks, type StreamThread } from "../../../../../lib/coordinator/groups/streams/sticky_assignor.ts";
import { taskNames } from "../../../../support/groups/streams_group_world.ts";

function thread(memberId: string, more: Partial<StreamThread> = {}): StreamThread {
  return { memberId, processId: memberId[0], tags: [], target: NO_PARTITIONS, taskOffsets: [], ...more };
}

function assigned(threads: StreamThread[], taskCount: number, standbys = 0): string[] {
  const assignment = assignTasks(threads, [{ subtopologyId: "0", taskCount, isStateful: true }], standbys);
  return threads.map(({ memberId }) => taskNames(assignment.get(memberId)!).join(" "));
}

const having = (key: string, ...partitions: number[]) => ({ target: new Map([[key, new Set(partitions)]]) });

Deno.test("The sticky task assignor moves no more tasks to a new member than balance needs", () => {
  const threads = [thread("c"), thread("a", having("a0", 0, 2, 4)), thread("b", having("a0", 1, 3))];
  assert.deepEqual(assigned(threads, 5), ["a0_4", "a0_0 a0_2", "a0_1 a0_3"]);
});

Deno.test("The sticky task assignor gives an unowned task to its standby, or else by the highest task offset", () => {
  const at = (offset: number) => ({ taskOffsets: [{ subtopologyId: "0", partition: 0, offset }] });
  const threads = [thread("a"), thread("b", at(5)), thread("c", at(9))];
  assert.deepEqual(assigned(threads, 1), ["", "", "a0_0"]);
  assert.deepEqual(assigned([...threads, thread("d", having("s0", 0))], 1, 1), ["", "", "s0_0", "a0_0"]);
});

Deno.test("The sticky task assignor spreads active tasks over processes, and standbys over processes and zones", () => {
  const threads = ["a1", "a2", "b1", "b2"].map((id) => thread(id));
  assert.deepEqual(assigned(threads, 2, 2), ["a0_0", "s0_1", "a0_1", "s0_0"]);
  assert.deepEqual(assigned(["ax", "bx", "cy"].map((id) => thread(id, { tags: [id[1]] })), 1, 1), ["a0_0", "", "s0_0"]);
});
