/** Erases single records for good. A filter stays in this process: the brokers get only offsets. */

import { systemClock } from "../../../base/clock.ts";
import { CommandFailure } from "../../../base/command_errors.ts";
import { counted } from "../../../base/counted.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import type { ClusterClient, TopicMetadata } from "../../../network/client/cluster_client.ts";
import type { Leaders } from "../../../network/client/leaders.ts";
import { LATEST, offsetsAt } from "../../../network/client/offsets.ts";
import { partitionKey } from "../../../partition_state.ts";
import { canErase, erase, type Erased, type EraseOrder, joined, tryErasure } from "../erase_requests.ts";
import { existingTopics } from "../partitions.ts";
import { brokerStatus } from "../status.ts";
import { differences, readTopicFacts, topicFacts } from "./basis.ts";
import { cutFileLines, offsetRanges, receiptLines, recordCount } from "./erasure_receipt.ts";
import { type Loss, type Plan, shortList } from "./plan.ts";
import { findCopies } from "./remaining_copies.ts";

export interface ErasureTarget extends TopicPartition {
  /** Offsets mean nothing in another topic of the same name. */
  readonly topicId?: string | undefined;
  /** Without them, the partition is searched. */
  readonly offsets?: readonly number[] | undefined;
}

/** What a search may have missed. */
interface Gaps {
  /** How many records did not match, but might if they could be decoded and compared. */
  readonly undecodedRecords: number;
  /** Empty if the search is complete. */
  readonly reasons: readonly string[];
}

export interface Matches {
  /** Ascending, by partition key. */
  readonly offsets: ReadonlyMap<string, number[]>;
  readonly gaps: Gaps;
}

/** @throws {CommandFailure | KafkaError} */
type OffsetSearch = (targets: readonly ErasureTarget[]) => Promise<Matches>;

export interface Erasure {
  readonly targets: readonly ErasureTarget[];
  /** Those of the search that has found the offsets. */
  readonly gaps?: Gaps | undefined;
}

const NOTHING_TO_ERASE = "No record is erased. This only completes an erasure that was interrupted.";

/** Erases nothing if one partition refuses. The offsets are pinned, so a confirmation does not search again. */
export async function planErasure(
  client: ClusterClient,
  params: Erasure,
  search?: OffsetSearch,
): Promise<Plan<Erasure>> {
  if (!await canErase(client)) {
    throw new CommandFailure("only kaas can erase single records, and these brokers are not kaas");
  }
  const found = await currentTopics(client, params.targets);
  const topicIds = new Map(found.map(({ name, topicId }) => [name!, topicId]));
  const identified = params.targets.map((one) => ({ ...one, topicId: topicIds.get(one.topic)! }));
  const { orders, gaps } = await ordersOf(client, identified, params.gaps, search);
  const doomed = await validated(client, orders);
  const { clusterId, brokers } = await client.metadata([]);
  const { caller } = (await brokerStatus(client, brokers[0].nodeId))!;
  const targets = orders.map(({ includesDeleted: _, ...target }) => target);
  const topics = [...topicIds.keys()];
  const loss = lossOf(orders, doomed);
  const unsearched = gaps.reasons.map((reason) => `the search is incomplete: ${reason}`);
  return {
    subject: `topic ${shortList(topics).join(", ")}`,
    loss,
    effects: [...loss ? [] : [NOTHING_TO_ERASE], ...unsearched.map((text) => `Note that ${text}.`)],
    pinned: { targets, gaps },
    basis: () => topicFacts(found),
    async run(progress) {
      // Also the partitions without offsets: a search no longer finds the records of an interrupted erasure.
      const { erased, failures } = await erase(client, loss ? orders : orders.map(withoutOffsets), progress);
      const planned = new Map(doomed.map((one) => [partitionKey(one), one]));
      const receipt = {
        erasedMs: Math.round(systemClock.wallMs()),
        user: caller,
        clusterId: clusterId!,
        isComplete: failures.length === 0 && unsearched.length === 0,
        undecodedRecords: gaps.undecodedRecords,
        partitions: erased.map((one) => joined(one, planned.get(partitionKey(one))))
          .filter(({ offsets, cutFiles }) => offsets.length + cutFiles.length > 0),
        ...await findCopies(client, topics, { areBytesGone: failures.length === 0 }),
      };
      const unfinished = failures.length === 0 ? [] : [await adviceFor(client, found)];
      return {
        result: receipt,
        lines: receiptLines(receipt),
        isReceipt: true,
        failures: [...shortList([...new Set(failures)]), ...unfinished, ...unsearched],
      };
    },
  };
}

/** @throws {CommandFailure} if a target has another topic's ID */
async function currentTopics(client: ClusterClient, targets: readonly ErasureTarget[]): Promise<TopicMetadata[]> {
  const topics = await existingTopics(client, [...new Set(targets.map(({ topic }) => topic))]);
  const ids = new Map(topics.map(({ name, topicId }) => [name!, topicId]));
  const replaced = targets.find(({ topic, topicId = ids.get(topic) }) => topicId !== ids.get(topic));
  if (replaced === undefined) return topics;
  throw new CommandFailure(`topic ${replaced.topic} has been replaced by another with this name; nothing was erased`);
}

async function ordersOf(
  client: ClusterClient,
  targets: readonly (ErasureTarget & { readonly topicId: string })[],
  gaps: Gaps = { undecodedRecords: 0, reasons: [] },
  search: OffsetSearch | undefined,
): Promise<{ orders: EraseOrder[]; gaps: Gaps }> {
  if (new Set(targets.map(partitionKey)).size < targets.length) throw new CommandFailure("a partition is named twice");
  // No search can see the records that DeleteRecords has left in the first segment, so they all go.
  const given = targets.map(({ topic, topicId, partition, offsets = [] }) => ({
    topic,
    topicId,
    partition,
    offsets,
    includesDeleted: true,
  }));
  // A refusal should not have to wait for the end of a long search.
  await validated(client, given.map(withoutOffsets));
  await refuseBeyondEnd(client.leaders(), given.filter(({ offsets }) => offsets.length > 0));
  const open = targets.filter(({ offsets }) => offsets === undefined);
  if (open.length === 0) return { orders: given, gaps };
  if (search === undefined) throw new CommandFailure("give offsets or a filter");
  const found = await search(open);
  const orders = given.map((order) => ({ ...order, offsets: found.offsets.get(partitionKey(order)) ?? order.offsets }));
  return { orders, gaps: found.gaps };
}

/** The same offsets would name other records in a later topic of the same name. */
async function adviceFor(client: ClusterClient, topics: readonly TopicMetadata[]): Promise<string> {
  const present = await readTopicFacts(client, topics.map(({ name }) => name!)).catch(() => topicFacts(topics));
  const [before, now] = [topicFacts(topics), present].map((facts) => facts.filter(({ isIdentity }) => isIdentity));
  const changes = differences(before, now);
  return `the erasure is not finished${
    changes.length === 0 ? ": repeat it" : `, but ${changes.join("; ")}: look for the records again`
  }`;
}

function withoutOffsets(order: EraseOrder): EraseOrder {
  return { ...order, offsets: [] };
}

async function refuseBeyondEnd(leaders: Leaders, orders: readonly EraseOrder[]): Promise<void> {
  for (const [at, end] of (await offsetsAt(leaders, orders, LATEST)).entries()) {
    const beyond = orders[at].offsets.find((offset) => offset >= end);
    if (beyond === undefined) continue;
    const key = partitionKey(orders[at]);
    throw new CommandFailure(`${key} ends at ${end}, so offset ${beyond} is not in the log; nothing was erased`);
  }
}

async function validated(client: ClusterClient, orders: readonly EraseOrder[]): Promise<Erased[]> {
  const { erased, failures } = await tryErasure(client, orders);
  if (failures.length === 0) return erased;
  throw new CommandFailure(`${shortList([...new Set(failures)], 3).join("; ")}; nothing was erased`);
}

/** @param doomed what would go, for each of `orders` */
function lossOf(orders: readonly EraseOrder[], doomed: readonly Erased[]): Loss | null {
  const records = doomed.flatMap((one, at) => {
    if (one.offsets.length === 0) return [];
    const older = new Set(one.offsets).difference(new Set(orders[at].offsets)).size;
    const offsets = shortList(offsetRanges(one.offsets)).join(", ");
    const why = older === 0 ? "" : `, with ${counted(older, "older record")} of the same keys`;
    return `${partitionKey(one)}: ${counted(one.offsets.length, "record")}${why} (offset ${offsets})`;
  });
  const files = cutFileLines(doomed, "is removed");
  if (records.length + files.length === 0) return null;
  const total = counted(recordCount(doomed), "record");
  return {
    question: `Permanently erase ${total}?`,
    effects: [`This erases ${total}. No snapshot or backup can bring erased records back.`, ...records, ...files],
  };
}
