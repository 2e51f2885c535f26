/** Makes a reader a member of a consumer group (KIP-848). Its partitions change only between polls. */

import { committedOffsets } from "../../lib/admin/operations/groups.ts";
import { ErrorCode } from "../../lib/base/errors.ts";
import type { TopicPartition } from "../../lib/base/topic_partition.ts";
import { BrokerRefusal } from "../../lib/network/client/broker_refusal.ts";
import type { ClusterClient, TopicMetadata } from "../../lib/network/client/cluster_client.ts";
import type { Position, Range, RecordReader } from "../../lib/network/client/record_reader.ts";
import { partitionKey } from "../../lib/partition_state.ts";
import {
  consumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
} from "../../lib/protocol/messages/consumer_group_heartbeat.ts";
import { offsetCommitRequest, offsetCommitResponse } from "../../lib/protocol/messages/offset_commit.ts";

export interface GroupMemberOptions {
  readonly client: ClusterClient;
  readonly reader: RecordReader;
  readonly groupId: string;
  readonly topics: readonly TopicMetadata[];
  /** Where to begin in partitions without a committed offset. */
  readonly from: Position;
  readonly until: Position | null;
}

const JOINING = 0;
const LEAVING = -1;
const REBALANCE_TIMEOUT_MS = 300_000;
const EXPELLED: readonly number[] = [
  ErrorCode.UNKNOWN_MEMBER_ID,
  ErrorCode.FENCED_MEMBER_EPOCH,
  ErrorCode.STALE_MEMBER_EPOCH,
];

/** A member of a consumer group. Methods throw {@link BrokerRefusal}. */
export class GroupMember {
  readonly #memberId = crypto.randomUUID();
  readonly #committed = new WeakMap<Range, number>();
  #epoch = JOINING;
  #dueMs = 0;
  /** Partitions that a heartbeat has assigned, and that the reader does not have yet. */
  #assigned: TopicPartition[] | null = null;

  constructor(private readonly options: GroupMemberOptions) {}

  /** Sends a heartbeat if one is due, and gives the reader the assigned partitions. Commit first. */
  async keepUp(): Promise<void> {
    if (this.options.reader.ranges.length === 0) this.#dueMs = 0;
    if (!await this.stayAlive()) return this.#startOver();
    const assigned = this.#assigned;
    this.#assigned = null;
    if (assigned !== null) await this.#follow(assigned);
  }

  /** Sends a heartbeat if one is due, and leaves the reader alone. Returns false if the member has been expelled. */
  async stayAlive(): Promise<boolean> {
    const { groupId, topics } = this.options;
    if (performance.now() < this.#dueMs) return true;
    const { errorCode, errorMessage, memberEpoch, heartbeatIntervalMs, assignment } = await this.#heartbeat();
    if (EXPELLED.includes(errorCode)) return false;
    if (errorCode !== ErrorCode.NONE) throw new BrokerRefusal(`group ${groupId}`, errorCode, errorMessage);
    this.#epoch = memberEpoch;
    this.#dueMs = performance.now() + heartbeatIntervalMs;
    if (assignment === null) return true;
    this.#assigned = topics.flatMap(({ name, topicId }) => {
      const partitions = assignment.topicPartitions.find((one) => one.topicId === topicId)?.partitions ?? [];
      return partitions.map((partition) => ({ topic: name!, partition }));
    });
    return true;
  }

  /** Commits the reader's positions. */
  async commit(): Promise<void> {
    const { client, reader, groupId } = this.options;
    const moved = reader.ranges.filter((range) => this.#committed.get(range) !== range.offset);
    if (moved.length === 0) return;
    const topics = this.#byTopic(moved, ({ partition, offset }) => (
      { partitionIndex: partition, committedOffset: offset, committedMetadata: "" }
    ));
    const request = { groupId, memberId: this.#memberId, generationIdOrMemberEpoch: this.#epoch, topics };
    const codeOf = (reply: { topics: { partitions: { errorCode: number }[] }[] }) =>
      reply.topics.flatMap((one) => one.partitions).find((one) => one.errorCode)?.errorCode ?? ErrorCode.NONE;
    const code = codeOf(await client.coordinator(groupId, offsetCommitRequest, offsetCommitResponse, request, codeOf));
    if (EXPELLED.includes(code)) return this.#startOver();
    if (code !== ErrorCode.NONE) throw new BrokerRefusal(`group ${groupId}`, code);
    for (const range of moved) this.#committed.set(range, range.offset);
  }

  /** Leaves the group. If that fails, the session times out instead. */
  async leave(): Promise<void> {
    this.#epoch = LEAVING;
    await this.#heartbeat().catch(() => {});
  }

  #heartbeat() {
    const { client, reader, groupId, topics } = this.options;
    return client.coordinator(groupId, consumerGroupHeartbeatRequest, consumerGroupHeartbeatResponse, {
      groupId,
      memberId: this.#memberId,
      memberEpoch: this.#epoch,
      rebalanceTimeoutMs: REBALANCE_TIMEOUT_MS,
      subscribedTopicNames: topics.map(({ name }) => name!),
      topicPartitions: this.#byTopic(reader.ranges, ({ partition }) => partition),
    }, ({ errorCode }) => errorCode);
  }

  async #follow(assigned: readonly TopicPartition[]): Promise<void> {
    const { client, reader, groupId, from, until } = this.options;
    const added = new Map(assigned.map((key) => [partitionKey(key), key]));
    const revoked = reader.ranges.filter((range) => !added.delete(partitionKey(range)));
    for (const range of revoked) reader.unassign(range);
    // The next owner waits for the heartbeat that confirms this.
    if (revoked.length > 0) this.#dueMs = 0;
    if (added.size === 0) return;
    const offsets = new Map(
      (await committedOffsets(client, groupId)).map((one) => [partitionKey(one), Number(one.offset)]),
    );
    await reader.assign(Array.from(added, ([name, key]) => ({ ...key, offset: offsets.get(name) })), from, until);
  }

  #startOver(): void {
    const { reader, groupId, until } = this.options;
    if (until !== null) {
      throw new BrokerRefusal(
        `group ${groupId}`,
        ErrorCode.UNKNOWN_MEMBER_ID,
        "the session expired before the last commit",
      );
    }
    this.#epoch = JOINING;
    this.#assigned = null;
    for (const range of reader.ranges) reader.unassign(range);
  }

  #byTopic<T>(ranges: readonly Range[], entryOf: (range: Range) => T) {
    return this.options.topics.map(({ name, topicId }) => (
      { name: name!, topicId, partitions: ranges.filter(({ topic }) => topic === name).map(entryOf) }
    )).filter(({ partitions }) => partitions.length > 0);
  }
}
