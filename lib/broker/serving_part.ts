/** The last part of a broker: it connects the listeners to the request handlers. */
import type { Part } from "../base/lifecycle.ts";
import type { MetricExport } from "../base/observability/metric_export.ts";
import type { ConfigStore } from "../cluster/broker_config_store.ts";
import type { DataFolders } from "../cluster/topics/data_folders.ts";
import { connectionServices, type NetworkCounters } from "../network/server/connection.ts";
import {
  type ConnectionLimits,
  connectionLimitsOf,
  ConnectionRegistry,
} from "../network/server/connection_registry.ts";
import { Dispatcher } from "../network/server/dispatcher.ts";
import type { BrokerListener } from "../network/server/listener.ts";
import type { Authentication } from "../security/authentication/authentication.ts";
import type { AclStore } from "../security/authorization/acl_store.ts";
import { ClientQuotas } from "../security/quotas/client_quotas.ts";
import type { QuotaStore } from "../security/quotas/quota_store.ts";
import type { Broker } from "./handlers/shared/served_broker.ts";
import { handlersOf } from "./handlers/table.ts";
import type { ClusterNode } from "./join_cluster.ts";
import { measuringPart } from "./measuring_part.ts";
import { brokerInfo, connectionMetrics } from "./metrics/request_metrics.ts";
import type { ClusterNodeOptions } from "./node_options.ts";
import { AwaitedRetries } from "./partitions/awaited_retries.ts";
import { FetchSessionCache } from "./partitions/fetch_sessions.ts";
import { FolderMoves } from "./partitions/folder_moves.ts";
import { HandoverWaits } from "./partitions/handover_waits.ts";
import type { SharedUsage } from "./workers/shared_usage.ts";
import { closeIfVolumeHangs } from "./handlers/shared/routing.ts";
import { snapshotPart } from "./snapshot_part.ts";
import type { ObjectStores } from "./backup_part.ts";
import { elementLimit } from "./fair_shares.ts";
import { SharePartitions } from "./shares/share_partitions.ts";
import { BrokerHealth } from "./broker_health.ts";
import { StoredPlacement } from "../cluster/controller/placement.ts";

/** How long requests in flight may take to finish when the broker stops. */
const FINISH_MS = 5000;
/** How long a stopping broker waits for the others to take over. */
const DRAIN_MS = 60_000;

/** What serving needs besides the cluster node. */
export interface ServingOptions {
  readonly clusterId: string;
  readonly folders: DataFolders;
  readonly configStore: ConfigStore;
  readonly quotaStore: QuotaStore;
  readonly aclStore: AclStore | null;
  readonly authentication: Authentication;
  readonly listeners: readonly BrokerListener[];
  readonly counters: NetworkCounters;
  readonly exported: MetricExport;
  readonly health: BrokerHealth;
  readonly stores: ObjectStores;
  /** Set if the broker has several workers. */
  readonly usage?: SharedUsage;
}

/** Creates the part. When stopped, it keeps serving until the handover is done, then closes the connections. */
export function servingPart(
  options: ClusterNodeOptions,
  node: ClusterNode,
  serving: ServingOptions,
): Part {
  const { clusterId, folders, configStore, quotaStore, aclStore, authentication } = serving;
  const { listeners, counters, exported, usage } = serving;
  const { disk, guard, clock, random, logger, config, batchThread, authorizer, instruments, memory, yielder } = options;
  const { partitions, links, membership: session } = node;
  const { nodeId } = session;
  const quotas = new ClientQuotas({ clock, config, table: () => quotaStore.table, sharedBucket: usage?.bucket });
  const folderMoves = new FolderMoves({
    ...{ disk, guard, clock, logger, config, folders, partitions, session },
    isPresent: (name, topicId) => node.store.isPresent({ name, topicId }),
    onResumed: (topic, index) => node.leadership.resumed(topic, index),
  });
  // Responses keep their order, and the markers of transactions must not wait for a dead-letter topic.
  const shareLinks = options.connect(node.cluster, node.brokers);
  const shares = new SharePartitions({ ...options, ...node, nodeId, links: shareLinks });
  const measuring = measuringPart(options, { ...node, shares }, exported);
  const snapshots = snapshotPart(options, node, serving);
  const broker: Broker = {
    ...snapshots.forHandlers,
    ...measuring.forHandlers,
    ...forOperators(options, node, serving, (): number => [...registry.connections].length),
    ...{ nodeId, clusterId, config, configStore, quotaStore, quotas, authorizer, aclStore, authentication },
    ...{ clock, random, disk },
    dataFolders: folders.paths,
    folderMoves,
    logger,
    session,
    cluster: node.cluster,
    topics: node.topics,
    partitions,
    producerIds: node.producerIds,
    groups: node.groups,
    shares,
    transactions: node.transactions,
    guards: node.guards,
    links,
    heartbeats: node.heartbeats,
    handovers: new HandoverWaits({ nodeId, clock, session, partitions, cluster: node.cluster }),
    awaitedRetries: new AwaitedRetries(clock),
    batchThread,
    yielder,
    memory,
    fetchSessions: new FetchSessionCache(
      config.get("max.incremental.fetch.session.cache.slots"),
      random.next(),
      memory.fetchSessions,
    ),
    listeners: listeners.map(({ info }) => info),
  };
  const handlers = handlersOf(broker).map((handler) => instruments?.wrap(handler, broker) ?? handler);
  const dispatcher = new Dispatcher(handlers, logger, {
    ...{ clock, memory, yielder, maxElements: elementLimit(broker) },
    meter: { isActive: () => quotas.has("request_percentage"), spent: (context, ms) => quotas.spent(context, ms) },
  });
  dispatcher.observer = measuring.requests;
  const registry = new ConnectionRegistry(
    connectionServices({
      dispatcher,
      ...{ clock, logger, counters },
      loginOf: (connection) => authentication.loginOf(connection),
      maxRequestBytes: config.get("socket.request.max.bytes"),
    }),
    { ...connectionLimitsOf(config), ...connectionRates(broker), sharedCount: usage?.count },
  );
  exported.add(() => connectionMetrics(registry.connections, broker.listeners, counters));
  exported.add(() => [brokerInfo(node.membership.nodeId, broker.listeners)]);
  session.listen({ sessionLost: () => void (guard && closeIfVolumeHangs(broker, guard, registry)) });
  if (guard) guard.descriptors.clients = registry;
  instruments?.attach({ broker, connections: registry.connections, maintainLogs: node.maintainLogs });
  return {
    async start() {
      await measuring.start?.();
      await snapshots.start?.();
      for (const listener of listeners) void listener.serve(registry, { clock, logger });
    },
    async stop() {
      await snapshots.stop();
      await folderMoves.stop();
      if (config.get("controlled.shutdown.enable")) await node.handOver(DRAIN_MS);
      for (const listener of listeners) listener.close();
      // Requests that wait for a coordinator or another broker must fail before their connections can finish.
      await node.transactions.stop();
      await node.groups.stop();
      links.close();
      shareLinks.close();
      await measuring.stop();
      await registry.finish(FINISH_MS);
    },
  };
}

function forOperators(
  { disk, dataFolder }: ClusterNodeOptions,
  node: ClusterNode,
  { health, exported }: ServingOptions,
  connections: () => number,
): Pick<Broker, "health" | "placement"> {
  return {
    health: {
      summary: (withDetails) => ({ ...health.summary(withDetails), connections: connections() }),
      partitions: () => [...health.partitions(null)],
      metrics: () => exported.metrics(),
    },
    placement: new StoredPlacement(disk, dataFolder, {
      assignment: () => node.assignment.latest,
      observations: () => node.brokers.observations(),
    }),
  };
}

function connectionRates({ quotas, authorizer: { audit } }: Broker): Partial<ConnectionLimits> {
  return {
    accepted: () => quotas.accepted(),
    isTooFrequent(clientHost) {
      const rate = quotas.connecting(clientHost);
      if (rate !== null) {
        audit.denied("connection refused", { clientHost }, {}, () => `connection_creation_rate=${rate}`);
      }
      return rate !== null;
    },
  };
}
