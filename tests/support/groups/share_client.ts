/** Sends single share group requests for partition 0 of one topic, to a real or simulated broker. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from "../../../lib/protocol/messages/incremental_alter_configs.ts";
import {
  AcknowledgeType,
  shareAcknowledgeRequest,
  shareAcknowledgeResponse,
  shareFetchRequest,
  shareFetchResponse,
} from "../../../lib/protocol/messages/share_fetch.ts";
import {
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
} from "../../../lib/protocol/messages/share_group_heartbeat.ts";
import {
  alterShareGroupOffsetsRequest,
  alterShareGroupOffsetsResponse,
  describeShareGroupOffsetsRequest,
  describeShareGroupOffsetsResponse,
} from "../../../lib/protocol/messages/share_offsets.ts";
import type { InputOf } from "../../../lib/protocol/schema.ts";
import { RawClient } from "../clients/raw_client.ts";
import { until } from "../processes/broker_process.ts";

type Server = Pick<RawClient, "call">;
export type Verdict = readonly [first: number, last: number, ...types: (keyof typeof AcknowledgeType)[]];

/** The requests for the group's coordinator. */
export class Queue {
  constructor(private readonly server: () => Server, readonly topic = "t", readonly groupId = "q") {}

  async configure(settings: Record<string, string | number | boolean>): Promise<void> {
    const configs = Object.entries(settings).map(([name, value]) => ({
      name,
      configOperation: 0,
      value: String(value),
    }));
    const { responses: [{ errorMessage }] } = await this.server().call(
      incrementalAlterConfigsRequest,
      incrementalAlterConfigsResponse,
      1,
      {
        resources: [{ resourceType: 32, resourceName: this.groupId, configs }],
        validateOnly: false,
      },
    );
    assert.equal(errorMessage, null);
  }

  /** Sets the start offset; -1 leaves it to the first fetch. Returns the error code. */
  async reset(startOffset: number): Promise<number> {
    const topics = [{ topicName: this.topic, partitions: [{ partitionIndex: 0, startOffset }] }];
    const reply = await this.server().call(alterShareGroupOffsetsRequest, alterShareGroupOffsetsResponse, 0, {
      groupId: this.groupId,
      topics,
    });
    return reply.errorCode || reply.responses[0].partitions[0].errorCode;
  }

  /** Like {@link reset}, on a broker that may still be starting. */
  begin(startOffset = 0): Promise<void> {
    return until(async () => await this.reset(startOffset) === ErrorCode.NONE, "the start offset");
  }

  /** Joins with epoch 0, and leaves with -1. Returns the error code. */
  async heartbeat(memberId: string, memberEpoch = 0): Promise<number> {
    const request = { groupId: this.groupId, memberId, memberEpoch, subscribedTopicNames: [this.topic] };
    return (await this.server().call(shareGroupHeartbeatRequest, shareGroupHeartbeatResponse, 1, request)).errorCode;
  }

  async position(): Promise<[startOffset: number, lag: number] | null> {
    const groups = [{ groupId: this.groupId, topics: [{ topicName: this.topic, partitions: [0] }] }];
    const reply = await this.server().call(describeShareGroupOffsetsRequest, describeShareGroupOffsetsResponse, 1, {
      groups,
    });
    const part = reply.groups[0].topics[0]?.partitions[0];
    return part?.errorCode === ErrorCode.NONE ? [part.startOffset, part.lag] : null;
  }
}

/** A member with a share session. */
export class Sharer {
  epoch = 0;
  partition = 0;

  constructor(readonly server: Server, readonly topicId: string, readonly memberId = "a", readonly groupId = "q") {}

  /** Fetches; by default without waiting. */
  async fetch(terms: Partial<InputOf<typeof shareFetchRequest>> = {}, ...verdicts: Verdict[]) {
    const reply = await this.server.call(shareFetchRequest, shareFetchResponse, 2, {
      maxWaitMs: 0,
      minBytes: 1,
      maxRecords: 500,
      batchSize: 500,
      forgottenTopicsData: [],
      ...this.#next(verdicts),
      ...terms,
    });
    const {
      errorCode = reply.errorCode,
      acknowledgeErrorCode = reply.errorCode,
      acquiredRecords = [],
      records = null,
    } = reply.responses[0]?.partitions[0] ?? {};
    return { errorCode, acknowledgeErrorCode, acquiredRecords, records, throttleTimeMs: reply.throttleTimeMs };
  }

  /** Fetches once the partition is open. Returns the acquired ranges and delivery counts as `0-4#1 7-7#2`. */
  async take(terms: Parameters<Sharer["fetch"]>[0] = {}, ...verdicts: Verdict[]): Promise<string> {
    const { errorCode, acknowledgeErrorCode, acquiredRecords } = await this.fetch(terms, ...verdicts);
    assert.equal(acknowledgeErrorCode, ErrorCode.NONE);
    if (errorCode === ErrorCode.NOT_LEADER_OR_FOLLOWER) return await this.take(terms);
    assert.equal(errorCode, ErrorCode.NONE);
    return acquiredRecords.map((run) => `${run.firstOffset}-${run.lastOffset}#${run.deliveryCount}`).join(" ");
  }

  /** Returns the error code. */
  async acknowledge(...verdicts: Verdict[]): Promise<number> {
    const reply = await this.server.call(shareAcknowledgeRequest, shareAcknowledgeResponse, 2, this.#next(verdicts));
    return reply.errorCode || reply.responses[0].partitions[0].errorCode;
  }

  /** Closes the session. The next fetch opens another. */
  close(): Promise<number> {
    this.epoch = -1;
    return this.acknowledge();
  }

  #next(verdicts: readonly Verdict[]) {
    const { groupId, memberId, topicId } = this;
    const acknowledgementBatches = verdicts.map(([firstOffset, lastOffset, ...types]) => (
      { firstOffset, lastOffset, acknowledgeTypes: types.map((type) => AcknowledgeType[type]) }
    ));
    return {
      groupId,
      memberId,
      shareSessionEpoch: this.epoch++,
      isRenewAck: verdicts.flat().includes("renew"),
      topics: [{ topicId, partitions: [{ partitionIndex: this.partition, acknowledgementBatches }] }],
    };
  }
}
