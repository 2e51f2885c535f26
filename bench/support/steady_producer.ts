/**
 * A producer that sends one record after the other to one partition, and notes when each was acknowledged. It follows the
 * leader by the hints in refusals, as clients of today do, and asks other brokers where one does not answer.
 */

import { metadataRequest, metadataResponse } from "../../lib/protocol/messages/metadata.ts";
import { produceRequest, produceResponse } from "../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../lib/protocol/schema.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import type { ClusterMember } from "./brokers.ts";
import { pause } from "./tools.ts";

/** If the leader is silent for so long, another broker is asked who leads. */
const MAX_WAIT_MS = 500;

/** See the file's head. */
export class SteadyProducer {
  leaderId = -1;
  #stopped = false;
  /** When records were acknowledged. */
  readonly #acks: number[] = [];

  constructor(
    private readonly members: readonly ClusterMember[],
    private readonly topic: string,
    private readonly partition: number,
  ) {}

  stop(): void {
    this.#stopped = true;
  }

  /** Resolves when so many more records were acknowledged. */
  async acknowledges(more: number): Promise<void> {
    const goal = this.#acks.length + more;
    while (this.#acks.length < goal) await pause(2);
  }

  /** The longest time between two acknowledgements of which the second came within `from` and `to`. */
  longestGap(from: number, to: number): number {
    let longest = 0;
    for (let at = 1; at < this.#acks.length; at++) {
      if (this.#acks[at] >= from && this.#acks[at] <= to) {
        longest = Math.max(longest, this.#acks[at] - this.#acks[at - 1]);
      }
    }
    return longest;
  }

  async fill(megabytes: number): Promise<void> {
    await this.#find();
    using client = await RawClient.connect(this.leader.port);
    const records = buildBatch({ timestamp: Date.now(), records: [{ value: new Uint8Array(1_000_000) }] });
    for (let sent = 0; sent < megabytes; sent++) await this.#send(client, records);
  }

  async run(): Promise<void> {
    await this.#find();
    let client = await RawClient.connect(this.leader.port);
    while (!this.#stopped) {
      const records = buildBatch({ timestamp: Date.now(), records: [{ value: new Uint8Array(100) }] });
      const sending = this.#send(client, records);
      const reply = await orNull(sending) ?? await this.#unlessReplaced(sending);
      if (reply?.errorCode === 0) {
        this.#acks.push(performance.now());
        continue;
      }
      client.close();
      const hint = reply === null ? this.leaderId : reply.currentLeader.leaderId;
      if (hint >= 0) this.leaderId = hint;
      else {
        await pause(1);
        await this.#find();
      }
      client = await RawClient.connect(this.leader.port);
    }
    client.close();
  }

  /** The broker that records are sent to. */
  get leader(): ClusterMember {
    return this.members.find(({ nodeId }) => nodeId === this.leaderId)!;
  }

  async #send(client: RawClient, records: Uint8Array) {
    const reply = await client.call(produceRequest, produceResponse, 10, {
      acks: -1,
      timeoutMs: 5000,
      topicData: [{
        name: this.topic,
        topicId: ZERO_UUID,
        partitionData: [{ index: this.partition, records }],
      }],
    });
    return reply.responses[0].partitionResponses[0];
  }

  /** Resolves to the reply of a leader that is only slow, or to null once `leaderId` names its successor. */
  async #unlessReplaced<Reply>(sending: Promise<Reply>): Promise<Reply | null> {
    let reply: Reply | null = null;
    sending.then((late) => reply = late, () => {});
    const other = this.members.find(({ nodeId }) => nodeId !== this.leaderId)!;
    while (reply === null) {
      const leaderId = await this.#leaderKnownTo(other);
      if (leaderId >= 0 && leaderId !== this.leaderId) {
        this.leaderId = leaderId;
        return null;
      }
      await pause(1);
    }
    return reply;
  }

  /** Asks for the leader until there is one. */
  async #find(): Promise<void> {
    // A broker that has just answered is alive, which the others need not be.
    const member = this.leaderId >= 0 ? this.leader : this.members[0];
    while ((this.leaderId = await this.#leaderKnownTo(member)) < 0) await pause(1);
  }

  async #leaderKnownTo(member: ClusterMember): Promise<number> {
    return (await leadersOf(member, this.topic)).get(this.partition) ?? -1;
  }
}

/** Leaders by partition, as a broker knows them. */
export async function leadersOf({ port }: ClusterMember, topic: string): Promise<Map<number, number>> {
  using client = await RawClient.connect(port);
  const { topics } = await client.call(metadataRequest, metadataResponse, 8, {
    topics: [{ name: topic, topicId: ZERO_UUID }],
    allowAutoTopicCreation: false,
    includeTopicAuthorizedOperations: false,
  });
  return new Map(topics[0].partitions.map(({ partitionIndex, leaderId }) => [partitionIndex, leaderId]));
}

/** Null where the connection ends, or nothing comes for too long. */
async function orNull<T>(reply: Promise<T>): Promise<T | null> {
  const { promise: late, resolve } = Promise.withResolvers<null>();
  const timer = setTimeout(resolve, MAX_WAIT_MS, null);
  try {
    return await Promise.race([reply.catch(() => null), late]);
  } finally {
    clearTimeout(timer);
  }
}
