/**
 * DescribeCluster (KIP-700): brokers, controller and cluster id. Version 1 adds the endpoint type (KIP-919). Version 2 can
 * also list the brokers that are down, as fenced (KIP-1073).
 */

import { ErrorCode } from "../../../base/errors.ts";
import { describeClusterRequest, describeClusterResponse } from "../../../protocol/messages/describe_cluster.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { AUTHORIZED_OPERATIONS_OMITTED, authorizedOperations } from "../shared/authorized_operations.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { brokerAddresses } from "../shared/topic_metadata.ts";

type DescribeClusterRequest = ValueOf<typeof describeClusterRequest>;
type DescribeClusterResponse = InputOf<typeof describeClusterResponse>;

const EndpointType = { BROKERS: 1, CONTROLLERS: 2 } as const;

export function describeClusterHandler(
  broker: Pick<Broker, "cluster" | "clusterId">,
): CheckingHandler<DescribeClusterRequest, DescribeClusterResponse> {
  return {
    request: describeClusterRequest,
    response: describeClusterResponse,
    handle(request, context, access) {
      const { endpointType } = request;
      if (endpointType === EndpointType.CONTROLLERS) {
        return refused(ErrorCode.MISMATCHED_ENDPOINT_TYPE, "this is not a controller endpoint");
      }
      if (endpointType !== EndpointType.BROKERS) {
        return refused(ErrorCode.UNSUPPORTED_ENDPOINT_TYPE, `endpoint type ${endpointType} is not known`);
      }
      const clusterAuthorizedOperations = request.includeClusterAuthorizedOperations
        ? authorizedOperations(access, "cluster")
        : AUTHORIZED_OPERATIONS_OMITTED;
      const down = (request.includeFencedBrokers ? broker.cluster.registered() : []).filter(({ record }) =>
        !broker.cluster.isListed(record.nodeId)
      );
      const fenced = down.flatMap(({ record: { nodeId: brokerId, rack, listeners } }) =>
        listeners.flatMap(({ name, host, port }) =>
          name === context.listener.name ? { brokerId, host, port, rack, isFenced: true } : []
        )
      );
      return {
        throttleTimeMs: 0,
        errorCode: ErrorCode.NONE,
        errorMessage: null,
        endpointType,
        clusterId: broker.clusterId,
        controllerId: broker.cluster.controllerId,
        brokers: brokerAddresses(broker, context).map(({ nodeId, host, port, rack }) => ({
          brokerId: nodeId,
          host,
          port,
          rack,
          isFenced: false,
        })).concat(fenced),
        clusterAuthorizedOperations,
      };
    },
  };
}

function refused(errorCode: ErrorCode, errorMessage: string): DescribeClusterResponse {
  return {
    throttleTimeMs: 0,
    errorCode,
    errorMessage,
    endpointType: EndpointType.BROKERS,
    clusterId: "",
    controllerId: -1,
    brokers: [],
    clusterAuthorizedOperations: AUTHORIZED_OPERATIONS_OMITTED,
  };
}
