import { isWildcard } from "../../base/ip_address.ts";
import type { Logger } from "../../base/observability/logger.ts";
import type { RunningBroker } from "../../broker/start_broker.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { REGISTRY_PORT, RegistryCode } from "../../registry/api.ts";
import { type Answerer, FEW_CONNECTIONS, type RunningEndpoint, startEndpoint } from "../http/endpoint.ts";
import type { RegistrySettings } from "./settings.ts";

/**
 * High, because all tasks of a stream processing job start at once, and the serializer of each one connects. This is
 * half of the common limit of 4,096 open files.
 */
const MAX_CONNECTIONS = 2048;
/** A connection takes several times the memory of one to a Kafka listener. */
const PART_OF_MAX_CONNECTIONS = 1 / 4;

/**
 * Binds the schema registry's port. Returns null if that is turned off, or cannot be served.
 * @param wrap lets a test broker come between the port and the registry
 */
export function startRegistry(
  broker: RunningBroker,
  { config, registry }: { readonly config: BrokerConfig; readonly registry: RegistrySettings | null },
  logger: Logger,
  wrap = (gateway: Answerer): Answerer => gateway,
): RunningEndpoint | null {
  if (registry === null) return null;
  const affordable = Math.min(MAX_CONNECTIONS, PART_OF_MAX_CONNECTIONS * config.get("max.connections"));
  const admitsAnonymous = config.get("registry.anonymous.enable");
  return startEndpoint({
    name: "the schema registry",
    broker,
    config,
    logger,
    address: registry.address,
    admitsAnonymous,
    defaultAddress(loginListeners) {
      // A password must not open the registry on a network whose listeners need a certificate.
      const hosts = broker.listeners.filter(({ name }) => loginListeners.some((one) => one.name === name))
        .map(({ host }) => host);
      const shared = hosts.find(isWildcard) ?? hosts[0];
      return { hostname: registry.isContainer ? shared ?? "127.0.0.1" : "127.0.0.1", port: REGISTRY_PORT };
    },
    maxConnections: () => Math.max(FEW_CONNECTIONS, broker.descriptors.areScarce ? 0 : affordable),
    async load(loginListeners, isLocal) {
      const { RegistryGateway } = await import("./gateway.ts");
      const service = await broker.schemas.service();
      return wrap(new RegistryGateway(broker, service, registry, loginListeners, isLocal, admitsAnonymous));
    },
    failureOf: (message) => ({ error_code: RegistryCode.INTERNAL, message }),
  });
}
