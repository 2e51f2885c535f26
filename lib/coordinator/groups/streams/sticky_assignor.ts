/**
 * The `sticky` assignor of streams groups (KIP-1071). A member is a thread. The threads of a process share its disk,
 * and fail together.
 *
 * - The members' numbers of active tasks differ by at most one.
 * - As far as that allows, a task stays where it is, or else goes to a process that has its state.
 * - The copies of a task are in different processes, if possible with different values of the rack-aware tags.
 * - A standby task stays with a member that has its state, unless that member has more than its quota of all tasks.
 */

import { PartitionsBuilder, type TopicPartitions } from "../membership/topic_partitions.ts";
import { parseTaskKey, taskKey, type TaskOffsets, TaskRole } from "./tasks.ts";

export interface StreamThread {
  readonly memberId: string;
  readonly processId: string;
  /** The member's values of the rack-aware tags, in the same order for all members. */
  readonly tags: readonly (string | undefined)[];
  /** The member's previous target assignment. */
  readonly target: TopicPartitions;
  /** The state that the member has reported to be on its disk. */
  readonly taskOffsets: TaskOffsets;
}

export interface TaskGroup {
  readonly subtopologyId: string;
  readonly taskCount: number;
  readonly isStateful: boolean;
}

interface Thread extends StreamThread {
  readonly process: { readonly threads: Thread[]; load: number };
  readonly assigned: PartitionsBuilder;
  load: number;
}

interface Task extends TaskGroup {
  readonly partition: number;
  /** Where the task was active. */
  owner?: Thread;
  /** The threads that have its state, the most recent state first. */
  readonly keepers: Thread[];
  /** The threads that the task has been assigned to, the active one first. */
  readonly copies: Thread[];
}

/** Returns the tasks of every member, by member id. */
export function assignTasks(
  members: readonly StreamThread[],
  subtopologies: readonly TaskGroup[],
  standbyReplicas: number,
): Map<string, TopicPartitions> {
  const processes = Map.groupBy(members, ({ processId }) => processId);
  const threads = [...processes.values()].flatMap((ofProcess) => {
    const process = { threads: [] as Thread[], load: 0 };
    return process.threads = ofProcess.map((one) => ({ ...one, process, assigned: new PartitionsBuilder(), load: 0 }));
  });
  const tasks = threads.length === 0 ? [] : tasksOf(subtopologies, threads);
  assignActive(tasks, threads);
  assignStandby(tasks, threads, Math.min(standbyReplicas, processes.size - 1));
  return new Map(threads.map(({ memberId, assigned }) => [memberId, assigned.build()]));
}

/** Returns all tasks with their history, by subtopology. Stateful ones come first, so that they are spread evenly. */
function tasksOf(subtopologies: readonly TaskGroup[], threads: readonly Thread[]): Task[] {
  const tasks = new Map(subtopologies.map((one) => [
    one.subtopologyId,
    Array.from({ length: one.taskCount }, (_, partition): Task => ({ ...one, partition, keepers: [], copies: [] })),
  ]));
  for (const thread of threads) {
    for (const [key, partitions] of thread.target) {
      const { role, subtopologyId } = parseTaskKey(key);
      for (const task of [...partitions].flatMap((partition) => tasks.get(subtopologyId)?.[partition] ?? [])) {
        if (role === TaskRole.active) task.keepers.unshift(task.owner = thread);
        else task.keepers.push(thread);
      }
    }
  }
  const reports = threads.flatMap((thread) => thread.taskOffsets.map((one) => ({ ...one, thread })));
  for (const { subtopologyId, partition, thread } of reports.sort((a, b) => Number(b.offset) - Number(a.offset))) {
    const keepers = tasks.get(subtopologyId)?.[partition]?.keepers;
    if (!keepers?.some(({ process }) => process === thread.process)) keepers?.push(thread);
  }
  return [...tasks.values()].flat().sort((a, b) => Number(b.isStateful) - Number(a.isStateful));
}

function assignActive(tasks: readonly Task[], threads: readonly Thread[]): void {
  const least = Math.floor(tasks.length / threads.length);
  let larger = tasks.length % threads.length;
  const hasRoom = ({ load }: Thread) => load < least || (load === least && larger > 0);
  const place = (some: readonly Task[], choose: (task: Task) => Thread | undefined) => {
    for (const task of some.filter(({ copies }) => copies.length === 0)) {
      const thread = choose(task);
      if (thread === undefined || !hasRoom(thread)) continue;
      if (thread.load === least) larger--;
      give(task, thread);
    }
  };
  // In this order, an overloaded thread gives up some tasks of each subtopology.
  const interleaved = tasks.toSorted((a, b) => a.partition - b.partition);
  place(interleaved, ({ owner }) => owner);
  place(interleaved, ({ keepers }) => keepers.values().flatMap((one) => [one, ...one.process.threads]).find(hasRoom));
  place(tasks, () => leastLoaded(threads.filter(hasRoom)));
}

function assignStandby(tasks: readonly Task[], threads: readonly Thread[], replicas: number): void {
  const stateful = tasks.filter(({ isStateful }) => isStateful);
  const quota = Math.ceil((tasks.length + replicas * stateful.length) / threads.length);
  for (const task of stateful) {
    while (task.copies.length <= replicas) {
      const candidates = farthestFrom(task, threads);
      const keeper = task.keepers.find((one) => one.load < quota && candidates.includes(one));
      if (keeper === undefined) break;
      give(task, keeper);
    }
  }
  for (const task of stateful) {
    while (task.copies.length <= replicas) give(task, leastLoaded(farthestFrom(task, threads)));
  }
}

/** Returns the threads of other processes that share the fewest tag values with the task's copies. */
function farthestFrom({ copies }: Task, threads: readonly Thread[]): Thread[] {
  const others = threads.filter(({ process }) => copies.every((copy) => copy.process !== process));
  if (copies[0].tags.length === 0) return others;
  const byShared = Map.groupBy(
    others,
    ({ tags }) =>
      tags.filter((value, at) => value === undefined || copies.some((copy) => copy.tags[at] === value)).length,
  );
  return byShared.get(Math.min(...byShared.keys()))!;
}

function leastLoaded(threads: readonly Thread[]): Thread {
  const perThread = ({ process }: Thread) => process.load / process.threads.length;
  return threads.reduce((best, one) => (one.load - best.load || perThread(one) - perThread(best)) < 0 ? one : best);
}

function give({ subtopologyId, partition, copies }: Task, thread: Thread): void {
  thread.assigned.add(taskKey(copies.length === 0 ? TaskRole.active : TaskRole.standby, subtopologyId), partition);
  thread.load++;
  thread.process.load++;
  copies.push(thread);
}
