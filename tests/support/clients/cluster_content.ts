/** Reads all that a consumer can get from a cluster, to compare a copy with its source. */

import assert from "node:assert/strict";
import { committedOffsets, listGroups } from "../../../lib/admin/operations/groups.ts";
import type { TopicPartition } from "../../../lib/base/topic_partition.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import type { Leaders } from "../../../lib/network/client/leaders.ts";
import { EARLIEST, LATEST, offsetsAt } from "../../../lib/network/client/offsets.ts";
import { RecordReader } from "../../../lib/network/client/record_reader.ts";
import { partitionKey } from "../../../lib/partition_state.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { baseOffset, checkBatch, nextOffset } from "../../../lib/protocol/records/batch.ts";
import { batchesOf } from "../brokers/wire_broker.ts";

export interface PartitionContent extends TopicPartition {
  readonly startOffset: number;
  readonly endOffset: number;
  readonly batches: readonly Uint8Array[];
  /** What a `read_committed` consumer gets, as `OFFSET TIMESTAMP KEY=VALUE`. */
  readonly committed: readonly string[];
}

export function clientAt(...ports: number[]): ClusterClient & Disposable {
  const client = new ClusterClient({
    bootstrap: ports.map((port) => ({ host: "127.0.0.1", port })),
    timeoutMs: 60_000,
  });
  return Object.assign(client, { [Symbol.dispose]: () => client.close() });
}

/** Returns the names of the topics, but for the internal ones. */
export async function topicsAt(port: number): Promise<string[]> {
  using client = clientAt(port);
  return (await client.metadata(null)).topics.filter(({ isInternal }) => !isInternal).map(({ name }) => name!).sort();
}

export async function contentOf(port: number, topic: string): Promise<PartitionContent[]> {
  using client = clientAt(port);
  const leaders = client.leaders();
  return await Array.fromAsync(await leaders.partitionsOf(topic), (key) => partitionContent(leaders, key));
}

/** Returns the committed offsets of all groups, as `GROUP TOPIC/PARTITION OFFSET METADATA`. */
export async function groupOffsetsAt(port: number): Promise<string[]> {
  using client = clientAt(port);
  const all = await Array.fromAsync(await listGroups(client), async ({ groupId }) => {
    const offsets = await committedOffsets(client, groupId);
    return offsets.map((one) => `${groupId} ${partitionKey(one)} ${one.offset} ${one.metadata}`.trim());
  });
  return all.flat();
}

/**
 * Asserts that the topics have the same offsets, the same committed records, and the same bytes in each batch.
 * @param maskBatch removes from a batch what may differ
 */
export async function assertSameTopics(
  ports: { readonly source: number; readonly copy: number },
  topics: readonly string[],
  maskBatch = (batch: Uint8Array) => batch,
): Promise<void> {
  const comparable = (content: PartitionContent) => (
    { ...content, batches: content.batches.map((batch) => maskBatch(batch).toBase64()) }
  );
  for (const topic of topics) {
    const [source, copy] = await Promise.all([contentOf(ports.source, topic), contentOf(ports.copy, topic)]);
    assert.deepEqual(copy.map(comparable), source.map(comparable));
  }
}

async function partitionContent(leaders: Leaders, key: TopicPartition): Promise<PartitionContent> {
  const [startOffset] = await offsetsAt(leaders, [key], EARLIEST);
  const [endOffset] = await offsetsAt(leaders, [key], LATEST);
  const batches: Uint8Array[] = [];
  for (let offset = startOffset; offset < endOffset; offset = nextOffset(batches.at(-1)!)) {
    const fetched = await fetchBatches(leaders, key, offset);
    assert.ok(fetched.length > 0, `${partitionKey(key)} gives nothing at offset ${offset}`);
    for (const batch of fetched) {
      assert.equal(checkBatch(batch, 0), "whole", `${partitionKey(key)} at offset ${baseOffset(batch)}`);
      batches.push(batch);
    }
  }
  const reader = new RecordReader(leaders, "read_committed");
  await reader.assign([key], "start", "end");
  const text = (bytes: Uint8Array | null) => bytes && new TextDecoder().decode(bytes);
  const committed: string[] = [];
  while (!reader.isDone) {
    for (const one of await reader.poll()) {
      committed.push(`${one.offset} ${one.timestamp} ${text(one.key)}=${text(one.value)}`);
    }
  }
  return { ...key, startOffset, endOffset, batches, committed };
}

async function fetchBatches(leaders: Leaders, key: TopicPartition, fetchOffset: number): Promise<Uint8Array[]> {
  let batches: Uint8Array[] = [];
  await leaders.ask([key], async (nodeId, [{ name: topic, topicId }]) => {
    const { responses } = await leaders.brokers.node(nodeId, fetchRequest, fetchResponse, {
      maxWaitMs: 5000,
      minBytes: 1,
      topics: [{ topic, topicId, partitions: [{ ...key, fetchOffset, partitionMaxBytes: 4 << 20 }] }],
      forgottenTopicsData: [],
    });
    const [{ errorCode, records }] = responses[0].partitions;
    batches = batchesOf(records);
    return [{ key, errorCode }];
  });
  return batches;
}
