/**
 * Keeps the names that a caller may not describe out of texts. The work behind kaas's own APIs can fail on any partition
 * of the cluster, and the code that words the failure does not know the caller.
 */

import type { ErrorCode, Refusal } from "../../../base/errors.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import type { ActiveGroups } from "../../backup/snapshots/active_groups.ts";

/** The topic in `TOPIC/PARTITION`, which is how both messages and paths name a partition. Shards are not topics. */
const TOPIC_OF_PARTITION = /(?<![\w.@-]|__cluster\/)[\w.-]+(?=\/\d+(?![\w-]|\.\w))/g;

/** Returns the text with `…` for the topic of each partition that the caller may not describe. */
export function withoutHiddenTopics(access: Access, text: string): string {
  return text.replace(TOPIC_OF_PARTITION, (topic) => access.sees("topic", topic) ? topic : "…");
}

/** Returns the error fields of a response. */
export function errorFor(access: Access, refusal: Refusal): { errorCode: ErrorCode; errorMessage: string } {
  return { errorCode: refusal.errorCode, errorMessage: withoutHiddenTopics(access, refusal.message) };
}

/** Returns the groups that the caller may describe, and counts the others. */
export function activeGroupsFor(access: Access, { activeGroups: all }: ActiveGroups): ActiveGroups {
  const activeGroups = all.filter((id) => access.sees("group", id));
  return { activeGroups, hiddenGroupCount: all.length - activeGroups.length };
}
