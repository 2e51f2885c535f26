import type { Logger } from "../../base/observability/logger.ts";
import type { RunningBroker } from "../../broker/start_broker.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { isWildcard } from "../../network/server/listener_plan.ts";
import { REGISTRY_PORT, RegistryCode } from "../../registry/api.ts";
import { type RunningEndpoint, startEndpoint } from "../http/endpoint.ts";
import type { RegistrySettings } from "./settings.ts";

/** Binds the schema registry's port. Returns null if that is turned off, or cannot be served. */
export function startRegistry(
  broker: RunningBroker,
  { config, registry }: { readonly config: BrokerConfig; readonly registry: RegistrySettings | null },
  logger: Logger,
): RunningEndpoint | null {
  if (registry === null) return null;
  const hosts = broker.listeners.map(({ host }) => host);
  const hostname = registry.isContainer ? hosts.find(isWildcard) ?? hosts[0] : "127.0.0.1";
  return startEndpoint({
    name: "the schema registry",
    broker,
    config,
    logger,
    address: registry.address,
    defaultAddress: { hostname: hostname || "0.0.0.0", port: REGISTRY_PORT },
    async load(loginListeners) {
      const { RegistryGateway } = await import("./gateway.ts");
      return new RegistryGateway(broker, await broker.schemas.service(), registry, loginListeners);
    },
    failureOf: (message) => ({ error_code: RegistryCode.INTERNAL, message }),
  });
}
