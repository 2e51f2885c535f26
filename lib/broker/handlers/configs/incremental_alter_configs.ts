/**
 * IncrementalAlterConfigs (KIP-339): changes only the named settings. Each resource is altered atomically and
 * independently of the others.
 */

import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from "../../../protocol/messages/incremental_alter_configs.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { alterEach, type ConfiguredBroker } from "./config_resources.ts";

type Request = ValueOf<typeof incrementalAlterConfigsRequest>;
type Response = InputOf<typeof incrementalAlterConfigsResponse>;

export function incrementalAlterConfigsHandler(broker: ConfiguredBroker): CheckingHandler<Request, Response> {
  return {
    request: incrementalAlterConfigsRequest,
    response: incrementalAlterConfigsResponse,
    async handle({ resources, validateOnly }, _, access) {
      const specs = resources.map(({ resourceType, resourceName, configs }) => {
        const changes = configs.map(({ name, configOperation, value }) => ({
          name,
          operation: configOperation,
          value,
        }));
        return { resourceType, resourceName, alteration: { kind: "incremental" as const, changes } };
      });
      return { throttleTimeMs: 0, responses: await alterEach(broker, specs, validateOnly, access) };
    },
  };
}
