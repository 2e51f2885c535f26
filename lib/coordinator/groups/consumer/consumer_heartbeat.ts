/** The heartbeat request of the consumer protocol (KIP-848), and its validation. */

import { ErrorCode } from "../../../base/errors.ts";
import { commonProblem, type MemberHeartbeat } from "../membership/heartbeat.ts";
import { JOINING_EPOCH, LEAVING_EPOCH } from "../membership/member.ts";
import { type GroupRefusal, invalidRequest, refusal } from "../membership/replies.ts";
import { subscriptionProblem } from "../membership/subscribing_group.ts";
import { SubscriptionRegex } from "../regex/subscription_regex.ts";

/** A heartbeat. Its member id is empty if the server must generate one. */
export interface ConsumerHeartbeat extends MemberHeartbeat {
  readonly topicNames: readonly string[] | null;
  /** An empty string removes the regex subscription. */
  readonly regex: string | null;
  /** The user whose rights limit what the regex matches. */
  readonly user?: string;
  readonly assignor: string | null;
}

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
  const problem = commonProblem(heartbeat, needsMemberId || epoch > 0 || epoch === LEAVING_EPOCH) ??
    subscriptionProblem(heartbeat.topicNames);
  if (problem !== null) return problem;
  if (epoch === JOINING_EPOCH && heartbeat.topicNames === null && heartbeat.regex === null) {
    return invalidRequest("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.");
  }
  if (assignor !== null && !offered.includes(assignor)) {
    const message = `ServerAssignor ${assignor} is not supported. Supported assignors: ${offered.join(", ")}.`;
    return refusal(ErrorCode.UNSUPPORTED_ASSIGNOR, message);
  }
  // Validate a join before it changes the group. For other heartbeats, membership errors take precedence.
  return epoch === JOINING_EPOCH ? regexProblem(heartbeat.regex) : null;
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
