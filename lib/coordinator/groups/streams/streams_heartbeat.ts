/** The heartbeat of a streams group (KIP-1071): its validation, and what it says about its member. */

import { ErrorCode } from "../../../base/errors.ts";
import { streamsGroupHeartbeatRequest } from "../../../protocol/messages/streams_group_heartbeat.ts";
import type { ValueOf } from "../../../protocol/schema.ts";
import { clientMetadataAfter, commonProblem, type MemberHeartbeat } from "../membership/heartbeat.ts";
import { type ClientMetadata, JOINING_EPOCH } from "../membership/member.ts";
import { type GroupRefusal, invalidRequest, refusal } from "../membership/replies.ts";
import { MAX_ID_LENGTH, topologyProblem } from "./topology.ts";

type Request = ValueOf<typeof streamsGroupHeartbeatRequest>;

export type StreamsHeartbeat = Request & MemberHeartbeat & { readonly apiVersion: number };

export interface StreamsMetadata extends ClientMetadata {
  readonly topologyEpoch: number;
  readonly processId: string;
  /** Where the process answers interactive queries. */
  readonly userEndpoint: Request["userEndpoint"];
  readonly clientTags: NonNullable<Request["clientTags"]>;
}

/** Returns the error for an invalid heartbeat, or null. */
export function streamsHeartbeatProblem(heartbeat: StreamsHeartbeat): GroupRefusal | null {
  const { memberEpoch, topology, processId, owned, activeTasks, standbyTasks, warmupTasks } = heartbeat;
  const common = commonProblem(heartbeat);
  if (common !== null) return common;
  if (owned === null && (activeTasks ?? standbyTasks ?? warmupTasks) !== null) {
    return invalidRequest("The three lists of tasks must be sent together.");
  }
  if ((memberEpoch === JOINING_EPOCH) !== (topology !== null)) {
    return invalidRequest("The topology must be sent when joining, and only then.");
  }
  if ((processId?.length ?? 0) > MAX_ID_LENGTH) return invalidRequest("ProcessId is too long.");
  if (topology?.subtopologies.some(({ sourceTopicRegex }) => sourceTopicRegex.length > 0)) {
    return invalidRequest("Streams groups do not support patterns for source topics; use group.protocol=classic.");
  }
  const problem = topology && topologyProblem(topology);
  return problem === null ? null : refusal(ErrorCode.STREAMS_INVALID_TOPOLOGY, problem);
}

/** Returns the member's metadata after applying this heartbeat. */
export function streamsMetadataAfter(
  before: StreamsMetadata | undefined,
  heartbeat: StreamsHeartbeat,
): StreamsMetadata {
  const { topology, processId, userEndpoint, clientTags, memberEpoch } = heartbeat;
  const dropsEndpoint = memberEpoch === JOINING_EPOCH && userEndpoint === null;
  return {
    ...clientMetadataAfter(before, heartbeat),
    topologyEpoch: topology?.epoch ?? before!.topologyEpoch,
    processId: processId ?? before?.processId ?? "",
    userEndpoint: dropsEndpoint ? null : latest(before?.userEndpoint ?? null, userEndpoint),
    clientTags: latest(before?.clientTags ?? [], clientTags),
  };
}

/** Returns `before` itself unless something else was sent. */
function latest<T>(before: T, sent: T | null): T {
  return sent === null || JSON.stringify(sent) === JSON.stringify(before) ? before : sent;
}
