/** What consumers fetch. A group's coordinator does not know whether its members have begun to read, or where. */

import type { TopicPartition } from "../../base/topic_partition.ts";
import { CONNECTION_CLOSING, type ConnectionState, type RequestContext } from "../../network/server/handler.ts";
import { partitionKey } from "../../partition_state.ts";
import type { fetchRequest } from "../../protocol/messages/fetch.ts";
import type { ValueOf } from "../../protocol/schema.ts";
import { type TopicNames, topicOf } from "../messages.ts";

export type FetchRequest = ValueOf<typeof fetchRequest>;
type FetchTopic = FetchRequest["topics"][number];

/** The fetches of one connection. */
interface Reader {
  readonly clientId: string;
  /** All partitions of its fetch session, each as the client last named it. */
  readonly partitions: Map<string, TopicPartition & { readonly named: FetchTopic }>;
  /** The number of its latest fetch, among those of all readers. */
  latest: number;
  /** Ends the wait of that fetch. */
  waiting: AbortController;
}

export class Readers {
  readonly #readers = new Map<ConnectionState, Reader>();
  #count = 0;
  /** By topic ID and partition: where the present test's records begin. */
  readonly #floors = new Map<string, number>();
  /** By client ID and partition: the lowest offset that was fetched in the present test. */
  readonly #beginnings = new Map<string, number>();
  /** By client ID: the number of the latest fetch before it joined a group. */
  readonly #joins = new Map<string, number>();

  /** Notes a fetch. Returns what to handle in its place, and all partitions that it is about. */
  fetching(request: FetchRequest, context: RequestContext, topics: TopicNames) {
    const reader = this.#readerOf(context);
    const { clientId, partitions } = reader;
    if (request.sessionEpoch <= 0) partitions.clear();
    for (const forgotten of request.forgottenTopicsData) {
      for (const partition of forgotten.partitions) partitions.delete(`${topicOf(forgotten, topics)}/${partition}`);
    }
    for (const named of request.topics) {
      const topic = topicOf(named, topics);
      if (topic === undefined) continue;
      for (const one of named.partitions) {
        const { partition } = one;
        partitions.set(partitionKey({ topic, partition }), {
          topic,
          partition,
          named: { ...named, partitions: [one] },
        });
      }
    }
    // A consumer whose next records were cleared would reset its position, and at `latest` skip those of the next test.
    const raised: FetchTopic[] = [];
    for (const [key, { topic, partition, named }] of partitions) {
      const [one] = named.partitions;
      const floor = this.#floors.get(`${topics.get(topic)?.topicId}/${partition}`) ?? 0;
      if (one.fetchOffset < floor) raised.push({ ...named, partitions: [{ ...one, fetchOffset: floor }] });
      const beginning = this.#beginnings.get(`${clientId} ${key}`) ?? Infinity;
      if (one.fetchOffset < beginning) this.#beginnings.set(`${clientId} ${key}`, one.fetchOffset);
    }
    reader.latest = ++this.#count;
    if (reader.waiting.signal.reason === CONNECTION_CLOSING) reader.waiting = new AbortController();
    if (context.signal.aborted) reader.waiting.abort(context.signal.reason);
    const hurriable: RequestContext = Object.create(context, {
      signal: { value: reader.waiting.signal },
      throttle: { value: (ms: number) => context.throttle(ms) },
    });
    // Where a request names a partition twice, the last entry counts.
    return {
      request: { ...request, topics: [...request.topics, ...raised] },
      context: hurriable,
      places: [...partitions.values()],
    };
  }

  /** Answers the fetches that wait for records, so that their consumers send new ones. Returns a mark of this moment. */
  hurry(): number {
    for (const { waiting } of this.#readers.values()) waiting.abort(CONNECTION_CLOSING);
    return this.#count;
  }

  /** Returns how many connections of a client ID have fetched a partition after the mark. */
  countSince(mark: number, clientId: string, partition: TopicPartition): number {
    const key = partitionKey(partition);
    return [...this.#readers.values()]
      .filter((reader) => reader.clientId === clientId && reader.latest > mark && reader.partitions.has(key)).length;
  }

  /** Returns where each connection stands in each partition. */
  positions(): (TopicPartition & { readonly clientId: string; readonly offset: number })[] {
    return [...this.#readers.values()].flatMap(({ clientId, partitions }) =>
      Array.from(
        partitions.values(),
        ({ topic, partition, named }) => ({ clientId, topic, partition, offset: named.partitions[0].fetchOffset }),
      )
    );
  }

  joined(clientId: string): void {
    this.#joins.set(clientId, this.#count);
  }

  /** Returns where a member has begun to read a partition, if it has. */
  beginningOf(clientId: string, partition: TopicPartition): number | undefined {
    if (this.countSince(this.#joins.get(clientId) ?? 0, clientId, partition) === 0) return undefined;
    return this.#beginnings.get(`${clientId} ${partitionKey(partition)}`);
  }

  /** Makes consumers go on at `offset` if they are behind it. */
  raiseFloor(partition: TopicPartition, topicId: string, offset: number): void {
    this.#floors.set(`${topicId}/${partition.partition}`, offset);
    // A fetch that waits for more bytes would find its offset out of range.
    for (const { partitions, waiting } of this.#readers.values()) {
      const fetchOffset = partitions.get(partitionKey(partition))?.named.partitions[0].fetchOffset ?? Infinity;
      if (fetchOffset < offset) waiting.abort(CONNECTION_CLOSING);
    }
  }

  forgetFloors(): void {
    this.#floors.clear();
  }

  beginTest(): void {
    this.#beginnings.clear();
    this.#joins.clear();
  }

  #readerOf({ connectionState, clientId, signal }: RequestContext): Reader {
    const known = this.#readers.get(connectionState);
    if (known !== undefined) return known;
    const reader: Reader = {
      clientId: clientId ?? "",
      partitions: new Map(),
      latest: 0,
      waiting: new AbortController(),
    };
    if (!signal.aborted) this.#readers.set(connectionState, reader);
    signal.addEventListener("abort", () => {
      this.#readers.delete(connectionState);
      reader.waiting.abort(signal.reason);
    });
    return reader;
  }
}
