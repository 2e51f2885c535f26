/** Translates entries of the group journal into the records that Kafka keeps in `__consumer_offsets`. */

import type { JournalRecord } from "../../storage/journal/change_feed.ts";
import { FieldReader } from "../../storage/journal/fields.ts";
import type { JournalEntry } from "../../storage/journal/journal.ts";
import { encode } from "../../protocol/codec.ts";
import {
  consumerGroupValue,
  currentAssignmentValue,
  groupMetadataValue,
  memberMetadataValue,
  offsetCommitValue,
  RecordType,
  targetAssignmentValue,
} from "../../protocol/offsets_topic_schemas.ts";
import type { Message } from "../../protocol/schema.ts";
import { UnencodableValue, Writer } from "../../protocol/writer.ts";
import type { TopicPartitions } from "./consumer/topic_partitions.ts";
import { Kind as ConsumerKind, type StoredConsumerEntry } from "./consumer_group_store.ts";
import { Kind, LAYOUT, readEntry, type StoredGroup } from "./group_store.ts";

/** By entry kind. Pending offsets have no record: one appears when their transaction commits. */
const recordTypes: Readonly<Record<number, number>> = {
  [Kind.OFFSET]: RecordType.OFFSET_COMMIT,
  [Kind.GROUP]: RecordType.GROUP_METADATA,
  [ConsumerKind.GROUP]: RecordType.CONSUMER_GROUP,
  [ConsumerKind.FACTS]: RecordType.MEMBER_METADATA,
  [ConsumerKind.TARGET]: RecordType.TARGET_ASSIGNMENT,
  [ConsumerKind.CURRENT]: RecordType.CURRENT_ASSIGNMENT,
};

const memberStates = { stable: 0, unrevoked: 1, unreleased: 2 } as const;

/** Removes the members of the group "", which never has any. */
const NO_CHANGE: JournalEntry = { key: Uint8Array.of(0, RecordType.GROUP_METADATA, 0, 0), value: null };

const writer = new Writer();

/** Whether the journal entries with this key have a record. */
export function hasOffsetsTopicRecord(key: Uint8Array): boolean {
  return key[0] === LAYOUT && recordTypes[key[1]] !== undefined;
}

/**
 * Returns the key and value of an entry's record. An entry that is invalid, or that Kafka's format cannot carry, gives a
 * record without effect: readers wait for the last offset.
 */
export function offsetsTopicRecord(entry: JournalRecord): JournalEntry {
  try {
    return { key: keyOf(entry.key), value: entry.value === null ? null : valueOf(entry) };
  } catch (error) {
    if (error instanceof RangeError || error instanceof UnencodableValue) return NO_CHANGE;
    throw error;
  }
}

/** Both formats have a group id, and then nothing, a member id, or a topic and a partition. */
function keyOf(key: Uint8Array): Uint8Array {
  const fields = new FieldReader(key.subarray(2));
  writer.reset();
  writer.int16(recordTypes[key[1]]);
  writer.string(fields.string() ?? "");
  if (!fields.isAtEnd) writer.string(fields.string() ?? "");
  if (!fields.isAtEnd) writer.int32(fields.int32());
  return writer.finish()[0].slice();
}

function valueOf(entry: JournalRecord): Uint8Array {
  const stored = readEntry(entry);
  switch (stored?.kind) {
    case "offset":
      // Version 4 only adds a topic id, and many readers do not know it.
      return versioned(offsetCommitValue, stored.offset.expiresAtMs < 0 ? 3 : 1, stored.offset);
    case "group":
      return classicValue(stored.group, entry.timestamp);
    case "consumer":
      return consumerValue(stored);
    default:
      throw new RangeError("unknown entry layout");
  }
}

function classicValue(group: StoredGroup, writtenAtMs: number): Uint8Array {
  return versioned(groupMetadataValue, 3, {
    ...group,
    protocolType: group.protocolType ?? "",
    stateSinceMs: group.members.length === 0 ? group.emptySinceMs : writtenAtMs,
    members: group.members.map(({ memberId, facts, assignment }) => ({
      ...facts,
      memberId,
      subscription: facts.protocols.find(({ name }) => name === group.protocolName)?.metadata ?? new Uint8Array(0),
      assignment,
    })),
  });
}

function consumerValue(stored: StoredConsumerEntry): Uint8Array {
  switch (stored.part) {
    case "group":
      return versioned(consumerGroupValue, 0, stored.group);
    case "facts":
      return versioned(memberMetadataValue, 0, stored.facts);
    case "target":
      return versioned(targetAssignmentValue, 0, { target: listed(stored.target) });
    case "current": {
      const { state, assigned, revoking } = stored.current;
      const parts = { state: memberStates[state], assigned: listed(assigned), revoking: listed(revoking) };
      return versioned(currentAssignmentValue, 0, { ...stored.current, ...parts });
    }
  }
}

function listed(partitions: TopicPartitions): { topicId: string; partitions: number[] }[] {
  return Array.from(partitions, ([topicId, indexes]) => ({ topicId, partitions: [...indexes] }));
}

function versioned<Value, Input>(schema: Message<Value, Input>, version: number, value: NoInfer<Input>): Uint8Array {
  writer.reset();
  writer.int16(version);
  encode(schema, version, value, writer);
  return writer.finish()[0].slice();
}
