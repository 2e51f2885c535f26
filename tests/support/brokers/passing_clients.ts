/** Clients that come, work and go for good. None of them reads what another has written. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { LooseClient } from "../clients/loose_client.ts";
import { succeeds, transactionalAt } from "../clients/wire_transactions.ts";
import { WireClient } from "./wire_broker.ts";

/** With these, the state that a broker keeps of a client on purpose is gone after {@link FORGOTTEN_MS}. */
export const shortMemory = {
  "producer.id.expiration.ms": "1000",
  "transactional.id.expiration.ms": "1000",
  "transaction.remove.expired.transaction.cleanup.interval.ms": "200",
  "offsets.retention.check.interval.ms": "200",
  "log.retention.check.interval.ms": "200",
};

export const FORGOTTEN_MS = 1500;

export interface Visit {
  readonly port: number;
  /** Makes the IDs of this visit unique. */
  readonly name: string;
  /** Exists, with so many partitions. */
  readonly topic: string;
  readonly partitions: number;
}

const TRANSACTIONS_PER_VISIT = 10;

/** What a client does on its one connection. */
export const visits: Readonly<Record<string, (client: LooseClient, visit: Visit) => Promise<void>>> = {
  async "transactions"({ raw }, { name, topic, partitions }) {
    const producer = await transactionalAt(new WireClient(raw), name);
    for (let count = 0; count < TRANSACTIONS_PER_VISIT; count++) {
      for (let at = 0; at < partitions; at++) await succeeds(() => producer.produce(topic, at, ["v"]));
      await succeeds(() => producer.end(true));
    }
  },
  async "an idempotent producer"(client, { topic, partitions }) {
    const { producerId, producerEpoch } = await client.call("InitProducerId", { transactionalId: null });
    const batch = { producerId, producerEpoch, baseSequence: 0, records: [{ value: "v" }] };
    const records = buildBatch({ ...batch, timestamp: Date.now() });
    const partitionData = Array.from({ length: partitions }, (_, index) => ({ index, records }));
    const request = { transactionalId: null, acks: -1, timeoutMs: 60_000, topicData: [{ name: topic, partitionData }] };
    const { responses: [{ partitionResponses }] } = await client.call("Produce", request, 9);
    for (const { errorCode } of partitionResponses) assert.equal(errorCode, ErrorCode.NONE);
  },
  async "a member of a group"(client, { name, topic }) {
    const member = { groupId: name, memberId: name, instanceId: null, rebalanceTimeoutMs: 60_000 };
    const join = { ...member, memberEpoch: 0, subscribedTopicNames: [topic], topicPartitions: [] };
    await succeeds(async () => (await client.call("ConsumerGroupHeartbeat", join)).errorCode);
    const left = await client.call("ConsumerGroupHeartbeat", { ...member, memberEpoch: -1 });
    assert.equal(left.errorCode, ErrorCode.NONE);
  },
  async "a connection"(client, { name, topic }) {
    // A library of its own would list the client for a minute in `kaas clients`.
    await client.call("ApiVersions", { clientSoftwareName: "library", clientSoftwareVersion: "1" }, 3);
    await client.call("Metadata", { topics: [{ name: topic }, { name }], allowAutoTopicCreation: false }, 9);
  },
};

/** Connects, makes a visit, and disconnects. */
export async function makeVisit(kind: string, visit: Visit): Promise<void> {
  using client = await LooseClient.connect(visit.port);
  await visits[kind](client, visit);
}
