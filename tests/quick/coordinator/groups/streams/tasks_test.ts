import assert from "node:assert/strict";
import { listTasks, taskSetOf } from "../../../../../lib/coordinator/groups/streams/tasks.ts";

Deno.test("Tasks are listed by subtopology, whatever the order of their assignment", () => {
  const activeTasks = ["1", "0"].map((subtopologyId) => ({ subtopologyId, partitions: [0] }));
  const tasks = taskSetOf({ activeTasks, standbyTasks: [], warmupTasks: [] })!;
  assert.deepEqual(listTasks(tasks).activeTasks.map(({ subtopologyId }) => subtopologyId), ["0", "1"]);
});
