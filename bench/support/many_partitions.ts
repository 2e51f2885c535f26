/** Steps of the benchmarks with thousands of partitions. */

import { produceRequest, produceResponse } from "../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../lib/protocol/schema.ts";
import { WAL_FOLDER } from "../../lib/volume/layout.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import type { ClusterMember } from "./brokers.ts";
import { leadersOf } from "./steady_producer.ts";
import { output, pause, secondsOf } from "./tools.ts";

const TIMEOUT_MS = 300_000;

/** Resolves when one of `members` has acknowledged a record in each of `partitions`; by default in all of the topic. */
export async function writeToAll(
  members: readonly ClusterMember[],
  name: string,
  partitions?: number[],
): Promise<void> {
  const records = buildBatch({ timestamp: Date.now(), records: [{ value: "x" }] });
  const written = new Set<number>();
  for (const deadlineMs = performance.now() + TIMEOUT_MS; performance.now() < deadlineMs; await pause(100)) {
    // A broker without a session closes its connections.
    const leaders = await leadersOf(members[0], name).catch(() => new Map<number, number>());
    const wanted = partitions ?? [...leaders.keys()];
    await Promise.allSettled(members.map(async ({ nodeId, port }) => {
      const led = wanted.filter((index) => leaders.get(index) === nodeId && !written.has(index));
      if (led.length === 0) return;
      using client = await RawClient.connect(port);
      const { responses } = await client.call(produceRequest, produceResponse, 9, {
        acks: -1,
        timeoutMs: TIMEOUT_MS,
        topicData: [{ name, topicId: ZERO_UUID, partitionData: led.map((index) => ({ index, records })) }],
      });
      for (const { index, errorCode } of responses[0].partitionResponses) if (errorCode === 0) written.add(index);
    }));
    if (leaders.size > 0 && written.size === wanted.length) return;
  }
  throw new Error(`only ${written.size} partitions of ${name} took a record`);
}

/** Resolves when the write-ahead logs of a cluster are empty. The write-back of many partitions is spread over minutes. */
export async function writtenBack({ dataFolder }: ClusterMember): Promise<void> {
  const walFiles = () =>
    output("find", [`${dataFolder}/${WAL_FOLDER}`, "-type", "f", "-size", "+1k"], { mayFail: true });
  while ((await walFiles()).trim() !== "") await pause(1000);
}

/** Pauses the first broker. Returns the time until the others have acknowledged a record in each of its partitions. */
export async function failoverSeconds(members: readonly ClusterMember[], topics: readonly string[]): Promise<number> {
  const [victim, ...others] = members;
  const lost = new Map<string, number[]>();
  for (const topic of topics) {
    lost.set(topic, [...await leadersOf(victim, topic)].flatMap(([index, id]) => id === victim.nodeId ? index : []));
  }
  Deno.kill(victim.pid, "SIGSTOP");
  return await secondsOf(() => Array.fromAsync(topics, (topic) => writeToAll(others, topic, lost.get(topic))));
}
