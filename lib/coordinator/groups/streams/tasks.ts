/**
 * Sets of tasks. A task processes one partition of all source topics of a subtopology. Assignments hold tasks like
 * partitions, under a key that consists of the member's role for them and the id of the subtopology.
 */

import { taskIds, taskOffsetSums } from "../../../protocol/streams_structs.ts";
import { listPartitions, PartitionsBuilder, type TopicPartitions } from "../membership/topic_partitions.ts";

/** An active task processes records. The other roles only keep a copy of its state. */
export const TaskRole = { active: "a", standby: "s", warmup: "w" } as const;
export type TaskRole = typeof TaskRole[keyof typeof TaskRole];

type TaskIds = typeof taskIds["value"];
export type TaskOffsets = typeof taskOffsetSums["value"];
/** Tasks as messages have them. */
type TaskLists<List = TaskIds> = Record<`${keyof typeof TaskRole}Tasks`, List>;

export function taskKey(role: TaskRole, subtopologyId: string): string {
  return role + subtopologyId;
}

export function parseTaskKey(key: string): { role: TaskRole; subtopologyId: string } {
  return { role: key[0] as TaskRole, subtopologyId: key.slice(1) };
}

/** Returns null unless all three lists are there. */
export function taskSetOf(lists: TaskLists<TaskIds | null>): TopicPartitions | null {
  const tasks = new PartitionsBuilder();
  for (const role of ["active", "standby", "warmup"] as const) {
    const list = lists[`${role}Tasks`];
    if (list === null) return null;
    for (const { subtopologyId, partitions } of list) {
      const key = taskKey(TaskRole[role], subtopologyId);
      for (const partition of partitions) tasks.add(key, partition);
    }
  }
  return tasks.build();
}

/** Lists the tasks of each role, sorted by subtopology as in Kafka. */
export function listTasks(tasks: TopicPartitions): TaskLists {
  const all = listPartitions(tasks).map(({ topicId: key, partitions }) => ({ ...parseTaskKey(key), partitions }))
    .sort((a, b) => a.subtopologyId < b.subtopologyId ? -1 : 1);
  const inRole = (wanted: TaskRole) => all.flatMap(({ role, ...ids }) => role === wanted ? ids : []);
  return {
    activeTasks: inRole(TaskRole.active),
    standbyTasks: inRole(TaskRole.standby),
    warmupTasks: inRole(TaskRole.warmup),
  };
}

/** Returns the active tasks, as standby tasks. */
export function asStandby(tasks: TopicPartitions): TopicPartitions {
  return new Map(
    tasks.entries().flatMap(([key, partitions]) => {
      const { role, subtopologyId } = parseTaskKey(key);
      return role === TaskRole.active ? [[taskKey(TaskRole.standby, subtopologyId), partitions] as const] : [];
    }),
  );
}
