import type { Logger } from "../../../base/observability/logger.ts";
import type { RunningBroker } from "../../../broker/start_broker.ts";
import { type RunningEndpoint, startEndpoint } from "../../http/endpoint.ts";
import { DEFAULT_ADDRESS, type HostSettings } from "./settings.ts";

/** Binds the console's port. Returns null if the console is off, or cannot run. */
export function startConsole(broker: RunningBroker, settings: HostSettings, logger: Logger): RunningEndpoint | null {
  const { config, console: own } = settings;
  return own && startEndpoint({
    name: "the console",
    broker,
    config,
    logger,
    address: own.address,
    defaultAddress: () => DEFAULT_ADDRESS,
    load: async (loginListeners) =>
      new (await import("./gateway.ts")).Gateway(broker, { ...settings, ...own }, loginListeners),
    failureOf: (error) => ({ error }),
  });
}
