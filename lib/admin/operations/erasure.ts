/** Has the brokers erase records; see `lib/protocol/messages/erase_records.ts`. */

import { retry } from "../../base/async/retry.ts";
import { sleep, systemClock } from "../../base/clock.ts";
import { counted } from "../../base/counted.ts";
import { ErrorCode, isRetriable } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { BrokerRefusal } from "../../network/client/broker_refusal.ts";
import { type ClusterClient, isMoving } from "../../network/client/cluster_client.ts";
import { CLIENT_BACKOFF, type Leaders, type PartitionResponse } from "../../network/client/leaders.ts";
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
  readonly erased: Map<EraseOrder, Erased>;
  readonly done: Set<EraseOrder>;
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

/** Changes nothing. Returns what would go, in the order of `orders`, or why not. */
export async function tryErasure(
  leaders: Leaders,
  orders: readonly EraseOrder[],
): Promise<{ erased: Erased[]; failures: string[] }> {
  const answers: Answers = { erased: new Map(), done: new Set(), failures: [] };
  await askLeaders(leaders, orders, true, answers);
  return { erased: orders.flatMap((order) => answers.erased.get(order) ?? []), failures: answers.failures };
}

/**
 * Erases, and waits until no live file has the bytes. A partition that fails does not stop the others.
 * @returns the partitions whose leaders have accepted the order. Their bytes are gone only if there are no failures.
 */
export async function erase(
  client: ClusterClient,
  leaders: Leaders,
  orders: readonly EraseOrder[],
  progress: Progress,
): Promise<{ erased: Erased[]; failures: string[] }> {
  const answers: Answers = { erased: new Map(), done: new Set(), failures: [] };
  for (let left = orders; left.length > 0;) {
    progress(`erasing in ${counted(left.length, "partition")}`);
    const answered = await askLeaders(leaders, left, false, answers);
    left = left.filter((order) => answered.has(order) && !answers.done.has(order));
    if (left.length > 0) await sleep(systemClock, PAUSE_MS);
  }
  const erased = orders.flatMap((order) => answers.erased.get(order) ?? []);
  progress("emptying the write-ahead logs");
  const topics = [...new Set(erased.map(({ topic }) => topic))];
  const unfinished = await finishEverywhere(client, topics).catch((error: Error) => [error.message]);
  return { erased, failures: [...answers.failures, ...unfinished] };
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

/** Sends each order until it has an answer, and adds that to `answers`. Returns the orders that were accepted. */
async function askLeaders(
  leaders: Leaders,
  orders: readonly EraseOrder[],
  validateOnly: boolean,
  { erased, done, failures }: Answers,
): Promise<Set<EraseOrder>> {
  const accepted = new Set<EraseOrder>();
  const refused = new Set<EraseOrder>();
  await leaders.ask(orders, async (nodeId, led) => {
    const moved: PartitionResponse<EraseOrder>[] = [];
    for (const key of led.flatMap(({ keys }) => [...keys.values()])) {
      if (accepted.has(key) || refused.has(key)) continue;
      const { topic, partition, offsets, includesDeleted = false } = key;
      const request = { topic, partition, offsets, includesDeleted, validateOnly };
      const reply = await leaders.brokers.node(nodeId, eraseRecordsRequest, eraseRecordsResponse, request);
      const { errorCode, errorMessage } = reply;
      if (errorCode === ErrorCode.NONE) {
        accepted.add(key);
        erased.set(key, joined({ topic, partition, ...reply }, erased.get(key)));
        if (reply.isDone) done.add(key);
      } else if (isRetriable(errorCode)) moved.push({ key, errorCode, errorMessage });
      else {
        refused.add(key);
        const isDenied = errorCode === ErrorCode.TOPIC_AUTHORIZATION_FAILED;
        const why = isDenied ? "this needs the permissions Read and Delete on the topic" : errorMessage;
        failures.push(new BrokerRefusal(isDenied ? `topic ${topic}` : partitionKey(key), errorCode, why).message);
      }
    }
    return moved;
  }).catch((error: Error) => {
    const isOffline = error instanceof BrokerRefusal && error.code === ErrorCode.LEADER_NOT_AVAILABLE;
    failures.push(isOffline ? `${error.message}: the partition is offline; kaas health says why` : error.message);
  });
  return accepted;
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
