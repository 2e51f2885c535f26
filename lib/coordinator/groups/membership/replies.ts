/** Responses and errors of consumer, share and streams groups, independent of the wire format. */

import { limitReached } from "../../../base/client.ts";
import { ErrorCode } from "../../../base/errors.ts";
import type { TopicPartitions } from "./topic_partitions.ts";

export interface HeartbeatReply {
  readonly errorCode: ErrorCode;
  readonly errorMessage: string | null;
  readonly memberId: string | null;
  readonly memberEpoch: number;
  /** The member's full assignment; null if unchanged. */
  readonly assignment: TopicPartitions | null;
}

/** An error code with its message. */
export interface GroupRefusal {
  readonly errorCode: ErrorCode;
  readonly errorMessage: string;
}

export function refusal(errorCode: ErrorCode, errorMessage: string): GroupRefusal {
  return { errorCode, errorMessage };
}

export function refusedHeartbeat({ errorCode, errorMessage }: GroupRefusal): HeartbeatReply {
  return { errorCode, errorMessage, memberId: null, memberEpoch: 0, assignment: null };
}

export function invalidRequest(message: string): GroupRefusal {
  return refusal(ErrorCode.INVALID_REQUEST, message);
}

export function unknownMember(memberId: string, groupId: string): GroupRefusal {
  return refusal(ErrorCode.UNKNOWN_MEMBER_ID, `Member ${memberId} is not a member of group ${groupId}.`);
}

export function unknownInstance(instanceId: string): GroupRefusal {
  return refusal(ErrorCode.UNKNOWN_MEMBER_ID, `Instance id ${instanceId} is unknown.`);
}

export function fencedInstance(memberId: string, instanceId: string, holder: string): GroupRefusal {
  const message = `Static member ${memberId} with instance id ${instanceId} was fenced by member ${holder}.`;
  return refusal(ErrorCode.FENCED_INSTANCE_ID, message);
}

export function unreleasedInstance(memberId: string, instanceId: string, holder: string): GroupRefusal {
  const message = `Static member ${memberId} with instance id ${instanceId} cannot join the group because the ` +
    `instance id is owned by member ${holder}.`;
  return refusal(ErrorCode.UNRELEASED_INSTANCE_ID, message);
}

export function fencedEpoch(given: number, known: number): GroupRefusal {
  const message = `The member epoch ${given} is ${given > known ? "above" : "below"} the one known by the group ` +
    `coordinator (${known}). The member must abandon all its partitions and rejoin.`;
  return refusal(ErrorCode.FENCED_MEMBER_EPOCH, message);
}

export function groupIsFull(type: string, maxSize: number): GroupRefusal {
  limitReached(`group.${type}.max.size`);
  return refusal(
    ErrorCode.GROUP_MAX_SIZE_REACHED,
    `The group has reached its maximum capacity of ${maxSize} members.`,
  );
}

export function wrongGroupType(groupId: string, wanted: string): GroupRefusal {
  return refusal(ErrorCode.GROUP_ID_NOT_FOUND, `Group ${groupId} is not a ${wanted} group.`);
}

export function noSuchGroup(groupId: string): GroupRefusal {
  return refusal(ErrorCode.GROUP_ID_NOT_FOUND, `Group ${groupId} not found.`);
}
