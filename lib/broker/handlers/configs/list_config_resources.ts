/**
 * ListConfigResources (KIP-1142): the resources that have settings. Version 0 lists only client metrics subscriptions.
 */

import { ErrorCode } from "../../../base/errors.ts";
import type { Handler } from "../../../network/server/handler.ts";
import {
  listConfigResourcesRequest,
  listConfigResourcesResponse,
} from "../../../protocol/messages/list_config_resources.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Broker } from "../shared/served_broker.ts";
import { allResourceTypes, ResourceType } from "./config_resources.ts";

type Request = ValueOf<typeof listConfigResourcesRequest>;
type Response = InputOf<typeof listConfigResourcesResponse>;

export function listConfigResourcesHandler(
  broker: Pick<Broker, "cluster" | "config" | "topics">,
): Handler<Request, Response> {
  return {
    request: listConfigResourcesRequest,
    response: listConfigResourcesResponse,
    largeReplies: true,
    isRepeatable: true,
    handle(request, { apiVersion }) {
      const resourceTypes = apiVersion === 0 ? [ResourceType.CLIENT_METRICS] : request.resourceTypes;
      if (resourceTypes.some((type) => !allResourceTypes.includes(type))) {
        return { throttleTimeMs: 0, errorCode: ErrorCode.UNSUPPORTED_VERSION, configResources: [] };
      }
      const types = new Set(resourceTypes.length === 0 ? allResourceTypes : resourceTypes);
      const configResources = [...types].flatMap((resourceType) =>
        namesOf(broker, resourceType).map((resourceName) => ({ resourceName, resourceType }))
      );
      return { throttleTimeMs: 0, errorCode: ErrorCode.NONE, configResources };
    },
  };
}

function namesOf(broker: Pick<Broker, "cluster" | "config" | "topics">, resourceType: number): string[] {
  switch (resourceType) {
    case ResourceType.TOPIC:
      return Array.from(broker.topics.readable.all(), ({ name }) => name).sort();
    case ResourceType.BROKER:
    case ResourceType.BROKER_LOGGER:
      return broker.cluster.nodeIds().map(String);
    case ResourceType.GROUP:
      return [...broker.config.groupOverrides.keys()];
    case ResourceType.CLIENT_METRICS:
      return [...broker.config.clientSubscriptions.keys()];
    default:
      return [];
  }
}
