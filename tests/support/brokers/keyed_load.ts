/** Requests with a record for each partition of a topic, as a producer with keys sends them. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { until } from "../processes/broker_process.ts";
import { type Cluster, connect, within } from "./cluster_load.ts";
import { batchOf } from "./wire_broker.ts";

const REQUEST_MS = 8000;

/** Records every acknowledgement. Does not retry a record that was not acknowledged. */
export class KeyedLoad {
  readonly #acknowledged: [offset: number, value: string][][];
  #sent = 0;

  constructor(private readonly cluster: Cluster, readonly topic: string, partitions: number, readonly valueBytes = 0) {
    this.#acknowledged = Array.from({ length: partitions }, () => []);
  }

  /** The size of all acknowledged values. */
  get acknowledgedBytes(): number {
    return this.#acknowledged.flat().reduce((sum, [, value]) => sum + value.length, 0);
  }

  /** Sends one request to each broker, for all partitions. */
  async send(): Promise<void> {
    await Promise.allSettled(this.cluster.reachable.map(async (broker) => {
      using client = await connect(broker, REQUEST_MS);
      const values = this.#acknowledged.map(() => `${this.topic} ${this.#sent++}`.padEnd(this.valueBytes));
      const partitionData = values.map((value, index) => ({ index, records: batchOf([value]) }));
      const topicData = [{ name: this.topic, topicId: ZERO_UUID, partitionData }];
      const asking = client.call(produceRequest, produceResponse, 9, { acks: -1, timeoutMs: REQUEST_MS, topicData });
      for (
        const { index, errorCode, baseOffset } of (await within(asking, REQUEST_MS)).responses[0].partitionResponses
      ) {
        if (errorCode === ErrorCode.NONE) this.#acknowledged[index].push([baseOffset, values[index]]);
      }
    }));
  }

  /** Sends until each partition has acknowledged `count` more records. */
  async progress(count = 3, timeoutMs = 60_000): Promise<void> {
    const goals = this.#acknowledged.map(({ length }) => length + count);
    const isDone = () => this.#acknowledged.every(({ length }, index) => length >= goals[index]);
    await until(() => this.send().then(isDone), `records in all of ${this.topic}`, timeoutMs);
  }

  /** Checks that the topic, or a copy, has every acknowledged record at its offset. */
  async verify({ cluster = this.cluster, topic = this.topic } = {}): Promise<void> {
    for (const [index, acknowledged] of this.#acknowledged.entries()) {
      const found = new Map(await cluster.readAll(topic, index));
      assert.deepEqual(acknowledged.map(([offset]) => [offset, found.get(offset)]), acknowledged, `${topic}/${index}`);
    }
  }
}
