/** Translates entries of the group journal into the records that Kafka keeps in `__consumer_offsets`. */

import { encodePrefixed, prefixOf } from "../../protocol/codec.ts";
import { MalformedFrame } from "../../protocol/malformed_frame.ts";
import {
  consumerGroupValue,
  currentAssignmentValue,
  groupMetadataValue,
  memberMetadataValue,
  offsetCommitValue,
  RecordType,
  targetAssignmentValue,
} from "../../protocol/offsets_topic_schemas.ts";
import type { JournalEntry } from "../../storage/journal/journal.ts";
import type { JournalRecord } from "../../storage/journal/packed_records.ts";
import { classicGroupType, consumerTypes, offsetType } from "./entry_types.ts";
import type { StoredGroup } from "./group_store.ts";

/** Pending offsets have no record: one appears when their transaction commits. */
const recordTypes = new Set<number>(Object.values(RecordType));

/** A record without effect: the tombstone of the group "", which never has members. */
const NO_CHANGE: JournalEntry = { key: Uint8Array.of(0, RecordType.GROUP_METADATA, 0, 0), value: null };

/** Whether the journal entries with this key have a record. */
export function hasOffsetsTopicRecord(key: Uint8Array): boolean {
  return key.length >= 2 && recordTypes.has(prefixOf(key));
}

/**
 * Returns the key and value of an entry's record. An invalid entry gives a record without effect, because
 * readers wait for the last offset.
 */
export function offsetsTopicRecord(entry: JournalRecord): JournalEntry {
  try {
    return { key: entry.key, value: entry.value === null ? null : valueOf(entry) };
  } catch (error) {
    if (error instanceof MalformedFrame) return NO_CHANGE;
    throw error;
  }
}

function valueOf(entry: JournalRecord): Uint8Array {
  const offset = offsetType.decode(entry)?.value;
  // Version 4 only adds a topic id, and many readers do not know that version.
  if (offset) return encodePrefixed(offsetCommitValue, offset.expiresAtMs < 0 ? 3 : 1, offset);
  const classic = classicGroupType.decode(entry);
  if (classic) return classicValue(classic.value, entry.timestamp);
  const group = consumerTypes.group.decode(entry);
  if (group) return encodePrefixed(consumerGroupValue, 0, group.value);
  const member = consumerTypes.member.decode(entry);
  if (member) return encodePrefixed(memberMetadataValue, 0, member.value);
  const target = consumerTypes.target.decode(entry);
  if (target) return encodePrefixed(targetAssignmentValue, 0, target.value);
  const current = consumerTypes.current.decode(entry);
  if (current) return encodePrefixed(currentAssignmentValue, 0, current.value);
  throw new MalformedFrame("unknown version of a journal entry", 0);
}

function classicValue(group: StoredGroup, writtenAtMs: number): Uint8Array {
  return encodePrefixed(groupMetadataValue, 3, {
    ...group,
    protocolType: group.protocolType ?? "",
    stateSinceMs: group.members.length === 0 ? group.emptySinceMs : writtenAtMs,
    members: group.members.map(({ memberId, metadata, assignment }) => ({
      ...metadata,
      memberId,
      subscription: metadata.protocols.find(({ name }) => name === group.protocolName)?.metadata ?? new Uint8Array(0),
      assignment,
    })),
  });
}
