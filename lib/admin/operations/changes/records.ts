/** Deletes the oldest records of partitions. */

import { CommandFailure } from "../../../base/command_errors.ts";
import { counted } from "../../../base/counted.ts";
import { ErrorCode, isRetriable } from "../../../base/errors.ts";
import { tableLines } from "../../../base/text_table.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import { BrokerRefusal } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { keysOf, type Leaders } from "../../../network/client/leaders.ts";
import { findOffsets, LATEST } from "../../../network/client/offsets.ts";
import { partitionKey } from "../../../partition_state.ts";
import { deleteRecordsRequest, deleteRecordsResponse } from "../../../protocol/messages/delete_records.ts";
import { metadataRequest, metadataResponse } from "../../../protocol/messages/metadata.ts";
import { ZERO_UUID } from "../../../protocol/schema.ts";
import { operationBits } from "../../../security/authorization/acl.ts";
import { describeConfigs, ResourceType } from "../configs.ts";
import { canErase, erase, type EraseOrder } from "../erase_requests.ts";
import { existingTopics } from "../partitions.ts";
import { topicFacts, valueFact } from "./basis.ts";
import { cutFileLines } from "./erasure_receipt.ts";
import { type Plan, type Progress, shortList } from "./plan.ts";
import { remainingCopies } from "./remaining_copies.ts";

/** The first offset of a partition to keep; {@link LATEST} keeps nothing. */
export type Cut = TopicPartition & { readonly offset: number };

const COMPACTED = "the topic's cleanup.policy lacks delete; add that, remove keys with tombstones, or erase records";
/** DeleteRecords has no error messages. */
const REASONS: Readonly<Record<number, string>> = { [ErrorCode.POLICY_VIOLATION]: COMPACTED };

export interface RecordDeletion {
  readonly cuts: readonly Cut[];
}

/**
 * Deletes nothing if a topic is only compacted, or if a partition does not exist or ends before its cut. One without a
 * leader does not stop the others.
 */
export async function planRecordDeletion(client: ClusterClient, params: RecordDeletion): Promise<Plan<RecordDeletion>> {
  const topics = await existingTopics(client, [...new Set(params.cuts.map(({ topic }) => topic))]);
  const topicIds = new Map(topics.map(({ name, topicId }) => [name, topicId]));
  await refuseCompacted(client, topics.map(({ name }) => name!));
  const ends = new Map<Cut, number>();
  // These leaders refuse a later topic of the same name.
  const leaders = client.leaders();
  const unreached = await findOffsets(leaders, params.cuts, LATEST, (cut, end) => ends.set(cut, end))
    .catch((error: Error) => ends.size === 0 ? Promise.reject(error) : error);
  const beyond = [...ends].filter(([{ offset }, end]) => offset > end).map(([cut, end]) =>
    `${partitionKey(cut)} ends at ${end}, so offset ${cut.offset} is not in the log`
  );
  if (beyond.length > 0) throw new CommandFailure(`${beyond.join("; ")}; nothing was deleted`);
  // The end is fixed here, or what is produced meanwhile would go too.
  const pinned = params.cuts.map((cut) => cut.offset === LATEST ? { ...cut, offset: ends.get(cut) ?? LATEST } : cut);
  const cuts = pinned.filter((_, at) => ends.has(params.cuts[at]));
  return {
    subject: `topic ${shortList(topics.map(({ name }) => name!)).join(", ")}`,
    loss: {
      question: `Permanently delete records of ${counted(cuts.length, "partition")}?`,
      effects: cuts.map((cut) => `${partitionKey(cut)}: the records before offset ${cut.offset} are deleted`),
    },
    effects: params.cuts.filter((cut) => !ends.has(cut))
      .map((cut) => `${partitionKey(cut)} is unavailable: its records stay, and the deletion ends with an error.`),
    pinned: { cuts: pinned },
    basis: () => [
      ...topicFacts(topics),
      ...params.cuts.map((cut) => valueFact(partitionKey(cut), ends.has(cut) ? "available" : "unavailable")),
    ],
    async run(progress) {
      const { done, failures } = await deleteRecords(leaders, cuts);
      const removal = await removeBytes(
        client,
        done.map((one) => ({ ...one, topicId: topicIds.get(one.topic)! })),
        progress,
      );
      const names = [...new Set(done.map(({ topic }) => topic))];
      const rows = done.map(({ topic, partition, logStartOffset }) => [topic, partition, logStartOffset]);
      return {
        result: done,
        lines: done.length === 0 ? [] : tableLines(["TOPIC", "#PARTITION", "#LOG START"], rows),
        warnings: [
          ...removal.warnings,
          ...await remainingCopies(client, names, removal),
        ],
        failures: [...unreached ? [unreached.message] : [], ...failures, ...removal.failures],
      };
    },
  };
}

/** Asking for settings that the caller may not see would be audited, so there the refusal is left to the leaders. */
async function refuseCompacted(client: ClusterClient, names: readonly string[]): Promise<void> {
  const { topics } = await client.any(metadataRequest, metadataResponse, {
    topics: names.map((name) => ({ name, topicId: ZERO_UUID })),
    allowAutoTopicCreation: false,
    includeTopicAuthorizedOperations: true,
  });
  const visible = topics.filter((one) => one.topicAuthorizedOperations & operationBits("DescribeConfigs"))
    .map(({ name }) => ({ type: ResourceType.topic, name: name! }));
  for (const { resource, configs } of await describeConfigs(client, visible)) {
    const policy = configs.find(({ name }) => name === "cleanup.policy")?.value;
    if (policy?.includes("compact") && !policy.includes("delete")) {
      throw new CommandFailure(`${resource.name}: ${COMPACTED}; nothing was deleted`);
    }
  }
}

/** Kafka's DeleteRecords only moves the start of the log, and leaves the bytes in the segment that has that start. */
async function removeBytes(
  client: ClusterClient,
  keys: readonly Omit<EraseOrder, "offsets">[],
  progress: Progress,
): Promise<{ areBytesGone: boolean; warnings: string[]; failures: string[] }> {
  if (keys.length === 0) return { areBytesGone: false, warnings: [], failures: [] };
  const unfinished = (reasons: readonly string[]) => [
    ...shortList(reasons),
    "the records are deleted, but their bytes may remain: repeat the deletion",
  ];
  const erases = await canErase(client).catch((error: Error) => error);
  if (erases instanceof Error) return { areBytesGone: false, warnings: [], failures: unfinished([erases.message]) };
  if (!erases) {
    const warning = "The bytes stay until their whole segment is deleted: only kaas can erase them.";
    return { areBytesGone: false, warnings: [warning], failures: [] };
  }
  const orders = keys.map((key) => ({ ...key, offsets: [], includesDeleted: true }));
  const { erased, failures } = await erase(client, orders, progress);
  const areBytesGone = failures.length === 0;
  return {
    areBytesGone,
    warnings: cutFileLines(erased, "was removed"),
    failures: areBytesGone ? [] : unfinished(failures),
  };
}

async function deleteRecords(leaders: Leaders, cuts: readonly Cut[]) {
  const starts = new Map<Cut, number>();
  const failures: string[] = [];
  await leaders.ask(cuts, async (nodeId, led) => {
    const { topics } = await leaders.brokers.node(nodeId, deleteRecordsRequest, deleteRecordsResponse, {
      topics: led.map(({ name, keys }) => ({
        name,
        partitions: Array.from(keys, ([partitionIndex, { offset }]) => ({ partitionIndex, offset })),
      })),
      timeoutMs: leaders.brokers.timeoutMs,
    });
    return topics.flatMap(({ name, partitions }) =>
      partitions.flatMap(({ partitionIndex, errorCode, lowWatermark }) => {
        const key = keysOf(led, name).get(partitionIndex)!;
        if (errorCode === ErrorCode.NONE) starts.set(key, lowWatermark);
        else if (isRetriable(errorCode)) return { key, errorCode };
        else failures.push(new BrokerRefusal(partitionKey(key), errorCode, REASONS[errorCode], "Delete").message);
        return [];
      })
    );
  }).catch((error: Error) => failures.push(error.message));
  const done = cuts.filter((cut) => starts.has(cut))
    .map((cut) => ({ topic: cut.topic, partition: cut.partition, logStartOffset: starts.get(cut)! }));
  return { done, failures };
}
