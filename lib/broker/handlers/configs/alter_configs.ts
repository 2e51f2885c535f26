/**
 * AlterConfigs: replaces all overrides of a resource. Omitted settings revert to their defaults. Kept for older tools;
 * IncrementalAlterConfigs is preferred.
 */

import { alterConfigsRequest, alterConfigsResponse } from "../../../protocol/messages/alter_configs.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { alterEach, type ConfiguredBroker } from "./config_resources.ts";

type AlterConfigsRequest = ValueOf<typeof alterConfigsRequest>;
type AlterConfigsResponse = InputOf<typeof alterConfigsResponse>;

export function alterConfigsHandler(
  broker: ConfiguredBroker,
): CheckingHandler<AlterConfigsRequest, AlterConfigsResponse> {
  return {
    request: alterConfigsRequest,
    response: alterConfigsResponse,
    async handle({ resources, validateOnly }, _, access) {
      const specs = resources.map(({ resourceType, resourceName, configs }) => ({
        resourceType,
        resourceName,
        alteration: { kind: "replace" as const, entries: configs },
      }));
      return { throttleTimeMs: 0, responses: await alterEach(broker, specs, validateOnly, access) };
    },
  };
}
