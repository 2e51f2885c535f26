/**
 * A member of a share group (KIP-932) that asks all partitions in turn. Each fetch opens a session, and its
 * acknowledgement closes that, which releases whatever was not used.
 */

import { setStartOffsets, sharePositions } from "../../lib/admin/operations/queues/share_offsets.ts";
import { Mutex } from "../../lib/base/async/mutex.ts";
import { ErrorCode } from "../../lib/base/errors.ts";
import type { TopicPartition } from "../../lib/base/topic_partition.ts";
import { BrokerRefusal } from "../../lib/network/client/broker_refusal.ts";
import { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import { keysOf, type LeaderPartitions, Leaders } from "../../lib/network/client/leaders.ts";
import { type Position, type ReadRecord, RecordReader, recordsIn } from "../../lib/network/client/record_reader.ts";
import { partitionKey } from "../../lib/partition_state.ts";
import {
  AcknowledgeType,
  AcquireMode,
  shareAcknowledgeRequest,
  shareAcknowledgeResponse,
  shareFetchRequest,
  shareFetchResponse,
  ShareSessionEpoch,
} from "../../lib/protocol/messages/share_fetch.ts";
import {
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
} from "../../lib/protocol/messages/share_group_heartbeat.ts";

/** Where records go. */
export interface RecordSink {
  /** How many more are wanted. */
  room(): number;
  /** Resolves to true once all of them are dealt with, or to false if they may not be. */
  take(records: Iterable<ReadRecord>): Promise<boolean>;
}

/**
 * How many records a fetch locks. Each costs a sync, so the number doubles while the output is quick. Otherwise it stays
 * small, so that the locks neither expire nor keep other members idle.
 */
const RECORDS = { least: 500, most: 4000 };
const QUICK_MS = 50;
const WAIT_MS = 200;
const JOINING = 0;
const LEAVING = -1;

/** A member of a share group. Methods throw {@link BrokerRefusal}. */
export class ShareMember {
  readonly #identity: { readonly groupId: string; readonly memberId: string };
  readonly #leaders: Leaders;
  #epoch = JOINING;
  #dueMs = 0;
  #maxRecords = RECORDS.least;

  constructor(
    private readonly client: ClusterClient,
    groupId: string,
    private readonly partitions: TopicPartition[],
  ) {
    this.#identity = { groupId, memberId: crypto.randomUUID() };
    this.#leaders = client.leaders();
  }

  /** Sets where the group starts in the partitions that are new to it, unless it has members already. */
  async begin(from: Position): Promise<void> {
    const { client } = this;
    const { groupId } = this.#identity;
    const begun = new Set((await sharePositions(client, groupId)).map(partitionKey));
    const reader = new RecordReader(this.#leaders, "read_uncommitted");
    await reader.assign(this.partitions.filter((key) => !begun.has(partitionKey(key))), from, null);
    if (reader.ranges.length === 0) return;
    await setStartOffsets(client, groupId, reader.ranges).catch((error) => {
      if (!(error instanceof BrokerRefusal) || error.code !== ErrorCode.NON_EMPTY_GROUP) throw error;
    });
  }

  /** Fetches once from each leader, and accepts what `sink` has taken. Resolves to whether anything was acquired. */
  async poll(sink: RecordSink): Promise<boolean> {
    await this.#stayAlive();
    // A new session serves its first partition first.
    this.partitions.push(...this.partitions.splice(0, 1));
    const turns = new Mutex();
    let hasAcquired = false;
    await this.#leaders.ask(this.partitions, (nodeId, led) =>
      turns.run(async () => {
        const parts = sink.room() > 0 ? await this.#fetch(nodeId, led, Math.min(sink.room(), this.#maxRecords)) : [];
        const acquired = parts.filter(({ acquiredRecords }) => acquiredRecords.length > 0);
        if (acquired.length === 0) return parts;
        hasAcquired = true;
        const records = acquired.values().flatMap(({ key, records, acquiredRecords }) =>
          acquiredRecords.values().flatMap(({ firstOffset: offset, lastOffset }) =>
            recordsIn({ ...key, offset, endOffset: lastOffset + 1 }, { records, abortedTransactions: null })
          )
        );
        const startMs = performance.now();
        const isTaken = await sink.take(records);
        const isQuick = performance.now() - startMs < QUICK_MS;
        this.#maxRecords = isQuick ? Math.min(2 * this.#maxRecords, RECORDS.most) : RECORDS.least;
        await this.#accept(nodeId, isTaken ? acquired : []);
        return parts;
      }));
    return hasAcquired;
  }

  /** Leaves the group. If that fails, the session times out instead. */
  async leave(): Promise<void> {
    await this.#heartbeat(LEAVING).catch(() => {});
  }

  async #fetch(nodeId: number, led: readonly LeaderPartitions<TopicPartition>[], maxRecords: number) {
    const reply = await this.client.node(nodeId, shareFetchRequest, shareFetchResponse, {
      ...this.#identity,
      shareSessionEpoch: ShareSessionEpoch.open,
      forgottenTopicsData: [],
      maxWaitMs: WAIT_MS,
      minBytes: 1,
      maxRecords,
      batchSize: maxRecords,
      shareAcquireMode: AcquireMode.recordLimit,
      topics: led.map(({ topicId, keys }) => (
        {
          topicId,
          partitions: Array.from(keys.keys(), (partitionIndex) => ({ partitionIndex, acknowledgementBatches: [] })),
        }
      )),
    });
    if (reply.errorCode) throw new BrokerRefusal(`broker ${nodeId}`, reply.errorCode, reply.errorMessage);
    return reply.responses.flatMap(({ topicId, partitions }) =>
      partitions.map((part) => ({ ...part, topicId, key: keysOf(led, "", topicId).get(part.partitionIndex)! }))
    );
  }

  async #accept(
    nodeId: number,
    parts: readonly {
      topicId: string;
      partitionIndex: number;
      acquiredRecords: { firstOffset: number; lastOffset: number }[];
    }[],
  ): Promise<void> {
    const topics = Array.from(Map.groupBy(parts, ({ topicId }) => topicId), ([topicId, some]) => ({
      topicId,
      partitions: some.map(({ partitionIndex, acquiredRecords }) => (
        {
          partitionIndex,
          acknowledgementBatches: acquiredRecords.map((run) => ({
            ...run,
            acknowledgeTypes: [AcknowledgeType.accept],
          })),
        }
      )),
    }));
    const request = { ...this.#identity, shareSessionEpoch: ShareSessionEpoch.close, topics };
    const reply = await this.client.node(nodeId, shareAcknowledgeRequest, shareAcknowledgeResponse, request);
    const failed = [reply, ...reply.responses.flatMap(({ partitions }) => partitions)].find(({ errorCode }) =>
      errorCode
    );
    if (failed) {
      throw new BrokerRefusal("printed records will be delivered again", failed.errorCode, failed.errorMessage);
    }
  }

  async #stayAlive(): Promise<void> {
    if (performance.now() < this.#dueMs) return;
    let reply = await this.#heartbeat(this.#epoch);
    if (reply.errorCode !== ErrorCode.NONE && this.#epoch !== JOINING) reply = await this.#heartbeat(JOINING);
    if (reply.errorCode) {
      throw new BrokerRefusal(`group ${this.#identity.groupId}`, reply.errorCode, reply.errorMessage);
    }
    this.#epoch = reply.memberEpoch;
    this.#dueMs = performance.now() + reply.heartbeatIntervalMs;
  }

  #heartbeat(memberEpoch: number) {
    const request = {
      ...this.#identity,
      memberEpoch,
      subscribedTopicNames: [...new Set(this.partitions.map(({ topic }) => topic))],
    };
    return this.client.coordinator(
      request.groupId,
      shareGroupHeartbeatRequest,
      shareGroupHeartbeatResponse,
      request,
      ({ errorCode }) => errorCode,
    );
  }
}
