/** The heartbeat request of the consumer protocol (KIP-848), and its validation. */

import { ErrorCode } from "../../../base/errors.ts";
import { SubscriptionRegex } from "../regex/subscription_regex.ts";
import { JOINING_EPOCH, LEAVING_EPOCH, STATIC_LEAVING_EPOCH } from "./consumer_member.ts";
import { type GroupRefusal, refusal } from "./consumer_replies.ts";
import type { TopicPartitions } from "./topic_partitions.ts";

/** A heartbeat. Fields that are null or −1 are unchanged since the last one. */
export interface ConsumerHeartbeat {
  /** Empty if the server must generate one. */
  readonly memberId: string;
  /** The member epoch, or a special value for joining or leaving. */
  readonly memberEpoch: number;
  readonly instanceId: string | null;
  readonly rackId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number;
  readonly topicNames: readonly string[] | null;
  /** An empty string removes the regex subscription. */
  readonly regex: string | null;
  /** The user whose rights limit what the regex matches. */
  readonly user?: string;
  readonly assignor: string | null;
  readonly owned: TopicPartitions | null;
}

/** Maximum number of topic names in a subscription. */
const MAX_TOPICS = 100_000;

/**
 * Returns the error for an invalid heartbeat, or null.
 *
 * @param needsMemberId whether members generate their own ids (since version 1)
 * @param offered the assignors that members may request
 */
export function heartbeatProblem(
  heartbeat: ConsumerHeartbeat,
  { needsMemberId, offered }: { readonly needsMemberId: boolean; readonly offered: readonly string[] },
): GroupRefusal | null {
  const { memberEpoch: epoch, assignor } = heartbeat;
  const memberId = needsMemberId || epoch > 0 || epoch === LEAVING_EPOCH ? heartbeat.memberId : null;
  const empty = emptinessProblem("MemberId", memberId) ?? emptinessProblem("InstanceId", heartbeat.instanceId) ??
    emptinessProblem("RackId", heartbeat.rackId);
  if (empty !== null) return empty;
  if (epoch < STATIC_LEAVING_EPOCH) return invalid(`MemberEpoch ${epoch} is invalid.`);
  if (epoch === STATIC_LEAVING_EPOCH && heartbeat.instanceId === null) return invalid("InstanceId can't be null.");
  if (epoch === JOINING_EPOCH) {
    if (heartbeat.rebalanceTimeoutMs === -1) return invalid("RebalanceTimeoutMs must be provided in first request.");
    if (heartbeat.owned === null || heartbeat.owned.size > 0) {
      return invalid("TopicPartitions must be empty when (re-)joining.");
    }
    if (heartbeat.topicNames === null && heartbeat.regex === null) {
      return invalid("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.");
    }
  }
  if ((heartbeat.topicNames?.length ?? 0) > MAX_TOPICS) return invalid("SubscribedTopicNames has too many topics.");
  if (assignor !== null && !offered.includes(assignor)) {
    const message = `ServerAssignor ${assignor} is not supported. Supported assignors: ${offered.join(", ")}.`;
    return refusal(ErrorCode.UNSUPPORTED_ASSIGNOR, message);
  }
  // Validate a join before it changes the group. For other heartbeats, membership errors take precedence.
  return epoch === JOINING_EPOCH ? regexProblem(heartbeat.regex) : null;
}

/** Returns the error for a field that is empty or blank, or null. */
export function emptinessProblem(field: string, value: string | null): GroupRefusal | null {
  return value?.trim() === "" ? invalid(`${field} can't be empty.`) : null;
}

/** Returns the error for an invalid subscription regex, or null. */
export function regexProblem(regex: string | null): GroupRefusal | null {
  if (regex === null || regex === "") return null;
  const compiled = SubscriptionRegex.compile(regex);
  if (!("problem" in compiled)) return null;
  const message = `SubscribedTopicRegex \`${regex.slice(0, 200)}\` is not a valid regular expression: ` +
    `${compiled.problem}.`;
  return refusal(ErrorCode.INVALID_REGULAR_EXPRESSION, message);
}

function invalid(message: string): GroupRefusal {
  return refusal(ErrorCode.INVALID_REQUEST, message);
}
