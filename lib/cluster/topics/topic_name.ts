/**
 * Topic name validation. Kafka's rules: 1 to 249 characters from a–z, A–Z, 0–9, `.`, `_` and `-`, but not `.` or `..`.
 * Names that differ only in `.` versus `_` cannot coexist, because their metrics would collide. The names of kaas's own
 * folders, and those of storage systems, are also rejected.
 */

import { ErrorCode, type Refusal, refuse } from "../../base/errors.ts";
import { isForeignEntry } from "../../volume/disk/foreign_entries.ts";
import { CLUSTER_FOLDER, DELETED_FOLDER } from "../../volume/layout.ts";

/** Longest topic name, in ASCII characters. */
export const MAX_TOPIC_NAME_LENGTH = 249;

/** The read-only topic that shows the group shards. */
export const OFFSETS_TOPIC = "__consumer_offsets";

/** The name of KRaft's metadata log. kaas has none, but DescribeQuorum and the import use the name. */
export const METADATA_TOPIC = "__cluster_metadata";

/** Folders for cluster state, deleted topics and topics being created. */
const RESERVED = new RegExp(`^(${CLUSTER_FOLDER}|${RegExp.escape(DELETED_FOLDER)}|\\.new-.*)$`);
const INTERNAL: ReadonlySet<string> = new Set([OFFSETS_TOPIC, "__transaction_state", "__share_group_state"]);

/** Returns why the name is invalid, or `null` if it is valid. */
export function topicNameProblem(name: string): string | null {
  if (name === "") return "the topic name is empty";
  if (name === "." || name === "..") return `"${name}" is not a topic name`;
  if (name.length > MAX_TOPIC_NAME_LENGTH) {
    return `the topic name has ${name.length} characters, at most ${MAX_TOPIC_NAME_LENGTH} are allowed`;
  }
  if (!/^[a-zA-Z0-9._-]+$/.test(name)) {
    return `the topic name ${JSON.stringify(name)} has characters other than a-z, A-Z, 0-9, ".", "_" and "-"`;
  }
  if (RESERVED.test(name) || isForeignEntry(name)) return `the name ${name} is reserved`;
  return null;
}

/** Returns a key that is equal for colliding names. */
export function collisionKey(name: string): string {
  return name.replaceAll(".", "_");
}

/** Returns whether this is one of Kafka's internal topics. No stored topic may take their names. */
export function isInternalTopic(name: string): boolean {
  return INTERNAL.has(name);
}

/** Returns the refusal for a change to an internal topic, or `null` for any other name. */
export function internalTopicRefusal(
  name: string,
  errorCode: ErrorCode = ErrorCode.INVALID_TOPIC_EXCEPTION,
): Refusal | null {
  return isInternalTopic(name) ? refuse(errorCode, `the name ${name} is reserved for an internal topic`) : null;
}

/** Returns the refusal for a topic that does not exist. */
export function unknownTopic(name: string): Refusal {
  return refuse(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `topic ${name} does not exist`);
}
