/** The APIs of kaas that list and purge deleted topics, and that make topics appear with records. */

import type { GivenSettings } from "../../../backup/restored_settings.ts";
import { CoalescedTask } from "../../../base/async/coalesced_task.ts";
import { ErrorCode, isRefusal, KafkaError } from "../../../base/errors.ts";
import { topicNameProblem } from "../../../cluster/topics/topic_name.ts";
import type { Topic } from "../../../cluster/topics/topic_registry.ts";
import {
  abortTransactionsRequest,
  abortTransactionsResponse,
  cloneTopicRequest,
  cloneTopicResponse,
  findCopiesRequest,
  findCopiesResponse,
  importTopicsRequest,
  importTopicsResponse,
  listDeletedTopicsRequest,
  listDeletedTopicsResponse,
  purgeTopicRequest,
  purgeTopicResponse,
  restoreOffsetsRequest,
  restoreOffsetsResponse,
  restoreTopicRequest,
  tryUndeleteRequest,
  tryUndeleteResponse,
  undeleteTopicRequest,
  undeleteTopicResponse,
} from "../../../protocol/messages/snapshots.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { Access } from "../../../security/authorization/authorizer.ts";
import { commitRestored } from "../../backup/snapshots/coordinator_calls.ts";
import { refusalOfFailure } from "../../backup/snapshots/failures.ts";
import type { AccessRule, CheckingHandler } from "../shared/guard.ts";
import { activeGroupsFor, errorFor } from "../shared/hidden_names.ts";
import { isKaasTool, jobHandler } from "../shared/own_apis.ts";
import type { Broker } from "../shared/served_broker.ts";
import { allowsCreation } from "../shared/topic_creation.ts";

const MAX_GROUPS = 1000;

interface Copy {
  readonly topic: string;
  readonly newName: string;
  readonly configs?: GivenSettings;
}

function checkDeletion(access: Access, topic: string): ErrorCode {
  return access.holds("Delete", "cluster") ? ErrorCode.NONE : access.check("Delete", "topic", topic);
}

/** A topic that comes back is created, with the settings of `configs` over its former ones. */
function checkCreation(access: Access, topic: string, configs: GivenSettings = []): ErrorCode {
  if (!allowsCreation(access, topic)) return ErrorCode.TOPIC_AUTHORIZATION_FAILED;
  return configs.length > 0 ? access.check("AlterConfigs", "topic", topic) : ErrorCode.NONE;
}

/** A copy writes records to `newName`. Under another name they come under other ACLs, so a copy also reads them. */
function checkCopy(access: Access, { topic, newName, configs }: Copy): ErrorCode {
  return checkCreation(access, newName, configs) || access.check("Write", "topic", newName) ||
    (topic === newName ? ErrorCode.NONE : access.check("Read", "topic", topic));
}

export const mayDescribe: AccessRule<{ readonly topic: string; readonly newName?: string }> = (access, params) =>
  access.check("Describe", "topic", params.topic) || access.check("Describe", "topic", params.newName ?? params.topic);

export const mayPurge: AccessRule<{ readonly topic: string }> = (access, { topic }) => checkDeletion(access, topic);

/** Under its own name, an undelete only undoes a deletion: the topic gets no record that it did not have. */
export const mayUndelete: AccessRule<ValueOf<typeof undeleteTopicRequest>> = (access, params) =>
  checkDeletion(access, params.topic) ||
  (params.topic === params.newName ? checkCreation(access, params.topic, params.configs) : checkCopy(access, params)) ||
  (params.replaces ? checkDeletion(access, params.newName) : ErrorCode.NONE);

export const mayImport: AccessRule<ValueOf<typeof importTopicsRequest>> = (access, { topics }) =>
  topics.every((topic) => checkCopy(access, { topic, newName: topic }) === ErrorCode.NONE)
    ? ErrorCode.NONE
    : ErrorCode.TOPIC_AUTHORIZATION_FAILED;

export const mayRestore: AccessRule<ValueOf<typeof restoreTopicRequest>> = (access, params) =>
  checkCopy(access, params) || (params.replaces ? checkDeletion(access, params.newName) : ErrorCode.NONE);

/** A clone takes a snapshot, which briefly holds all coordinators, or reads records that may have been deleted since. */
export const mayClone: AccessRule<ValueOf<typeof cloneTopicRequest>> = (access, params) => {
  const refusal = access.check("Alter", "cluster") || checkCopy(access, params) ||
    (params.topic === params.newName ? checkDeletion(access, params.topic) : ErrorCode.NONE) ||
    (params.groups.length > 0 ? access.check("Read", "topic", params.newName) : ErrorCode.NONE);
  if (refusal !== ErrorCode.NONE) return refusal;
  if (params.groups.length > MAX_GROUPS) return ErrorCode.INVALID_REQUEST;
  return params.groups.every((id) => access.allows("Read", "group", id))
    ? ErrorCode.NONE
    : ErrorCode.GROUP_AUTHORIZATION_FAILED;
};

/** Leaves out the topics that the caller may not describe. */
export function listDeletedTopicsHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof listDeletedTopicsRequest>, InputOf<typeof listDeletedTopicsResponse>> {
  const listings = new CoalescedTask(() => broker.recovery.describeDeleted());
  return {
    request: listDeletedTopicsRequest,
    response: listDeletedTopicsResponse,
    largeReplies: true,
    isListedFor: isKaasTool,
    async handle(_request, _context, access) {
      const all = await listings.run("").catch(refusalOfFailure);
      if (isRefusal(all)) return { ...errorFor(access, all), topics: [] };
      const sees = (name: string) => access.sees("topic", name);
      const visible = <T extends Pick<Topic, "name" | "origins">>(topics: readonly T[]) =>
        topics.filter(({ name }) => sees(name)).map((one) => ({ ...one, origins: one.origins?.filter(sees) ?? [] }));
      return { topics: visible(all), clones: visible([...broker.topics.all()].filter(({ origins }) => origins)) };
    },
  };
}

/** Leaves out the topics that the caller may not describe, and the snapshots unless it may describe the cluster. */
export function findCopiesHandler(broker: Broker) {
  return jobHandler(broker, findCopiesRequest, findCopiesResponse, async ({ topic }, access) => {
    const copies = await broker.copies.of(topic, (name) => access.sees("topic", name));
    return copies.filter(({ place }) => place !== "snapshot" || access.holds("Describe", "cluster"));
  });
}

export function purgeTopicHandler(broker: Broker) {
  return jobHandler(broker, purgeTopicRequest, purgeTopicResponse, async (params, access) => {
    const count = await broker.recovery.purge(params);
    if (count > 0) access.changed("topic purged", { topic: params.topic });
    return count;
  });
}

export function tryUndeleteHandler(broker: Broker) {
  return jobHandler(
    broker,
    tryUndeleteRequest,
    tryUndeleteResponse,
    async (params) => await broker.copies.keptByDeleted(params.newName, await broker.recovery.findDeleted(params)),
  );
}

export function undeleteTopicHandler(broker: Broker) {
  return jobHandler(broker, undeleteTopicRequest, undeleteTopicResponse, async (params, access, progress) => {
    // Offsets under another name are new commits, for which OffsetCommit needs Read on the group and the topic.
    const movesGroup = (id: string) =>
      params.topic === params.newName ||
      (access.sees("group", id, "Read") && access.sees("topic", params.newName, "Read"));
    const undeleted = await broker.recovery.undelete({ ...params, movesGroup }, progress);
    const { name, topicId, partitionCount, retention, leftGroupCount } = undeleted;
    access.changed("topic undeleted", { topic: name, from: params.topic, replaces: params.replaces });
    return { topic: name, topicId, partitions: partitionCount, retention, leftGroupCount };
  });
}

export function cloneTopicHandler(broker: Broker) {
  return jobHandler(broker, cloneTopicRequest, cloneTopicResponse, async (params, access, progress) => {
    const { topic: from, newName: topic, timeMs } = params;
    const problem = topicNameProblem(from);
    if (problem !== null) throw new KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, problem);
    const report = await broker.recovery.clone(params, progress);
    if (report.topicId !== null) {
      access.changed(from === topic ? "topic restored" : "topic cloned", {
        topic,
        from,
        snapshot: report.snapshot,
        timeMs,
      });
    }
    const isVisible = (groupId: string) => access.sees("group", groupId);
    return {
      ...report,
      offsets: report.offsets.filter(({ groupId }) => isVisible(groupId)),
      shareGroups: report.shareGroups.filter(isVisible),
      ...activeGroupsFor(access, report),
    };
  });
}

export function importTopicsHandler(broker: Broker) {
  return jobHandler(broker, importTopicsRequest, importTopicsResponse, async ({ topics }, access) => {
    await broker.recovery.import(topics, (topic) => access.changed("topic imported", { topic }));
  });
}

export function abortTransactionsHandler(
  { transactions }: Broker,
): CheckingHandler<ValueOf<typeof abortTransactionsRequest>, InputOf<typeof abortTransactionsResponse>> {
  return {
    request: abortTransactionsRequest,
    response: abortTransactionsResponse,
    betweenBrokers: true,
    handle: async (request) => ({ errorCode: await transactions.ofShard(request.shard).abortIn(request) }),
  };
}

export function restoreOffsetsHandler(
  broker: Broker,
): CheckingHandler<ValueOf<typeof restoreOffsetsRequest>, InputOf<typeof restoreOffsetsResponse>> {
  return {
    request: restoreOffsetsRequest,
    response: restoreOffsetsResponse,
    betweenBrokers: true,
    handle: (request) =>
      commitRestored(broker, request).catch((error) => ({ ...refusalOfFailure(error), activeGroups: [] })),
  };
}
