/**
 * Delivers a member's leave while its group's coordinator moves. A client learns of a move only from its next heartbeat,
 * and sends its leave only once. With Kafka, the group then waits a session timeout for that member.
 *
 * The former coordinator passes the leave on. A broker that stops therefore serves until its members know of the move.
 */

import { sleep } from "../../../base/clock.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { GROUP_SHARDS, groupShardOf } from "../../../cluster/membership/shard_layout.ts";
import { CONNECTION_CLOSING, deferReply, type RequestContext } from "../../../network/server/handler.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

type Dependencies = Pick<Broker, "clock" | "cluster" | "connections" | "groups">;

/** The default of the longest heartbeat interval. After that, every member knows of a move. */
const UNAWARE_MS = 15_000;
/** How long a leave waits for the next coordinator. */
const DELIVERY_MS = 3000;
const RETRY_MS = 100;
const NOT_READY: readonly number[] = [ErrorCode.NOT_COORDINATOR, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS];

function isMoving({ groups }: Pick<Broker, "groups">, groupId: string): boolean {
  return groups.isMoving(groupShardOf(groupId), UNAWARE_MS);
}

/** Wraps the handler of a request that only members send. Notes whether the member still has to learn of a move. */
export function notingMembers<Request extends { readonly groupId: string }, Response>(
  broker: Pick<Broker, "groups">,
  handler: CheckingHandler<Request, Response>,
): CheckingHandler<Request, Response> {
  return {
    ...handler,
    handle(request, context, access) {
      context.connectionState.isGroupMember = !isMoving(broker, request.groupId);
      return handler.handle(request, context, access);
    },
  };
}

/** Like {@link notingMembers}, for LeaveGroup, or for a heartbeat API in which a negative epoch means a leave. */
export function forwardingLeaves<
  Request extends { readonly groupId: string; readonly memberEpoch?: number },
  Response extends { readonly errorCode?: number },
>(broker: Dependencies, handler: CheckingHandler<Request, Response>): CheckingHandler<Request, Response> {
  async function forward(request: Request, { apiVersion, signal }: RequestContext): Promise<Response | null> {
    const { clock, cluster, connections } = broker;
    const deadlineMs = clock.monotonicMs() + DELIVERY_MS;
    for (; clock.monotonicMs() < deadlineMs; await sleep(clock, RETRY_MS)) {
      const nodeId = cluster.coordinatorOf(GROUP_SHARDS, groupShardOf(request.groupId));
      if (nodeId === null) continue;
      const asking = connections.call(nodeId, handler.request, handler.response, apiVersion, request);
      const reply = await asking as Response | null;
      if (reply !== null && !NOT_READY.includes(reply.errorCode!)) return reply;
      if (signal.reason === CONNECTION_CLOSING) break;
    }
    return null;
  }

  const staying = notingMembers(broker, handler);
  return {
    ...handler,
    handle(request, context, access) {
      const isLeaving = (request.memberEpoch ?? -1) < 0;
      if (!isLeaving) return staying.handle(request, context, access);
      const { connectionState, principal } = context;
      const mustForward = !principal.isBroker && isMoving(broker, request.groupId);
      // While the shard moves, this only refuses the request.
      const own = handler.handle(request, context, access);
      connectionState.isGroupMember = mustForward;
      if (!mustForward) return own;
      const forwarding = forward(request, context).finally(() => connectionState.isGroupMember = false);
      return deferReply(forwarding.then((reply) => reply ?? own));
    },
  };
}
