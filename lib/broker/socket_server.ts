/** Connects client connections to the request handlers, with authentication, limits and metrics. */

import type { ReportLimit } from "../base/observability/limit_hits.ts";
import type { MetricExport } from "../base/observability/metric_export.ts";
import type { Membership } from "../cluster/membership/membership.ts";
import { bufferSizes } from "../config/memory_plan.ts";
import { connectionServices, type NetworkCounters } from "../network/server/connection.ts";
import {
  type ConnectionLimits,
  connectionLimitsOf,
  ConnectionRegistry,
} from "../network/server/connection_registry.ts";
import { Dispatcher } from "../network/server/dispatcher.ts";
import { FrameBuffers } from "../network/server/frame_buffers.ts";
import type { Authentication } from "../security/authentication/authentication.ts";
import type { GuardedDisk } from "../volume/isolation/guarded_disk.ts";
import { elementLimit } from "./handlers/shared/element_limit.ts";
import { closeIfVolumeHangs } from "./handlers/shared/routing.ts";
import type { Broker } from "./handlers/shared/served_broker.ts";
import { handlersOf } from "./handlers/table.ts";
import type { Instruments } from "./instruments.ts";
import { brokerInfo, connectionMetrics, type RequestMetrics } from "./metrics/request_metrics.ts";
import type { SharedUsage } from "./workers/shared_usage.ts";

export interface SocketServerOptions {
  readonly guardedDisk: GuardedDisk;
  readonly membership: Membership;
  readonly authentication: Authentication;
  readonly counters: NetworkCounters;
  readonly requests: RequestMetrics;
  readonly reportLimit: ReportLimit;
  readonly metricExport: MetricExport;
  /** Set if the broker has several workers. */
  readonly usage?: SharedUsage;
  readonly instruments?: Instruments;
}

/** Returns the registry to which listeners hand their connections. Adds its metrics to `metricExport`. */
export function createSocketServer(
  broker: Broker,
  options: SocketServerOptions,
): ConnectionRegistry {
  const { guardedDisk, membership, authentication, counters, requests, reportLimit, metricExport, usage, instruments } =
    options;
  const { nodeId, clock, logger, config, quotas, memory, yielder } = broker;
  const handlers = handlersOf(broker);
  const dispatcher = new Dispatcher(instruments?.wrap(handlers, broker) ?? handlers, logger, {
    clock,
    memory,
    yielder,
    reportLimit,
    maxElements: elementLimit(broker),
    meter: { isActive: () => quotas.has("request_percentage"), spent: (context, ms) => quotas.spent(context, ms) },
  });
  dispatcher.observer = requests;
  const registry = new ConnectionRegistry(
    connectionServices({
      dispatcher,
      buffers: new FrameBuffers(bufferSizes(config).frameBytes),
      clock,
      logger,
      counters,
      loginOf: (connection) => authentication.loginOf(connection),
      maxRequestBytes: config.get("socket.request.max.bytes"),
    }),
    { ...connectionLimitsOf(config), ...connectionRates(broker, reportLimit), sharedCount: usage?.count },
  );
  metricExport.add(() => connectionMetrics(registry.connections, broker.listeners, counters));
  metricExport.add(() => [brokerInfo(nodeId, broker.listeners)]);
  membership.listen({ sessionLost: () => void closeIfVolumeHangs(broker, guardedDisk, registry) });
  guardedDisk.descriptors.clients = registry;
  return registry;
}

function connectionRates(
  { quotas, authorizer: { audit } }: Broker,
  reportLimit: ReportLimit,
): Partial<ConnectionLimits> {
  return {
    accepted: () => quotas.accepted(),
    isTooFrequent(clientHost) {
      const rate = quotas.connecting(clientHost);
      if (rate !== null) {
        reportLimit("connection_creation_rate", clientHost);
        audit.denied("connection refused", { clientHost }, {}, () => `connection_creation_rate=${rate}`);
      }
      return rate !== null;
    },
  };
}
