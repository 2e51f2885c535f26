/** Creates, alters and deletes topics. */

import { recoveryCopyLines } from "../../../backup/snapshots/recovery_copies.ts";
import { CommandFailure } from "../../../base/command_errors.ts";
import { counted } from "../../../base/counted.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { timeText } from "../../../base/text_table.ts";
import { isInternalTopic } from "../../../cluster/topics/topic_name.ts";
import { BrokerRefusal, type Permission, requireSuccess } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient, TopicMetadata } from "../../../network/client/cluster_client.ts";
import { createPartitionsRequest, createPartitionsResponse } from "../../../protocol/messages/create_partitions.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../protocol/messages/create_topics.ts";
import { deleteTopicsRequest, deleteTopicsResponse } from "../../../protocol/messages/delete_topics.ts";
import { ZERO_UUID } from "../../../protocol/schema.ts";
import { call, isKaas } from "../call.ts";
import { ResourceType } from "../configs.ts";
import { existingTopics } from "../partitions.ts";
import { listDeletedTopics } from "../snapshots.ts";
import { identityFact, topicFacts } from "./basis.ts";
import { forEachItem, jointLoss, type Plan, shortList } from "./plan.ts";
import { remainingCopies } from "./remaining_copies.ts";
import { endangeredRecords, movedKeys } from "./removed_records.ts";
import { configsOf, planSettings, type SettingChanges, type Settings } from "./settings.ts";

interface TopicResult {
  readonly name: string | null;
  readonly errorCode: number;
  readonly errorMessage?: string | null;
}

function failuresOf(results: readonly TopicResult[], needs: Permission): string[] {
  return results.filter(({ errorCode }) => errorCode !== ErrorCode.NONE).map(({ name, errorCode, errorMessage }) =>
    new BrokerRefusal(`topic ${name}`, errorCode, errorMessage, needs).message
  );
}

function subjectOf(topics: readonly string[]): string {
  return `topic ${shortList(topics).join(", ")}`;
}

export interface TopicCreation {
  readonly topics: readonly string[];
  readonly partitions?: number | undefined;
  readonly replicationFactor?: number | undefined;
  readonly settings?: Settings | undefined;
  readonly ifNotExists?: boolean | undefined;
}

export function planTopicCreation(client: ClusterClient, params: TopicCreation): Plan {
  const { partitions: numPartitions = -1, replicationFactor = -1, ifNotExists } = params;
  const configs = configsOf(params.settings);
  const create = async (validateOnly: boolean) => {
    const { topics } = await client.controller(createTopicsRequest, createTopicsResponse, {
      topics: params.topics.map((name) => ({ name, numPartitions, replicationFactor, assignments: [], configs })),
      timeoutMs: client.timeoutMs,
      validateOnly,
    });
    const refused = topics.filter(({ errorCode }) => !ifNotExists || errorCode !== ErrorCode.TOPIC_ALREADY_EXISTS);
    return { topics, failures: failuresOf(refused, "Create") };
  };
  return {
    subject: subjectOf(params.topics),
    loss: null,
    effects: endangeredRecords(configs).map((text) => `Records ${text} are deleted for good.`),
    async basis() {
      const { failures } = await create(true);
      if (failures.length > 0) throw new CommandFailure(failures.join("; "));
      return [];
    },
    async run() {
      const { topics, failures } = await create(false);
      const result = topics.filter(({ errorCode }) => errorCode === ErrorCode.NONE)
        .map(({ name, topicId, numPartitions }) => ({ topic: name, topicId, partitions: numPartitions }));
      return {
        result,
        // The count is -1 for a user who may not describe the topic's settings.
        lines: result.map(({ topic, partitions }) =>
          `topic ${topic} created${partitions < 0 ? "" : ` with ${counted(partitions, "partition")}`}`
        ),
        failures,
      };
    },
  };
}

export interface TopicAlteration {
  readonly topic: string;
  readonly partitions?: number | undefined;
  readonly changes?: SettingChanges | undefined;
}

/** The number of partitions that the topic has already is no change. Both changes are validated before either is made. */
export async function planTopicAlteration(
  client: ClusterClient,
  { topic: name, partitions, changes = {} }: TopicAlteration,
): Promise<Plan> {
  if (isInternalTopic(name)) throw new CommandFailure(`the name ${name} is reserved for an internal topic`);
  const resources = [{ type: ResourceType.topic, name }];
  const settings = Object.keys(changes).length > 0 ? await planSettings(client, { resources, changes }) : null;
  const [topic] = await existingTopics(client, partitions === undefined ? [] : [name]);
  const grows = partitions !== undefined && partitions !== topic.partitions.length;
  const grow = async (validateOnly: boolean) => {
    const topics = [{ name, count: partitions!, assignments: null }];
    const request = { topics, timeoutMs: client.timeoutMs, validateOnly };
    const { results } = await client.controller(createPartitionsRequest, createPartitionsResponse, request);
    const [{ errorCode }] = results;
    // If the answer to a first attempt was lost, the topic has those partitions already.
    const hasGrown = errorCode === ErrorCode.INVALID_PARTITIONS &&
      (await existingTopics(client, [name]))[0].partitions.length === partitions;
    if (!hasGrown) requireSuccess(`topic ${name}`, results[0], "Alter");
  };
  if (grows) await grow(true);
  return {
    subject: subjectOf([name]),
    loss: jointLoss([settings?.loss ?? null, grows ? await movedKeys(client, topic, changes) : null]),
    effects: [
      ...settings?.effects ?? [],
      ...grows ? ["Keys will map to other partitions than before. Partitions cannot be removed."] : [],
    ],
    basis: async () => [...topicFacts(topic ? [topic] : []), ...await settings?.basis() ?? []],
    async run(progress) {
      const altered = await settings?.run(progress);
      if (altered?.failures?.length) return { ...altered, result: { topic: name } };
      const { failures } = await forEachItem(grows ? [false] : [], grow);
      const hasCount = partitions !== undefined && failures.length === 0;
      const count = hasCount
        ? `topic ${name} has ${counted(partitions, "partition")} ${grows ? "now" : "already"}`
        : [];
      return {
        result: { topic: name, ...hasCount && { partitions }, ...settings && { changes } },
        lines: [...altered?.lines ?? []].concat(count),
        warnings: altered?.warnings,
        failures,
      };
    },
  };
}

export interface TopicDeletion {
  readonly topics: readonly string[];
  readonly ifExists?: boolean | undefined;
  /** Whether to free the space now, including that of earlier deleted topics with these names. */
  readonly purges?: boolean | undefined;
}

export async function planTopicDeletion(client: ClusterClient, params: TopicDeletion): Promise<Plan> {
  const keepsTopics = await isKaas(client);
  const purges = keepsTopics && params.purges === true;
  const wanted = new Set(params.topics);
  const earlier = (purges ? await listDeletedTopics(client) : []).filter(({ name }) => wanted.has(name));
  const { topics: found } = await client.metadata([...wanted]);
  // A name that the plan leaves out is not sent either, since somebody may create that topic meanwhile.
  const present = found.filter(({ errorCode }) => errorCode !== ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  const doomed = new Set([...present, ...earlier].map(({ name }) => name!));
  const absent = params.ifExists ? [] : found.filter(({ name }) => !doomed.has(name!));
  const names = [...doomed].join(", ");
  const fate = keepsTopics && !purges ? "It can be undeleted for a while." : "That cannot be undone.";
  return {
    subject: subjectOf([...wanted]),
    loss: doomed.size === 0 ? null : {
      question: `Delete ${names} and all records in it${purges ? ", for good" : ""}?`,
      effects: [
        ...present.length > 0 ? [`This deletes ${names}, with all records and committed offsets. ${fate}`] : [],
        ...recoveryCopyLines([], earlier),
      ],
    },
    basis() {
      if (doomed.size === 0 && absent.length > 0) throw new CommandFailure(failuresOf(absent, "Delete").join("; "));
      return topicFacts(found);
    },
    async run() {
      const { deleted, refused } = await deleteTopics(client, present);
      const gone = [...deleted, ...earlier.filter(({ name }) => !refused.some((one) => one.name === name))];
      const purged = await forEachItem(
        purges ? gone : [],
        ({ name, topicId }) => purge(client, { topic: name!, topicId }),
      );
      const kept = keepsTopics && !purges ? await listDeletedTopics(client) : [];
      const expiries = new Map(kept.map(({ topicId, expiresMs }) => [topicId, expiresMs]));
      const result = Array.from(
        Map.groupBy(gone, ({ name }) => name!),
        ([topic, [{ topicId }]]) => ({ topic, expiresMs: expiries.get(topicId) ?? null }),
      );
      return {
        result,
        lines: result.map(({ topic, expiresMs }) =>
          `topic ${topic} deleted${expiresMs === null ? "" : `; it can be undeleted until ${timeText(expiresMs)}`}`
        ),
        warnings: purges ? await remainingCopies(client, result.map(({ topic }) => topic)) : [],
        failures: [...failuresOf([...refused, ...absent], "Delete"), ...purged.failures],
      };
    },
  };
}

/** Deletes by ID where the caller may know it, so that a repeated request cannot reach a later topic of the same name. */
async function deleteTopics(client: ClusterClient, topics: readonly TopicMetadata[]) {
  const unanswered = client.connectionFailures;
  const { responses } = await client.controller(deleteTopicsRequest, deleteTopicsResponse, {
    topics: topics.map(({ name, topicId }) => ({ name: topicId === ZERO_UUID ? name : null, topicId })),
    topicNames: topics.map(({ name }) => name!),
    timeoutMs: client.timeoutMs,
  });
  const names = new Map(topics.map(({ name, topicId }) => [topicId, name]));
  const results = responses.map((one) => ({ ...one, name: one.name ?? names.get(one.topicId)! }));
  // A topic that is absent now may have been deleted by an attempt whose answer was lost.
  const isGone = ({ errorCode }: TopicResult) =>
    errorCode === ErrorCode.NONE ||
    (errorCode === ErrorCode.UNKNOWN_TOPIC_ID && client.connectionFailures > unanswered);
  return { deleted: results.filter(isGone), refused: results.filter((one) => !isGone(one)) };
}

function purge(client: ClusterClient, deleted: TopicPurge): Promise<boolean> {
  return call(client, "PurgeTopic", deleted, { subject: `topic ${deleted.topic}` });
}

export interface TopicPurge {
  readonly topic: string;
  readonly topicId: string;
}

/** Purges one deleted topic. */
export function planTopicPurge(client: ClusterClient, { topic, topicId }: TopicPurge): Plan {
  return {
    subject: `the deleted topic ${topic}`,
    loss: {
      question: `Purge ${topic}?`,
      effects: [
        `${topic} can no longer be undeleted. Its space is freed, unless a snapshot or a clone shares its files.`,
      ],
    },
    basis: () => [identityFact(`the deleted topic ${topic}`, topicId)],
    async run() {
      const isPurged = await purge(client, { topic, topicId });
      if (!isPurged) return { result: [], lines: [], failures: [`the deleted topic ${topic} is no longer kept`] };
      return {
        result: [{ topic }],
        lines: [`topic ${topic} purged`],
        warnings: await remainingCopies(client, [topic]),
      };
    },
  };
}
