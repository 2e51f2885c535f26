/**
 * Requests for every API. Each can be repeated with the same answer. Omitted fields have their defaults.
 *
 * These exist: `topic`, `group` with an offset, `group-live`, `group-share` and `group-streams` with a consumer of
 * `topic`, and `txn-open` with `topic` in its transaction. Rights are granted on the prefixes `topic`, `group` and `txn`.
 */

import { filterToWire } from "../../../../lib/security/authorization/acl_wire.ts";
import { batchOf } from "../../../support/brokers/wire_broker.ts";
import { JOINING_THREAD, topologyOf } from "../../../support/groups/streams_group_world.ts";

export interface Case {
  readonly api: string;
  /** Tells the cases of one API apart. */
  readonly when?: string;
  readonly versions?: readonly [first: number, last: number];
  readonly fields: Record<string, unknown>;
}

/** Stands for the id of `topic`. */
export const TOPIC_ID = "id of topic";
/** Created again whenever a request has deleted it. */
export const DOOMED = "topic-doomed";
export const DOOMED_ID = "id of topic-doomed";

const topic = { name: "topic", topic: "topic", topicId: TOPIC_ID };
const missing = { name: "topic-missing", topic: "topic-missing", topicId: "00000000-0000-4000-8000-000000000009" };
/** An existing topic and a missing one, with these further fields. */
const both = (fields: object) => [{ ...topic, ...fields }, { ...missing, ...fields }];
const topics = both({ partitions: [{}], partitionIndexes: [0] });
const numbered = [{ ...topic, partitions: [0] }];
const names = [{ name: topic.name }, { name: missing.name }];
const member = { groupId: "group", memberId: "nobody", protocolType: "consumer", protocolName: "range" };
const sharer = { groupId: "group-share", memberId: "m" };
const producer = { transactionalId: "txn-missing", producerId: 4711 };
const timeoutMs = 30_000;
const batch = (options: Parameters<typeof batchOf>[1]) => [{ records: batchOf(["v"], options) }];
const acl = { resourceType: 2, resourceName: "other", principal: "User:x", host: "*", operation: 3, permissionType: 3 };
const filter = filterToWire({ name: "nothing" });
const stranger = { principalType: "User", principalName: "owner" };

export const streamsMember = { ...JOINING_THREAD, topology: topologyOf({ sourceTopics: ["topic"] }) };

function one(api: string, fields: Case["fields"], when?: string, versions?: Case["versions"]): Case {
  return { api, fields, when, versions };
}

function configCases(api: string): Case[] {
  const of = (when: string, resourceType: number, ...names: string[]) =>
    one(api, { validateOnly: true, resources: names.map((resourceName) => ({ resourceType, resourceName })) }, when);
  const logger = api === "AlterConfigs" ? [] : [of("logger", 8, "1")];
  return [of("topic", 2, topic.name, missing.name), of("group", 32, "group"), of("broker", 4, "1"), ...logger];
}

export const cases: readonly Case[] = [
  one("Produce", { acks: -1, timeoutMs, topicData: both({ partitionData: batch({}) }) }, undefined, [3, 13]),
  one(
    "Produce",
    {
      ...producer,
      acks: -1,
      timeoutMs,
      topicData: both({
        partitionData: batch({ producerId: 4711, producerEpoch: 0, baseSequence: 0, isTransactional: true }),
      }),
    },
    "in a transaction",
    [3, 13],
  ),
  one("Fetch", { topics }),
  one("Fetch", { replicaId: 7, topics: topics.slice(1) }, "as a replica", [4, 12]),
  one("ListOffsets", { replicaId: -1, topics }),
  one("Metadata", { topics: names, allowAutoTopicCreation: false, includeTopicAuthorizedOperations: true }, "by name", [
    4,
    13,
  ]),
  one("Metadata", { topics: both({ name: null }) }, "by id", [12, 13]),
  one("Metadata", { topics: null, includeClusterAuthorizedOperations: true }, "all topics", [1, 10]),
  one("Metadata", { topics: [{ name: "topic that is invalid" }] }, "creating a topic"),
  one("OffsetCommit", { groupId: "group", topics }),
  one("OffsetFetch", { groupId: "group", topics, groups: [{ groupId: "group", topics }] }),
  one("OffsetFetch", { groupId: "group", topics: null, groups: [{ groupId: "group", topics: null }] }, "all topics", [
    2,
    10,
  ]),
  one("FindCoordinator", { key: "group", coordinatorKeys: ["group"] }, "group"),
  one("FindCoordinator", { keyType: 1, key: "txn", coordinatorKeys: ["txn"] }, "transaction", [1, 6]),
  one("JoinGroup", { ...member, sessionTimeoutMs: 10_000, protocols: [{ name: "range" }] }),
  one("Heartbeat", member),
  one("LeaveGroup", { ...member, members: [member] }),
  one("SyncGroup", member),
  one("DescribeGroups", { groups: ["group", "group-missing"], includeAuthorizedOperations: true }),
  one("ListGroups", {}),
  one("SaslHandshake", { mechanism: "PLAIN" }),
  one("ApiVersions", { clientSoftwareName: "test", clientSoftwareVersion: "1" }),
  one("CreateTopics", { validateOnly: true, topics: both({ numPartitions: 1, replicationFactor: 1 }) }, undefined, [
    2,
    4,
  ]),
  one(
    "CreateTopics",
    { validateOnly: true, topics: both({ numPartitions: 1, replicationFactor: 1 }) },
    "with settings in the response",
    [5, 7],
  ),
  one(
    "DeleteTopics",
    { timeoutMs, topicNames: [DOOMED, missing.name], topics: [{ name: DOOMED }, names[1]] },
    "by name",
  ),
  one("DeleteTopics", { timeoutMs, topics: [{ topicId: DOOMED_ID }, { topicId: missing.topicId }] }, "by id", [6, 6]),
  one("DeleteRecords", { timeoutMs, topics }),
  one("InitProducerId", { transactionalId: null }, "idempotent"),
  one("InitProducerId", { transactionalId: "txn", transactionTimeoutMs: timeoutMs }, "transactional"),
  one("OffsetForLeaderEpoch", { topics }),
  one(
    "AddPartitionsToTxn",
    { v3AndBelowTransactionalId: "txn-missing", v3AndBelowTopics: both({ partitions: [0] }) },
    "from a producer",
    [0, 3],
  ),
  one("AddPartitionsToTxn", { transactions: [{ ...producer, topics: numbered }] }, "from a broker", [4, 5]),
  one("AddOffsetsToTxn", { ...producer, groupId: "group" }),
  one("EndTxn", producer),
  one("WriteTxnMarkers", { markers: [{ producerId: 4712, topics }] }),
  one("TxnOffsetCommit", { ...producer, groupId: "group", topics }),
  one("DescribeAcls", { ...filter }),
  one("CreateAcls", {
    creations: [acl, { ...acl, resourceName: "" }, { ...acl, resourceType: 4 }, { ...acl, principal: "x" }],
  }),
  one("DeleteAcls", { filters: [filter] }),
  ...configCases("DescribeConfigs"),
  ...configCases("AlterConfigs"),
  one("AlterReplicaLogDirs", { dirs: [{ path: "/missing", topics: numbered }] }),
  one("DescribeLogDirs", { topics: numbered }),
  one("SaslAuthenticate", {}),
  one("CreatePartitions", { timeoutMs, validateOnly: true, topics: both({ count: 2, assignments: null }) }),
  one("CreateDelegationToken", { ownerPrincipalType: "User", ownerPrincipalName: "owner-2" }, "for another user", [
    3,
    3,
  ]),
  one("RenewDelegationToken", {}),
  one("ExpireDelegationToken", {}),
  one("DescribeDelegationToken", { owners: [stranger] }, "of another user"),
  one("DeleteGroups", { groupsNames: ["group-live", "group-missing"] }),
  one("ElectLeaders", { topicPartitions: numbered }),
  ...configCases("IncrementalAlterConfigs"),
  one("AlterPartitionReassignments", { topics }),
  one("ListPartitionReassignments", {}),
  one("OffsetDelete", { groupId: "group-live", topics }),
  one("DescribeClientQuotas", {}),
  one("AlterClientQuotas", { validateOnly: true, entries: [{ entity: [{ entityType: "user", entityName: "x" }] }] }),
  one("DescribeUserScramCredentials", { users: [{ name: "x" }] }),
  one("AlterUserScramCredentials", { deletions: [{ name: "x", mechanism: 1 }] }),
  one("DescribeQuorum", { topics: [{ topicName: "__cluster_metadata", partitions: [{}] }] }),
  one("UpdateFeatures", { featureUpdates: [{ feature: "group.version", maxVersionLevel: 1 }] }),
  one("UnregisterBroker", { brokerId: 7 }),
  one("DescribeCluster", { includeClusterAuthorizedOperations: true }),
  one("DescribeProducers", { topics }),
  one("DescribeTransactions", { transactionalIds: ["txn-open", "txn-missing"] }),
  one("ListTransactions", {}),
  one("ConsumerGroupHeartbeat", { ...member, groupId: "group-live", memberEpoch: 1, subscribedTopicNames: ["topic"] }),
  one("ConsumerGroupDescribe", { groupIds: ["group-live", "group-missing"], includeAuthorizedOperations: true }),
  one("ShareGroupHeartbeat", { ...member, groupId: "group-share", memberEpoch: 1, subscribedTopicNames: ["topic"] }),
  one("ShareGroupDescribe", { groupIds: ["group-share", "group-missing"], includeAuthorizedOperations: true }),
  one("ShareFetch", { ...sharer, topics: [{ ...topic, partitions: [{ partitionIndex: 9 }] }], maxRecords: 1 }),
  one("ShareAcknowledge", { ...sharer, topics }),
  one("DescribeShareGroupOffsets", {
    groups: [{ groupId: "group-missing", topics: [{ topicName: topic.name, partitions: [0] }] }],
  }),
  one("AlterShareGroupOffsets", { groupId: "group-share", topics: [{ topicName: topic.name, partitions: [{}] }] }),
  one("DeleteShareGroupOffsets", { groupId: "group-missing", topics: [{ topicName: topic.name }] }),
  one("StreamsGroupHeartbeat", { ...streamsMember, groupId: "group-streams" }),
  one("StreamsGroupDescribe", { groupIds: ["group-streams", "group-missing"], includeAuthorizedOperations: true }),
  one("StreamsGroupTopologyDescriptionUpdate", { ...member, groupId: "group-streams" }),
  one("GetTelemetrySubscriptions", {}),
  one("PushTelemetry", {}),
  one("ListConfigResources", { resourceTypes: [2] }),
  one("DescribeTopicPartitions", { topics: names }, "by name"),
  one("DescribeTopicPartitions", {}, "all topics"),
];
