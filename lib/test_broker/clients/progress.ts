/** How far the groups are: whether they read, and whether they have finished. Each answer is a list of what is missing. */

import { systemClock } from "../../base/clock.ts";
import type { Int64 } from "../../base/int64.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { fetchShareStatuses } from "../../broker/shares/share_offsets.ts";
import type { Transaction } from "../../coordinator/transactions/transaction.ts";
import type { Leaders } from "../../network/client/leaders.ts";
import { RecordReader } from "../../network/client/record_reader.ts";
import { partitionKey } from "../../partition_state.ts";
import type { Brokers } from "../brokers/brokers.ts";
import type { Params } from "../calls.ts";
import type { RequestSummary } from "../messages.ts";
import { waitFor } from "../waiting.ts";
import type { Groups, LiveGroup, LiveMember } from "./groups.ts";
import type { Readers } from "./readers.ts";

export interface ProgressOptions {
  readonly brokers: Brokers;
  readonly groups: Groups;
  readonly readers: Readers;
  leaders(): Leaders;
}

export interface Assignment {
  readonly group: string;
  readonly member: string;
  readonly clientId: string;
  readonly partitions: readonly TopicPartition[];
}

/** How long a client gets to repeat a commit. */
const RETRY_MS = 1000;
/** Each look at a partition's records is a fetch. */
const MAX_EXAMINED = 8;

export class Progress {
  /** By group and partition: the refused commits that count as done, and from when on. */
  readonly #excused = new Map<string, { readonly offset: number; readonly fromMs: number }>();
  /** By transactional ID: the connection of the producer's latest request. */
  readonly #producers = new Map<string, AbortSignal>();

  constructor(private readonly options: ProgressOptions) {}

  heardProducer(transactionalId: string, signal: AbortSignal): void {
    this.#producers.set(transactionalId, signal);
  }

  /** Some clients repeat a refused commit only after their next record, which is no fault of the service. */
  excuse({ groups: [groupId], places }: RequestSummary): void {
    const fromMs = systemClock.monotonicMs() + RETRY_MS;
    for (const { topic, partition, offset } of places!) {
      this.#excused.set(`${groupId} ${topic}/${partition}`, { offset: Number(offset), fromMs });
    }
  }

  beginTest(): void {
    this.#excused.clear();
    for (const [transactionalId, { aborted }] of this.#producers) if (aborted) this.#producers.delete(transactionalId);
    this.options.readers.beginTest();
  }

  /** Waits until a record that is sent next will be read. */
  async assignments(wanted: Params<"waitForAssignment">): Promise<Assignment[]> {
    const { groups, readers } = this.options;
    const { group, topic, members, timeoutMs } = wanted;
    let chosen: LiveGroup[] = [];
    let settled = { members: "", mark: 0 };
    await waitFor("for an assignment", timeoutMs, async () => {
      if (groups.unknown.length > 0) return groups.unknown;
      const all = groups.list();
      chosen = all.filter(({ groupId, topics }) =>
        (group ?? groupId) === groupId && (!topic || topics.includes(topic))
      );
      const obstacles = chosen.length === 0
        ? [noGroup(wanted, all)]
        : chosen.flatMap((one) => this.#unassigned(one, topic));
      const count = chosen.reduce((sum, one) => sum + one.members.length, 0);
      if (obstacles.length === 0 && count < members) obstacles.push(`only ${count} of ${members} members have joined`);
      const now = obstacles.length > 0 ? "" : JSON.stringify(chosen.map(assignmentsOf));
      const unread = now === "" ? [] : await this.#withoutOffset(chosen, topic);
      // Only a fetch that follows the assignment shows that the member has found its position.
      if (now !== settled.members) settled = { members: now, mark: unread.length > 0 ? readers.hurry() : 0 };
      for (const same of Map.groupBy(unread, (one) => `${one.clientId} ${partitionKey(one)}`).values()) {
        const [{ isShare, groupId, clientId, ...partition }] = same;
        if (!isShare && readers.countSince(settled.mark, clientId, partition) >= same.length) continue;
        obstacles.push(`${clientId} of group ${groupId} has not begun to fetch ${partitionKey(partition)}`);
      }
      return obstacles;
    });
    return chosen.flatMap(assignmentsOf);
  }

  /** Returns what keeps the cluster from being idle. */
  async busy(): Promise<string[]> {
    const { groups } = this.options;
    if (groups.unknown.length > 0) return groups.unknown;
    const before = this.appendedBytes;
    const obstacles = (await Promise.all(groups.list().map((group) => this.behind(group)))).flat();
    for (const { transactionalId, partitions } of this.openTransactions()) {
      obstacles.push(`the transaction of ${transactionalId} is open, in ${[...partitions.keys()].join(", ")}`);
    }
    // One group may have finished by giving work to another, which had been looked at before.
    return obstacles.length > 0 || this.appendedBytes === before ? obstacles : ["records are still being written"];
  }

  /** Returns what a group has yet to do. */
  async behind(group: LiveGroup): Promise<string[]> {
    const { brokers, readers } = this.options;
    const { groupId, members, topics } = group;
    const partitions = topics.flatMap((topic) => brokers.partitionsOf(topic));
    const leaders = this.options.leaders();
    const offsets = await this.#offsetsOf(group, partitions);
    const owners = new Map(members.flatMap((member) => member.partitions.map((one) => [partitionKey(one), member])));
    const logs = await Promise.all(partitions.map((partition) => brokers.logOf(partition)));
    const lines = logs.filter((log) => typeof log === "string");
    let unexamined = 0;
    for (const [at, partition] of partitions.entries()) {
      const log = logs[at];
      if (typeof log === "string") continue;
      const key = partitionKey(partition);
      const owner = owners.get(key);
      // A member that has begun at the end has nothing to commit.
      const position = offsets[at] ?? (owner && readers.beginningOf(owner.clientId, partition)) ?? 0;
      const excused = this.#excused.get(`${groupId} ${key}`);
      const done = excused && excused.fromMs <= systemClock.monotonicMs() ? excused.offset : 0;
      const offset = Math.max(position, done, log.logStartOffset);
      const end = log.logEndOffset;
      if (offset >= end) continue;
      if (lines.length >= MAX_EXAMINED) {
        unexamined++;
        continue;
      }
      if (log.lastStableOffset === end && !await this.#hasRecord(leaders, partition, offset, end)) continue;
      const committed = offsets[at] === undefined ? "nothing" : `offset ${offsets[at]}`;
      lines.push(
        `group ${groupId} has committed ${committed} in ${key}, which ends at ${end}; ${this.#who(group, owner)}`,
      );
    }
    return unexamined > 0 ? [...lines, `group ${groupId} is not at the end of ${unexamined} more partitions`] : lines;
  }

  #who({ groupId, members }: LiveGroup, owner: LiveMember | undefined): string {
    if (owner === undefined) return members.length > 0 ? "no member has it" : notBack(groupId);
    return `${owner.clientId} has it${this.options.groups.isConnected(owner) ? "" : ", but has closed its connection"}`;
  }

  /** Like {@link behind} for all groups, but at once, and so without a look at the records. */
  atWork(): string[] {
    const { brokers, groups } = this.options;
    const isAtWork = ({ groupId, topics }: LiveGroup) =>
      topics.flatMap((topic) => brokers.partitionsOf(topic)).some(({ topic, partition }) => {
        const log = brokers.all.map(({ partitions }) => partitions.get(topic, partition)?.openLog).find(Boolean);
        const offset = groups.homeOf(groupId)?.coordinator.offsetsOf(groupId)?.get(topic, partition)?.offset ?? 0;
        return !!log && Math.max(Number(offset), log.logStartOffset) < log.lastStableOffset;
      });
    return groups.list().filter(isAtWork).map(({ groupId }) => groupId);
  }

  /** Changes with each write. */
  get appendedBytes(): number {
    const partitions = this.options.brokers.all.flatMap(({ partitions }) => [...partitions.all()]);
    return partitions.reduce((sum, { appendedBytes }) => sum + appendedBytes, 0);
  }

  openTransactions(): Transaction[] {
    return this.options.brokers.all.flatMap(({ transactions }) => transactions.list().filter(({ isIdle }) => !isIdle));
  }

  /** Returns the IDs of the open transactions whose producers are still there to end them. */
  attendedTransactions(): string[] {
    return this.openTransactions().map(({ transactionalId }) => transactionalId)
      .filter((transactionalId) => this.#producers.get(transactionalId)?.aborted === false);
  }

  #unassigned({ groupId, isStable, members, topics }: LiveGroup, only: string | undefined): string[] {
    const { brokers, groups } = this.options;
    if (members.length === 0) return [notBack(groupId)];
    const gone = members.find((member) => !groups.isConnected(member));
    if (gone) return [`${gone.clientId} of group ${groupId} has closed its connection without leaving; evict it`];
    const assigned = new Set(members.flatMap(({ partitions }) => partitions.map(partitionKey)));
    return (only ? [only] : topics).flatMap((topic) => {
      const partitions = brokers.partitionsOf(topic).map(partitionKey);
      if (partitions.length === 0) return `group ${groupId} subscribes to ${topic}, which does not exist`;
      const left = partitions.filter((key) => !assigned.has(key));
      return isStable && left.length > 0 ? `no member of group ${groupId} has ${left.join(", ")}` : [];
    }).concat(isStable ? [] : `group ${groupId} is rebalancing, with ${members.map((one) => one.clientId).join(", ")}`);
  }

  /** Returns the assigned partitions in which a member has to find its position itself. */
  async #withoutOffset(groups: readonly LiveGroup[], only: string | undefined) {
    const found = groups.map(async (group) => {
      const { groupId, isShare, members } = group;
      const assigned = members.flatMap(({ clientId, partitions }) =>
        partitions.map((one) => ({ ...one, groupId, isShare, clientId }))
      )
        .filter(({ topic }) => (only ?? topic) === topic && this.options.brokers.any.topics.get(topic));
      const offsets = await this.#offsetsOf(group, assigned);
      return assigned.filter((_, at) => offsets[at] === undefined);
    });
    return (await Promise.all(found)).flat();
  }

  async #offsetsOf(
    { groupId, isShare }: LiveGroup,
    partitions: readonly TopicPartition[],
  ): Promise<(number | undefined)[]> {
    const home = this.options.groups.homeOf(groupId);
    const committed = home?.coordinator.offsetsOf(groupId);
    const offsets: (Int64 | undefined)[] = isShare && home
      ? (await fetchShareStatuses(home.broker.shares, groupId, partitions)).map(({ startOffset }) => startOffset)
      : partitions.map(({ topic, partition }) => committed?.get(topic, partition)?.offset);
    return offsets.map((offset = -1) => offset < 0 ? undefined : Number(offset));
  }

  /** A consumer that has read everything can stand before markers and aborted records. */
  async #hasRecord(leaders: Leaders, partition: TopicPartition, offset: number, endOffset: number): Promise<boolean> {
    const reader = new RecordReader(leaders, "read_committed", 4096);
    reader.add({ ...partition, offset, endOffset });
    while (!reader.isDone) {
      const left = reader.remaining;
      for (const _ of await reader.poll()) return true;
      if (left === reader.remaining) return true;
    }
    return false;
  }
}

function assignmentsOf({ groupId: group, members }: LiveGroup): Assignment[] {
  return members.map(({ memberId: member, clientId, partitions }) => ({ group, member, clientId, partitions }));
}

function notBack(groupId: string): string {
  return `the members of group ${groupId} have not joined again`;
}

function noGroup({ group, topic }: Params<"waitForAssignment">, all: readonly LiveGroup[]): string {
  const others = all.map(({ groupId, topics }) => `; group ${groupId} reads ${topics.join(", ") || "nothing"}`);
  return `no member has joined ${group ? `group ${group}` : "a group"}${topic ? ` to read ${topic}` : ""}${
    others.join("")
  }`;
}
