/**
 * The entries of the group journal. An entry that has a record in `__consumer_offsets` has that record's key. The other
 * types are numbered from 1000. Times are wall-clock ms.
 */

import { MalformedFrame } from "../../protocol/malformed_frame.ts";
import { RecordType } from "../../protocol/offsets_topic_schemas.ts";
import {
  array,
  bool,
  bytes,
  int32,
  int64,
  int64Exact,
  int8,
  string,
  struct,
  uuid,
  ZERO_UUID,
} from "../../protocol/schema.ts";
import {
  endpointStruct,
  keyValues,
  topologyDescriptionStruct,
  topologyStruct,
} from "../../protocol/streams_structs.ts";
import { entryType } from "../../storage/journal/entry_type.ts";
import type { JournalEntry } from "../../storage/journal/journal.ts";

const groupKey = { groupId: string() };
const memberKey = { ...groupKey, memberId: string() };
const offsetKey = { ...groupKey, topic: string(), partition: int32() };

const offset = {
  offset: int64Exact(),
  leaderEpoch: int32(),
  metadata: string(),
  committedAtMs: int64(),
  expiresAtMs: int64(),
  sequence: int64(),
  topicId: uuid().default(ZERO_UUID),
  firstCommittedAtMs: int64().default(-1).tagged(0, 0),
};
const client = {
  instanceId: string().nullable(),
  clientId: string(),
  clientHost: string(),
  rebalanceTimeoutMs: int32(),
};
const classic = { sessionTimeoutMs: int32(), protocols: array(struct({ name: string(), metadata: bytes() })) };

export const offsetType = entryType(RecordType.OFFSET_COMMIT, "Offset", offsetKey, offset);

/** Returns whether an entry commits an offset again, as idle Java consumers do every five seconds. */
export function repeatsOffset(entry: JournalEntry, live: JournalEntry): boolean {
  const fields = ["offset", "leaderEpoch", "metadata", "expiresAtMs", "topicId"] as const;
  try {
    const [now, before] = [entry, live].map((one) => offsetType.decode(one)?.value);
    return now !== undefined && before !== undefined && fields.every((field) => now[field] === before[field]);
  } catch (error) {
    if (error instanceof MalformedFrame) return false;
    throw error;
  }
}

/** An offset of an open transaction. */
export const pendingOffsetType = entryType(1000, "PendingOffset", { ...offsetKey, producerId: int64() }, offset);

/** When a subscriber last left each topic. */
export const departuresType = entryType(1001, "Departures", groupKey, {
  topics: array(struct({ topic: string(), leftAtMs: int64() })),
});

export const producerType = entryType(
  1002,
  "Producer",
  { producerId: int64() },
  { producerEpoch: int32(), coordinatorEpoch: int32(), changedAtMs: int64() },
);

const classicMetadata = struct({ ...client, ...classic });

export const classicGroupType = entryType(RecordType.GROUP_METADATA, "ClassicGroup", groupKey, {
  generationId: int32(),
  protocolType: string().nullable(),
  protocolName: string().nullable(),
  leaderId: string().nullable(),
  emptySinceMs: int64(),
  members: array(struct({ memberId: string(), metadata: classicMetadata, assignment: bytes() })),
  isRebalancing: bool(),
});

/**
 * The static member that has taken the place of one in its classic group's entry. Data format 4. Member ids are never
 * reused, so this has no effect once the group is saved again.
 */
export const successorType = entryType(1003, "Successor", memberKey, {
  successorId: string(),
  metadata: classicMetadata,
});

const epochs = { epoch: int32(), targetEpoch: int32(), fingerprint: int64(), emptySinceMs: int64() };
const subscriber = { ...client, rackId: string().nullable(), topicNames: array(string()), regex: string().nullable() };

/** Declares the entries of a member's assignments. @param topicId the type of the keys in assignments */
function assignmentTypes(targetId: number, currentId: number, topicId = uuid()) {
  const ofTopic = { topicId, partitions: array(int32()) };
  return {
    target: entryType(targetId, "TargetAssignment", memberKey, { target: array(struct(ofTopic)) }),
    current: entryType(currentId, "CurrentAssignment", memberKey, {
      epoch: int32(),
      previousEpoch: int32(),
      state: int8(),
      assigned: array(struct(ofTopic)),
      revoking: array(struct(ofTopic)),
      assignedAt: array(struct({ ...ofTopic, epochs: array(int32()) })),
    }),
  };
}

export const consumerTypes = {
  group: entryType(RecordType.CONSUMER_GROUP, "ConsumerGroup", groupKey, epochs),
  member: entryType(RecordType.MEMBER_METADATA, "Member", memberKey, {
    ...subscriber,
    // UTF-8. A name from a token or certificate may be too long for a string.
    user: bytes().nullable(),
    assignor: string().nullable(),
    classic: struct(classic).nullable(),
  }),
  ...assignmentTypes(RecordType.TARGET_ASSIGNMENT, RecordType.CURRENT_ASSIGNMENT),
};

export const shareTypes = {
  group: entryType(1010, "ShareGroup", groupKey, {
    ...epochs,
    usedTopics: array(string()),
    initialPartitions: array(struct({ name: string(), topicId: uuid(), partitionCount: int32() })).tagged(0, 0),
  }),
  member: entryType(1011, "ShareMember", memberKey, subscriber),
  ...assignmentTypes(1012, 1013),
};

export const streamsTypes = {
  group: entryType(1020, "StreamsGroup", groupKey, {
    ...epochs,
    endpointEpoch: int32(),
    standbyReplicas: int32(),
    rackAwareTags: array(string()),
  }),
  member: entryType(1021, "StreamsMember", memberKey, {
    ...client,
    rackId: string().nullable(),
    topologyEpoch: int32(),
    processId: string(),
    userEndpoint: endpointStruct.nullable(),
    clientTags: keyValues,
  }),
  ...assignmentTypes(1022, 1023, string()),
  fields: {
    description: entryType(1024, "TopologyDescription", groupKey, { description: topologyDescriptionStruct }),
    topology: entryType(1025, "Topology", groupKey, { topology: topologyStruct }),
  },
};
