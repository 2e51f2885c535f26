/** One simulated broker with a topic `t`, a dead-letter topic `dlq.t`, and a share group `q` that starts at offset 0. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { createTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { nextOffset } from "../../../../../lib/protocol/records/batch.ts";
import { buildBatch, type RecordInput } from "../../../../../lib/protocol/records/record.ts";
import { PartitionLog } from "../../../../../lib/storage/partition_log.ts";
import { openSimulatedBroker } from "../../../../support/brokers/simulated_broker.ts";
import type { TestBroker, TestBrokerOptions } from "../../../../support/brokers/test_broker.ts";
import { fetchedRecords } from "../../../../support/brokers/wire_broker.ts";
import { Queue, Sharer } from "../../../../support/groups/share_client.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../../support/simulation/simulated_disk.ts";

export const DEAD_LETTERS = {
  "errors.deadletterqueue.topic.name": "dlq.t",
  "errors.deadletterqueue.copy.record.enable": true,
};

export class ShareWorld {
  readonly clock = new SimulatedClock();
  readonly random: SeededRandom;
  readonly queue = new Queue(() => this.server);
  disk: SimulatedDisk;
  server!: TestBroker;
  #epoch = 0;

  constructor(seed = 1, private readonly settings: TestBrokerOptions["settings"] = {}) {
    this.random = new SeededRandom(seed);
    this.disk = new SimulatedDisk({ random: this.random.fork(), clock: this.clock, syncTurns: 4 });
  }

  async start(group: Parameters<Queue["configure"]>[0] = {}, topic: Record<string, string> = {}): Promise<this> {
    await this.restart();
    await this.create("t", topic);
    await this.create("dlq.t", { "errors.deadletterqueue.group.enable": "true", "max.message.bytes": "2000" });
    await this.queue.configure(group);
    assert.equal(await this.queue.reset(0), ErrorCode.NONE);
    return this;
  }

  async create(name: string, settings: Record<string, string>): Promise<void> {
    const configs = Object.entries(settings).map(([name, value]) => ({ name, value }));
    const spec = { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs };
    assert.ok("topicId" in await createTopic(this.server.broker, spec));
  }

  /** A power failure, and a new start. */
  async restart(): Promise<void> {
    const { clock, random } = this;
    const settings = { "unsynced.acks.enable": true, ...this.settings };
    const disk = this.disk = this.disk.restart();
    disk.calm();
    this.server = await openSimulatedBroker({ disk, clock, random: random.fork(), settings, epoch: ++this.#epoch });
  }

  /** Gives a partition to its next leader: by a handover, or else as after the loss of a session. */
  async move(isOrderly: boolean, topic = "t"): Promise<void> {
    const { server } = this;
    if (isOrderly) await server.resign({ topic, partition: 0 });
    server.lead({ topic, partition: 0 }, ++this.#epoch);
  }

  member(memberId = "a", groupId = "q"): Sharer {
    return new Sharer(this.server, this.server.topicIdOf("t"), memberId, groupId);
  }

  async log(topic = "t"): Promise<PartitionLog> {
    const log = await this.server.broker.partitions.get(topic, 0)!.log();
    assert.ok(typeof log === "object", `${topic} cannot be opened`);
    return log;
  }

  /** Appends a batch for each of these record counts or lists of records. */
  async append(...batches: (number | RecordInput[])[]): Promise<void> {
    const log = await this.log();
    const timestamp = this.clock.wallMs();
    for (const batch of batches) {
      const records = typeof batch === "number" ? new Array(batch).fill({ value: "v" }) : batch;
      log.append(buildBatch({ records, timestamp }), timestamp);
    }
    await log.flush();
  }

  async pass(ms: number): Promise<void> {
    await this.disk.settle();
    this.clock.advance(ms);
    await this.disk.settle();
  }

  async records(topic: string) {
    const log = await this.log(topic);
    const all = [];
    for (let offset = log.logStartOffset; offset < log.highWatermark;) {
      const read = await log.read({ offset, maxBytes: 0, minOneBatch: true, limit: "highWatermark" });
      assert.ok(read.kind === "batches");
      all.push(...fetchedRecords(read.bytes).filter((record) => record.offset >= offset));
      offset = nextOffset(read.bytes);
    }
    return all;
  }

  /** Returns the dead letters: their headers by the last part of the name, and their value. */
  async letters(topic = "dlq.t"): Promise<Record<string, string | null>[]> {
    const text = (bytes: Uint8Array | null) => bytes && new TextDecoder().decode(bytes);
    await this.disk.settle();
    return (await this.records(topic)).map(({ headers, value }) => ({
      ...Object.fromEntries(
        headers.filter(({ key }) => !key.endsWith(".topic.id")).map((
          { key, value },
        ) => [key.replace("__dlq.errors.", ""), text(value)]),
      ),
      value: text(value),
    }));
  }
}
