/** Has the brokers erase records. Both operations are safe to repeat. */

import { retry } from "../../base/async/retry.ts";
import { systemClock } from "../../base/clock.ts";
import { ErrorCode, isRetriable } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { BrokerRefusal } from "../../network/client/broker_refusal.ts";
import { type ClusterClient, isMoving } from "../../network/client/cluster_client.ts";
import { CLIENT_BACKOFF } from "../../network/client/leaders.ts";
import { partitionKey } from "../../partition_state.ts";
import { call, isKaas } from "./call.ts";
import { forEachItem, type Progress } from "./changes/plan.ts";

export interface EraseOrder extends TopicPartition {
  readonly topicId: string;
  readonly offsets: readonly number[];
  readonly includesDeleted?: boolean;
}

/** What goes from a partition. */
export interface Erased extends TopicPartition {
  /** Ascending. */
  readonly offsets: readonly number[];
  readonly cutFiles: readonly string[];
}

interface Answers {
  /** The partitions that are done, in the order of the requests. */
  readonly erased: Erased[];
  readonly failures: string[];
}

/** Resolves to false for Apache Kafka. @throws {OtherRelease} if a broker could not take part */
export async function canErase(client: ClusterClient): Promise<boolean> {
  return (await Array.fromAsync(await client.nodeIds(), (nodeId) => isKaas(client, nodeId))).every(Boolean);
}

/** Changes nothing. Returns what would go, or why not. */
export function tryErasure(client: ClusterClient, orders: readonly EraseOrder[]): Promise<Answers> {
  return askLeaders(client, orders, true, () => {});
}

/** Erases, and waits until no live file has the bytes. That holds only if there are no failures. */
export async function erase(
  client: ClusterClient,
  orders: readonly EraseOrder[],
  progress: Progress,
): Promise<Answers> {
  const { erased, failures } = await askLeaders(client, orders, false, progress);
  progress("emptying the write-ahead logs");
  const topics = [...new Set(erased.map(({ topic }) => topic))];
  const unfinished = await finishEverywhere(client, topics).catch((error: Error) => [error.message]);
  return { erased, failures: [...failures, ...unfinished] };
}

/** Returns what two answers about one partition say together. A repeated request may no longer find the records. */
export function joined(first: Erased, second: Pick<Erased, "offsets" | "cutFiles"> | undefined): Erased {
  return {
    topic: first.topic,
    partition: first.partition,
    offsets: [...new Set([...first.offsets, ...second?.offsets ?? []])].sort((a, b) => a - b),
    cutFiles: [...new Set([...first.cutFiles, ...second?.cutFiles ?? []])],
  };
}

/**
 * Takes one partition at a time. A refusal does not stop the others. A timeout does, since each might take as long.
 */
async function askLeaders(
  client: ClusterClient,
  orders: readonly EraseOrder[],
  validateOnly: boolean,
  progress: Progress,
): Promise<Answers> {
  const answers: Answers = { erased: [], failures: [] };
  const leaders = client.leaders();
  for (const order of orders) {
    progress(`erasing in ${partitionKey(order)}`);
    try {
      const { topic, topicId, partition, offsets, includesDeleted } = order;
      await leaders.ask([order], async (to) => {
        const input = { topic, partition, offsets, includesDeleted, validateOnly };
        const options = { subject: partitionKey(order), to, conditions: [{ name: topic, topicId }] };
        answers.erased.push({ topic, partition, ...await call(client, "EraseRecords", input, options) });
        return [];
      });
    } catch (error) {
      answers.failures.push(failureText(order, error as Error));
      if (!(error instanceof BrokerRefusal) || isRetriable(error.code)) break;
    }
  }
  return answers;
}

function failureText({ topic, offsets }: EraseOrder, error: Error): string {
  const code = error instanceof BrokerRefusal ? error.code : ErrorCode.NONE;
  if (code === ErrorCode.LEADER_NOT_AVAILABLE) {
    return `${error.message}: the partition is offline; kaas health says why`;
  }
  if (code !== ErrorCode.TOPIC_AUTHORIZATION_FAILED) return error.message;
  const needs = offsets.length > 0 ? "permissions Read and Delete" : "permission Delete";
  return new BrokerRefusal(`topic ${topic}`, code, `this needs the ${needs} on the topic`).message;
}

/** Returns the failures. */
async function finishEverywhere(client: ClusterClient, topics: readonly string[]): Promise<string[]> {
  // A broker may have joined during a long rewrite.
  await client.metadata([]);
  const { failures } = await forEachItem(await client.nodeIds(), async (nodeId) => {
    for (const topic of topics) await finish(client, nodeId, topic);
  });
  return failures;
}

function finish(client: ClusterClient, to: number, topic: string): Promise<null> {
  return retry(systemClock, () => call(client, "FinishErasure", { topic }, { subject: `broker ${to}`, to }), {
    backoff: CLIENT_BACKOFF,
    timeoutMs: client.timeoutMs,
    isRetriable: (error) => error instanceof BrokerRefusal && isMoving(error.code),
  });
}
