/** Has the brokers erase records; see `lib/protocol/messages/erase_records.ts`. */

import { retry } from "../../base/async/retry.ts";
import { sleep, systemClock } from "../../base/clock.ts";
import { ErrorCode, isRetriable } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { BrokerRefusal } from "../../network/client/broker_refusal.ts";
import { type ClusterClient, isMoving } from "../../network/client/cluster_client.ts";
import { CLIENT_BACKOFF, type Leaders } from "../../network/client/leaders.ts";
import { partitionKey } from "../../partition_state.ts";
import {
  eraseRecordsRequest,
  eraseRecordsResponse,
  finishErasureRequest,
  finishErasureResponse,
} from "../../protocol/messages/erase_records.ts";
import { forEachItem, type Progress } from "./changes/plan.ts";
import { requireSuccess } from "./jobs.ts";

/** A broker waits before it answers that it is not done. This only keeps one that does not from being flooded. */
const PAUSE_MS = 50;

export interface EraseOrder extends TopicPartition {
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

/** Returns the live brokers that cannot erase: those of an older kaas, or of Kafka. */
export async function brokersWithoutErasure(client: ClusterClient): Promise<number[]> {
  const nodeIds: number[] = [];
  for (const nodeId of await client.nodeIds()) {
    if (!await client.serves(nodeId, eraseRecordsRequest)) nodeIds.push(nodeId);
  }
  return nodeIds;
}

/** Changes nothing. Returns what would go, or why not. */
export function tryErasure(leaders: Leaders, orders: readonly EraseOrder[]): Promise<Answers> {
  return askLeaders(leaders, orders, true, () => {});
}

/** Erases, and waits until no live file has the bytes. That holds only if there are no failures. */
export async function erase(
  client: ClusterClient,
  leaders: Leaders,
  orders: readonly EraseOrder[],
  progress: Progress,
): Promise<Answers> {
  const { erased, failures } = await askLeaders(leaders, orders, false, progress);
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
 * Takes one partition at a time, because a broker keeps an outcome only briefly for a client that does not ask. A refusal
 * does not stop the others. A timeout does, since each might take as long.
 */
async function askLeaders(
  leaders: Leaders,
  orders: readonly EraseOrder[],
  validateOnly: boolean,
  progress: Progress,
): Promise<Answers> {
  const answers: Answers = { erased: [], failures: [] };
  for (const order of orders) {
    progress(`erasing in ${partitionKey(order)}`);
    try {
      answers.erased.push(await askUntilDone(leaders, order, validateOnly));
    } catch (error) {
      answers.failures.push(failureText(order, error as Error));
      if (!(error instanceof BrokerRefusal) || isRetriable(error.code)) break;
    }
  }
  return answers;
}

async function askUntilDone(leaders: Leaders, order: EraseOrder, validateOnly: boolean): Promise<Erased> {
  const { topic, partition, offsets, includesDeleted = false } = order;
  const request = { topic, partition, offsets, includesDeleted, validateOnly };
  for (;; await sleep(systemClock, PAUSE_MS)) {
    let erased: Erased | undefined;
    await leaders.ask([order], async (nodeId) => {
      const reply = await leaders.brokers.node(nodeId, eraseRecordsRequest, eraseRecordsResponse, request);
      if (reply.isDone) erased = { topic, partition, offsets: reply.offsets, cutFiles: reply.cutFiles };
      return [{ key: order, errorCode: reply.errorCode, errorMessage: reply.errorMessage }];
    });
    if (erased !== undefined) return erased;
  }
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
    for (const topic of topics) while (!await isFinished(client, nodeId, topic)) await sleep(systemClock, PAUSE_MS);
  });
  return failures;
}

function isFinished(client: ClusterClient, nodeId: number, topic: string): Promise<boolean> {
  return retry(systemClock, async () => {
    const reply = await client.node(nodeId, finishErasureRequest, finishErasureResponse, { topic });
    return requireSuccess(`broker ${nodeId}`, reply, "Delete").isDone;
  }, {
    backoff: CLIENT_BACKOFF,
    timeoutMs: client.timeoutMs,
    isRetriable: (error) => error instanceof BrokerRefusal && isMoving(error.code),
  });
}
