/**
 * FindCoordinator: the broker that coordinates a group or transactional id. Versions 0 to 3 take one key (0: groups
 * only), later versions several (KIP-699). Version 6 lets Kafka's brokers find a share coordinator, which kaas does not
 * need: a partition's leader keeps its share state.
 */

import { ErrorCode } from "../../../base/errors.ts";
import {
  GROUP_SHARDS,
  groupShardOf,
  TRANSACTION_SHARDS,
  transactionShardOf,
} from "../../../cluster/membership/shard_layout.ts";
import type { RequestContext } from "../../../network/server/handler.ts";
import { findCoordinatorRequest, findCoordinatorResponse } from "../../../protocol/messages/find_coordinator.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { brokerAddresses } from "../shared/topic_metadata.ts";

type FindCoordinatorRequest = ValueOf<typeof findCoordinatorRequest>;
type FindCoordinatorResponse = InputOf<typeof findCoordinatorResponse>;

const KeyType = { GROUP: 0, TRANSACTION: 1, SHARE: 2 } as const;
const SHARE_SINCE = 6;

interface Coordinator {
  readonly errorCode: ErrorCode;
  readonly errorMessage: string | null;
  readonly nodeId: number;
  readonly host: string;
  readonly port: number;
}

export function findCoordinatorHandler(
  broker: Pick<Broker, "cluster">,
): CheckingHandler<FindCoordinatorRequest, FindCoordinatorResponse> {
  return {
    request: findCoordinatorRequest,
    response: findCoordinatorResponse,
    handle(request, context, access) {
      const { keyType } = request;
      if (context.apiVersion < 4) {
        return { throttleTimeMs: 0, ...find(broker, keyType, request.key, context, access), coordinators: [] };
      }
      const coordinators = request.coordinatorKeys.map((key) => ({
        key,
        ...find(broker, keyType, key, context, access),
      }));
      return { throttleTimeMs: 0, coordinators };
    },
  };
}

function find(
  broker: Pick<Broker, "cluster">,
  keyType: number,
  key: string,
  context: RequestContext,
  access: Access,
): Coordinator {
  if (keyType === KeyType.SHARE && context.apiVersion >= SHARE_SINCE && !access.allows("ClusterAction", "cluster")) {
    return refused(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, "Authorization failed.");
  }
  if (keyType !== KeyType.GROUP && keyType !== KeyType.TRANSACTION) {
    return refused(ErrorCode.INVALID_REQUEST, `there are no coordinators for keys of type ${keyType}`);
  }
  const denial = access.check("Describe", keyType === KeyType.GROUP ? "group" : "transactionalId", key);
  if (denial) return refused(denial, "Authorization failed.");
  const nodeId = keyType === KeyType.GROUP
    ? broker.cluster.coordinatorOf(GROUP_SHARDS, groupShardOf(key))
    : broker.cluster.coordinatorOf(TRANSACTION_SHARDS, transactionShardOf(key));
  // After three answers of COORDINATOR_NOT_AVAILABLE, librdkafka's send_offsets_to_transaction stops asking, and never
  // returns. So librdkafka is told the coordinator even if that is down: it asks again whenever it fails to connect.
  const addresses = context.connectionState.library?.name === "librdkafka"
    ? broker.cluster.addresses(context.listener.name, "registered")
    : brokerAddresses(broker, context);
  const address = addresses.find((one) => one.nodeId === nodeId);
  if (address === undefined) return refused(ErrorCode.COORDINATOR_NOT_AVAILABLE, "the coordinator is being moved");
  return {
    errorCode: ErrorCode.NONE,
    errorMessage: null,
    nodeId: address.nodeId,
    host: address.host,
    port: address.port,
  };
}

function refused(errorCode: ErrorCode, errorMessage: string): Coordinator {
  return { errorCode, errorMessage, nodeId: -1, host: "", port: -1 };
}
