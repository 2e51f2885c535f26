/** `clear`: removes what a test has written, in such a way that the clients that live on do not notice. */

import { settleAll } from "../base/async/settle_all.ts";
import { systemClock } from "../base/clock.ts";
import { ErrorCode, errorName } from "../base/errors.ts";
import { deleteShareGroup } from "../broker/shares/share_offsets.ts";
import { partitionKey } from "../partition_state.ts";
import type { Brokers } from "./brokers/brokers.ts";
import type { Groups, LiveGroup } from "./clients/groups.ts";
import type { Progress } from "./clients/progress.ts";
import type { Readers } from "./clients/readers.ts";
import { waitFor } from "./waiting.ts";

export interface ClearingOptions {
  readonly brokers: Brokers;
  readonly groups: Groups;
  readonly readers: Readers;
  readonly progress: Progress;
}

/** How long a group or a transaction may do nothing before it is no longer waited for. Clients commit every 5 s by default. */
const PATIENCE_MS = 6000;
const MAX_FINISHING_MS = 30_000;
const TIMEOUT_MS = 60_000;

export class Clearing {
  /** What did not finish the last time, such as the group of a test's own consumer, which nobody polls. */
  #stalled = new Set<string>();

  constructor(private readonly options: ClearingOptions) {}

  async run(): Promise<void> {
    const { brokers, groups, progress } = this.options;
    await brokers.start(brokers.nodeIds);
    await brokers.rewindClock();
    await groups.untilKnown();
    // The next test's members would have to wait for the end of their sessions.
    await groups.evictGone(Infinity);
    await this.#letFinish();
    await this.#abortTransactions();
    // A partition or a group that moves meanwhile is tried again.
    await waitFor("to remove the records", TIMEOUT_MS, () => this.#removeRecords());
    await waitFor("to move the offsets", TIMEOUT_MS, () => this.#moveOffsets());
    progress.beginTest();
  }

  /**
   * What a service does with the records that it has fetched would otherwise show in the next test. Transactions count too,
   * since an abort fences the producer, and Kafka Streams begins one even to commit the offset of a marker.
   */
  async #letFinish(): Promise<void> {
    const { groups, progress } = this.options;
    const startMs = systemClock.monotonicMs();
    let last = { work: "", sinceMs: startMs };
    let behind: (readonly [name: string, lines: string[]])[] = [];
    await waitFor("for the groups", Infinity, async () => {
      const appended = progress.appendedBytes;
      behind = await Promise.all(
        groups.list().map(async (group) => [`group ${group.groupId}`, await progress.behind(group)] as const),
      );
      for (const id of progress.attendedTransactions()) behind.push([`transaction ${id}`, [`${id} is open`]]);
      const lines = behind.flatMap(([name, lines]) => this.#stalled.has(name) ? [] : lines);
      const nowMs = systemClock.monotonicMs();
      const work = `${appended} ${lines}`;
      if (work !== last.work) last = { work, sinceMs: nowMs };
      if (nowMs > last.sinceMs + PATIENCE_MS || nowMs > startMs + MAX_FINISHING_MS) return [];
      return lines.length > 0 || progress.appendedBytes === appended ? lines : ["records are still being written"];
    });
    this.#stalled = new Set(behind.flatMap(([name, lines]) => lines.length > 0 ? name : []));
  }

  async #abortTransactions(): Promise<void> {
    const { brokers, progress } = this.options;
    const open = new Map(
      progress.openTransactions().map(({ transactionalId, startedAtMs }) => [transactionalId, startedAtMs]),
    );
    await waitFor("for transactions to end", TIMEOUT_MS, () => {
      const left = progress.openTransactions().filter((one) => open.get(one.transactionalId) === one.startedAtMs);
      for (const { transactionalId } of left) {
        for (const { transactions } of brokers.all) transactions.of(transactionalId).abort(transactionalId);
      }
      return left.map(({ transactionalId }) => `the transaction of ${transactionalId} is open`);
    });
  }

  async #removeRecords(): Promise<string[]> {
    const { brokers, readers } = this.options;
    const obstacles: string[] = [];
    const cuts = await Promise.all(
      [...brokers.any.topics.all()].flatMap(({ name, topicId }) =>
        brokers.partitionsOf(name).map(async (partition) => {
          const log = await brokers.logOf(partition);
          if (typeof log === "string") obstacles.push(log);
          else if (log.highWatermark < log.logEndOffset) obstacles.push(`${partitionKey(partition)} is being written`);
          if (typeof log === "string") return [];
          const offset = log.highWatermark;
          readers.raiseFloor(partition, topicId, offset);
          return offset > log.logStartOffset ? [{ partition, log, offset }] : [];
        })
      ),
    );
    await settleAll(
      cuts.flat().map(async ({ partition, log, offset }) => {
        const { errorCode } = await log.deleteRecords(offset);
        if (errorCode !== ErrorCode.NONE) obstacles.push(`${partitionKey(partition)} has ${errorName(errorCode)}`);
      }),
    );
    return obstacles;
  }

  /** Deletes the groups without members. The others get an offset everywhere, so that no rebalance skips a record. */
  async #moveOffsets(): Promise<string[]> {
    const { brokers, groups } = this.options;
    if (groups.unknown.length > 0) return groups.unknown;
    const live = groups.list();
    const deletions = brokers.all.flatMap((broker) =>
      broker.groups.list().filter(({ groupId }) => !live.some((one) => one.groupId === groupId)).map(
        async ({ groupId, type }) => {
          const code = await (type === "share"
            ? deleteShareGroup(broker.shares, groupId)
            : broker.groups.of(groupId).deleteGroup(groupId));
          return code === ErrorCode.NONE ? [] : [`group ${groupId} has ${errorName(code)}`];
        },
      )
    );
    return (await Promise.all([
      ...deletions,
      ...live.filter(({ isShare }) => !isShare).map((one) => this.#commitStart(one)),
    ])).flat();
  }

  async #commitStart({ groupId, topics }: LiveGroup): Promise<string[]> {
    const { brokers, groups } = this.options;
    const coordinator = groups.homeOf(groupId)?.coordinator;
    const offsets = [];
    for (const { topic, partition } of topics.flatMap((topic) => brokers.partitionsOf(topic))) {
      const log = await brokers.logOf({ topic, partition });
      if (typeof log === "string") return [log];
      if (coordinator?.offsetsOf(groupId)?.get(topic, partition)?.offset === log.logStartOffset) continue;
      const { topicId } = brokers.any.topics.get(topic)!;
      offsets.push({ topic, topicId, partition, offset: log.logStartOffset, leaderEpoch: -1, metadata: "" });
    }
    const nobody = { memberId: "", instanceId: null, generationId: -1 };
    const codes = await coordinator?.commit({ groupId, ...nobody, isRestored: true, retentionMs: -1, offsets });
    const code = [codes ?? ErrorCode.NOT_COORDINATOR].flat().find((one) => one !== ErrorCode.NONE);
    return code === undefined ? [] : [`group ${groupId} has ${errorName(code)}`];
  }
}
